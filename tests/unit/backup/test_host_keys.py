"""An rclone SFTP remote needs the server's host key. The tests follow the advice against a real server."""

import asyncio
import os
import re
import socket
import subprocess
from pathlib import Path

import pytest

from meshctl.backup.archives.offsite import RemoteError
from meshctl.backup.archives.target import archive_location
from meshctl.backup.repository import keys
from meshctl.backup.repository.access import access_for
from meshctl.backup.repository.workers import Worker
from meshctl.errors import HostError, UsageError
from meshctl.host.fake import FakeHost
from meshctl.roles.timers import remote
from meshctl.topology import load
from meshctl.topology.present_risks import unaccepted_risks
from tests.clusters import cluster_of
from tests.lab.guests import wait_for
from tests.lab.nas import write_topology

SFTP = "[nas]\ntype = sftp\nhost = nas\n"
CHECKED = ", known_hosts: known_hosts"


def scheduled(directory, destination="rclone:nas:a", more=""):
    return load(Path(write_topology(directory, f"backup: {{to: '{destination}', rclone_config: rclone.conf{more}}}\n")))


def risks(topology):
    return [one for one in unaccepted_risks(topology) if one.name == "sftp-host-key"]


@pytest.mark.parametrize(
    ("configuration", "destination", "count"),
    [
        (SFTP, "rclone:nas:a", 1),
        (SFTP, "restic:rclone:nas:a", 1),
        (f"{SFTP}[safe]\ntype = crypt\nremote = nas:a\n", "rclone:safe:", 1),
        (f"{SFTP}[both]\ntype = combine\nupstreams = x=both: y=nas:a\n", "rclone:both:y", 1),
        (f"{SFTP}known_hosts_file = /etc/ssh/ssh_known_hosts\n", "rclone:nas:a", 0),
        (f"{SFTP}[cloud]\ntype = s3\nsecret_access_key = 5%\n", "rclone:cloud:a", 0),
    ],
)
def test_an_unchecked_remote_of_the_topology_is_a_risk(tmp_path, configuration, destination, count):
    (tmp_path / "rclone.conf").write_text(configuration)
    assert len(risks(scheduled(tmp_path, destination))) == count


async def test_the_hosts_get_the_host_keys(tmp_path):
    (tmp_path / "rclone.conf").write_text(SFTP)
    (tmp_path / "known_hosts").write_text("nas key\n")
    topology, host = scheduled(tmp_path, more=CHECKED), FakeHost().on("*").on("dpkg-query *", "rclone\tinstalled\tok\n")
    await remote.converge(host, cluster_of(topology, [host]))
    assert host.files[remote.KNOWN_HOSTS].content == b"nas key\n"
    assert f"--sftp-known-hosts-file={remote.KNOWN_HOSTS}" in remote.rclone_command(host, topology.backup)


@pytest.fixture
def port(tmp_path):
    """Serve a directory with the file `a/file` as the remote `nas` of `rclone.conf`."""
    with socket.create_server(("127.0.0.1", 0)) as unused:
        port = unused.getsockname()[1]
    (tmp_path / "served/a").mkdir(parents=True)
    (tmp_path / "served/a/file").write_text("content")
    password = subprocess.check_output(["rclone", "obscure", "secret"], text=True)
    (tmp_path / "rclone.conf").write_text(f"[nas]\ntype=sftp\nhost=127.0.0.1\nport={port}\nuser=me\npass={password}")
    options = [
        f"--addr=127.0.0.1:{port}",
        "--user=me",
        "--pass=secret",
        f"--cache-dir={tmp_path}",
        "--config=/dev/null",
    ]
    with subprocess.Popen(["rclone", "-q", "serve", "sftp", *options, tmp_path / "served"]) as server:
        try:
            wait_for("the SFTP server", lambda: subprocess.check_output(["ss", "-Hltn", "sport", str(port)]), 60)
            yield port
        finally:
            server.kill()


def follow(advice, directory):
    subprocess.run(["sh", "-c", re.findall("`(.*?)`", advice)[0]], cwd=directory, check=True)


async def probe(access):
    async with Worker(None, access).running() as worker:
        return await keys.probe(worker, access)


@pytest.mark.needs("rclone", "restic")
def test_with_the_advised_file_only_the_real_server_is_accepted(tmp_path, port):
    file = Path("rclone:nas:a/file")
    assert archive_location(file, scheduled(tmp_path)).read_bytes() == b"content"  # An existing cluster keeps working.
    (risk,) = risks(scheduled(tmp_path))
    follow(risk.message, tmp_path)
    archives, repository = scheduled(tmp_path, more=CHECKED), scheduled(tmp_path, "restic:rclone:nas:a", CHECKED)
    assert (risks(archives), archive_location(file, archives).read_bytes()) == ([], b"content")
    assert asyncio.run(probe(access_for("restic:rclone:nas:a", repository))) is keys.Found.NOTHING

    subprocess.run(["ssh-keygen", "-qN", "", "-t", "ed25519", "-f", tmp_path / "other"], check=True)
    (tmp_path / "known_hosts").write_text(f"[127.0.0.1]:{port} {(tmp_path / 'other.pub').read_text()}")
    with pytest.raises(RemoteError, match="key mismatch"):
        archive_location(file, archives).read_bytes()
    with pytest.raises(HostError, match="key mismatch"):
        asyncio.run(probe(access_for("restic:rclone:nas:a", repository)))


@pytest.mark.needs("rclone")
@pytest.mark.usefixtures("port")
def test_an_unchecked_remote_on_the_command_line_is_refused(tmp_path, monkeypatch):
    monkeypatch.setenv("RCLONE_CONFIG", os.fspath(tmp_path / "rclone.conf"))
    with pytest.raises(UsageError, match="does not check the host key"):
        access_for("restic:rclone:nas:a", None)
    with pytest.raises(UsageError, match="does not check the host key") as refused:
        archive_location(Path("rclone:nas:a/file"), None)
    follow(refused.value.advice, tmp_path)
    monkeypatch.setenv("RCLONE_SFTP_KNOWN_HOSTS_FILE", os.fspath(tmp_path / "known_hosts"))
    assert archive_location(Path("rclone:nas:a/file"), None).read_bytes() == b"content"
    assert "known_hosts" in access_for("restic:rclone:nas:a", None).files
