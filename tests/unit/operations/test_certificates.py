"""In which order new certificates come to a cluster that continues working."""

from meshctl.engine.plan import Plan
from meshctl.operations.certificates import renewal_steps, replace_ca_steps
from meshctl.topology import load
from tests.roles import golden

TRIANGLE = golden.topology("triangle")


def test_one_host_at_a_time_with_the_gate_in_between() -> None:
    plan = Plan(renewal_steps(TRIANGLE, [TRIANGLE.nodes[0], TRIANGLE.nodes[2]]))
    order = [step.id for step in plan.order()]
    hosts = [step for step in order if step.startswith(("pki_renewal@", "ovn"))]
    assert hosts == [
        "ovn.verify",
        "pki_renewal@node1",
        "ovn.verify after node1",
        "pki_renewal@node3",
        "ovn.verify after node3",
    ]
    assert plan.ancestors("incus_network@node1") >= set(hosts)
    assert plan.ancestors("pki_renewal@node1") == {"ovn.verify", "pki_renewal.prepare", "expired@node1"}


def test_every_host_trusts_both_cas_before_any_has_a_certificate_of_the_new_one() -> None:
    plan = Plan(replace_ca_steps(TRIANGLE))
    assert plan.ancestors("incus_network@node1") >= {f"pki_trust@node{n}" for n in (1, 2, 3)}
    for node in ("node1", "node2", "node3"):
        assert plan.ancestors(f"pki_cross@{node}") >= {"incus_network@node1", "ovn.verify with new certificates"}
        assert plan.ancestors(f"pki@{node}") >= {f"pki_cross@node{n}" for n in (1, 2, 3)}
    order = [step.id for step in plan.order()]
    assert order[-5:] == ["pki.verify", "handover@node1", "timers@node1", "timers@node2", "timers@node3"]


def test_a_bucket_pool_trusts_the_ca_of_its_gateway_in_every_phase(tmp_path) -> None:
    buckets = "ceph: {gateway: {tls: true}}\nincus: {storage: {s3: {driver: cephobject}}}\n"
    (file := tmp_path / "buckets.yaml").write_text((golden.TOPOLOGIES / "triangle.yaml").read_text() + buckets)
    topology = load(file)
    replacement = Plan(replace_ca_steps(topology))
    assert "pki_trust@node3" in replacement.ancestors("pools-both@node1")
    assert "pools-both@node1" in replacement.ancestors("pki_cross@node1")
    for plan in (replacement, Plan(renewal_steps(topology, topology.nodes))):
        assert "pki@node3" in plan.ancestors("pools@node1")
