"""An instance that is restored beside its original needs an identity of its own."""

from meshctl.backup.incus.catalog import Item
from meshctl.backup.incus.restore_plan import without_duplicate_identity

UUID = "d6291c5e-f4ab-4e3d-b77e-17e15b2aed1d"
ADDRESS = "volatile.eth0.last_state.ip_addresses"
CONFIG = {
    "limits.cpu": "2",
    "volatile.uuid": UUID,
    "volatile.uuid.generation": UUID,
    "volatile.eth0.hwaddr": "10:66:6a:a3:73:bf",
    ADDRESS: "10.158.0.3",
}


def instance(name, config):
    return Item("instance", "default", "instances", name, {"config": config})


def restored_config(*existing):
    return without_duplicate_identity(instance("web", CONFIG), existing).body["config"]


def test_beside_the_renamed_original_it_gets_a_new_uuid_and_no_address():
    config = restored_config(instance("newer", CONFIG))
    assert config.keys() == {"limits.cpu", "volatile.uuid", "volatile.uuid.generation"}
    assert config["volatile.uuid"] == config["volatile.uuid.generation"] != UUID


def test_it_gives_up_only_an_address_that_another_instance_has_taken():
    config = restored_config(instance("db", {"volatile.uuid": "other", ADDRESS: CONFIG[ADDRESS]}))
    assert CONFIG.keys() - config.keys() == {ADDRESS}
    assert config["volatile.uuid"] == UUID


def test_its_own_unfinished_restore_is_no_conflict():
    assert restored_config(instance("web", CONFIG)) == CONFIG
