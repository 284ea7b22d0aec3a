"""Errors are read by tired people."""

from meshctl.errors import CommandError, ConnectError, HostsError, RefusedError, shown, without_sudo_warnings

SCRIPT = '\nset -eu\ndisk=$1\nrm -rf -- "$disk"\n'


def test_scripts_are_named_not_printed() -> None:
    argv = ["sh", "-c", SCRIPT, "sh", "/dev/sdb"]
    assert shown(argv) == "sh -c set -eu … sh /dev/sdb"
    assert str(CommandError("node1", argv, 1, "no")) == "node1: no (`sh -c set -eu … sh /dev/sdb` exited with 1)"
    assert CommandError("node1", argv, 1, "no").argv == tuple(argv)


def test_other_commands_are_shown_as_they_are() -> None:
    assert shown(["incus", "query", "", " /1.0 "]) == "incus query   /1.0 "


def test_of_several_hosts_each_is_named_and_the_gravest_counts() -> None:
    error = HostsError([ConnectError("node1", "is off", advice="Look."), RefusedError("node3", "is in use")])
    assert str(error) == "node1: is off\nnode3: is in use"
    assert (error.advice, error.exit_code) == ("Look.", 6)


def test_the_complaints_of_sudo_rs_do_not_hide_the_error():
    complaint = (
        "/etc/sudoers.d/ceph-smartctl:3:20: wildcards are not allowed in command arguments\n"
        "ceph ALL=NOPASSWD: /usr/sbin/smartctl -x --json=o /dev/*\n"
        "                   ^~~~~~~~~~~~~~~~~~~~~~~~~~~~~~~~~~~~~\n"
    )
    assert without_sudo_warnings(f"{complaint * 2}no such disk\n") == "no such disk\n"


def test_the_greeting_of_incus_is_no_part_of_an_error():
    stderr = (
        "If this is your first time running Incus on this machine, you should also run: incus admin init\n"
        "To start your first container, try: incus launch images:ubuntu/24.04\n"
        "Or for a virtual machine: incus launch images:ubuntu/24.04 --vm\n\nError: This server is not clustered\n"
    )
    error = CommandError("node1", ["incus"], 1, stderr)
    assert error.message == "Error: This server is not clustered (`incus` exited with 1)"
