"""An ordinary rough hour on three PCs. Every event ends by itself, and the owner does nothing."""

import json
import random
import re
import time
from dataclasses import dataclass
from functools import partial

import yaml

from meshctl.agent.observer import probation
from tests.faults import disks, steps
from tests.lab.conftest import ROOT, THREE_PCS
from tests.life.checker import wait_until_none
from tests.life.life import Life

LEASE = 300
"""The seconds of a DHCP lease. The hosts renew it after half of that, and the rest outlasts a reboot of the router."""
QUIET = (20, 80)
"""The range of the seconds between two events. The cluster may still be recovering when the next one begins."""
_SECONDS = {"disk": (2, 15), "cable": (2, 9), "lan_port": (2, 9), "card": (5, 30), "router": (30, 90)}
_ROUND = ("disk", *_SECONDS)
_AGENTS = "-u meshctl-observer -u meshctl-healing -u meshctl-ceph-failover -u meshctl-strays"


@dataclass(frozen=True)
class Event:
    """A part that is away for `seconds`, and the `quiet` seconds that follow."""

    part: str
    host: str
    seconds: int
    quiet: int


def choose_rough_events(seed, minutes, hosts):
    """Return events that last at least this long. Each round has every kind, and a longer run begins the same."""
    chance, events = random.Random(f"rough {seed}"), []  # noqa: S311  (a seed must repeat its events)
    while True:
        for part in chance.sample(_ROUND, len(_ROUND)):
            if sum(one.seconds + one.quiet for one in events) >= 60 * minutes:
                return events
            events.append(Event(part, chance.choice(hosts), chance.randint(*_SECONDS[part]), chance.randint(*QUIET)))


def _interrupt(cluster, event):
    host = event.host
    if event.part == "disk":
        disks.pause(cluster, host, event.seconds)
    elif event.part == "router":
        cluster.hardware("power-off", "lan-dhcp")
        time.sleep(event.seconds)
        cluster.hardware("power-on", "lan-dhcp")
    else:
        lan_port = cluster.memory.topology["nodes"][host]["management_nic"]
        ends = {"cable": f"{host}:enp1s0f0", "lan_port": f"{host}:{lan_port}", "card": host}
        cluster.hardware("flap", ends[event.part], f"--seconds={event.seconds}")


def _live_through(cluster, events):
    """Keep to the schedule, so that the time which the lab's commands take does not lengthen the run."""
    due = time.time()
    for number, event in enumerate(events, 1):
        part = "the router" if event.part == "router" else f"{event.part} of {event.host}"
        cluster.say(f"  {number} of {len(events)}: {part} for {event.seconds} s")
        since, due = time.time(), due + event.seconds + event.quiet
        _interrupt(cluster, event)
        time.sleep(max(0, due - time.time()))
        cluster.say(f"    the longest pause was {steps.describe_pause(cluster, cluster.guests, since)}")


def _check_agents(cluster, since):
    """Check that no agent has done anything that restarts a daemon or a guest."""
    for host in cluster.hosts:
        log = cluster.lab.ssh(host, f"journalctl -o cat --since=@{since} {_AGENTS}")
        cluster.say(f"  {host} has bypassed its disk {log.count('is marked down and kept down')} times")
        assert not re.search("restarting|is fenced|^alone|Traceback", log, re.MULTILINE), f"{host}: {log}"


def _check_lease(cluster, host):
    """Check that the host's address still comes from a short lease, which it must therefore have renewed."""
    address = cluster.memory.topology["nodes"][host]["address"]
    links = json.loads(cluster.lab.ssh(host, f"ip -json address show to {address}"))
    (lifetime,) = (one["valid_life_time"] for link in links for one in link["addr_info"] if one)
    assert lifetime <= LEASE, f"the address of {host} is valid for {lifetime} s"


def rough_time(events, cluster, _chance):
    """Live through the events, and wait for three copies. The life's checker then checks the guests and `status`."""
    since = int(time.time())
    _live_through(cluster, events)
    ended = time.monotonic()
    longest_delay = probation.delay({"count": probation.TOO_OFTEN - 1})
    wait_until_none(cluster.checker.daemons.faults, longest_delay + 400, pause=10)
    cluster.say(f"  all copies were complete {time.monotonic() - ended:.0f} s after the last event")
    assert {pool["size"] for pool in cluster.checker.daemons.ceph(cluster.hosts[0], "osd dump")["pools"]} == {3}
    _check_agents(cluster, since)
    for host in cluster.hosts:
        _check_lease(cluster, host)


def rough_life(seed, minutes):
    """Return a life on the tutorial's three PCs, with the life's containers."""
    tutorial = yaml.safe_load((ROOT / THREE_PCS).read_text())
    sections = {name: tutorial[name] for name in ("nodes", "cables", "mesh", "uplink")}
    sections["packages"] = {"extra": ["qemu-utils", "qemu-block-extra"]}  # The lab's `rbd map` needs them.
    event = partial(rough_time, choose_rough_events(seed, minutes, list(tutorial["nodes"])))
    return Life(
        f"rough-{seed}",
        ROOT / f"build/rough-{seed}",
        "triangle",
        seed,
        [(f"{minutes} rough minutes", event)],
        all_features=False,
        sections=sections,
        lab_options=("--pc", f"--lease-time={LEASE}"),
    )
