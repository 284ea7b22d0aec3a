"""Read the result of the last examination from a host of a lab."""

from meshctl.agent.examination import FILE
from meshctl.condition.published import Published
from meshctl.lab.hosts.cgroups import host_cgroup
from tests.lab.conftest import ROOT


def result(lab, node):
    """Return a host's copy of the result, or None. Reading it costs the host no login, which would be measured."""
    process = (host_cgroup(lab.name, node) / "payload/init.scope/cgroup.procs").read_text().split()[0]
    file = ROOT.joinpath(f"/proc/{process}/root{FILE}")
    return Published.model_validate_json(file.read_bytes()) if file.exists() else None
