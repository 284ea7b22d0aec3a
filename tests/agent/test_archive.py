"""The agent is one archive that needs only the standard library, and has its effects only through `System`."""

import ast
import subprocess
import sys
from pathlib import Path

import pytest

import meshctl.agent
from meshctl.agent.__main__ import PROGRAMS
from meshctl.host.fake import FakeHost
from meshctl.roles.agent.status import condition
from meshctl.services.systemd import agent
from tests.clusters import cluster_of
from tests.roles import golden

PACKAGE = Path(meshctl.agent.__file__).parent
EFFECTS = {"ctypes", "http", "os", "shutil", "smtplib", "socket", "socketserver", "subprocess", "time"}
OWN_EFFECTS = {
    "__main__.py": {"os"},
    "watchdog.py": {"socket", "time", "Path"},
    "exporter/server.py": {"http", "socket", "socketserver"},
    "exporter/messages.py": {"smtplib"},
    "exporter/outdated.py": {"http"},
    "exporter/host.py": {"os"},
    "guard/exits.py": {"os"},
    "ceph_keys.py": {"os", "Path"},
    "syn_probe.py": {"socket", "time"},  # The agent calls it only through `System`, and meshctl runs it as a script.
}
"""The watchdog reports to systemd. The exporter serves HTTP, sends notifications and reads the free space itself.

The guard reads the pipe to which LXC reports. None of that changes the host. ceph_keys.py is no service: a rotation
of keys runs it once, and it writes keyrings with their owner and mode.
"""

NEW = f"{agent.DIRECTORY}/{agent.archive()[0]}.pyz"
OLD = f"{agent.DIRECTORY}/0123456789ab.pyz"
TREE, SCRIPT = "/usr/local/lib/meshctl/healing", "/usr/local/lib/meshctl/strays"
OLD_HEALING = "/usr/bin/python3 -BS -m meshctl.roles.healing.agent.loop node1"


@pytest.fixture
def archive(tmp_path):
    (tmp_path / "agent.pyz").write_bytes(agent.archive()[1])
    return str(tmp_path / "agent.pyz")


def python(*arguments):
    return subprocess.run([sys.executable, "-IBS", *arguments], capture_output=True, text=True, check=False, timeout=60)


def test_every_program_loads_from_the_archive_alone(archive):
    names = [f"meshctl.agent.{function}".rpartition(".") for function in PROGRAMS.values()]
    imports = "; ".join(f"from {module} import {function}" for module, _, function in names)
    done = python("-c", f"import sys; sys.path.insert(0, {archive!r}); {imports}")
    assert (done.returncode, done.stderr) == (0, "")


def test_an_unknown_program_gets_the_usage(archive):
    done = python(archive, "dance", "1")
    assert (done.returncode, done.stderr.split()[0]) == (1, "usage:")


@pytest.mark.parametrize("name", sorted(str(one.relative_to(PACKAGE)) for one in PACKAGE.rglob("*.py")))
def test_only_the_system_has_effects(name):
    nodes = list(ast.walk(ast.parse((PACKAGE / name).read_text(), feature_version=(3, 10))))
    modules = {one.name for node in nodes if isinstance(node, ast.Import) for one in node.names}
    modules |= {node.module for node in nodes if isinstance(node, ast.ImportFrom) and node.module}
    calls = {ast.unparse(node.func) for node in nodes if isinstance(node, ast.Call)}
    effects = ({one.partition(".")[0] for one in modules} & EFFECTS) | (calls & {"Path", "open"})
    assert name == "system.py" or effects <= OWN_EFFECTS.get(name, set())


def host_with(commands, paths, name="node1"):
    return FakeHost(name).on("sh -c grep -hs ^Exec*", "\n".join([*commands, "---", *paths, ""]))


@pytest.mark.parametrize(
    ("commands", "obsolete"),
    [
        ([f"ExecStart=/usr/bin/python3 -BS {NEW} heal"], (OLD, TREE, SCRIPT)),
        ([NEW, f"/usr/bin/python3 -BS {OLD} move 1 live 7"], (TREE, SCRIPT)),
        ([NEW, OLD_HEALING], (OLD,)),
        ([f"ExecStart={SCRIPT} node1"], (OLD,)),
        ([], (OLD, TREE, SCRIPT)),
    ],
)
async def test_a_version_is_deleted_only_when_no_unit_and_no_process_uses_it(commands, obsolete):
    assert (await agent.survey(host_with(commands, [NEW, OLD, TREE, SCRIPT]))).obsolete == obsolete


async def test_status_names_only_a_host_whose_agent_differs():
    mesh, same = golden.topology("triangle"), [host_with([NEW], [NEW], f"node{n}") for n in (1, 2, 3)]
    assert await condition(cluster_of(mesh, same)) is None
    seen = await condition(cluster_of(mesh, [host_with([OLD_HEALING], [TREE]), *same[1:]]))
    assert [(one.host, one.evidence) for one in seen.findings] == [
        ("node1", f"its version is 0.2.0 or earlier, not {agent.archive()[0]}")
    ]
