"""Fake hosts whose openssl and systemd answer from their files, and the steps of the pki role on them."""

import re
from functools import partial
from pathlib import Path

from cryptography.hazmat.primitives import serialization

from meshctl.host.base import text
from meshctl.pki import certs
from meshctl.roles.pki import names
from meshctl.roles.pki.role import Pki
from meshctl.roles.pki.timer import TIMER
from meshctl.services import tls
from meshctl.services.ovn_tls.serving import ACCEPTED_CAS, SERIALS
from meshctl.services.ovn_tls.switch import switching_ca
from meshctl.topology import loads
from tests.clusters import cluster_of
from tests.fakes.ceph import CephHost, World
from tests.roles import golden

TRIANGLE = (golden.TOPOLOGIES / "triangle.yaml").read_text()
S3 = "ceph: {gateway: {tls: true}}\n"
PAGE = "monitoring: {page: {secret: password}}\n"


class PkiHost(CephHost):
    """A host whose OVN servers always use the present files."""

    def content(self, path):
        return self.files[path].content.decode() if path in self.files else ""

    def _answer(self, argv, ok):
        for paths in (tls.OVN, tls.HTTPS):
            self._register_openssl(paths)
        served = f"serial={certs.serial(self.content(tls.CERTIFICATE))}" if self._has_certificate() else ""
        accepted = "".join(f"{certs.common_name(one)}|" for one in certs.bundle(self.content(tls.CA)))
        for script, said in ((SERIALS, served), (ACCEPTED_CAS, accepted)):
            pattern = re.sub(r"([*?[])", r"[\1]", script)
            self.on(f"sh -c {pattern} *", "".join(f"{port} {said}\n" for port in range(6641, 6645)))
        if argv[0] == "rm":
            self.on("rm *", then=lambda: self._delete(argv[4:]))
        elif argv[0] == "sh" and argv[2].startswith(("for path;", "for pattern;")):
            there = [path for path in argv[4:] if any(file.startswith(path) for file in self.files)]
            self.on("sh -c for p*", "".join(f"{path}\n" for path in there))
        return super()._answer(argv, ok)

    def _has_certificate(self):
        return certs.inspect(self.content(tls.CERTIFICATE)) is not None

    def _delete(self, paths):
        for file in [file for file in self.files if file.startswith(tuple(paths))]:
            del self.files[file]

    def _register_openssl(self, paths):
        if key := self.files.get(paths.key):
            self.on(f"openssl pkey -in {paths.key} *", public_key(key.content))
            self.on(f"stat * {paths.key}", f"{key.mode:o} {key.owner}:{key.group}\n")
        else:
            self.on(f"openssl pkey -in {paths.key} *", status=1).on(f"stat * {paths.key}", status=1)
        issuer = certs.issuer_of(self.content(paths.certificate), certs.bundle(self.content(paths.trusted)))
        self.on(f"openssl verify * {paths.certificate}", status=0 if issuer else 2)


def public_key(key):
    public = serialization.load_pem_private_key(key, None).public_key()
    return public.public_bytes(serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo).decode()


def topology_with(lines=""):
    return loads(TRIANGLE + lines, Path("t.yaml"))


def new_cluster(directory, lines="", **more):
    topology, world = topology_with(lines), World()
    hosts = [PkiHost(name=node.name, world=world) for node in topology.nodes]
    for host in hosts:
        host.on(f"sh -c * {TIMER} *").on(f"systemctl enable {TIMER}", then=partial(host.enabled.add, TIMER))
        host.on(f"systemctl restart {TIMER}", then=partial(host.active.add, TIMER))
    return cluster_of(topology, hosts, directory / "state", **more)


def as_released(cluster, authority):
    """Give the hosts the files that meshctl 0.5.0 wrote: one certificate for OVN, the status page and S3."""
    for node in cluster.topology.nodes:
        leaf = authority.issue_for_ovn(node.name, names.host_names(cluster.topology, node))
        files = {tls.CA: text(authority.certificate), tls.CERTIFICATE: text(leaf.certificate)}
        cluster.host(node).files |= {**files, tls.KEY: text(leaf.key, mode=0o600)}


async def run_role(kind, cluster):
    role = kind(cluster.topology)
    await role.prepare(cluster)
    for node in cluster.topology.nodes:
        await role.apply(node, cluster.host(node), cluster)


async def switch_ca(cluster):
    """Switch the CA as the role incus_network does."""
    async with switching_ca(cluster):
        pass


async def bootstrap(cluster):
    await run_role(Pki, cluster)
    await switch_ca(cluster)


async def faults(cluster):
    return {problem.host: problem.seen for problem in await Pki(cluster.topology).verify(cluster)}


def contents(cluster, path):
    return [host.content(path) for host in cluster.hosts.values()]


async def written_by_bootstrap(cluster):
    """Run a bootstrap, and return the paths that it has written."""
    for host in cluster.hosts.values():
        host.written.clear()
    await bootstrap(cluster)
    return [path for host in cluster.hosts.values() for path in host.written]
