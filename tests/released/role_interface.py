"""The functions, classes and constants that docs/development/roles.md offers to the authors of roles."""

import dataclasses
import importlib
import inspect
import pkgutil

import meshctl.contract

DOCUMENTED = {
    "meshctl.errors": ("CommandError", "ParseError", "RefusedError"),
    "meshctl.host": ("File", "Files", "Host", "Result", "text"),
    "meshctl.host.fake": ("FakeHost",),
    "meshctl.host.managed": ("HEADER",),
    "meshctl.host.wait": ("Remaining",),
    "meshctl.reminders": ("waiting_for",),
    "meshctl.services.parsing": ("parse_output", "parser"),
    "meshctl.services.systemd.removal": ("give_back", "present", "withdraw"),
    "meshctl.services.systemd.units": ("reload_if_stale", "start_units", "unread"),
    "meshctl.services.templates": ("environment",),
    "meshctl.services.together": ("together",),
    "meshctl.topology": ("Node", "Topology"),
}
"""The names that the page mentions, by module. It also refers to everything in `meshctl.contract`."""


def documented_names():
    """Yield the name of each documented object and of its public members, as in `meshctl.host:Host.put`."""
    modules = pkgutil.iter_modules(meshctl.contract.__path__, "meshctl.contract.")
    contract = {module.name: _own_definitions(module.name) for module in modules}
    for module, names in (DOCUMENTED | contract).items():
        for name in names:
            yield f"{module}:{name}"
            yield from (f"{module}:{name}.{member}" for member in _public_members(resolve(f"{module}:{name}")))


def _own_definitions(module):
    values = vars(importlib.import_module(module))
    public = {name: value for name, value in values.items() if not name.startswith("_")}
    return [name for name, value in public.items() if callable(value) and value.__module__ == module]


def _public_members(value):
    """Return the members that meshctl's own classes define, and not those that depend on the version of Python."""
    classes = [one for one in value.__mro__ if one.__module__.startswith("meshctl.")] if inspect.isclass(value) else []
    names = {name for one in classes for name in (*vars(one), *inspect.get_annotations(one))}
    return sorted(name for name in names if not name.startswith("_"))


def resolve(name):
    """Return the object with this name, or None for an attribute that only instances have."""
    module, _, path = name.partition(":")
    first, _, member = path.partition(".")
    value = getattr(importlib.import_module(module), first)
    if not member:
        return value
    if member not in _public_members(value):
        raise AttributeError(f"{name} does not exist")
    return getattr(value, member, None)


def parameters(name):
    """Return the parameters of a function or a dataclass as Python writes them, but with `=` for any default."""
    value = inspect.unwrap(resolve(name))
    is_constructor = dataclasses.is_dataclass(value) and inspect.isclass(value)
    if not (inspect.isfunction(value) or inspect.ismethod(value) or is_constructor):
        return []
    plain = [
        one.replace(annotation=one.empty, default=one.empty if one.default is one.empty else ...)
        for one in inspect.signature(value).parameters.values()
    ]
    return str(inspect.Signature(plain)).strip("()").replace("Ellipsis", "").replace(",", "").split()


def accepts_calls_of(then, now):
    """Return whether every call that fitted the earlier parameters fits the present ones, with the same meaning."""
    return (
        _positional(now)[: len(_positional(then))] == _positional(then)
        and {word.rstrip("=") for word in then} - {"*", "/"} <= {word.rstrip("=") for word in now}
        and _required(now) <= _required(then)
    )


def _positional(words):
    end = next((number for number, word in enumerate(words) if word.startswith("*")), len(words))
    return [word.rstrip("=") for word in words[:end] if word != "/"]


def _required(words):
    return {word for word in words if word.isidentifier()}
