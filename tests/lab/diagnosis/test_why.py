"""`why` names the first cause of real incidents, and `support` leaves out real secrets.

MESHCTL_RELEASE is the hosts' release.
"""

import gzip
import os
import time
from datetime import UTC, datetime

import pytest

from tests.lab import incidents
from tests.lab.conftest import running_lab
from tests.lab.guests import until
from tests.lab.needles import needles
from tests.lab.steps import write_triangle

pytestmark = [pytest.mark.lab, pytest.mark.long]

SETTINGS = "incus: {virtual_machines: false, profiles: {shop: {config: {environment.DB: planted-variable}}}}\n"
VOLATILE = (
    "rm /etc/systemd/journald.conf.d/50-lab.conf && journalctl --relinquish-var && rm -r /var/log/journal && "
    "systemctl restart systemd-journald"
)
JOURNALD = "systemctl show -P MainPID systemd-journald"
MARKUP = "<img src=x onerror=alert(1)>"


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    topology = write_triangle(tmp_path_factory.mktemp("why"), SETTINGS)
    release = os.environ.get("MESHCTL_RELEASE", "trixie")
    yield from running_lab(f"why{os.getpid()}", "--release", release, topology=topology)


def new_incidents(lab, since, *options):
    report = lab.report("why", lab.topology, "--since", since.isoformat(), *options)
    return [one for one in report["incidents"] if datetime.fromisoformat(one["cause"]["at"]) >= since]


def causes(found):
    return [(one["kind"], *sorted(one["hosts"])) for one in found]


def test_bootstrap_makes_a_volatile_journal_persistent(lab):
    lab.ssh("node2", VOLATILE)
    journald = lab.ssh("node2", JOURNALD)
    assert lab.bootstrap()["ok"]
    incidents.create_instances(lab)
    assert lab.ssh("node2", JOURNALD) == journald
    lab.ssh("node2", "journalctl -u systemd-journald | grep -E 'System Journal .* max [0-9.]+[MG]'")
    time.sleep(30)  # Keep the last events of the setup apart from the first incident.


@pytest.mark.parametrize("incident", incidents.INCIDENTS)
def test_the_first_cause_is_named(lab, incident):
    since = datetime.now(UTC)
    with incident(lab):
        if incident is incidents.power_loss:
            found = new_incidents(lab, since, "--instance", "web")
            assert causes(found) == [("host-lost", "node2")]
            assert "Without the logs of node2" in found[0]["doubts"][0]
    print(f"{incident.__name__} lasted from {since.timestamp()} to {time.time()}")
    assert causes(new_incidents(lab, since)) == incidents.FIRST_CAUSES[incident.__name__]


def test_the_page_shows_the_timeline_as_text(lab, tmp_path):
    holder = f'{{"who": "{MARKUP}", "where": "laptop", "run": "backup"}}'
    lab.ssh("node1", "logger -t meshctl-run", given=f"locked {holder}\nunlocked {holder}\n")
    lab.call("status", lab.topology, "--timeout", "60", "--html", str(tmp_path / "page.html"))
    page = (tmp_path / "page.html").read_text()
    assert "node2 lost power or crashed" in page
    assert "&lt;img src=x" in page
    assert MARKUP not in page


def test_the_archive_has_the_timeline_but_no_secrets_or_names(lab, tmp_path):
    keys = lab.ssh("node1", "cat /etc/ceph/*.keyring /etc/ovn/pki/key.pem /var/lib/incus/cluster.key")
    keys += lab.ssh("node1", "openssl pkey -in /etc/ovn/pki/authority.pem")
    lab.ssh("node1", "logger -t meshctl-run", given=f"{keys}\nplanted-variable\nend of the secrets\n")
    until(lab, "node1", "journalctl -t meshctl-run | grep -q 'end of the secrets'", 30)
    archive, secrets = tmp_path / "support.tar.gz", needles([("keys", keys)])
    print(lab.ok("support", lab.topology, "--anonymize", "--out", str(archive)))
    content = gzip.decompress(archive.read_bytes())
    assert b"end of the secrets" in content
    assert len(secrets.by_name) >= 4
    assert secrets.seen_in(content) == set()
    assert [one for one in (b"planted", b"node2", b"triangle", b"10.50.1.", b"172.31.0.") if one in content] == []
    assert ("host-crash", "host-2") in causes(lab.report("why", "--from", str(archive))["incidents"])


def test_destroy_removes_only_the_journal_that_meshctl_created(lab):
    lab.ssh("node1", "incus delete -f web db")
    lab.ok("destroy", lab.topology, "--yes", "triangle")
    lab.ssh("node2", "! test -e /var/log/journal && logger alive && journalctl --sync && journalctl | grep -q alive")
    lab.ssh("node1", "ls /var/log/journal/*/system.journal")
