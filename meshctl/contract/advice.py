"""Advice whose first step meshctl can check before it is shown."""


class BootstrapFirst(str):
    """Advice that begins with a whole bootstrap. An examination replaces it if that bootstrap would be refused."""

    __slots__ = ()


def bootstrap_first(advice: str) -> str:
    """Mark advice whose first step is a whole bootstrap. Text that is joined to it has no mark."""
    return BootstrapFirst(advice)
