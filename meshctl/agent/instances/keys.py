"""Convert the values of an instance's keys, which a tenant may have set. No function here raises an error.

Incus checks only the syntax (internal/instance/config.go). It accepts any 64-bit number, with any number of leading
zeros, while Python refuses to convert more than 4300 digits.
"""

import re

LARGEST = (1 << 63) - 1
_DAY = 86400
_RANGES = {"boot.autostart.delay": (0, _DAY), "boot.host_shutdown_timeout": (-1, _DAY)}
"""The lowest and the highest value of the keys that are times. A timeout of -1 means no limit to Incus."""

_INTEGER = re.compile(r"([+-]?)0*([0-9]{1,19})")
_MAC_ADDRESS = re.compile(r"[0-9a-fA-F]{2}(:[0-9a-fA-F]{2}){5}")


def integer(text: str, default: int = 0) -> int:
    """Return the number in a text, or the default if the text is not a number of at most 19 digits."""
    found = _INTEGER.fullmatch(text)
    return int(found[1] + found[2]) if found else default


def number(key: str, text: str, default: int) -> int:
    """Return the value of a numeric key, limited to the range in which meshctl can use it."""
    lowest, highest = _RANGES.get(key, (-LARGEST, LARGEST))
    return max(lowest, min(integer(text, default), highest))


def is_cpu_count(limit: str) -> bool:
    """Return whether a `limits.cpu` value is a plain number of CPUs, as opposed to a list of CPUs or a topology."""
    return not limit or limit.isdigit()


def cpu_threads(limit: str) -> int:
    """Return how many threads a host must have for a `limits.cpu` value.

    The value is a number, a list of CPUs such as "0-3,8", or in Incus 7 a topology such as "sockets=2,cores=4". Incus
    does not compare a topology with the host's threads.
    """
    if "=" in limit:
        return 1
    highest = max(map(integer, re.findall("[0-9]+", limit)), default=1)
    return highest if is_cpu_count(limit) else highest + 1


def mac_address(text: str) -> str:
    """Return a text if it is a MAC address, and otherwise "". Incus accepts any text in `volatile.NIC.hwaddr`."""
    return text if _MAC_ADDRESS.fullmatch(text) else ""


def follows_last_state(autostart: str) -> bool:
    """Return whether a `boot.autostart` value starts an instance only if it was running. Incus 6.0.6 added the word."""
    return autostart in {"", "last-state"}
