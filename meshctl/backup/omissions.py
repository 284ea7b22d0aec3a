"""Decide whether data that a backup does not hold makes it incomplete."""

from collections.abc import Iterable

from meshctl.contract.backup import Omission
from meshctl.errors import HostError, HostsError

from .selection import Selection


def record_omissions(
    omissions: Iterable[Omission], selection: Selection | None, left_out: list[str], host: str
) -> None:
    """Add the omissions that the owner has excluded to `left_out`, and raise HostsError for all others.

    `selection` is None for a backup of the configuration alone, which excludes all data.
    """
    failures = []
    for omission in omissions:
        if selection and selection.wants(omission):
            # An alert shows only the message, so that has to name the way out.
            message = f"no backup can hold {omission.what}; to go without it, add `{omission.kind}` to `without`"
            advice = f"Pass --without {omission.kind}, or write `without: [{omission.kind}]` beside the backup's `to`."
            failures.append(HostError(host, message, advice=advice))
        else:
            left_out.append(omission.what)
    if failures:
        raise HostsError(failures)
