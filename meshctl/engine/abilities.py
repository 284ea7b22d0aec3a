"""Find the optional features of roles, such as backup, and sort the roles by their dependencies.

The code calls these features abilities (see `meshctl/contract/ability.py`).
"""

import importlib
import importlib.util
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from types import ModuleType
from typing import Generic, TypeVar

from meshctl.contract.ability import Ability
from meshctl.contract.role import Role
from meshctl.contract.role_packages import package_of
from meshctl.errors import UsageError

A = TypeVar("A", bound=Ability)


@dataclass(frozen=True, slots=True)
class Provider(Generic[A]):
    """A role together with its implementation of one optional feature, such as backup."""

    role: Role
    offers: A
    below: frozenset[str] = frozenset()
    """The names of the roles that this role depends on, directly or indirectly."""

    @property
    def name(self) -> str:
        return self.role.name


def providers(roles: Sequence[Role], kind: type[A]) -> list[Provider[A]]:
    """Return the roles that implement the optional interface `kind`, in dependency order."""
    return [Provider(role, record, below) for role, record, below in _stacked(roles, kind) if record]


def ordered(roles: Sequence[Role], kind: type[A]) -> list[tuple[Role, A | None]]:
    """Return all roles in dependency order, each paired with its implementation of the interface `kind` or None."""
    return [(role, record) for role, record, _ in _stacked(roles, kind)]


def offered(role: str, kind: type[A]) -> A | None:
    """Return a role's implementation of the optional interface `kind`, or None if the role has no module for it.

    Raise UsageError if the module exists but contains no implementation.
    """
    module = _module(role, kind.module)
    if module is None:
        return None
    if records := [value for value in vars(module).values() if type(value) is kind]:
        return records[0]
    raise UsageError(f"{module.__name__} defines no {kind.__name__}", advice=f"See {kind.__module__} for its fields.")


def _stacked(roles: Sequence[Role], kind: type[A]) -> Iterator[tuple[Role, A | None, frozenset[str]]]:
    from meshctl.engine.plan import transitive_needs  # noqa: PLC0415  (`status` starts faster without networkx)

    known = {role.name: (role, offered(role.name, kind)) for role in roles}
    uses = {name: role.needs | (record.uses if record else frozenset()) for name, (role, record) in known.items()}
    for name, below in transitive_needs({name: used & known.keys() for name, used in uses.items()}).items():
        yield (*known[name], below)


def _module(role: str, name: str) -> ModuleType | None:
    path = f"{package_of(role)}.{name}"
    try:
        found = importlib.util.find_spec(path)
    except ModuleNotFoundError:  # The role has no package of its own.
        return None
    return importlib.import_module(path) if found else None
