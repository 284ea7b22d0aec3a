"""Find what meshctl 0.5.0 and earlier have left for the sake of existing clients, and an unfinished change of a CA."""

from collections.abc import Iterator, Mapping

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import Finding, KnownIssue, answer_or_error, split
from meshctl.pki.ca import is_for_ovn, is_issuer_made_here
from meshctl.pki.certs import issued_by
from meshctl.services import tls
from meshctl.services.ceph.gateway_hosts import gateway_unit, runs_gateway
from meshctl.topology import Topology

FORMER_CA = KnownIssue(
    "former-ca", "A host still relies on an earlier CA of the cluster, and its certificate will expire or be replaced."
)
PLAIN_S3 = KnownIssue(
    "plain-s3", "The S3 gateways use plain HTTP, so anybody in the network can read the objects that clients transfer."
)


def former_ca_findings(topology: Topology, certificates: Mapping[str, Mapping[str, str]]) -> Iterator[Finding]:
    """Yield a finding for each use of an earlier CA. `certificates` has each host's certificates by path."""
    for host, found in certificates.items():
        if any(path.startswith(tls.CA) and (path != tls.CA or not is_for_ovn(pem)) for path, pem in found.items()):
            fix = bootstrap_first(
                f"Run `meshctl bootstrap {topology.source}`, which completes the change without an outage."
            )
            yield FORMER_CA.on(host, "OVN trusts an earlier CA", fix, f"meshctl certs list {topology.source}")
        served = found.get(tls.HTTPS_CERTIFICATE)
        if served and is_issuer_made_here(served) and not issued_by(served, found.get(tls.HTTPS_CA, "")):
            fix = (
                f"Give each S3 client the CA file that `meshctl access {topology.source} --s3 USER` saves, which has "
                f"both CAs. In browsers, replace the earlier CA with {tls.HTTPS_CA}. Then run "
                f"`meshctl certs renew {topology.source}` and `meshctl bootstrap {topology.source}`."
            )
            evidence = "the HTTPS certificate is from an earlier CA"
            yield FORMER_CA.on(host, evidence, fix, f"openssl x509 -noout -issuer -in {tls.HTTPS_CERTIFICATE}")


async def plain_s3_findings(cluster: Cluster) -> list[Finding]:
    """Return a finding if a gateway uses plain HTTP although the topology does not ask for that."""
    topology, gateway = cluster.topology, cluster.topology.ceph.gateway
    if gateway is None or gateway.tls is not None:
        return []
    nodes = [node for node in topology.nodes if runs_gateway(topology, node) and node.name in cluster.hosts]
    commands, _ = split(
        await cluster.each(
            lambda node, host: answer_or_error(
                host.query(["systemctl", "show", "-P", "ExecStart", gateway_unit(node)])
            ),
            nodes,
        )
    )
    plain = [name for name, result in commands.items() if "beast port=" in result.stdout]
    if not plain:
        return []
    fix = (
        f"Set `ceph.gateway.tls: true` in {topology.source} and run bootstrap. Then give each client the address and "
        "the CA file from `meshctl access --s3 USER`. To keep plain HTTP, set `tls: false`."
    )
    return [PLAIN_S3.on(plain[0], f"the gateways of {', '.join(plain)} use plain HTTP", fix)]
