"""Format sizes for people. The agent's messages need this too, so it uses no library."""

_UNITS = ("KiB", "MiB", "GiB", "TiB", "PiB")
_STEP = 1024
_WITHOUT_DECIMALS = 100


def format_size(count: float) -> str:
    """Format a number of bytes with a binary unit. A value below 100 gets one decimal, unless that is 0.

    >>> [format_size(count) for count in (0, 1500, 16 << 20, 1023 << 20, 1 << 30, 601 << 28, 5 << 40)]
    ['0 KiB', '1.5 KiB', '16 MiB', '1023 MiB', '1 GiB', '150 GiB', '5 TiB']
    """
    value, unit = count / _STEP, _UNITS[0]
    for larger in _UNITS[1:]:
        if value >= _STEP:
            value, unit = value / _STEP, larger
    return f"{round(value, 1 if value < _WITHOUT_DECIMALS else 0):g} {unit}"
