"""Find the edits of another owner that an older topology file would undo."""

from collections.abc import Iterator

from meshctl.topology.positions import parse

_ABSENT = object()


def undone_edits(base: str, stored: str, text: str) -> list[str]:
    """Return the keys that were edited from `base` to `stored`, and that still have their old value in `text`."""
    return list(_undone(parse(base).data, parse(stored).data, parse(text).data, ""))


def _undone(base: object, stored: object, own: object, where: str) -> Iterator[str]:
    if stored in (base, own):
        return
    if own == base and not (isinstance(stored, dict) and isinstance(own, dict)):
        yield where
    elif isinstance(stored, dict) and isinstance(own, dict):
        before = base if isinstance(base, dict) else {}
        for key in dict.fromkeys([*stored, *before]):
            path = f"{where}.{key}".removeprefix(".")
            yield from _undone(before.get(key, _ABSENT), stored.get(key, _ABSENT), own.get(key, _ABSENT), path)
    elif isinstance(stored, list) and isinstance(own, list):
        old = base if isinstance(base, list) else []
        lacks_additions = any(one not in old and one not in own for one in stored)
        if lacks_additions or any(one not in stored and one in own for one in old):
            yield where
