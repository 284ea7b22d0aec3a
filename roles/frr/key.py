"""Manage the OSPF authentication key, the shared secret with which all hosts sign their OSPF packets.

The key is stored in the operator's state directory and on every host, so it can be recovered from the hosts if the
state directory is lost. The key never appears in a command line or in the log of frr-reload; see `vty.load_lines` and
roles/frr/README.md.
"""

import asyncio
import hashlib
import re
import secrets as chance
from collections import Counter
from collections.abc import Mapping

from meshctl.contract.cluster import Cluster
from meshctl.errors import SecretsError
from meshctl.host.base import Host
from meshctl.services.apt import distributions

from . import parse

FILE = "routing.key"
"""The name of the key file in the state directory."""

ALGORITHM = "hmac-sha-256"
"""The strongest signing algorithm in Debian's FRR, which lacks OpenSSL and rejects hmac-sha-384 and -512."""

PLACEHOLDER = "kept-in-the-operators-state-folder"
"""The text that replaces the OSPF authentication key in files that are rendered without access to that key."""

_FIT = re.compile(r"[A-Za-z0-9._~+/=-]{16,128}")

# This command skips vtysh while FRR is starting, because FRR loses configuration lines if vtysh connects at that time.
DIGEST = (
    "sh",
    "-c",
    (
        "systemctl is-active --quiet frr.service || exit 0; "
        "vtysh -c 'show running-config' | sed -n 's/^ *key-string //p' | sha256sum"
    ),
)

_SIGNING_LINE = "key-string |authentication key-?chain "
SIGNING = (
    "sh",
    "-c",
    (
        "systemctl is-active --quiet frr.service || exit 0; "
        f"vtysh -c 'show running-config' | grep -E '{_SIGNING_LINE}' | sort -u | sha256sum"
    ),
)
"""The command that prints `signing_digest` of the running configuration."""


def signing_digest(conf: str) -> str:
    """Return a digest of the lines of a configuration that decide whether and with which key OSPF signs."""
    lines = sorted({line for line in conf.splitlines() if re.search(_SIGNING_LINE, line)})
    return hashlib.sha256("".join(f"{line}\n" for line in lines).encode()).hexdigest()


async def signs_like(host: Host, conf: str) -> bool:
    """Return whether the running FRR of a host signs its packets as the configuration `conf` does."""
    return (await host.query(SIGNING, ok=None)).stdout.split()[:1] == [signing_digest(conf)]


async def hosts_unable_to_sign(hosts: Mapping[str, Host]) -> list[str]:
    """Return the hosts whose operating system has a version of FRR without key chains for OSPF."""
    files = await asyncio.gather(*(host.read("/etc/os-release") for host in hosts.values()))
    releases = (distributions.os_release(content or "") for content in files)
    found = (distributions.find(one.get("ID", ""), distributions.version_of(one)) for one in releases)
    return [name for name, one in zip(hosts, found, strict=True) if one and one.frr < distributions.SIGNED_OSPF]


async def load_or_create(cluster: Cluster, conf: str) -> str:
    """Return the cluster's OSPF authentication key, and save the key in the state directory if it is missing there.

    `conf` is the path of FRR's configuration file on the hosts. If the state directory has no key, the most common key
    in those files is used. If the hosts have no key either, a new key is generated.

    Raises SecretsError if the key file in the state directory is invalid.
    """
    kept = cluster.state.read_secret(FILE)
    if kept is not None:
        return _validate_key(cluster, kept)
    found = await cluster.each(lambda _, host: _key_on_host(host, conf))
    carried = Counter(key for key in found.values() if _FIT.fullmatch(key))
    if carried:
        key = carried.most_common(1)[0][0]
        names = ", ".join(name for name, own in found.items() if own == key)
        cluster.note(f"the OSPF authentication key was not in {cluster.state.path}; it was recovered from {names}")
    else:
        key = chance.token_hex(32)
    cluster.state.write_secret(FILE, f"{key}\n".encode())
    return key


async def other_keys(hosts: Mapping[str, Host]) -> dict[str, tuple[str, ...]]:
    """Find the hosts whose OSPF authentication key differs from the key that most hosts use.

    The result maps each of these hosts to the names of the hosts that use the most common key. Only digests of the keys
    are transferred and compared.
    """
    names = list(hosts)
    results = await asyncio.gather(*(hosts[name].query(DIGEST, ok=None) for name in names))
    digests = dict(zip(names, (result.stdout.split()[:1] for result in results), strict=True))
    common = Counter(tuple(digest) for digest in digests.values() if digest).most_common(1)
    most = list(common[0][0]) if common else []
    same = tuple(name for name, digest in digests.items() if digest == most)
    return {name: same for name, digest in digests.items() if digest and digest != most}


async def _key_on_host(host: Host, conf: str) -> str:
    return parse.routing_key(await host.read(conf) or "")


def _validate_key(cluster: Cluster, content: bytes) -> str:
    text = content.decode("utf-8", "replace").strip()
    if not _FIT.fullmatch(text):
        raise SecretsError(
            f"{cluster.state.path / FILE} does not contain a valid OSPF authentication key "
            "(one line of 16 to 128 letters, digits or ._~+/=-)",
            advice="Restore the file from a backup, or remove it so that meshctl recovers the key from the hosts.",
        )
    return text
