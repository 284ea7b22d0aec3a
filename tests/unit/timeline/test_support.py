"""Support archives hold no secrets, replace names consistently, and can be read without hosts."""

import base64
import gzip
import json
import tarfile
from datetime import UTC, datetime, timedelta

import pytest
import yaml

from meshctl.cli.main import run
from meshctl.cli.since import parse_time
from meshctl.operations.support.aliases import Aliases, names_in_text, names_in_topology
from meshctl.operations.support.archive import Member, read_timeline, write_archive
from meshctl.operations.support.contents import assemble
from meshctl.operations.support.redaction import Redactor
from meshctl.state import StateFolder
from meshctl.topology import load
from tests.unit.cli.recorded import UNREACHABLE
from tests.unit.cli.schemas import check
from tests.unit.timeline.captures import TRIANGLE, captured, explain

SETTINGS = """
# The root password is planted-comment.
secrets:
  age_recipients:
    - age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p
    - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHsKLqeplhpW+uObz5dvMgjz1OxfM/XXUB+VHtZ6isGN owners-key
monitoring:
  ntfy: {url: "https://ntfy.example.net/planted-topic"}
  mail: {to: anna@example.net, server: smtp.example.net, secret: mail}
  webhook: {url_file: hook}
incus:
  projects: {accounting: {}}
  images: {debian: {image: debian/13}}
  instances:
    payroll: {image: debian, cloud_init: "#cloud-config\\npassword: planted-inline\\n"}
    ledger: {image: debian, cloud_init_file: user-data}
  profiles:
    shop:
      config:
        environment.DB: planted-variable
        user.note: planted-note
        limits.cpu: 2
        cloud-init.user-data: "#cloud-config\\npassword: planted-cloud\\n"
"""
KNOWN = [
    f"planted-{one}" for one in ("topic", "mail", "hook", "variable", "note", "cloud", "routing", "inline", "file")
]
CEPH_KEY = "AQBplantedAAABAAq7Zk3+xw0v9Yb1c2d3e4fg=="


@pytest.fixture
def archive(tmp_path):
    """Return a function that writes an archive of the power loss, with secrets planted in all of its inputs."""
    (tmp_path / "t.yaml").write_text(TRIANGLE.source.read_text() + SETTINGS)
    (tmp_path / "mail").write_text("planted-mail\n")
    (tmp_path / "user-data").write_text("#cloud-config\npassword: planted-file\n")
    (tmp_path / "hook").write_text("https://hooks.example.net/planted-hook\n")
    state, text = StateFolder(tmp_path / "state"), " ".join([*KNOWN, CEPH_KEY, "harmless"])
    state.write_secret("routing.key", b"planted-routing\n")
    state.runs.mkdir()
    (state.runs / "1-bootstrap.jsonl").write_text(f'{json.dumps({"text": text})}\n{{"cut": "{text}')
    timeline = explain(captured("power_loss")).model_copy(update={"notes": (text,)})
    collected = [Member("logs/node1.log", "", text), Member("status.json", "", {"node1": [text]})]

    def write(*, anonymize=False):
        contents = assemble(load(tmp_path / "t.yaml"), state, timeline, collected, anonymize=anonymize)
        write_archive(tmp_path / "support.tar.gz", contents.members)
        return tmp_path / "support.tar.gz"

    return write


def files_of(path):
    with tarfile.open(path) as tar:
        return {one.name.partition("/")[2]: tar.extractfile(one).read().decode() for one in tar}


def test_planted_secrets_are_in_no_file(archive):
    path = archive()
    files = files_of(path)
    assert b"planted" not in gzip.decompress(path.read_bytes())
    assert [name for name, text in files.items() if "harmless" not in text] == ["topology.yaml"]
    assert yaml.safe_load(files["topology.yaml"])["incus"]["profiles"]["shop"]["config"]["limits.cpu"] == 2
    assert all(name in files["CONTENTS.txt"] for name in list(files)[1:])
    assert path.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize(
    "text",
    [
        "-----BEGIN EC PRIVATE KEY-----\n12:00 incus: planted\n12:00 incus: -----END EC PRIVATE KEY-----",
        "AGE-SECRET-KEY-1planted",
        "join eyJzZXJ2ZXJfbmFtZSI6plantedIn0=",
        "http://anna:planted@proxy:3128",
        "Authorization: Bearer planted",
        'password="two planted words"',
        '{"secret_key": "planted"}',
        r'err="{\"token\":\"a planted\"}"',
        "radosgw-admin --secret-key planted",
        " key-string planted",
        "root:$6$salt$plantedhash",
    ],
)
def test_unknown_secrets_are_recognised_by_their_form(text):
    assert "planted" not in Redactor([])(text)


def test_encoded_secrets_are_removed_and_ordinary_text_is_kept():
    redactor, ordinary = Redactor(["a b/c d"]), "osd.1 failed in /usr/local/lib/meshctl/instances/meshctl/roles"
    assert redactor(f"a%20b%2Fc%20d {base64.b64encode(b'a b/c d').decode()}") == "[removed] [removed]"
    assert redactor(ordinary) == ordinary


def test_names_and_addresses_are_replaced_in_all_files(archive):
    path = archive(anonymize=True)
    content = gzip.decompress(path.read_bytes()).decode()
    private = ("node1", "node2", "triangle", "10.50.", "172.31.", "example.net", "anna", "accounting", " web ")
    assert [one for one in (*private, "payroll", "ledger", "age1", "owners-key") if one in content] == []
    assert "host-1:eth1 <-> host-2:eth2" in files_of(path)["topology.yaml"]
    assert read_timeline(path).incidents[0].cause.text.startswith("host-2 lost power")


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("v2:10.5.1.3:6800/1 10.5.1.0/24 10.5.2.3.", "v2:240.0.1.3:6800/1 240.0.1.0/24 240.0.2.3."),
        (
            "[fd12:3::7]:3300 eth1:fd12:3:0::7 fd12:3::/64",
            "[2001:db8:0:2::1]:3300 eth1:2001:db8:0:2::1 2001:db8:0:2::/64",
        ),
        ("AA:bb:cc:00:11:22 aa:bb:cc:00:11:22", "02:00:00:00:00:01 02:00:00:00:00:01"),
        ("mon.pve ceph-mon@pve.service pve2 pvesh", "mon.host-1 ceph-mon@host-1.service host-2 pvesh"),
        ("2026-12-28T10:22:30+00:00 127.0.0.1 18.2.7", "2026-12-28T10:22:30+00:00 127.0.0.1 18.2.7"),
    ],
)
def test_aliases(text, expected):
    assert Aliases([("host", "pve"), ("host", "pve2")])(text) == expected


def test_operators_are_found_in_logs_but_ceph_sections_are_not():
    text = 'locked {"who": "Anna Berg", "where": "laptop"} {"prefix": "config set", "who": "osd"}'
    assert list(names_in_text(text)) == [("user", "Anna Berg"), ("machine", "laptop")]


def test_why_reads_an_archive(archive, capsys):
    path = str(archive())
    assert run(["why", "--from", path, "--instance", "web", "-o", "json"]) == 0
    assert [one["kind"] for one in check(capsys.readouterr().out, "meshctl/why/1")["incidents"]] == ["host-crash"]
    assert run(["why", "--from", path, "-v"]) == 0
    assert "> node2 journal: last entry of a boot" in capsys.readouterr().out
    assert run(["why", "--from", path, "--instance", "wbe"]) == 1


@pytest.mark.parametrize("length", [0, 5, 900])
def test_a_truncated_archive_is_a_usage_error(archive, capsys, length):
    path = archive()
    path.write_bytes(path.read_bytes()[:length])
    assert run(["why", "--from", str(path)]) == 1
    assert "is damaged" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        ("", "Pass TOPOLOGY"),
        ("t.yaml --from a", "either TOPOLOGY"),
        ("--from missing", "No such file"),
        ("t.yaml --since soon", "is not a time"),
        ("t.yaml --since 99999999999999d", "is not a time"),
        ("t.yaml --since 2999-01-01", "in the future"),
    ],
)
def test_bad_arguments(arguments, error, capsys):
    assert run(["why", *arguments.split()]) == 1
    assert error in capsys.readouterr().err


@pytest.mark.parametrize(
    ("text", "hours"), [("2h", 2), ("9:00", 3), ("22:00", 14), ("yesterday", 36), ("2030-01-02", 12)]
)
def test_times_are_local_and_in_the_past(text, hours):
    noon = datetime(2030, 1, 2, 12).astimezone(UTC)
    assert noon - parse_time(text, noon) == timedelta(hours=hours)


def test_both_commands_work_when_all_hosts_are_down(tmp_path, capsys):
    (tmp_path / "t.yaml").write_text(UNREACHABLE)
    cluster, out = [f"{tmp_path}/t.yaml", f"--state-dir={tmp_path}/state"], tmp_path / "out.tar.gz"
    assert run(["support", *cluster, f"--out={out}", "-o", "json"]) == 0
    assert [one["name"] for one in check(capsys.readouterr().out, "meshctl/support/1")["contents"]] == [*files_of(out)]
    assert run(["support", *cluster, f"--out={out}"]) == 1
    assert run(["why", *cluster]) == 4
    assert "No host's logs could be read." in capsys.readouterr().out


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("net/home/bridge/vlan_filtering eth0", "net/name-1/bridge/vlan_filtering eth0"),
        ("/proc/sys/net/ipv6/conf/home/autoconf", "/proc/sys/net/ipv6/conf/name-1/autoconf"),
        ("/var/lib/incus/networks/home/leases", "/var/lib/incus/networks/name-1/leases"),
        ("/home/anna/key file:///mnt/home/bo/key", "/home/user-1/key file:///mnt/name-1/user-2/key"),
        ("/home/anna/private/t.yaml", "file-1"),
        ("openvswitch/db.sock ovnnb_db.db /var/cache/apt", "openvswitch/db.sock ovnnb_db.db /var/cache/apt"),
        ("db db_data /1.0/instances/cache on office", "instance-1 instance-1_data /1.0/instances/instance-2 on name-2"),
    ],
)
def test_nics_and_the_words_of_daemons_are_kept(text, expected):
    instances = {"db": {"networks": {"eth0": "home", "eth1": {"network": "office"}}}, "cache": {}}
    names = names_in_topology({"incus": {"networks": {"home": {}}, "instances": instances}})
    assert Aliases([("file", "/home/anna/private/t.yaml"), *names, *names_in_text(text)])(text) == expected
