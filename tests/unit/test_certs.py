import subprocess
from datetime import UTC, datetime, timedelta
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any

import pytest

from meshctl.errors import SecretsError
from meshctl.pki import certs
from meshctl.pki.ca import CA_FILE, KEY_FILE, Authority, operators_ca
from meshctl.state import StateFolder
from tests.unit.owners import former_ca, owners

ADDRESS = IPv4Address("10.50.1.1")


@pytest.fixture
def state(tmp_path: Path) -> StateFolder:
    return StateFolder(tmp_path / "state")


def test_ca_is_kept_where_only_its_owner_can_read_it(state: StateFolder) -> None:
    assert Authority.load(state) is None
    made = former_ca(state, "triangle")
    file = state.path / CA_FILE
    assert file.stat().st_mode & 0o777 == 0o600
    loaded = Authority.load(state)
    assert loaded
    assert loaded.certificate == made.certificate


def test_a_ca_names_its_cluster_and_does_not_expire() -> None:
    facts = certs.inspect(Authority.for_https("t" * 63, ["node1", ADDRESS]).certificate)
    assert facts
    assert (facts.subject.startswith("CN=meshctl HTTPS CA of ttt"), facts.not_after) == (True, certs.NEVER)


def test_the_ca_of_the_release_is_not_the_operators_even_after_its_end(state: StateFolder) -> None:
    former_ca(state, "triangle", life=timedelta(hours=-1))
    assert operators_ca(state) is None


def test_a_leaf_for_https_serves_under_its_names(state: StateFolder) -> None:
    leaf = former_ca(state, "triangle").issue_for_https("node1", [ADDRESS])
    facts = certs.inspect(leaf.certificate)
    assert facts
    assert facts.names == {"node1", "10.50.1.1"}
    assert facts.usages == {"server"}
    assert timedelta(days=720) < facts.not_after - datetime.now(UTC) <= timedelta(days=730)
    assert facts.not_before < datetime.now(UTC) - timedelta(hours=1)


def test_leaf_never_outlives_its_ca(state: StateFolder) -> None:
    authority = former_ca(state, "triangle", life=timedelta(days=30))
    facts, ca = (
        certs.inspect(authority.issue_for_https("node1", [ADDRESS]).certificate),
        certs.inspect(authority.certificate),
    )
    assert facts
    assert ca
    assert facts.not_after == ca.not_after


def test_two_cas_of_one_name_are_told_apart(state: StateFolder, tmp_path: Path) -> None:
    ours = former_ca(state, "triangle")
    theirs = former_ca(StateFolder(tmp_path / "other"), "triangle")
    leaf = ours.issue_for_https("node1", [ADDRESS]).certificate
    assert certs.issued_by(leaf, ours.certificate)
    assert not certs.issued_by(leaf, theirs.certificate)
    assert not certs.issued_by("", ours.certificate)
    assert not certs.issued_by(leaf, "rubbish")
    assert certs.same(ours.certificate, f"\n{ours.certificate}\n")
    assert not certs.same(ours.certificate, theirs.certificate)
    assert not certs.same(ours.certificate, "")


def test_what_is_no_certificate() -> None:
    assert certs.inspect("") is None
    assert certs.inspect("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n") is None


def test_keys_are_not_shown(state: StateFolder) -> None:
    authority = former_ca(state, "triangle")
    assert "PRIVATE" not in repr(authority.issue_for_https("node1", [ADDRESS]))
    assert "EllipticCurve" not in repr(authority)


def test_damaged_file_is_an_error_not_a_new_ca(state: StateFolder) -> None:
    state.write_secret(CA_FILE, b"rubbish")
    with pytest.raises(SecretsError, match="can't be read or don't match"):
        Authority.load(state)


def test_key_of_another_ca_is_an_error(state: StateFolder, tmp_path: Path) -> None:
    other = StateFolder(tmp_path / "other")
    former_ca(state, "triangle")
    former_ca(other, "triangle")
    [key, certificate] = [
        (folder.read_secret(CA_FILE) or b"").split(b"-----BEGIN CERTIFICATE-----") for folder in (state, other)
    ]
    state.write_secret(CA_FILE, key[0] + b"-----BEGIN CERTIFICATE-----" + certificate[1])
    with pytest.raises(SecretsError, match="don't match"):
        Authority.load(state)


def test_an_owners_ca_is_used(state: StateFolder, tmp_path: Path) -> None:
    owners(state)
    authority = Authority.load(state)
    assert authority
    leaf = authority.issue_for_https("node1", [ADDRESS]).certificate
    assert certs.issued_by(leaf, authority.certificate)
    facts = certs.inspect(leaf)
    assert facts
    assert facts.issuer == "CN=Example Root"
    for file, content in (("ca.pem", authority.certificate), ("leaf.pem", leaf)):
        (tmp_path / file).write_text(content)
    argv = ["openssl", "verify", "-CAfile", str(tmp_path / "ca.pem"), str(tmp_path / "leaf.pem")]
    assert subprocess.run(argv, capture_output=True, check=False).returncode == 0


@pytest.mark.parametrize(
    ("wrong", "said"),
    [
        ({"ca": False}, "is not a CA certificate"),
        ({"ca": None}, "is not marked as a CA"),
        ({"days": 0}, "expired on"),
        ({"start": 2}, "is not valid before"),
        ({"issuer": "Example Grandparent"}, "issued by another CA"),
    ],
)
def test_what_can_not_be_the_clusters_ca(state: StateFolder, wrong: dict[str, Any], said: str) -> None:
    owners(state, **wrong)
    with pytest.raises(SecretsError, match=said):
        Authority.load(state)


def test_an_owners_key_of_another_certificate(state: StateFolder, tmp_path: Path) -> None:
    owners(state)
    other = StateFolder(tmp_path / "other")
    owners(other)
    state.write_secret(KEY_FILE, other.read_secret(KEY_FILE) or b"")
    with pytest.raises(SecretsError, match="don't match"):
        Authority.load(state)


def test_a_key_without_a_certificate(state: StateFolder) -> None:
    owners(state)
    (state.path / CA_FILE).unlink()
    with pytest.raises(SecretsError, match="can't be read"):
        Authority.load(state)


@pytest.mark.parametrize("name", [CA_FILE, KEY_FILE])
def test_a_key_that_others_may_read_is_refused(state: StateFolder, name: str) -> None:
    owners(state)
    (state.path / name).chmod(0o640)
    with pytest.raises(SecretsError, match=r"has mode 0640; only its owner may have access"):
        Authority.load(state)


def test_a_folder_that_others_may_enter_is_refused(state: StateFolder) -> None:
    owners(state)
    state.path.chmod(0o750)
    with pytest.raises(SecretsError, match=r"has mode 0750"):
        Authority.load(state)
    with pytest.raises(SecretsError, match=r"has mode 0750"):
        state.write_secret("x", b"y")
    with pytest.raises(SecretsError, match=r"has mode 0750"):
        former_ca(state, "triangle")


def test_serial_is_as_openssl_prints_it(state: StateFolder, tmp_path: Path) -> None:
    pem = former_ca(state, "triangle").certificate
    (tmp_path / "c.pem").write_text(pem)
    argv = ["openssl", "x509", "-noout", "-serial", "-in", str(tmp_path / "c.pem")]
    said = subprocess.run(argv, capture_output=True, text=True, check=True).stdout
    assert said.strip() == f"serial={certs.serial(pem)}"
