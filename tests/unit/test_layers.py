"""Who may import whom (docs/architecture.md): sideways or downwards only."""

import ast
import re
from collections.abc import Iterator
from importlib.util import resolve_name
from pathlib import Path

import networkx as nx
import pytest

ROOT = Path(__file__).parents[2]
ORDER: tuple[str, ...] = ("agent", "errors", "reminders textfile", "secrets", "topology", "state", "pki", "host")
ORDER += (
    "contract",
    "services backup roles",
    "engine condition",
    "certify diagrams discover installer",
    "lab operations backup.operations",
    "cli",
    "__main__",
)
RANK = {f"meshctl.{name}": rank for rank, names in enumerate(ORDER) for name in names.split()}
OWNERS = {"asyncssh": ("meshctl.host",), "networkx": ("meshctl.engine.plan", "meshctl.topology.connectivity")}
ROLE_PACKAGES = {"agent", "topology", "pki", "contract", "services", "backup"}
"""The packages from which a role may import any module."""
ROLE_MODULES = {"errors", "state", "host", "host.base", "host.managed", "host.holder", "host.wait"}
"""The other modules that a role may import."""
FILES = sorted(path for folder in ("meshctl", "roles") for path in (ROOT / folder).rglob("*.py"))


def module_of(path: Path) -> str:
    parts = path.relative_to(ROOT).with_suffix("").parts
    return ".".join(("meshctl", *parts) if parts[0] == "roles" else parts).removesuffix(".__init__")


MODULES = set(map(module_of, FILES))


def rank(module: str) -> int:
    """The place of the longest known prefix; the package itself is below everything."""
    return max((r for name, r in RANK.items() if f"{module}.".startswith(f"{name}.")), default=-1)


def imported_modules(path: Path) -> Iterator[str]:
    """Yield the modules that a file imports. `from package import module` counts as the module, not as the package."""
    package = module_of(path if path.name == "__init__.py" else path.with_name("__init__.py"))
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            source = resolve_name("." * node.level + (node.module or ""), package)
            for alias in node.names:
                submodule = f"{source}.{alias.name}"
                # A name such as `__version__` is no module, but a role may not import it either.
                yield submodule if submodule in MODULES or source == "meshctl" else source


@pytest.mark.parametrize("path", FILES, ids=lambda path: str(path.relative_to(ROOT)))
def test_imports_only_go_down(path: Path) -> None:
    module = module_of(path)
    for imported in imported_modules(path):
        owners = OWNERS.get(imported.split(".", maxsplit=1)[0], (module,))
        assert module.startswith(owners), f"{module} imports {imported}"
        if imported.startswith("meshctl."):
            assert rank(imported) <= rank(module), f"{module} imports {imported}, which is above it"
        if path.is_relative_to(ROOT / "roles") and imported.startswith("meshctl."):
            assert allowed_in_role(imported, ".".join(module.split(".")[:3])), f"{module} imports {imported}"


def allowed_in_role(imported: str, role: str) -> bool:
    """The contract, what several roles share, and the role's own folder."""
    if imported.startswith("meshctl.roles."):
        return f"{imported}.".startswith(f"{role}.")
    layer = imported.removeprefix("meshctl.")
    return layer in ROLE_MODULES or layer.split(".")[0] in ROLE_PACKAGES


def test_every_module_has_a_rank() -> None:
    found = {f"{module_of(path)}." for path in FILES}
    unranked = {module for module in found if rank(module.rstrip(".")) < 0} - {"meshctl."}
    assert not unranked


@pytest.mark.parametrize(("one", "other"), [("healing", "failover"), ("failover", "healing")])
def test_healing_and_the_route_watch_do_not_import_each_other(one, other):
    imported = {name for path in (ROOT / "meshctl/agent" / one).glob("*.py") for name in imported_modules(path)}
    assert not {name for name in imported if name.startswith(f"meshctl.agent.{other}")}


def test_no_modules_import_each_other() -> None:
    """Imports inside functions and for the type checker count too."""
    graph = nx.DiGraph((module_of(path), imported) for path in FILES for imported in imported_modules(path))
    assert [cycle for cycle in nx.strongly_connected_components(graph) if len(cycle) > 1] == []


def test_no_test_imports_from_a_test_file() -> None:
    """The pattern also finds imports in the programs that tests hold in strings."""
    pattern = re.compile(r"^\s*(from|import) tests\b.*[. ]test_\w+", re.MULTILINE)
    assert [path for path in (ROOT / "tests").rglob("*.py") if pattern.search(path.read_text())] == []
