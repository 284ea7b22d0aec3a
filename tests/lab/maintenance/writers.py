"""List the issues of a cluster."""

from tests.unit.cli.schemas import check


def issues(lab):
    told = check(lab.call("-o", "json", "doctor", lab.topology, "--timeout=30").stdout, "meshctl/doctor/1")
    return {one["issue"]: one for one in told["issues"]}
