"""Change RBD images at random, and print their checksums. This runs on a host: `python3 - SEED CHANGES IMAGE…`."""

import hashlib
import json
import random
import sys

import rados
import rbd

MIB = 1 << 20
FEATURES = 1 | 4 | 8 | 16  # layering, exclusive-lock, object-map and fast-diff


def extent(image):
    length = chance.choice((512, 4096, 300_000, 4 * MIB, 7 * MIB))
    offset = chance.randrange(0, image.size(), chance.choice((512, 4 * MIB)))
    return offset, min(length, image.size() - offset)


def write(name):
    with rbd.Image(pool, name) as image:
        offset, length = extent(image)
        image.write((chance.randbytes(4099) * (length // 4099 + 1))[:length], offset)


def discard(name):
    with rbd.Image(pool, name) as image:
        image.discard(*extent(image))


def resize(name):
    with rbd.Image(pool, name) as image:
        for size in (chance.randrange(9, 40) * MIB, image.size())[: chance.choice((1, 2))]:
            image.resize(size)


def snapshot(name):
    with rbd.Image(pool, name) as image:
        image.create_snap(f"snapshot_{chance.getrandbits(32)}")


def with_snapshot(name, method):
    with rbd.Image(pool, name) as image:
        if names := [one["name"] for one in image.list_snaps() if one["name"].startswith("snapshot_")]:
            getattr(image, method)(chance.choice(names))


def roll_back(name):
    with_snapshot(name, "rollback_to_snap")


def expire(name):
    with_snapshot(name, "remove_snap")


def delete(name):
    with rbd.Image(pool, name) as image:
        for one in list(image.list_snaps()):
            image.remove_snap(one["name"])
    rbd.RBD().remove(pool, name)


def recreate(name):
    """Replace the image by an empty one, by a copy of another with its snapshots, or by a clone of such a copy."""
    kind, parent = chance.choice(("empty", "copy", "clone")), f"image_{chance.getrandbits(32)}"
    delete(name)
    with rbd.Image(pool, chance.choice([one for one in images if one != name])) as other:
        if kind == "empty":
            rbd.RBD().create(pool, name, 24 * MIB, old_format=False, features=chance.choice((1, FEATURES)))
        elif kind == "copy":
            other.deep_copy(pool, name)
        else:
            other.copy(pool, parent)
            with rbd.Image(pool, parent) as image:
                image.create_snap("readonly")
                image.protect_snap("readonly")
            rbd.RBD().clone(pool, parent, "readonly", pool, name, features=FEATURES, order=22)


def checksum(name):
    with rbd.Image(pool, name, read_only=True) as image:
        return hashlib.sha256(image.read(0, image.size())).hexdigest()


if __name__ == "__main__":
    seed, count, *images = sys.argv[1:]
    chance = random.Random(seed)  # noqa: S311  (a seed must repeat its changes)
    weights = {write: 6, discard: 4, resize: 1, snapshot: 1.5, roll_back: 3, expire: 0.5, recreate: 1}
    with rados.Rados(conffile="/etc/ceph/ceph.conf") as ceph, ceph.open_ioctx("incus") as pool:
        for change in chance.choices(list(weights), weights.values(), k=int(count)):
            change(target := chance.choice(images))
            print(change.__name__, target)
        print(json.dumps([checksum(name) for name in images]))
