"""The hosts' rclone configuration follows the owner's file, and keeps what rclone saves in it."""

from meshctl.host.base import File
from meshctl.host.fake import FakeHost
from meshctl.roles.timers import remote
from meshctl.roles.timers.files import RCLONE_CONFIG
from meshctl.topology import load
from tests.clusters import cluster_of
from tests.lab.conftest import ROOT, TRIANGLE

SECTIONS = """
secrets: {age_recipients: [age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p]}
backup: {to: "rclone:nas:backups", rclone_config: rclone.conf}
"""


async def test_a_renewed_token_stays_until_the_owner_changes_the_file(tmp_path):
    (tmp_path / "my.yaml").write_text((ROOT / TRIANGLE).read_text() + SECTIONS)
    host = FakeHost("node1").on("dpkg-query *", "rclone\tinstalled\tok\n").on(f"sh -c * {remote.KNOWN_HOSTS}")

    async def converge(token):
        (tmp_path / "rclone.conf").write_text(f"[nas]\ntoken = {token}\n")
        host.on(f"sh -c * {RCLONE_CONFIG}", RCLONE_CONFIG if RCLONE_CONFIG in host.files else "")
        await remote.converge(host, cluster_of(load(tmp_path / "my.yaml"), [host]))
        return host.files[RCLONE_CONFIG].content.decode().split()[-1]

    assert await converge("first") == "first"
    host.files[RCLONE_CONFIG] = File(b"[nas]\ntoken = renewed\n", mode=0o600, secret=True)
    assert await converge("first") == "renewed"
    assert await converge("second") == "second"
    del host.files[RCLONE_CONFIG]
    assert await converge("second") == "second"
