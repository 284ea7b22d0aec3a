"""Output that nobody understands comes with the version of what printed it."""

import subprocess

import pytest

from meshctl.errors import CommandError, HostError, HostsError, ParseError
from meshctl.host.fake import FakeHost
from meshctl.services.apt import versions

STRANGE = ParseError("node1", ["incus", "query", "/1.0"], "a server", "┌─┐")


def asked(*command: str) -> str:
    """What the script says on this machine."""
    argv = ["sh", "-c", versions._ASK, "sh", *command]
    return subprocess.run(argv, capture_output=True, text=True, check=True).stdout


@pytest.mark.parametrize(
    ("command", "package"),
    [(("ls", "-l"), "coreutils"), (("sh", "-c", 'exec dpkg "$@"', "dpkg", "-l"), "dpkg"), (("sh", "-s"), "")],
)
@pytest.mark.needs("dpkg")
def test_the_package_of_a_command(command: tuple[str, ...], package: str) -> None:
    name, _, system = asked(*command).rpartition(", ")
    assert name.partition(" ")[0] == package
    assert system.strip()


async def test_an_error_names_the_version() -> None:
    host = FakeHost().on("sh -c * incus query /1.0", "incus-client 7.9-1, Debian GNU/Linux 14\n")
    told = await versions.with_versions(STRANGE, {"node1": host})
    assert str(told).endswith("but printed '┌─┐' (incus-client 7.9-1, Debian GNU/Linux 14)")
    several = HostsError([STRANGE, HostError("node2", "is off")], "not all answer")
    assert "incus-client 7.9-1" in str(await versions.with_versions(several, {"node1": host}))


async def test_other_errors_and_hosts_that_dont_say_change_nothing() -> None:
    failed = CommandError("node1", ["incus"], 1, "no")
    assert await versions.with_versions(failed, {"node1": FakeHost()}) is failed
    silent = FakeHost().on("sh -c *", status=1)
    assert await versions.with_versions(STRANGE, {"node1": silent}) is STRANGE
    assert await versions.with_versions(STRANGE, {}) is STRANGE
