"""What is refused is known before the first change, whichever role comes to it and whatever lies before it."""

from dataclasses import replace

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Role, Scope
from meshctl.engine.discovery import discover
from meshctl.engine.events import Change, Event, RunFinished, StepState
from meshctl.engine.foresight import check_new_machine, refusal_report, with_foreseen_refusals
from meshctl.engine.preview import Preview, Previewer
from meshctl.errors import FormerSelfError, HostsError, RefusedError
from meshctl.host import Host
from meshctl.host.fake import FakeHost
from meshctl.topology import Node
from meshctl.topology.incus_section import Incus
from tests.clusters import cluster_of
from tests.unit.engine.toys import Diary, MakeRole, ToyRole, plan_of
from tests.unit.operations.sessions import states

ROLES = discover()


def stubborn(role: type[Role], when: str, where: str = "node2") -> type[Role]:
    """A role that meets something of somebody else's."""

    async def prepare(self: Role, cluster: Cluster) -> None:
        del self, cluster
        if when == "prepare":
            raise RefusedError(where, "it is somebody else's")

    async def apply(self: Role, node: Node, host: Host, cluster: Cluster) -> None:
        del self, cluster
        if when == "apply" and node.name == where:
            raise RefusedError(host.name, "it is somebody else's")

    return type(role.__name__, (role,), {"prepare": prepare, "apply": apply})


@pytest.mark.parametrize("when", ["prepare", "apply"])
@pytest.mark.parametrize("name", [name for name, role in ROLES.items() if role.apply is not Role.apply])
async def test_a_refusal_of_any_role_is_known_although_all_before_it_have_changes(
    cluster: Cluster, diary: Diary, name: str, when: str
) -> None:
    """The real roles with their needs, all others with something to change."""
    others = {
        other: type(other, (ToyRole,), {"name": other, "needs": role.needs, "scope": role.scope, "diary": diary})
        for other, role in ROLES.items()
    }
    where = "node1" if ROLES[name].scope is Scope.CLUSTER else "node2"
    plan = plan_of(cluster, [*{**others, name: stubborn(ROLES[name], when, where)}.values()])
    preview = await Previewer(plan, cluster).run()
    (refused,) = [(step, problem.host) for step, problem in preview.problems if problem.refused]
    assert refused == (f"{name}.prepare" if when == "prepare" else f"{name}@{where}", where)
    assert all(isinstance(host, FakeHost) and not host.ran and not host.written for host in cluster.hosts.values())


async def test_a_refused_run_is_reported_like_any_other(cluster: Cluster, make_role: MakeRole) -> None:
    plan = plan_of(cluster, [make_role("a"), stubborn(make_role("b", "a"), "apply")])
    events: list[Event] = []
    report = refusal_report(plan, await Previewer(plan, cluster).run(), "triangle", events.append)
    assert report
    assert (report.ok, report.refused, report.changes) == (False, True, ())
    assert states(report)["b@node2"] is StepState.FAILED
    assert set(states(report).values()) == {StepState.FAILED, StepState.BLOCKED}
    assert events[-1] == RunFinished(report)


async def test_a_run_without_refusals_begins(cluster: Cluster, diary: Diary, make_role: MakeRole) -> None:
    diary.fail = {"a@node1"}
    plan = plan_of(cluster, [make_role("a")])
    preview = await Previewer(plan, cluster).run()
    assert preview.problems
    assert refusal_report(plan, preview, "triangle", lambda event: pytest.fail(str(event))) is None


@pytest.mark.parametrize(
    ("error", "new", "stops"),
    [(RefusedError, "node3", True), (RefusedError, "node2", False), (FormerSelfError, "node3", False)],
)
async def test_a_new_machine_is_looked_at_before_the_others_change(
    cluster: Cluster, make_role: MakeRole, error: type[RefusedError], new: str, *, stops: bool
) -> None:
    class Joining(make_role("b", "a")):  # type: ignore[misc]  # a class made by a function
        async def prepare(self, cluster: Cluster) -> None:
            del cluster
            raise error("node3", "it is in use")

    plan = plan_of(cluster, [make_role("a"), Joining])
    if not stops:
        await check_new_machine(plan, cluster, new)
        return
    with pytest.raises(HostsError, match="node3: it is in use") as caught:
        await check_new_machine(plan, cluster, new)
    assert caught.value.exit_code == RefusedError.exit_code


@pytest.mark.parametrize(
    ("policy", "status", "problems", "notes"),
    [("Installed: 6.0.4-2", 0, ["incus_images.prepare"], 0), ("Installed: 7.0.1-1", 0, [], 0), ("", 100, [], 3)],
)
async def test_a_plan_shows_what_a_role_refuses_only_before_the_run(cluster, policy, status, problems, notes):
    image = {"image": "library/nginx:stable", "server": "https://registry.example.net", "protocol": "oci"}
    topology = replace(cluster.topology, incus=Incus(images={"nginx": image}))
    hosts = [FakeHost(node.name).on("apt-cache policy incus", policy, status=status) for node in topology.nodes]
    role = type("Images", (ROLES["incus_images"],), {"needs": frozenset()})
    cluster = cluster_of(topology, hosts)
    change = Change("incus_images@node1", "node1", "run", "incus query", "there is no image nginx", "")
    preview = await with_foreseen_refusals(Preview((change,), (), ()), plan_of(cluster, [role]), cluster)
    assert ([step for step, _ in preview.problems], len(preview.notes)) == (problems, notes)
