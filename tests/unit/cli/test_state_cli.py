"""`state`: what is shown of what the cluster keeps, and what gets into another machine's folder."""

from pathlib import Path

import pytest

from meshctl.cli.commands.state import StoredState, as_json, lines, store
from meshctl.errors import SecretsError
from meshctl.host.holder import Holder
from meshctl.operations import history, own_topologies
from meshctl.pki.ca import CA_FILE, Authority
from meshctl.roles.handover import history as kept_history
from meshctl.roles.handover.bundle import Bundle
from meshctl.roles.handover.history import LENGTH, Run, encode, runs
from meshctl.state import StateFolder
from tests.fakes.ceph import CephHost, World
from tests.fakes.repository import new_key
from tests.unit.cli.recorded import finished
from tests.unit.cli.schemas import check_fields
from tests.unit.owners import former_ca

RUN = Run("2026-11-20 11:40:51 UTC", "anna on laptop7", "bootstrap", ok=False, changed=3, wall_s=12.5, problems=("x",))
HEAD = "STARTED                  BY               COMMAND    CHANGES  SECONDS"
BUNDLE = Bundle("cluster: a\n", "192.0.2.1 ssh-ed25519 AAAA\n", {CA_FILE: "sealed"}, "anna on laptop7", "today")


def test_people_see_what_is_kept_and_who_ran_what() -> None:
    assert list(lines(StoredState(BUNDLE, (RUN,)), "cluster: a\n")) == [
        "topology  matches the local file; stored by anna on laptop7, today",
        "CA        ca.pem",
        "SSH keys  of 1 hosts",
        "",
        HEAD + "\n2026-11-20 11:40:51 UTC  anna on laptop7  bootstrap  3        12.5     failed; x",
    ]
    assert "differs from the local file" in next(lines(StoredState(BUNDLE, ()), "cluster: b\n"))
    assert "has no stored topology" in next(lines(StoredState(None, ()), ""))


def test_json_is_what_its_schema_says() -> None:
    for kept in (StoredState(None, ()), StoredState(BUNDLE, (RUN,))):
        check_fields("state", as_json(kept, ""))


def test_a_fetched_ca_is_the_one_that_was_kept(tmp_path: Path) -> None:
    seal = new_key(tmp_path / "identity")
    theirs, mine, other = (StateFolder(tmp_path / name, seal) for name in ("theirs", "mine", "other"))
    certificate = former_ca(theirs, "triangle").certificate
    content = (theirs.read_secret(CA_FILE) or b"").decode()
    kept = Bundle("t", "b k2\n", {CA_FILE: content})
    assert store(kept, mine, "a k1\n") == [str(mine.path / CA_FILE), str(mine.known_hosts)]
    found = Authority.load(mine)
    assert found
    assert found.certificate == certificate
    assert found.unlock()
    assert mine.read_secret("known_hosts") == b"a k1\nb k2\n"
    assert store(kept, mine, "") == []
    former_ca(other, "triangle")
    before = other.read_secret(CA_FILE)
    with pytest.raises(SecretsError, match="differs from the CA that is stored in the cluster"):
        store(kept, other, "a k1\n")
    assert other.read_secret(CA_FILE) == before
    assert other.read_secret("known_hosts") is None


def test_the_first_fetched_topology_is_the_one_from_which_the_edits_start(tmp_path):
    state = StateFolder(tmp_path / "state")
    for text in ("cluster: first\n", "cluster: later\n"):
        store(Bundle(text, "", {}), state, "")
        assert state.read_secret(own_topologies.APPLIED) == b"cluster: first\n"


def test_only_the_last_runs_are_kept_and_never_more_than_fit() -> None:
    long = Run(
        "t" * 23, "b" * 60, "certs renew", ok=False, changed=1, wall_s=1.0, problems=("p" * 999,) * 9, log="l" * 60
    )
    encoded = encode([RUN, *[long] * (LENGTH + 7)])
    assert len(encoded) < 65_536
    found = runs(encoded.decode())
    assert len(found) == LENGTH
    assert found[0] == long.short()


async def test_a_run_adds_a_line_and_a_dead_cluster_says_why_not() -> None:
    world, holder = World(), Holder("anna", "laptop7", "now", "20261120T114051Z-bootstrap")
    host = CephHost(name="node1", world=world)
    for _ in range(2):
        assert await history.record_run({"node1": host}, "bootstrap", holder, finished()) == ""
    kept = await kept_history.read_runs(host)
    assert [run.by for run in kept] == ["anna on laptop7"] * 2
    assert kept[0].log == "20261120T114051Z-bootstrap"
    world.refused["config-key get"] = 110
    assert "config-key get" in await history.record_run({"node1": host}, "bootstrap", holder, finished())
