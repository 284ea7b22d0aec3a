"""The certificates for OVN: they never expire, need no state directory, and change their CA without an outage."""

from contextlib import suppress
from dataclasses import replace
from datetime import timedelta

import pytest

from meshctl.errors import RefusedError, SecretsError
from meshctl.host.base import text
from meshctl.pki import certs
from meshctl.pki.ca import CA_FILE, Authority, is_for_ovn, operators_ca
from meshctl.roles.pki.removal import remove
from meshctl.roles.pki.renewal import Renewal, Trust
from meshctl.roles.pki.role import Pki
from meshctl.services.ovn_tls.switch import switching_ca
from meshctl.services.tls import AUTHORITY, CA, CERTIFICATE, HTTPS_FOLDER, KEY
from meshctl.state import StateFolder
from tests.fakes.incus import KilledError
from tests.roles import golden
from tests.roles.pki.hosts import (
    S3,
    as_released,
    bootstrap,
    contents,
    faults,
    new_cluster,
    run_role,
    switch_ca,
    written_by_bootstrap,
)
from tests.unit.owners import former_ca, owners


@pytest.fixture
def cluster(tmp_path):
    return new_cluster(tmp_path)


def only_ca(cluster):
    (ca,) = set(contents(cluster, CA))
    assert len(certs.bundle(ca)) == 1
    assert all(certs.issued_by(leaf, ca) for leaf in contents(cluster, CERTIFICATE))
    return ca


def assert_all_accept_each_other(cluster):
    for trusted in contents(cluster, CA):
        assert all(certs.issuer_of(leaf, certs.bundle(trusted)) for leaf in contents(cluster, CERTIFICATE))


def kill_at_write(cluster, monkeypatch, number):
    """Let the run die after this many files. Until then, every host must accept every other one."""
    left = [number]

    def dying(put):
        async def put_singly(files):
            for path, file in files.items():
                if await put({path: file}):
                    assert_all_accept_each_other(cluster)
                    left[0] -= 1
                    if not left[0]:
                        raise KilledError
            return frozenset()

        return put_singly

    for host in cluster.hosts.values():
        monkeypatch.setattr(host, "put", dying(host.put))


def test_files_are_as_reviewed():
    golden.check(__file__, Pki, {"triangle": golden.topology("triangle")})


async def test_nothing_that_ovn_needs_expires(cluster):
    assert set(await faults(cluster)) == {"node1", "node2", "node3"}
    await bootstrap(cluster)
    assert await faults(cluster) == {}
    ends = {certs.inspect(pem).not_after for pem in (only_ca(cluster), *contents(cluster, CERTIFICATE))}
    assert ends == {certs.NEVER}
    assert "meshctl-certificates.timer" in cluster.leader.enabled


async def test_only_root_on_the_hosts_has_the_keys(cluster):
    await bootstrap(cluster)
    keys = {path: file for path, file in cluster.leader.files.items() if b"PRIVATE KEY" in file.content}
    assert {path: (file.mode, file.secret) for path, file in keys.items()} == dict.fromkeys(
        (AUTHORITY, KEY), (0o600, True)
    )
    assert not cluster.state.path.exists()


async def test_a_second_run_changes_nothing(cluster):
    await bootstrap(cluster)
    assert await written_by_bootstrap(cluster) == []


async def test_two_clusters_with_one_state_directory_have_different_cas(cluster, tmp_path):
    other = new_cluster(tmp_path)
    await bootstrap(cluster)
    await bootstrap(other)
    assert only_ca(cluster) != only_ca(other)


@pytest.mark.parametrize("lost", [KEY, CERTIFICATE, CA, AUTHORITY])
async def test_a_lost_file_comes_back(cluster, lost):
    await bootstrap(cluster)
    ca = only_ca(cluster)
    del cluster.hosts["node2"].files[lost]
    assert await written_by_bootstrap(cluster) == ([CERTIFICATE, KEY] if lost in {KEY, CERTIFICATE} else [lost])
    assert (await faults(cluster), only_ca(cluster)) == ({}, ca)


@pytest.mark.parametrize("node", ["node1", "node3"])
async def test_another_machine_adds_a_host_and_renews(cluster, tmp_path, node):
    await bootstrap(cluster)
    ca, elsewhere = only_ca(cluster), replace(cluster, state=StateFolder(tmp_path / "elsewhere"))
    cluster.hosts[node].files.clear()
    await bootstrap(elsewhere)
    before = contents(cluster, CERTIFICATE)
    await run_role(Renewal, elsewhere)
    assert not set(before) & set(contents(cluster, CERTIFICATE))
    assert (await faults(cluster), only_ca(cluster)) == ({}, ca)


@pytest.mark.parametrize("role", [Pki, Renewal])
async def test_the_certificate_is_replaced_before_the_key(cluster, monkeypatch, role):
    """A daemon of OVN that sees the new key beside the old certificate never loads the new pair."""
    await bootstrap(cluster)
    host, order = cluster.hosts["node2"], []
    del host.files[KEY]
    put = host.put
    monkeypatch.setattr(host, "put", lambda files: order.extend(files) or put(files))
    await run_role(role, cluster)
    assert [path for path in order if path in {CA, CERTIFICATE, KEY}] == [CA, CERTIFICATE, KEY]


async def test_a_readable_key_is_replaced(cluster):
    await bootstrap(cluster)
    files = cluster.hosts["node3"].files
    old = files[KEY] = replace(files[KEY], mode=0o644)
    assert "mode 644" in (await faults(cluster))["node3"]
    await bootstrap(cluster)
    assert files[KEY].content != old.content
    assert await faults(cluster) == {}


@pytest.mark.parametrize("node", ["node1", "node3"])
async def test_a_host_from_another_cluster_is_refused(cluster, tmp_path, node):
    other = new_cluster(tmp_path)
    await bootstrap(cluster)
    await bootstrap(other)
    cluster.hosts[node].files |= other.hosts[node].files
    assert "the host trusts a different CA than the other hosts" in (await faults(cluster)).values()
    with pytest.raises(RefusedError, match="do not belong to this cluster") as caught:
        await bootstrap(cluster)
    assert caught.value.host == node


async def test_the_certificate_of_another_program_is_refused(cluster):
    theirs = Authority.for_ovn("other")
    cluster.hosts["node2"].files[CERTIFICATE] = text(theirs.issue_for_ovn("gateway", []).certificate)
    with pytest.raises(RefusedError, match="do not belong to this cluster"):
        await bootstrap(cluster)


async def test_the_gate_believes_the_hosts_own_openssl(cluster, monkeypatch):
    await bootstrap(cluster)
    on = cluster.leader.on

    def doubt(pattern, *arguments, **options):
        return on(pattern, status=2) if pattern.startswith("openssl verify") else on(pattern, *arguments, **options)

    monkeypatch.setattr(cluster.leader, "on", doubt)
    assert await faults(cluster) == {"node1": "openssl on the host does not accept the certificate"}


@pytest.mark.parametrize("days", [3000, 10, -0.5])
async def test_a_bootstrap_replaces_the_ca_of_the_release(cluster, days):
    as_released(cluster, former_ca(cluster.state, "triangle", life=timedelta(days=days)))
    stored, notes = cluster.state.read_secret(CA_FILE), []
    assert bool(await faults(cluster)) == (days < 0)
    await bootstrap(replace(cluster, note=notes.append))
    assert is_for_ovn(only_ca(cluster))
    assert await faults(cluster) == {}
    assert "whose keys root on each host can read" in notes[0]
    assert cluster.state.read_secret(CA_FILE) == stored


@pytest.mark.parametrize("existing", [False, True])
async def test_ovn_does_not_trust_the_owners_ca(cluster, existing):
    owners(cluster.state)
    if existing:
        as_released(cluster, operators_ca(cluster.state))
    await bootstrap(cluster)
    assert is_for_ovn(only_ca(cluster))


async def test_incus_can_always_reach_a_server_whose_ca_it_has(cluster):
    old = former_ca(cluster.state, "triangle")
    as_released(cluster, old)
    await run_role(Pki, cluster)
    async with switching_ca(cluster):
        assert [certs.issued_by(leaf, old.certificate) for leaf in contents(cluster, CERTIFICATE)] == [
            False,
            True,
            True,
        ]
        assert [is_for_ovn(certs.bundle(cas)[0]) for cas in contents(cluster, CA)] == [True, False, False]


async def test_no_host_switches_before_all_trust_the_new_ca(cluster):
    as_released(cluster, former_ca(cluster.state, "triangle"))
    role, before = Pki(cluster.topology), contents(cluster, CERTIFICATE)
    await role.prepare(cluster)
    await role.apply(cluster.topology.nodes[0], cluster.leader, cluster)
    await switch_ca(cluster)
    assert contents(cluster, CERTIFICATE) == before


@pytest.mark.parametrize("files", range(1, 28))
async def test_a_killed_takeover_is_continued_with_the_same_ca(cluster, monkeypatch, files):
    as_released(cluster, former_ca(cluster.state, "triangle"))
    with monkeypatch.context() as patch, pytest.raises(KilledError):  # noqa: PT012
        kill_at_write(cluster, patch, files)
        await bootstrap(cluster)
    authority = cluster.leader.content(AUTHORITY)
    await bootstrap(cluster)
    assert only_ca(cluster) in authority
    assert await faults(cluster) == {}


@pytest.mark.parametrize("files", [2, 4, 7, 9, 13, 16, 99])
async def test_the_ca_is_replaced_although_killed(cluster, monkeypatch, files):
    async def replace_ca():
        await run_role(Trust, cluster)
        await switch_ca(cluster)

    await bootstrap(cluster)
    old = only_ca(cluster)
    with monkeypatch.context() as patch, suppress(KilledError):
        kill_at_write(cluster, patch, files)
        await replace_ca()
    await replace_ca()
    assert only_ca(cluster) != old
    assert await faults(cluster) == {}


@pytest.mark.parametrize("role", [Renewal, Trust])
async def test_a_cluster_of_the_release_needs_a_bootstrap_before_a_renewal(cluster, role):
    as_released(cluster, former_ca(cluster.state, "triangle"))
    with pytest.raises(SecretsError, match="have not finished changing") as caught:
        await run_role(role, cluster)
    assert "meshctl bootstrap" in caught.value.advice


async def test_destroy_removes_the_keys_of_both_cas(tmp_path):
    cluster = new_cluster(tmp_path, S3)
    await bootstrap(cluster)
    host = cluster.leader.on("systemctl stop *").on("systemctl disable *").on("sh -s -- *")
    await remove(cluster.topology.nodes[0], host, cluster)
    assert not [path for path in host.files if path == AUTHORITY or path.startswith(HTTPS_FOLDER)]
    assert "systemctl stop -- meshctl-certificates.timer" in host.ran
