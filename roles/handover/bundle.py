"""The copy of the topology, SSH host keys and CA that the cluster stores, so that another operator can manage it.

This copy is called the bundle. It is a single JSON value in Ceph's config-key store, so it is replaced atomically. A
CA's private key is included only if it is encrypted; `encrypted_ca_files` is the only function that selects such keys.
"""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from meshctl.errors import SecretsError
from meshctl.host.holder import Holder
from meshctl.pki.ca import CA_FILE, KEY_FILE, NEXT_FILE, operators_ca
from meshctl.pki.certs import bundle as certificates
from meshctl.pki.certs import same
from meshctl.services.parsing import parser
from meshctl.state import StateFolder, host_of
from meshctl.topology import Topology
from meshctl.topology.standalone import standalone

LARGEST = 65_536
"""The maximum size in bytes of a config-key value (`mon_config_key_max_entry_size`). Larger values cause EFBIG."""

_HOST_KEY = re.compile(r"(?:[\w.:-]+|\[[\w.:-]+\]:[0-9]+) [a-z0-9@.-]+ [A-Za-z0-9+/=]+(?: [ -~]*)?", re.ASCII)

_PRIVATE = "PRIVATE KEY-----"


@dataclass(frozen=True, slots=True)
class Bundle:
    """The files that the cluster stores for other operators: the topology, SSH host keys and encrypted CA."""

    topology: str = ""
    known_hosts: str = ""
    authorities: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The CA files (certificate and encrypted key), keyed by their name in the state directory."""
    by: str = ""
    at: str = ""

    @property
    def content(self) -> "Bundle":
        """A copy of the bundle without its author and timestamp, for comparisons."""
        return replace(self, by="", at="")

    def encode(self) -> bytes:
        """Serialise the bundle as indented JSON, so that it can be read without meshctl.

        Raises SecretsError if the bundle is too large or contains an unencrypted private key.
        """
        text = json.dumps({"schema": "meshctl/handover/1", **asdict(self)}, ensure_ascii=False, indent=1)
        if _PRIVATE in text:
            raise SecretsError("refusing to store a private key in the cluster without encryption")
        if len(encoded := text.encode()) > LARGEST:
            raise SecretsError(
                f"the topology, SSH host keys and CA total {len(encoded)} bytes, "
                f"but Ceph's config-key store accepts at most {LARGEST}",
                advice="Shorten the comments in the topology. The previously stored copy is unchanged.",
            )
        return encoded


@parser
def bundle(text: str) -> Bundle:
    """Parse and validate the copy of the topology, SSH host keys and CA that the cluster stores.

    Validation is strict, because the contents are written to the operator's state directory. An unexpected file name
    could overwrite an unrelated file, and SSH would trust a host key with the pattern `*` for every host.
    """
    document: dict[str, Any] = json.loads(text)
    authorities = {str(name): str(content) for name, content in document["authorities"].items()}
    if invalid := sorted(authorities.keys() - {CA_FILE, NEXT_FILE}):
        raise ValueError(f"unexpected CA file names: {invalid}")
    if invalid := [line for line in document["known_hosts"].splitlines() if not _HOST_KEY.fullmatch(line)]:
        raise ValueError(f"these known_hosts lines are not keys for a single host: {invalid[:3]}")
    return Bundle(document["topology"], document["known_hosts"], authorities, document["by"], document["at"])


def local_bundle(topology: Topology, state: StateFolder) -> Bundle:
    """Collect the topology, SSH host keys and encrypted CA from this operator's local files."""
    return Bundle(standalone(topology.source), "".join(host_keys(topology, state)), encrypted_ca_files(state))


def encrypted_ca_files(state: StateFolder) -> dict[str, str]:
    """Return the files of the operator's own CA by name. Files with an unencrypted private key are never included."""
    if state.read_secret(KEY_FILE) is not None:  # An operator-supplied CA has a separate, unencrypted key file.
        return {}
    files = {}
    for name in (CA_FILE, NEXT_FILE):
        authority = operators_ca(state, name)
        content = (state.read_secret(name) or b"").decode(errors="replace")
        if authority and authority.sealed and _PRIVATE not in content:
            files[name] = content
    return files


def host_keys(topology: Topology, state: StateFolder) -> Iterator[str]:
    """Yield the sorted known_hosts lines of this cluster's hosts."""
    wanted = {node.management for node in topology.nodes}
    lines = (state.read_secret(state.known_hosts.name) or b"").decode(errors="replace").splitlines()
    yield from sorted({f"{line}\n" for line in lines if host_of(line) in wanted})


def merge_bundles(kept: Bundle | None, mine: Bundle, trusted: str) -> Bundle:
    """Merge the files stored in the cluster (`kept`) with this operator's files (`mine`), and return the result.

    `trusted` contains the CAs that the hosts trust for HTTPS. The operator's CA replaces the stored CA only if the
    hosts trust the operator's CA.
    """
    if kept is None:
        return mine
    accepted = {name: text for name, text in mine.authorities.items() if _contains_ca(certificates(trusted), text)}
    stored = dict(kept.authorities)
    if _contains_ca([one for text in accepted.values() for one in certificates(text)], stored.get(NEXT_FILE, "")):
        del stored[NEXT_FILE]  # The rotation has finished, so this is now the current CA.
    return replace(mine, known_hosts=mine.known_hosts or kept.known_hosts, authorities={**stored, **accepted})


def with_author(wanted: Bundle) -> Bundle:
    """Return a copy of the bundle with the current user and time as its author and timestamp."""
    here = Holder.here("")
    return replace(wanted, by=f"{here.who} on {here.where}", at=here.since)


def _contains_ca(cas: Sequence[str], file: str) -> bool:
    return any(same(one, ca) for one in certificates(file) for ca in cas)
