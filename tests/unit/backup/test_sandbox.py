"""The programs that parse a guest's disk reach nothing else, for root and for an ordinary user."""

import ctypes
import multiprocessing
import os
import tempfile
from pathlib import Path

import pytest

from meshctl.backup.worker import sandbox
from meshctl.backup.worker.events import TaskError

USER = 4321
ALLOW, EPERM = 0x7FFF0000, 0x00050001
ATTEMPTS = r"""
my ($disk, $secret, $parent) = @ARGV;
print "disk " if open(my $file, "+<", $disk);
print "read " if open($file, "<", $secret);
print "append " if open($file, ">>", $secret);
print "create " if open($file, ">>", "$secret.new");
print "truncate " if truncate($secret, 0);
print "chmod " if chmod(0666, $secret);
print "environment " if open($file, "<", "/proc/$parent/environ");
print "signal " if kill(0, $parent);
print "socket " if socket($file, 1, 1, 0);
print "fork " if defined(my $child = fork);
exit if defined $child && !$child;
print "delete " if unlink($secret);
print join(" ", $<, keys %ENV);
"""


def attempt_as(user, directory):
    """Return the attempts that succeed, the program's user and its variables. Perl stands in for a parser."""
    os.setuid(user)
    (secret := Path(directory, "secret")).write_text("an age key")
    secret.chmod(0o666)
    with tempfile.TemporaryFile(dir=directory) as disk:
        disk.write(ATTEMPTS.encode())
        disk.flush()
        sandbox.lend(disk)
        path = sandbox.path_of(disk)
        result = sandbox.run(["perl", path, path, str(secret), str(os.getpid())], disk)
    return (result.stdout + result.stderr).decode()


def attempt_without_landlock(user, directory):
    """Let Landlock's calls fail, as they do in a container of systemd-nspawn."""
    seccomp = ctypes.CDLL("libseccomp.so.2")
    seccomp.seccomp_init.restype = ctypes.c_void_p
    context = ctypes.c_void_p(seccomp.seccomp_init(ALLOW))
    call = seccomp.seccomp_syscall_resolve_name(b"landlock_create_ruleset")
    assert (seccomp.seccomp_rule_add_array(context, EPERM, call, 0, None), seccomp.seccomp_load(context)) == (0, 0)
    return attempt_as(user, directory)


@pytest.fixture
def in_new_process():
    """Return a function that calls another with a user and a directory that is open to all users."""
    with (
        tempfile.TemporaryDirectory(dir="/tmp") as directory,
        multiprocessing.get_context("forkserver").Pool(1) as pool,
    ):
        Path(directory).chmod(0o777)
        yield lambda function, user: pool.apply(function, (user, directory))


@pytest.mark.needs("root")
def test_without_landlock_root_still_gives_up_its_privileges(in_new_process):
    assert in_new_process(attempt_without_landlock, 0) == f"disk read append create {sandbox.NOBODY} LC_ALL"


@pytest.mark.needs("root")
def test_without_landlock_an_ordinary_user_parses_nothing(in_new_process):
    with pytest.raises(TaskError, match="only root can"):
        in_new_process(attempt_without_landlock, USER)


@pytest.mark.needs("root")
@pytest.mark.parametrize(("user", "expected"), [(0, sandbox.NOBODY), (USER, USER)])
def test_a_parser_opens_only_its_disk(in_new_process, user, expected):
    assert in_new_process(attempt_as, user) == f"disk {expected} LC_ALL"
