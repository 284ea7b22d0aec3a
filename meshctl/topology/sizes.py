"""Convert between bytes and the sizes that the topology and Incus use, such as `2GiB`."""

from pydantic import ByteSize, TypeAdapter

_BYTE_SIZE = TypeAdapter(ByteSize)


def bytes_of(size: str | int) -> int:
    """Convert a size to bytes, where 1 kB is 1000 bytes and 1 KiB is 1024 bytes. Raise ValueError if it is no size.

    >>> bytes_of("2GiB"), bytes_of("2kB"), bytes_of("3"), bytes_of("1.5 MB")
    (2147483648, 2000, 3, 1500000)
    """
    return int(_BYTE_SIZE.validate_python(size))


def exact_size(count: int) -> str:
    """Write a number of bytes with the largest of TiB, GiB and MiB that divides it, or else without a unit.

    >>> exact_size(2 << 40), exact_size(1536 << 20), exact_size(1000)
    ('2TiB', '1536MiB', '1000')
    """
    for unit in ("TiB", "GiB", "MiB"):
        whole, remainder = divmod(count, bytes_of(f"1{unit}"))
        if not remainder:
            return f"{whole}{unit}"
    return str(count)
