"""A cluster that release 0.2.0 has built gets today's agent while its guests write."""

import os
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.lab.conftest import ROOT
from tests.life import failures
from tests.life.life import Life
from tests.released.source import source_of

pytestmark = [pytest.mark.lab, pytest.mark.long]

RELEASE = "a4910f72"
PROGRAMS = "/usr/local/lib/meshctl"


def isolate_and_heal(cluster, host):
    others = cluster.others(host)
    assert cluster.guests_on(host)
    failures.lose_host(cluster, host, lambda: [cluster.hardware("cut", host, other) for other in others])
    for other in others:
        cluster.hardware("heal", host, other)
    failures.wait_for_return(cluster, failures.WITHOUT_CHECK)
    cluster.checker.check_guests()


@dataclass(frozen=True)
class Migration(Life):
    released: Path = ROOT

    def _live(self, cluster):
        owner = cluster.owner
        owner.source = self.released
        cluster.build()
        cluster.checker.check_guests()

        owner.source = ROOT
        refused = owner.attempt("bootstrap", "--node=node1")
        assert refused.code == 6, refused
        assert "cannot work beside the new one" in str(refused.report)
        owner.operate("bootstrap")
        cluster.check()
        isolate_and_heal(cluster, "node2")
        for host in cluster.hosts:
            left = cluster.lab.ssh(host, f"cd {PROGRAMS} && ls -d * agent/*").split()
            assert not {"healing", "instances", "gateway-watch", "strays"} & set(left), left
            assert sum(name.endswith(".pyz") for name in left) == 1, left

        owner.source = self.released
        owner.operate("bootstrap", "--node=node3")
        owner.source = ROOT
        owner.operate("destroy", "--yes", "life")
        for host in cluster.hosts:
            cluster.lab.ssh(host, f"! ls -d {PROGRAMS} && ! ls /etc/systemd/system/meshctl* && ! pgrep -x python3")


def test_no_guest_restarts_and_the_new_agents_heal(tmp_path):
    name, directory = f"agent{os.getpid()}", ROOT / "build/agent-migration"
    options = {"all_features": False, "lab_options": ("--no-backports",)}
    Migration(name, directory, "triangle", 1, [], released=source_of(RELEASE, tmp_path), **options).run()
