"""The programs that parse a guest's disk reach nothing else, for root and for an ordinary user."""

import multiprocessing
import os
import tempfile
from pathlib import Path

import pytest

from meshctl.backup.worker import sandbox

USER = 4321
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


@pytest.mark.needs("root")
@pytest.mark.parametrize(("user", "expected"), [(0, sandbox.NOBODY), (USER, USER)])
def test_a_parser_opens_only_its_disk(user, expected):
    with tempfile.TemporaryDirectory(dir="/tmp") as directory, multiprocessing.get_context("fork").Pool(1) as pool:
        Path(directory).chmod(0o777)
        assert pool.apply(attempt_as, (user, directory)) == f"disk {expected} LC_ALL"
