"""What is kept in the cluster for another operator, and above all what is not."""

import json
from dataclasses import replace
from pathlib import Path

import pyrage
import pytest

from meshctl.contract.cluster import Cluster
from meshctl.errors import ParseError, SecretsError
from meshctl.host.base import text
from meshctl.pki.ca import CA_FILE, KEY_FILE, NEXT_FILE
from meshctl.roles.handover.bundle import (
    LARGEST,
    Bundle,
    bundle,
    encrypted_ca_files,
    host_keys,
    local_bundle,
    merge_bundles,
)
from meshctl.roles.handover.role import HandoverRole
from meshctl.secrets import PLAIN, Seal
from meshctl.services.ceph import HANDOVER_KEY as KEY
from meshctl.services.tls import HTTPS_TRUSTED
from meshctl.state import StateFolder
from tests.clusters import cluster_of
from tests.fakes.ceph import CephHost, World
from tests.roles import golden
from tests.unit.owners import stored_ca

TRIANGLE = golden.topology("triangle")


@pytest.fixture
def seal(tmp_path: Path) -> Seal:
    identity = pyrage.x25519.Identity.generate()
    file = tmp_path / "identity"
    file.touch(mode=0o600)
    file.write_text(str(identity))
    return Seal((str(identity.to_public()),), file)


def sealed_state(tmp_path: Path, seal: Seal, folder: str = "state") -> StateFolder:
    state = StateFolder(tmp_path / folder, seal)
    stored_ca(state, "Example Root")
    return state


def keeping_cluster(tmp_path: Path, state: StateFolder, trusted: str = "") -> tuple[Cluster, CephHost]:
    hosts = [CephHost(name=node.name, world=World()) for node in TRIANGLE.nodes]
    hosts[0].files[HTTPS_TRUSTED] = text(trusted)
    return replace(cluster_of(TRIANGLE, hosts), state=state), hosts[0]


async def apply(cluster: Cluster, host: CephHost) -> None:
    await HandoverRole(TRIANGLE).apply(TRIANGLE.nodes[0], host, cluster)


async def test_the_bundle_is_stored_once_and_is_in_no_argument(tmp_path: Path, seal: Seal) -> None:
    state = sealed_state(tmp_path, seal)
    cluster, host = keeping_cluster(tmp_path, state)
    assert await HandoverRole(TRIANGLE).verify(cluster)
    await apply(cluster, host)
    (ran,) = host.ran
    assert json.loads(ran.partition(" 5 ")[2]) == {"prefix": "config-key set", "key": KEY, "data": True}
    kept = bundle(host.world.keys[KEY])
    assert kept.topology == TRIANGLE.source.read_text()
    assert kept.authorities == {CA_FILE: (state.read_secret(CA_FILE) or b"").decode()}
    assert kept.by
    await apply(cluster, host)
    assert len(host.ran) == 1
    assert await HandoverRole(TRIANGLE).verify(cluster) == []


async def test_another_text_of_the_topology_is_kept_and_is_no_change(tmp_path: Path, seal: Seal) -> None:
    state = sealed_state(tmp_path, seal)
    cluster, host = keeping_cluster(tmp_path, state, (state.read_secret(CA_FILE) or b"").decode())
    await apply(cluster, host)
    kept = bundle(host.world.keys[KEY])
    host.world.keys[KEY] = replace(kept, topology="# mine\n").encode().decode()
    told: list[str] = []
    await apply(replace(cluster, note=told.append, pending=lambda: told.append("pending")), host)
    assert len(host.ran) == 1
    assert bundle(host.world.keys[KEY]).content == kept.content
    assert ("this topology replaces the one" in told[0], told[1:]) == (True, ["pending"])
    host.world.keys[KEY] = replace(kept, topology="# mine\n", authorities={}).encode().decode()
    await apply(cluster, host)
    assert len(host.ran) == 2, "a CA that nobody else could get is more than another text"


async def test_a_plain_key_is_never_kept(tmp_path: Path) -> None:
    state = StateFolder(tmp_path / "state", PLAIN)
    stored_ca(state, "Example Root")
    notes: list[str] = []
    cluster, host = keeping_cluster(tmp_path, state)
    await apply(replace(cluster, note=notes.append), host)
    assert bundle(host.world.keys[KEY]).authorities == {}
    assert b"PRIVATE" not in host.stdins[-1]
    assert "is not encrypted" in notes[0]


def test_nor_one_beside_an_encrypted_one(tmp_path: Path, seal: Seal) -> None:
    state = sealed_state(tmp_path, seal)
    assert encrypted_ca_files(state)
    plain = StateFolder(tmp_path / "plain", PLAIN)
    stored_ca(plain, "Example Root")
    content = plain.read_secret(CA_FILE) or b""
    state.write_secret(NEXT_FILE, content)
    assert list(encrypted_ca_files(state)) == [CA_FILE]
    state.write_secret(CA_FILE, (state.read_secret(CA_FILE) or b"") + content)
    assert encrypted_ca_files(state) == {}
    plain.write_secret(KEY_FILE, content)
    assert encrypted_ca_files(plain) == {}
    with pytest.raises(SecretsError, match="without encryption"):
        Bundle(authorities={CA_FILE: content.decode()}).encode()


def test_what_is_too_large_is_refused() -> None:
    with pytest.raises(SecretsError, match=f"accepts at most {LARGEST}"):
        Bundle(topology="x" * LARGEST).encode()


def test_an_old_ca_never_replaces_the_one_that_is_kept(tmp_path: Path, seal: Seal) -> None:
    old, new = (local_bundle(TRIANGLE, sealed_state(tmp_path, seal, folder)) for folder in ("old", "new"))
    assert merge_bundles(new, old, new.authorities[CA_FILE]).authorities == new.authorities
    assert merge_bundles(old, new, new.authorities[CA_FILE]).authorities == new.authorities
    nothing = replace(old, authorities={})
    assert merge_bundles(new, nothing, new.authorities[CA_FILE]).authorities == new.authorities


def test_the_next_ca_stays_until_it_has_taken_over(tmp_path: Path, seal: Seal) -> None:
    state = sealed_state(tmp_path, seal)
    following = stored_ca(state, "Next Root", file=NEXT_FILE)
    both = local_bundle(TRIANGLE, state)
    assert set(both.authorities) == {CA_FILE, NEXT_FILE}
    first_only = replace(both, authorities={CA_FILE: both.authorities[CA_FILE]})
    assert merge_bundles(both, first_only, both.authorities[CA_FILE]).authorities == both.authorities
    state.promote_secret(CA_FILE, NEXT_FILE)
    after = local_bundle(TRIANGLE, state)
    assert merge_bundles(both, after, following.certificate).authorities == after.authorities


def test_host_keys_of_others_are_not_handed_over(tmp_path: Path) -> None:
    state = StateFolder(tmp_path / "state")
    address = TRIANGLE.nodes[0].management
    mine = [f"{address} ssh-ed25519 AAAA node1\n", f"[{address}]:2222 ssh-ed25519 AAAA node1\n"]
    state.write_secret("known_hosts", f"192.0.2.99 ssh-ed25519 BBBB other\n{''.join(mine)}".encode())
    assert list(host_keys(TRIANGLE, state)) == mine


@pytest.mark.parametrize(
    "evil",
    [
        {"authorities": {"/root/.ssh/authorized_keys": "ssh-ed25519 AAAA"}},
        {"authorities": {"../other/ca.pem": "x"}},
        {"known_hosts": "* ssh-ed25519 AAAA\n"},
        {"known_hosts": "@cert-authority * ssh-ed25519 AAAA\n"},
        {"known_hosts": "192.0.2.1,* ssh-ed25519 AAAA\n"},
    ],
)
def test_what_another_made_of_it_reaches_no_operators_folder(evil: dict[str, object]) -> None:
    good = Bundle(
        "t",
        "192.0.2.1 ssh-ed25519 AAAA node1\n[192.0.2.2]:2222 ssh-ed25519 BBBB\nn3.lan ssh-ed25519 CC n3\nfd00::1 x DD\n",
        {CA_FILE: "x"},
        "a",
        "b",
    )
    assert bundle(good.encode().decode()) == good
    with pytest.raises(ValueError, match=r"unexpected CA file names|not keys for a single host"):
        bundle(json.dumps(json.loads(good.encode()) | evil))


async def test_what_is_no_bundle_is_named(tmp_path: Path) -> None:
    cluster, host = keeping_cluster(tmp_path, StateFolder(tmp_path / "state"))
    host.world.keys[KEY] = json.dumps({"topology": 7})
    with pytest.raises(ParseError, match="config-key get meshctl/handover"):
        await apply(cluster, host)
