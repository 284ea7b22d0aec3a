"""README, docs/ and the roles' pages say what the code does: commands, ports, files, links."""

import contextlib
import copy
import dataclasses
import re
import shlex
import shutil
import subprocess
import sys
import textwrap
from pathlib import Path

import click
import pytest
from pydantic import BaseModel

from meshctl.certify.measure import IPERF_PORT
from meshctl.cli.main import root, run
from meshctl.engine.discovery import discover
from meshctl.services.network import firewall, probing, routers
from meshctl.topology import load
from meshctl.topology.monitoring import Page
from meshctl.topology.ports import DIRECTIONS
from meshctl.topology.storage import GatewaySection
from meshctl.topology.ups import NUT
from tests.bench.bench import row

ROOT = Path(__file__).parents[2]
PAGES = [ROOT / "README.md", ROOT / "CHANGELOG.md", ROOT / "CONTRIBUTING.md", *sorted((ROOT / "docs").rglob("*.md"))]
ROLE_PAGES = sorted(ROOT.glob("roles/*/README.md"))
TOPOLOGIES = sorted(ROOT.glob("topologies/*.yaml"))

CALL = re.compile(r"^ {4,}(?:.*(?:&& |ExecStart=)|sudo )?\S*\bmeshctl (.*)$", re.MULTILINE)
FENCED = re.compile(r"^ *```(\w*)\n(.*?)^ *```", re.MULTILINE | re.DOTALL)
INLINE = re.compile(r"`meshctl ([^`\n]*(?:\.yaml| --| node\d)[^`\n]*)`")
HOSTLESS = {"validate", "schema", "render", "completion"}


def name(page):
    return str(page.relative_to(ROOT))


def indented_commands(block):
    return textwrap.indent(block[2], "    ") if block[1] in {"sh", "bash", "shell", "ini"} else ""


def calls():
    """Every command line in a code block, and every whole one in the text, once."""
    found = {}
    for page in [*PAGES, *ROLE_PAGES]:
        text = FENCED.sub(indented_commands, page.read_text())
        for line in [*CALL.findall(text), *INLINE.findall(text)]:
            if not re.search(r"COMMAND|…$", line):  # a synopsis
                found.setdefault(tuple(shlex.split(re.split(r" (?:[|>]|\|\|) ", line)[0], comments=True)), name(page))
    return [pytest.param(list(argv), id=f"{page}: {shlex.join(argv)}") for argv, page in found.items()]


def parsing(command):
    """The same command line, which does nothing."""
    twin = copy.copy(command)
    twin.callback = None
    if isinstance(command, click.Group):
        twin.commands = {name: parsing(one) for name, one in command.commands.items()}
    return twin


@pytest.mark.parametrize("argv", calls())
def test_commands_exist(argv, monkeypatch):
    monkeypatch.setenv("MESHCTL_TOPOLOGY", str(ROOT / "topologies/triangle.yaml"))
    parsing(root).main(args=argv, prog_name="meshctl", standalone_mode=False)


@pytest.mark.parametrize("argv", [one for one in calls() if HOSTLESS & set(one.values[0])])
def test_commands_that_need_no_host_work(argv, tmp_path, capsys):
    (tmp_path / "topologies").symlink_to(ROOT / "topologies")
    for file in {"meshctl.yaml", *(word for word in argv if word.endswith(".yaml") and "/" not in word)}:
        shutil.copy(ROOT / "topologies/triangle.yaml", tmp_path / file)
    with contextlib.chdir(tmp_path):
        assert run(argv) == 0, capsys.readouterr().err


def test_the_table_of_commands_is_the_command_line():
    """docs/reference/cli.md: every command has a row, and its options exist."""
    rows = re.findall(r"^\| (`.*?) \| ", (ROOT / "docs/reference/cli.md").read_text(), re.MULTILINE)
    stated = {}
    for usage in re.findall(r"`(.*?)`", " ".join(rows)):
        if not usage.startswith("-"):
            words = usage.split()
            command = root.commands.get(words[0])
            group = isinstance(command, click.Group)
            stated.setdefault(" ".join(words[: 1 + group]), set()).update(re.findall(r"--[a-z0-9-]+", usage))
    there = dict(leaves(root))
    assert stated.keys() == there.keys()
    for path, options in stated.items():
        assert options <= {option for param in there[path].params for option in (*param.opts, *param.secondary_opts)}, (
            path
        )


def leaves(group, before=""):
    for name, command in group.commands.items():
        if isinstance(command, click.Group):
            yield from leaves(command, f"{before}{name} ")
        elif not command.hidden:
            yield f"{before}{name}", command


def test_every_port_is_documented():
    page = (ROOT / "docs/reference/ports.md").read_text()
    keys = {(use.port, use.key) for one in DIRECTIONS for use in one.uses if use.key and use.port}
    topology = load(ROOT / "topologies/triangle.yaml")
    sections = {field.name: getattr(topology, field.name) for field in dataclasses.fields(topology)}
    stated = {
        (str(value), f"{key}.{name}")
        for key, section in sections.items()
        if isinstance(section, BaseModel)
        for name, value in section
        if name.endswith("port")
    }
    assert len(stated) == 6
    optional = {"ceph.gateway": GatewaySection().port, "ups": NUT, "monitoring.page": Page.model_fields["port"].default}
    assert keys == {*stated, *((str(port), f"{section}.port") for section, port in optional.items())}

    tried = re.findall(r"inject\(.*\$(TCP|UDP), .*, (\d+)\);", Path(firewall.__file__).with_suffix(".pl").read_text())
    ethertype = re.findall(r"ETHERTYPE = (\w+);", probing.SCRIPT.decode())
    assert len(set(tried)) == 5
    assert {port for _, port in tried} | {str(IPERF_PORT)} <= set(re.findall(r"\| (\d+) \|", page))
    assert ethertype
    assert f"Ethernet {ethertype[0]}" in page
    assert "{}, TCP port {}".format(*routers.INCUS.split(":")) in page


def test_the_bench_takes_its_ratios_within_each_round():
    assert row("a / b", [1, 9, 30], [2, 10, 20]) == "| a / b | **0.90** | 0.50 to 1.50 | 9.0 / 10.0 |"


@pytest.mark.parametrize(
    ("command", "file"),
    [
        ("man", "man/man1/meshctl.1"),
        ("completion bash", "bash-completion/completions/meshctl"),
        ("completion zsh", "zsh/site-functions/_meshctl"),
        ("completion fish", "fish/vendor_completions.d/meshctl.fish"),
    ],
)
def test_the_shipped_man_page_and_completions_are_current(command, file):
    printed = subprocess.check_output([sys.executable, "-m", "meshctl", *command.split()], cwd=ROOT, text=True)
    assert printed == (ROOT / "meshctl/share" / file).read_text(), "run `make docs`"


@pytest.mark.parametrize("page", PAGES, ids=name)
def test_no_page_installs_the_other_project_of_this_name(page):
    assert not re.search(r"(pipx?|tool) install (-\S+ )*meshctl(?![\w./-])", page.read_text())


def test_the_table_of_contents_lists_every_page():
    contents = ROOT / "docs/README.md"
    listed = {(contents.parent / link).resolve() for link in re.findall(r"\]\(([^)#]+)", contents.read_text())}
    assert {page.resolve() for page in contents.parent.rglob("*.md") if page != contents} <= listed


FORM = ["Writes", "Proves", "Traps", "Undo"]


@pytest.mark.parametrize("page", ROLE_PAGES, ids=name)
def test_pages_of_roles_have_the_same_form(page):
    headings = re.findall(r"^## (.*)$", page.read_text(), re.MULTILINE)
    assert [one for one in headings if one in FORM] == FORM


def test_pages_of_roles_name_the_files_that_they_write():
    pages = {name: (ROOT / f"roles/{name}/README.md").read_text() for name in discover()}
    missing = {
        (name, path)
        for topology in map(load, TOPOLOGIES)
        for name, role in discover().items()
        for path in role(topology).render(topology.nodes[0])
        if not named(path, pages[name])
    }
    assert not missing


def named(path, page):
    """In full, or with `NIC` for what changes from host to host; of a program its folder."""
    path = re.sub(r"/meshctl/(roles|services)/.*\.py$", "", path)
    path = re.sub(r"[^/]+(?=\.network\.d/50-meshctl-links)", "FILE", path)
    path = re.sub(r"[^/]+(?=\.d/meshctl-priority)", "UNIT", path)
    path = re.sub(r"(?<=mnt-meshctl-\.)\w+", "NAME", path)
    return path in page or re.sub(r"(?<=05-meshctl-)[\w.-]+(?=\.\w+$)", "NIC", path) in page


@pytest.mark.parametrize("page", [*PAGES, *ROLE_PAGES], ids=name)
def test_links_lead_somewhere(page):
    text = re.sub(r"`[^`\n]*`", "", FENCED.sub("", page.read_text()))
    broken = []
    for target in re.findall(r"\]\(([^)\s]+)\)", text):
        file, _, anchor = target.partition("#")
        there = (page.parent / file).resolve() if file else page
        if "://" in target:
            continue
        if not there.exists() or (anchor and anchor not in anchors(there)):
            broken.append(target)
    assert not broken


def anchors(page):
    """As GitHub makes them."""
    headings = re.findall(r"^#+ (.*)$", page.read_text(), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).strip().replace(" ", "-") for heading in headings}
