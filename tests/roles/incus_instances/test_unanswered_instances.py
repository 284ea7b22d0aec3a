"""The missing settings of an instance whose member does not answer are not taken for default values."""

import json

import pytest

from meshctl.errors import HostError
from meshctl.operations.instance import configured_entry, delete_instance, restart_instance
from meshctl.roles.incus_instances.status import condition
from tests.roles.incus_instances.instance_server import Incus, instance, unanswered

FIXED = "{image: a, networks: {eth0: {network: overlay, address: 10.158.0.9}}}"


def with_removed_entry(host, name):
    return host.on("*SELECT c.value FROM instances_config*", json.dumps({"Results": [{"rows": [[name]]}]}))


async def test_the_other_entries_are_applied():
    host = await Incus(unanswered()).apply("web: {disks: {root: 1GiB}}, new: {image: a}")
    assert host.ran == ["incus create -q a new --profile=default", "incus start -q new"]
    assert host.notes == ["the entry web is not applied, because Incus on node3 does not answer"]


@pytest.mark.parametrize(
    ("found", "what", "advice"),
    [
        (unanswered(), "waits for its host node3", "Bring that host back"),
        (instance({"volatile.uuid": "1"}, status="Error"), "is unavailable", "incus stop --force web"),
    ],
)
async def test_doctor_tells_an_absent_host_from_a_hung_instance(found, what, advice):
    (finding,) = (await condition(Incus(found).cluster("web: {disks: {root: 1GiB}}"))).findings
    assert what in str(finding)
    assert advice in str(finding)


@pytest.mark.parametrize("work", [restart_instance, delete_instance])
async def test_it_is_neither_restarted_nor_deleted(work):
    host = Incus(unanswered())
    cluster = host.cluster("web: {}")
    with pytest.raises(HostError, match="web is on node3, where Incus does not answer"):
        await work(configured_entry(cluster.topology, "web"), cluster)
    assert host.ran == []


async def test_an_entry_that_may_be_its_new_name_gets_no_empty_instance():
    host = with_removed_entry(Incus(unanswered()), "web")
    with pytest.raises(HostError, match="www is not created, because the removed entry web may have its address"):
        await host.apply(f"www: {FIXED}, other: {{image: a}}")
    assert host.ran == ["incus create -q a other --profile=default", "incus start -q other"]


async def test_it_does_not_hold_up_a_fixed_address_while_it_has_its_entry():
    host = await with_removed_entry(Incus(unanswered()), "web").apply(f"www: {FIXED}, web: {{}}")
    assert host.ran[-1] == "incus start -q www"
