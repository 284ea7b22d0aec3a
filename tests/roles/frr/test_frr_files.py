"""What FRR's role writes, for every way to route."""

from meshctl.roles.frr.role import Frr
from tests.roles import golden
from tests.roles.frr.routed_topologies import dual, routed_by, signed


def test_files_are_as_reviewed() -> None:
    plain = ("triangle", "five", "ring", "dual", "switched", "ipv6-only", "uplink")
    plain += ("colo", "homelab-single", "small-pcs")
    cases = {name: golden.topology(name) for name in plain}
    for name in ("triangle", "five"):
        mesh = golden.topology(name)
        cases |= {
            f"{name}-signed": signed(mesh),
            f"{name}-signed-ipv6": signed(dual(name)),
            f"{name}-openfabric": routed_by("openfabric", mesh),
            f"{name}-openfabric-ipv6": routed_by("openfabric", dual(name)),
            f"{name}-static": routed_by("static", mesh),
        }
    cases["triangle-slow"] = golden.slowed("triangle", 2.5)
    golden.check(__file__, Frr, cases)
