"""What FRR's role writes, for every way to route."""

from dataclasses import replace

from meshctl.roles.frr.role import Frr
from meshctl.topology.settings import Routing
from tests.roles import golden
from tests.roles.frr import dual_stack, openfabric, signed_ospf, static_routes


def test_files_are_as_reviewed() -> None:
    plain = ("triangle", "five", "ring", "dual", "switched", "ipv6-only", "uplink")
    plain += ("colo", "homelab-single", "small-pcs")
    cases = {name: golden.topology(name) for name in plain}
    for name in ("triangle", "five"):
        dual = dual_stack.dual(name)
        cases |= {
            f"{name}-signed": signed_ospf.signed(name),
            f"{name}-signed-ipv6": dual_stack.signed(dual),
            f"{name}-openfabric": openfabric.woven(name),
            f"{name}-openfabric-ipv6": replace(dual, routing=Routing(protocol="openfabric")),
            f"{name}-static": static_routes.fixed(name),
        }
    cases["triangle-slow"] = golden.slowed("triangle", 2.5)
    golden.check(__file__, Frr, cases)
