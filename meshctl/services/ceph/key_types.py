"""The two types of cephx keys. The fixes for CVE-2025-30156 add `aes256k`, which distributions may backport."""

import base64
import os
import struct
import time

from meshctl.host.base import Host

OLD, NEW = "aes", "aes256k"
_FORMATS = {OLD: (1, 16), NEW: (2, 32)}
"""The number of each type, and the length of its secret."""

INTERIM = "incus-interim"
"""The user with which instances run while the key of Incus is replaced."""

CEPH_SUPPORT = ("sh", "-c", "monmaptool --help 2>&1 | grep -q auth-allowed-ciphers")
# Linux 7.0 has added the type. A backport shows in the module's dependency on the Kerberos library.
KERNEL_SUPPORT = ("sh", "-c", '[ "$(uname -r | cut -d. -f1)" -ge 7 ] || modinfo -F depends libceph | grep -qw krb5')


def new_key(kind: str = OLD) -> str:
    """Generate a key as CryptoKey::encode writes it: the type, the time, the length and the secret, in base64."""
    (number, length), (seconds, nanoseconds) = _FORMATS[kind], divmod(time.time_ns(), 10**9)
    return base64.b64encode(struct.pack("<HIIH", number, seconds, nanoseconds, length) + os.urandom(length)).decode()


def type_of(key: str) -> str:
    return NEW if key.startswith("Ag") else OLD  # These letters encode the number 2.


async def best_for_daemons(host: Host) -> str:
    """Return the best type that the host's installed Ceph supports."""
    return NEW if (await host.query(CEPH_SUPPORT, ok=(0, 1))).ok else OLD


async def best_for_kernel(host: Host) -> str:
    """Return the best type with which the running kernel can map RBD images and mount CephFS."""
    return NEW if (await host.query(KERNEL_SUPPORT, ok=(0, 1))).ok else OLD
