"""The example clusters from empty hosts: as far as this machine's kernel goes, with nothing left to do afterwards."""

import os
import re
import shutil
from pathlib import Path

import pytest

from tests.lab import name_server
from tests.lab.conftest import ROOT, Lab, running_lab
from tests.unit.cli.schemas import check

pytestmark = [pytest.mark.lab, pytest.mark.long]

EXAMPLES = ROOT / "topologies"

EDITS = {
    "ceph_pool@node1": {"    hdd: {class: hdd": "    fast: {class: ssd}\n    hdd: {class: hdd"},
    "incus_projects@node1": {
        "memory: 32GiB": "memory: 48GiB",
        "    archive:\n": "    press: {pools: [hdd], networks: [public]}\n    archive:\n",
    },
}
"""The replacements for a new pool, a moved limit and a new tenant, by the only step that may change something."""

NAME_SERVER = "cat >/run/names.py; ip address add 192.0.2.53/32 dev lo; systemd-run python3 /run/names.py 192.0.2.53"
"""The provider's, which colo.yaml names."""


def adapted(text: str, file: Path) -> str:
    """What `lab adapt` makes of a topology, in that file, with the examples' certificates beside it."""
    for certificate in EXAMPLES.glob("*.crt"):
        shutil.copy(certificate, file.parent)
    before = file.with_name("before.yaml")
    before.write_text(text)
    file.unlink(missing_ok=True)
    report = check(Lab("none").ok("-o", "json", "lab", "adapt", str(before), "--out", str(file)), "meshctl/lab-adapt/1")
    print("without", *report["left_out"], sep="\n  ")
    return str(file)


def settled(lab: Lab) -> None:
    """Nothing is left to do, by the plan and by another run."""
    assert lab.report("plan", lab.topology)["changes"] == []
    assert lab.bootstrap()["changed"] == 0


def test_the_colocated_cluster_follows_its_edits(tmp_path: Path) -> None:
    text, file = (EXAMPLES / "colo.yaml").read_text(), tmp_path / "lab.yaml"
    text = text.partition("\n  instances:\n")[0]  # The lab has no image server.
    for lab in running_lab(f"ex{os.getpid()}", topology=adapted(text, file)):
        for provider in ("provider1", "provider2"):
            lab.ssh(provider, NAME_SERVER, given=Path(name_server.__file__).read_text())
        first = lab.bootstrap()
        print(f"colo: {first['wall_s']:.1f} s")
        assert first["ok"], first["problems"]
        assert "cannot resolve names" not in str(first)
        settled(lab)
        for step, replacements in EDITS.items():
            for old, new in replacements.items():
                assert old in text
                text = text.replace(old, new, 1)
            assert lab.call("plan", adapted(text, file)).returncode == 2
            assert {one["id"] for one in lab.bootstrap()["steps"] if one["changed"]} == {step}
        assert lab.ssh("node1", "incus project get shop limits.memory") == "48GiB\n"
        lab.ssh("node1", "incus project show press")


def grown(text: str, hosts: int) -> str:
    """The single host's file with so many hosts: without the `#` of the lines that name no further one."""
    there = {f"node{number}" for number in range(1, hosts + 1)}
    return "\n".join(
        line.replace("# ", "", 1)
        if hosts > 1 and re.match(r" *# (node\d:|- |cables:)", line) and set(re.findall(r"node\d", line)) <= there
        else line
        for line in text.split("\n")
    )


def test_one_host_becomes_three(tmp_path: Path) -> None:
    """As the comments of the example say."""
    shutil.copy(EXAMPLES / "anna.crt", tmp_path)
    text = (EXAMPLES / "homelab-single.yaml").read_text()
    files = [tmp_path / f"{hosts}.yaml" for hosts in (1, 2, 3)]
    for hosts, file in enumerate(files, 1):
        file.write_text(grown(text, hosts))
    one, two, three = map(str, files)
    for lab in running_lab(f"home{os.getpid()}", topology=three):
        first = Lab(lab.name, one).bootstrap()
        print(f"one host: {first['wall_s']:.0f} s")
        assert first["ok"], first["problems"]
        settled(Lab(lab.name, one))
        for file, node in ((two, "node2"), (three, "node3")):
            added = lab.report("add", file, node, "--yes")
            print(f"{node}: {added['wall_s']:.0f} s")
            assert added["ok"]
        assert "replicated_rule" in lab.ssh("node1", "sudo ceph osd pool get incus crush_rule")
        settled(lab)
