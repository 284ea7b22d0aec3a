"""The values that Incus accepts in an instance's keys are read within bounds, and none raises an error."""

import pytest

from meshctl.agent.instances import capacity, expected, keys, moving, ports, stop_order
from meshctl.agent.instances.capacity import GIB
from meshctl.agent.instances.inventory import Instance
from tests.fakes.incus_daemons import IncusDaemons

ZEROS = "0" * 5000


def instance_with(config):
    return Instance(1, "web", "shop", "node1", config=config)


@pytest.mark.parametrize(
    ("key", "text", "value"),
    [
        ("boot.autostart.priority", f"{ZEROS}7", 7),
        ("boot.autostart.priority", f"-{ZEROS}7", -7),
        ("boot.autostart.priority", ZEROS, 0),
        ("boot.autostart.priority", "+9223372036854775807", keys.LARGEST),
        ("boot.autostart.priority", "9" * 5000, 3),
        ("boot.autostart.priority", "", 3),
        ("boot.autostart.delay", "-5", 0),
        ("boot.autostart.delay", "9223372036854775807", 86400),
        ("boot.host_shutdown_timeout", "9223372036854775807", 86400),
        ("boot.host_shutdown_timeout", "-1", -1),
    ],
    ids=lambda value: str(value)[-24:],
)
def test_a_number_stays_within_its_bounds(key, text, value):
    assert instance_with({key: text}).number(key, 3) == value


@pytest.mark.parametrize(
    ("limit", "size"),
    [
        (f"{ZEROS}2GiB", 2 * GIB),
        (f"+{ZEROS}25%", 4 * GIB),
        ("-25%", 0),
        ("500MB", 500 * 10**6),
        ("1kB", 1000),
        ("4096", 4096),
        ("4096 bytes", 4096),
        ("", 0),
        ("9223372036854775807%", keys.LARGEST),
    ],
    ids=lambda value: str(value)[-24:],
)
def test_a_memory_limit_is_a_size(limit, size):
    assert capacity.limit_in_bytes(limit, 16 * GIB) == size


@pytest.mark.parametrize(
    ("limit", "threads"),
    [("", 1), (f"{ZEROS}4", 4), (f"0-{ZEROS}3", 4), ("0-3,8", 9), ("sockets=2,cores=64", 1)],
    ids=lambda value: str(value)[-24:],
)
def test_a_cpu_limit_needs_a_number_of_threads(limit, threads):
    assert keys.cpu_threads(limit) == threads


@pytest.mark.parametrize(("text", "address"), [("10:66:6a:00:00:01",) * 2, ('10:66:6a:00:00:01","unknown', "")])
def test_only_a_mac_address_counts_as_one(text, address):
    assert instance_with({"volatile.eth0.hwaddr": text}).mac_address("eth0") == address


def test_an_instance_with_last_state_starts_again_if_it_was_running():
    daemons = IncusDaemons()
    daemons.add("off", "node3", running=False, config={"boot.autostart": "last-state"})
    daemons.configure("web", {"boot.autostart": "last-state"})
    daemons.configure("db", {"boot.autostart": "false"})
    found = moving.read_inventory(daemons)
    (web,) = expected.missing(found, ["node3"], running=(), failed=())
    assert (web.name, stop_order.afterwards(web)) == ("web", "it starts again with its host")


def test_an_instance_whose_uuid_was_deleted_does_not_count_as_disconnected():
    daemons = IncusDaemons()
    daemons.configure("web", {"volatile.eth0.host_name": "veth1"})
    daemons.configure("db", {"volatile.eth0.host_name": "veth2", "volatile.uuid": "5f29"})
    missing = ports.missing(moving.read_inventory(daemons), ["web", "db"], present=())
    assert [one.name for one, _ in missing] == ["db"]
