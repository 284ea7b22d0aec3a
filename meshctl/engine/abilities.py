"""What roles offer beside their own contract (`meshctl/contract/ability.py`), and the order of the layers."""

import importlib
import importlib.util
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import MISSING, dataclass, fields
from types import ModuleType
from typing import Generic, TypeVar

import meshctl.roles
from meshctl.contract.ability import Ability
from meshctl.contract.role import Role
from meshctl.engine.plan import stacked
from meshctl.errors import UsageError

A = TypeVar("A", bound=Ability)

_FORMER_MODULES = {"maintenance": "absence", "membership": "departure"}
_FORMER: Mapping[str, Mapping[str, str]] = {
    "maintenance": {"blockers": "spare", "set_maintenance": "expect"},
    "membership": {
        "stale_members": "claims",
        "remove_member": "forget",
        "wait_recovered": "refill",
        "blockers": "objections",
        "purge_name": "strike",
    },
    "recovery": {"quorum_status": "standing"},
    "status": {"known_issues": "DISEASES"},
    "upgrade": {"daemons": "RENEWALS", "finalize": "conclude"},
}
"""What the modules of roles and the functions in them were called when there were no records (a7f901f)."""


@dataclass(frozen=True, slots=True)
class Layer(Generic[A]):
    """A role with what it offers."""

    role: Role
    offers: A
    below: frozenset[str] = frozenset()
    """The roles that it works on, directly or not."""

    @property
    def name(self) -> str:
        """The role's."""
        return self.role.name


def layers(roles: Sequence[Role], kind: type[A]) -> list[Layer[A]]:
    """The roles that offer this, each after all it works on."""
    return [Layer(role, record, below) for role, record, below in _stacked(roles, kind) if record]


def ordered(roles: Sequence[Role], kind: type[A]) -> list[tuple[Role, A | None]]:
    """All roles with what they offer of this kind, each after all it works on."""
    return [(role, record) for role, record, _ in _stacked(roles, kind)]


def offered(role: str, kind: type[A]) -> A | None:
    """A role's record of this kind; None when it has no module for it. UsageError when the module states none."""
    module = _module(role, kind.module) or _module(role, _FORMER_MODULES.get(kind.module, kind.module))
    if module is None:
        return None
    stated = [value for value in vars(module).values() if type(value) is kind]
    if found := stated or _from_functions(module, kind):
        return found[0]
    raise UsageError(f"{module.__name__} states no {kind.__name__}", advice=f"{kind.__module__} says what it is.")


def _stacked(roles: Sequence[Role], kind: type[A]) -> Iterator[tuple[Role, A | None, frozenset[str]]]:
    known = {role.name: (role, offered(role.name, kind)) for role in roles}
    uses = {name: role.needs | (record.uses if record else frozenset()) for name, (role, record) in known.items()}
    for name, below in stacked({name: used & known.keys() for name, used in uses.items()}).items():
        yield (*known[name], below)


def _from_functions(module: ModuleType, kind: type[A]) -> list[A]:
    """The record of a role that was written before there were any: functions of these names, constants in capitals."""
    former = _FORMER.get(kind.module, {})
    names = {field.name: former.get(field.name, field.name) for field in fields(kind)}
    found = {own: vars(module).get(name, vars(module).get(name.upper())) for own, name in names.items()}
    given = {own: value for own, value in found.items() if value is not None}
    needed = {field.name for field in fields(kind) if field.default is MISSING and field.default_factory is MISSING}
    return [kind(**given)] if given and needed <= given.keys() else []


def _module(role: str, name: str) -> ModuleType | None:
    path = f"{meshctl.roles.__name__}.{role}.{name}"
    try:
        found = importlib.util.find_spec(path)
    except ModuleNotFoundError:  # a role that has no folder of its own
        return None
    return importlib.import_module(path) if found else None
