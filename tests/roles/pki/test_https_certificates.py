"""The certificates of the status page and S3, which have a CA of their own."""

import subprocess
from dataclasses import replace
from datetime import timedelta
from ipaddress import ip_address

import pyrage
import pytest

from meshctl.errors import RefusedError, SecretsError
from meshctl.host.base import text
from meshctl.pki import certs, issuing
from meshctl.pki.ca import KEY_FILE, NEXT_FILE, RESTORED_FILE, Authority, operators_ca, protect
from meshctl.roles.pki import leftovers
from meshctl.roles.pki.backup import operator_files
from meshctl.roles.pki.reading import certificates
from meshctl.roles.pki.renewal import Clear, Cross, Renewal, Trust
from meshctl.roles.pki.role import Pki
from meshctl.secrets import Seal
from meshctl.services import page_server, tls
from meshctl.services.ceph.gateway_hosts import gateway_unit
from meshctl.state import StateFolder
from tests.roles.pki.hosts import (
    PAGE,
    S3,
    as_released,
    bootstrap,
    contents,
    new_cluster,
    run_role,
    switch_ca,
    topology_with,
    written_by_bootstrap,
)
from tests.unit.owners import former_ca, owners, stored_ca

FLOATING = "floating: {address: 172.31.0.10, names: [cluster.example.net]}\n"


@pytest.fixture
def accepts(tmp_path):
    """Return a function that asks openssl whether a client with this CA file accepts a server's certificate."""

    def ask(ca, certificate):
        (tmp_path / "ca.crt").write_text(ca)
        argv = ["openssl", "verify", "-x509_strict", "-CAfile", tmp_path / "ca.crt", "-purpose", "sslserver"]
        return subprocess.run(argv, input=certificate, text=True, capture_output=True, check=False).returncode == 0

    return ask


def leaves(cluster):
    return contents(cluster, tls.HTTPS_CERTIFICATE)


def all_from(cluster, ca):
    return all(certs.issued_by(leaf, ca) for leaf in leaves(cluster))


def browsers_ca(cluster):
    (ca,) = set(contents(cluster, tls.HTTPS_CA))
    return ca


async def renew(cluster):
    await run_role(Renewal, cluster)
    await run_role(Clear, cluster)


async def replace_cas(cluster):
    await run_role(Trust, cluster)
    await switch_ca(cluster)
    await run_role(Cross, cluster)
    await run_role(Clear, cluster)


async def former_ca_evidence(cluster):
    found = await cluster.each(lambda _node, host: certificates(host.on("incus config get *")))
    return {finding.evidence for finding in leftovers.former_ca_findings(cluster.topology, found)}


@pytest.mark.parametrize(
    ("name", "accepted"),
    [
        *((name, True) for name in ("node2", "cluster.example.net", "172.31.0.10", "172.31.0.13")),
        *((name, False) for name in ("bank.example", "example.net", "bank.node2", "www.cluster.example.net")),
        *((address, False) for address in ("172.31.0.1", "192.0.2.1", "2001:db8::1")),
    ],
)
async def test_the_ca_vouches_only_for_this_cluster(tmp_path, accepts, name, accepted):
    cluster = new_cluster(tmp_path, PAGE + FLOATING)
    await bootstrap(cluster)
    authority = Authority.parse(cluster.leader.content(tls.HTTPS_AUTHORITY))
    leaf = authority.issue_for_https("node1", [name if name[-1].isalpha() or "node" in name else ip_address(name)])
    assert accepts(browsers_ca(cluster), leaf.certificate) == accepted


async def test_a_name_below_another_one_is_valid(tmp_path, accepts):
    cluster = new_cluster(tmp_path, "ceph: {gateway: {names: [s3.cluster.example.net]}}\n" + FLOATING)
    await bootstrap(cluster)
    assert all(accepts(browsers_ca(cluster), leaf) for leaf in leaves(cluster))


async def test_the_servers_hold_nothing_that_ovn_accepts(tmp_path):
    cluster = new_cluster(tmp_path, PAGE + S3)
    await bootstrap(cluster)
    assert "PRIVATE" not in browsers_ca(cluster) + cluster.leader.content(tls.HTTPS_TRUSTED)
    assert not any(certs.issued_by(leaf, cluster.leader.content(tls.CA)) for leaf in leaves(cluster))
    assert not set(contents(cluster, tls.HTTPS_KEY)) & set(contents(cluster, tls.KEY))
    facts = certs.inspect(leaves(cluster)[0])
    assert (facts.usages, facts.names) == ({"server"}, {"node1", "10.50.1.1", "172.31.0.11"})
    assert facts.not_after - facts.not_before < timedelta(days=825)
    assert await written_by_bootstrap(cluster) == []


async def test_the_files_are_removed_with_the_last_server(tmp_path):
    cluster = new_cluster(tmp_path, S3)
    await bootstrap(cluster)
    await bootstrap(replace(cluster, topology=topology_with("ceph: {gateway: {nodes: [node1]}}\n")))
    assert list(map(bool, contents(cluster, tls.HTTPS_KEY))) == [True, False, False]
    await bootstrap(replace(cluster, topology=topology_with("ceph: {gateway: {tls: false}}\n")))
    assert not [path for path in cluster.leader.files if path.startswith(tls.HTTPS_FOLDER)]


async def test_clients_of_the_existing_hosts_do_not_notice_a_new_host(tmp_path, accepts):
    cluster, notes = new_cluster(tmp_path, S3), []
    await bootstrap(replace(cluster, topology=cluster.topology.without("node3")))
    imported = cluster.leader.content(tls.HTTPS_CA)
    cluster.leader.files[tls.GATEWAY_COPY] = text("")
    await bootstrap(replace(cluster, note=notes.append))
    assert "becomes valid for 10.50.1.3, 172.31.0.13, node3" in notes[0]
    await renew(cluster)
    assert [accepts(imported, leaf) for leaf in leaves(cluster)] == [True, True, False]
    assert all(accepts(browsers_ca(cluster), leaf) for leaf in leaves(cluster))


async def test_a_replaced_host_gets_a_certificate_of_the_same_ca_without_the_state_directory(tmp_path, accepts):
    cluster = new_cluster(tmp_path, S3)
    await bootstrap(cluster)
    imported = browsers_ca(cluster)
    cluster.hosts["node3"].files.clear()
    await bootstrap(replace(cluster, state=StateFolder(tmp_path / "elsewhere")))
    assert [accepts(imported, leaf) for leaf in leaves(cluster)] == [True, True, True]


async def test_a_name_that_locks_s3_clients_out_needs_acceptance(tmp_path, accepts):
    cluster = new_cluster(tmp_path, S3)
    await bootstrap(cluster)
    cluster.leader.files[tls.GATEWAY_COPY] = text("")
    written = [list(host.written) for host in cluster.hosts.values()]
    with pytest.raises(RefusedError, match=r"not valid for 172\.31\.0\.10, cluster\.example\.net") as caught:
        await bootstrap(replace(cluster, topology=topology_with(S3 + FLOATING)))
    assert "`new-https-ca`" in caught.value.advice
    assert [host.written for host in cluster.hosts.values()] == written
    await bootstrap(replace(cluster, topology=topology_with(S3 + FLOATING + "accept: [new-https-ca]\n")))
    assert all("cluster.example.net" in certs.inspect(leaf).names for leaf in leaves(cluster))
    assert all(accepts(browsers_ca(cluster), leaf) for leaf in leaves(cluster))


async def test_a_certificate_loses_the_names_that_its_ca_has_lost(tmp_path, accepts):
    cluster = new_cluster(tmp_path, PAGE + FLOATING)
    await bootstrap(replace(cluster, topology=cluster.topology.without("node3")))
    await bootstrap(replace(cluster, topology=topology_with(PAGE)))
    assert all(accepts(browsers_ca(cluster), leaf) for leaf in leaves(cluster))


async def test_the_gateways_of_the_release_keep_their_certificates_until_a_renewal(tmp_path):
    cluster = new_cluster(tmp_path, S3)
    old = former_ca(cluster.state, "triangle")
    as_released(cluster, old)
    before = contents(cluster, tls.CERTIFICATE), contents(cluster, tls.KEY)
    assert await former_ca_evidence(cluster) == {"OVN trusts an earlier CA"}
    await bootstrap(cluster)
    assert await written_by_bootstrap(cluster) == []
    assert (leaves(cluster), contents(cluster, tls.HTTPS_KEY)) == before
    assert set(contents(cluster, tls.HTTPS_TRUSTED)) == {browsers_ca(cluster) + old.certificate}
    assert await former_ca_evidence(cluster) == {"the HTTPS certificate is from an earlier CA"}
    await renew(cluster)
    assert all_from(cluster, browsers_ca(cluster))
    assert set(contents(cluster, tls.HTTPS_TRUSTED)) == {browsers_ca(cluster)}
    assert await former_ca_evidence(cluster) == set()


@pytest.mark.parametrize("had_tls", [False, True])
async def test_a_certificate_without_the_hosts_address_stays_only_for_existing_clients(tmp_path, had_tls):
    cluster = new_cluster(tmp_path, S3)
    old = former_ca(cluster.state, "triangle")
    as_released(cluster, old)
    for node in cluster.topology.nodes:
        leaf, files = old.issue_for_ovn(node.name, [node.loopback]), cluster.host(node).files
        files |= {tls.CERTIFICATE: text(leaf.certificate), tls.KEY: text(leaf.key, mode=0o600)}
        if had_tls:
            files[tls.GATEWAY_COPY] = text("")
    await bootstrap(cluster)
    assert all_from(cluster, old.certificate if had_tls else browsers_ca(cluster))


async def test_the_page_of_the_release_leaves_its_ca_at_once(tmp_path):
    cluster = new_cluster(tmp_path, PAGE)
    as_released(cluster, former_ca(cluster.state, "triangle"))
    await bootstrap(cluster)
    assert all_from(cluster, browsers_ca(cluster))
    assert await former_ca_evidence(cluster) == set()


@pytest.mark.parametrize("existing", [False, True])
async def test_the_owners_ca_signs_for_https_and_its_key_stays_at_home(tmp_path, existing):
    cluster = new_cluster(tmp_path, PAGE)
    owners(cluster.state)
    own = operators_ca(cluster.state)
    if existing:
        as_released(cluster, own)
    for step in (bootstrap, renew, replace_cas):
        await step(cluster)
        assert all_from(cluster, own.certificate)
    line = own.plain_text().splitlines()[3].encode()
    assert not [path for path, file in cluster.leader.files.items() if line in file.content]
    assert await former_ca_evidence(cluster) == set()


async def test_a_machine_without_the_owners_ca_keeps_its_certificates_and_says_so(tmp_path):
    cluster, notes = new_cluster(tmp_path, PAGE), []
    owners(cluster.state)
    await bootstrap(cluster)
    before = leaves(cluster)
    elsewhere = replace(cluster, state=StateFolder(tmp_path / "elsewhere"), note=notes.append)
    await renew(elsewhere)
    assert (leaves(cluster), "node1 keeps its HTTPS certificate" in notes[0]) == (before, True)
    cluster.hosts["node3"].files.clear()
    await bootstrap(elsewhere)
    assert leaves(cluster)[:2] == before[:2]
    assert "the cluster's CA signs for node3" in notes[-1]


async def test_the_owners_next_ca_takes_over(tmp_path):
    cluster = new_cluster(tmp_path, PAGE)
    owners(cluster.state)
    await bootstrap(cluster)
    following = stored_ca(cluster.state, "Next Root", file=NEXT_FILE)
    await replace_cas(cluster)
    assert all_from(cluster, following.certificate)
    assert not (cluster.state.path / KEY_FILE).exists()
    assert set(contents(cluster, tls.HTTPS_TRUSTED)) == {browsers_ca(cluster) + following.certificate}


async def test_a_bootstrap_renews_from_the_owners_ca_in_the_last_sixty_days(tmp_path, monkeypatch):
    cluster = new_cluster(tmp_path, PAGE)
    owners(cluster.state)
    with monkeypatch.context() as patch:
        patch.setattr(issuing, "HTTPS_LIFE", timedelta(days=59))
        await bootstrap(cluster)
    before = leaves(cluster)
    await bootstrap(cluster)
    assert not set(before) & set(leaves(cluster))


def with_and_without_identity(cluster, file):
    """Return the cluster for an owner who can decrypt the state directory, and for one who cannot."""
    identity = pyrage.x25519.Identity.generate()
    file.touch(0o600)
    file.write_text(str(identity))
    recipients = (str(identity.to_public()),)
    seals = Seal(recipients, file), Seal(recipients)
    return [replace(cluster, state=StateFolder(cluster.state.path, seal)) for seal in seals]


async def test_the_owners_encrypted_key_is_needed_only_to_issue(tmp_path):
    cluster = new_cluster(tmp_path, PAGE)
    seeing, blind = with_and_without_identity(cluster, tmp_path / "identity")
    owners(cluster.state)
    protect(seeing.state)
    with pytest.raises(SecretsError, match="no identity"):
        await Pki(cluster.topology).foresee(blind)
    await bootstrap(seeing)
    assert await written_by_bootstrap(blind) == []


async def test_a_rebuilt_cluster_has_the_ca_from_its_backup_until_that_is_replaced(tmp_path):
    lost, rebuilt = new_cluster(tmp_path / "a", S3), new_cluster(tmp_path / "b", S3)
    await bootstrap(lost)
    (saved,) = [piece async for piece in operator_files(lost.leader, lost)]
    assert saved.name == f"operator/{RESTORED_FILE}"
    Authority.parse(lost.leader.content(tls.HTTPS_AUTHORITY)).save(rebuilt.state, RESTORED_FILE)
    await bootstrap(rebuilt)
    assert all_from(rebuilt, browsers_ca(lost))
    await replace_cas(rebuilt)
    assert all_from(rebuilt, browsers_ca(rebuilt))
    assert not all_from(rebuilt, browsers_ca(lost))
    assert not (rebuilt.state.path / RESTORED_FILE).exists()


@pytest.mark.parametrize(
    ("tls_key", "option", "found"), [("", "port", 1), ("", "ssl_port", 0), ("tls: false", "port", 0)]
)
async def test_plain_s3_is_a_finding_unless_the_topology_asks_for_it(tmp_path, tls_key, option, found):
    cluster = new_cluster(tmp_path, f"ceph: {{gateway: {{{tls_key}}}}}\n")
    for host in cluster.hosts.values():
        host.on("systemctl show -P ExecStart *", f"argv[]=/usr/bin/radosgw --rgw-frontends=beast {option}=7480")
    assert len(await leftovers.plain_s3_findings(cluster)) == found


@pytest.mark.parametrize(("role", "has_next"), [(Renewal, False), (Trust, False), (Trust, True)])
async def test_a_renewal_does_not_begin_without_the_key_that_it_needs(tmp_path, role, has_next):
    cluster = new_cluster(tmp_path, PAGE)
    seeing, blind = with_and_without_identity(cluster, tmp_path / "identity")
    if not has_next:
        owners(cluster.state)
    await bootstrap(cluster)
    if has_next:
        stored_ca(cluster.state, "Next Root", file=NEXT_FILE)
    protect(seeing.state)
    with pytest.raises(SecretsError, match="no identity"):
        await role(cluster.topology).foresee(blind)


async def test_an_interrupted_change_keeps_the_new_cas_and_the_servers_certificates(tmp_path):
    cluster = new_cluster(tmp_path, PAGE)
    await bootstrap(cluster)
    served = leaves(cluster)
    await run_role(Trust, cluster)
    before = contents(cluster, tls.AUTHORITY), contents(cluster, tls.HTTPS_AUTHORITY)
    await run_role(Trust, cluster)
    assert (contents(cluster, tls.AUTHORITY), contents(cluster, tls.HTTPS_AUTHORITY)) == before
    assert leaves(cluster) == served


@pytest.mark.parametrize(("lines", "is_own", "count"), [(PAGE, False, 1), (PAGE, True, 0), ("", False, 0)])
async def test_clients_are_told_to_trust_a_new_ca_only_if_it_is_the_clusters(tmp_path, lines, is_own, count):
    notes = []
    cluster = new_cluster(tmp_path, lines, note=notes.append)
    if is_own:
        owners(cluster.state)
    await bootstrap(cluster)
    await replace_cas(cluster)
    assert sum("browsers and S3 clients need the new CA" in note for note in notes) == count


@pytest.mark.parametrize("has_tls", [True, False])
async def test_only_the_servers_that_use_the_certificate_are_restarted(tmp_path, has_tls):
    cluster = new_cluster(tmp_path, PAGE)
    await bootstrap(cluster)
    host, gateway = cluster.leader.on("systemctl restart *"), gateway_unit(cluster.first_node)
    host.active |= {page_server.UNIT, gateway}
    if has_tls:
        host.files[tls.GATEWAY_COPY] = text("the gateway's copy")
    await renew(cluster)
    restarted = [page_server.UNIT, gateway] if has_tls else [page_server.UNIT]
    assert f"systemctl restart {' '.join(restarted)}" in host.ran


async def test_a_host_without_a_server_gets_no_certificate_and_no_restart_from_a_renewal(tmp_path):
    cluster = new_cluster(tmp_path, "ceph: {gateway: {tls: true, nodes: [node1, node2]}}\n")
    await bootstrap(cluster)
    other = cluster.hosts["node3"]
    other.active.add(page_server.UNIT)
    await renew(cluster)
    assert not any(page_server.UNIT in command for command in other.ran)
    assert [bool(leaf) for leaf in leaves(cluster)] == [True, True, False]
