"""bcrypt over the system's crypt(3).

ceph-mgr runs each of its modules in a sub-interpreter of Python. Debian 13's bcrypt is written in Rust with PyO3,
which refuses to be loaded in a second one; mgr_util imports it, and with it thirteen modules fail.
"""

import ctypes
import hmac
import os

_LONGEST = 72  # bytes; bcrypt ignores the rest

_crypt = ctypes.CDLL("libcrypt.so.1", use_errno=True)
for _function in (_crypt.crypt, _crypt.crypt_gensalt):
    _function.restype = ctypes.c_char_p
_crypt.crypt.argtypes = (ctypes.c_char_p, ctypes.c_char_p)
_crypt.crypt_gensalt.argtypes = (ctypes.c_char_p, ctypes.c_ulong, ctypes.c_char_p, ctypes.c_int)


def gensalt(rounds: int = 12, prefix: bytes = b"2b") -> bytes:
    """Return a new salt with 2**rounds iterations."""
    if prefix not in (b"2a", b"2b") or rounds not in range(4, 32):
        raise ValueError("Invalid rounds or prefix")
    noise = os.urandom(16)
    return bytes(_crypt.crypt_gensalt(b"$" + prefix + b"$", rounds, noise, len(noise)))


def hashpw(password: bytes, salt: bytes) -> bytes:
    """Return the hash of a password."""
    if b"\0" in password:
        raise ValueError("password may not contain NUL bytes")
    hashed = _crypt.crypt(password[:_LONGEST], salt)
    if not hashed or hashed.startswith(b"*"):
        raise ValueError("Invalid salt")
    return bytes(hashed)


def checkpw(password: bytes, hashed_password: bytes) -> bool:
    """Return whether a password has this hash."""
    return hmac.compare_digest(hashpw(password, hashed_password), hashed_password)
