"""The instances that `instance delete` refuses, shuts down or kills, and the volumes that it keeps."""

from dataclasses import replace

import pytest

from meshctl.errors import CommandError, HostError, UsageError
from meshctl.operations import instance as operation
from meshctl.topology.instances import Entry, Instance
from tests.roles.incus_instances.instance_server import Incus, instance, unanswered
from tests.unit.operations.sessions import session

WEB = Entry("web", Instance())
DATA = {"data": {"type": "disk", "pool": "remote", "source": "data/logs", "path": "/srv"}}
NO_VOLUMES = {"root": {"type": "disk", "pool": "remote", "path": "/"}, "etc": {"type": "disk", "source": "/etc"}}


async def delete(host):
    await operation.delete_instance(WEB, host.cluster(""))
    return [command.split()[1] for command in host.ran]


@pytest.mark.parametrize(
    ("found", "commands"),
    [
        (instance(devices=DATA), ["stop", "delete"]),
        (instance(devices=DATA, status="Stopped"), ["delete"]),
        (instance(devices=DATA, ephemeral=True), ["delete"]),
        (instance(devices=NO_VOLUMES), ["delete"]),
        (instance({"security.protection.delete": "false"}), ["delete"]),
    ],
)
async def test_an_instance_is_shut_down_first_only_for_the_sake_of_its_volumes(found, commands):
    assert await delete(Incus(found)) == commands


async def test_the_kept_volume_is_named_without_the_directory_that_was_attached():
    await delete(host := Incus(instance(devices=DATA | NO_VOLUMES)))
    (note,) = host.notes
    assert "`incus storage volume delete remote data --project default`" in note


@pytest.mark.parametrize(
    ("found", "error", "words"),
    [
        (instance(name="db"), UsageError, "there is no instance web"),
        (unanswered(), HostError, "node3"),
        (instance({"user.meshctl": "true"}), HostError, "part of the cluster itself"),
        (instance(expanded_config={"security.protection.delete": "Yes"}), HostError, "protected"),
    ],
)
async def test_nothing_is_deleted_after_a_refusal(found, error, words):
    with pytest.raises(error, match=words):
        await delete(host := Incus(found))
    assert host.ran == []


@pytest.mark.parametrize(("stderr", "clients"), [("still has watchers", []), ("database is locked", ["node3"])])
async def test_another_failure_than_a_known_watcher_keeps_the_error_of_incus(monkeypatch, stderr, clients):
    async def watchers(_cluster, _instance):
        for client in clients:
            yield client

    monkeypatch.setattr(operation, "watchers", watchers)
    with pytest.raises(CommandError, match=stderr):
        await delete(Incus(instance()).on("incus delete *", status=1, stderr=stderr))


async def test_a_resumed_deletion_deletes_an_instance_that_is_still_there():
    host = Incus(instance()).on("*config-key*")
    resumed = replace(session(host.cluster("")), resumed=True)
    assert (await operation.ChangeInstance("delete", WEB, operation.delete_instance).run(resumed)).ok
    assert any(command.startswith("incus delete") for command in host.ran)


async def test_a_resumed_restart_does_not_accept_that_the_instance_is_gone():
    resumed = replace(session(Incus().cluster("")), resumed=True)
    assert not (await operation.ChangeInstance("restart", WEB, operation.restart_instance).run(resumed)).ok
