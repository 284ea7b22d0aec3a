"""Write or read the objects of an RBD image, and print the number and the SHA-256 of each.

This runs on a host: `python3 - IMAGE write BYTES SEED` or `python3 - IMAGE read`.
"""

import hashlib
import random
import sys
from concurrent.futures import ThreadPoolExecutor

import rados
import rbd
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

OBJECT = 4 << 20


def write_object(number):
    """Write a key stream, which is as random as /dev/urandom and many times faster."""
    key = hashlib.sha256(f"{seed} {number}".encode()).digest()
    data = Cipher(algorithms.AES(key), modes.CTR(bytes(16))).encryptor().update(bytes(OBJECT))
    image.write(data, number * OBJECT)
    return f"{number} {hashlib.sha256(data).hexdigest()}"


def read_object(number):
    return f"{number} {hashlib.sha256(image.read(number * OBJECT, OBJECT)).hexdigest()}"


if __name__ == "__main__":
    name, verb, *words = sys.argv[1:]
    with (
        rados.Rados(conffile="/etc/ceph/ceph.conf", conf={"rbd_cache": "false"}) as ceph,
        ceph.open_ioctx("incus") as pool,
        rbd.Image(pool, name) as image,
        ThreadPoolExecutor(8) as threads,
    ):
        numbers = range(image.size() // OBJECT)
        if verb == "write":
            size, seed = map(int, words)
            chosen = random.Random(seed).sample(numbers, size // OBJECT)  # noqa: S311  (a seed must repeat its choice)
            print(*threads.map(write_object, sorted(chosen)), sep="\n")
        else:
            print(*threads.map(read_object, numbers), sep="\n")
