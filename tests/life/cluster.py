"""The cluster that the life test keeps from its first event to its last, and the hardware faults that it can suffer."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

import yaml

from meshctl.lab.hosts.cgroups import host_cgroup
from tests.life.checker import Checker, wait_until_none
from tests.life.history import History
from tests.life.owner import Owner


@dataclass
class Backup:
    file: str
    acknowledged: dict
    """The snapshot of the history from just before the backup."""


@dataclass
class Memory:
    """Everything that the test knows about the cluster. It is saved after each event, so that a run can be resumed."""

    topology: dict
    history: History = field(default_factory=History)
    guests: dict = field(default_factory=dict)
    backup: Backup | None = None
    updates: list = field(default_factory=list)
    """The repositories from which the hosts have been upgraded."""
    finished_events: int = 0

    def write_topology(self, lab):
        Path(lab.topology).write_text(yaml.safe_dump(self.topology, sort_keys=False))


class Cluster:
    """`inbox` receives the alerts, and is None if the topology has none."""

    def __init__(self, workload, memory, inbox, say):
        self.workload, self.memory, self.inbox, self.say = workload, memory, inbox, say
        self.lab, self.directory, self.guests = workload.lab, workload.directory, workload.guests
        self.owner, self.checker = Owner(self.lab, self.directory, say), Checker(workload)
        self.hosts = list(memory.topology["nodes"])
        self.servers = [name for name, node in memory.topology["nodes"].items() if not node.get("witness")]
        self.destination = self.directory / "backups"
        self.may_restart = set()
        """The guests that the current event is allowed to restart before the next check."""

    def build(self):
        """Bootstrap the hosts with the declared guests, and create the other guests by hand."""
        for alias in self.memory.topology["incus"]["images"]:
            self.workload.image(virtual=alias.endswith("-vm"))
        self.owner.operate("bootstrap")
        self._admit_tenant()
        options = f"--network home -d root,size=1GiB --target {self.servers[0]}"
        self.workload.launch("files", options, volumes={"data": "remote"})
        self.workload.launch("shop-app", project="shop")
        for name in self.memory.topology["incus"]["instances"]:
            self.workload.adopt(name)

    def _admit_tenant(self):
        """Let the tenant's guest report to this machine, whose private address is closed to tenants."""
        router = self.workload.incus("network get shopnet volatile.network.ipv4.address").strip()
        self.memory.topology["firewall"] = {"clients": [router]}
        self.apply_topology()

    def apply_topology(self):
        self.memory.write_topology(self.lab)
        self.owner.operate("bootstrap")

    def check(self):
        """Run the whole checker, and test the ACL."""
        self.checker.check(may_restart=self.may_restart)
        self.may_restart = set()
        allowed = "81" in self.acl_rule["destination_port"]
        wrong = [f"port 81 of web is {'closed' if allowed else 'open'}, contrary to its ACL"]
        wait_until_none(
            lambda: [] if bool(self.workload.request(self.guests["web"], "state", 81)) == allowed else wrong, 30
        )

    def check_no_agent_crashed(self, since):
        """Check the logs of meshctl's services. systemd restarts them, so a later look at the units misses a crash."""
        for host in self.hosts:
            log = self.lab.ssh(host, f"journalctl -q -o cat --since=@{since:.0f} -u 'meshctl-*'")
            assert "Traceback" not in log, f"{host}: {log[log.index('Traceback') :][:3000]}"

    def check_degraded(self, *down):
        """Check the guests while a fault lasts or hosts are out of service."""
        self.checker.check_guests(may_restart=self.may_restart, down=down)
        self.may_restart = set()
        self.checker.check_reported_unhealthy()

    @property
    def acl_rule(self):
        return self.memory.topology["incus"]["acls"]["service"]["ingress"][0]

    def locations(self):
        return {one["name"]: one["location"] for one in self.checker.daemons.instances(self.hosts[0])}

    def guests_on(self, *hosts):
        return {name for name, host in self.locations().items() if host in hosts}

    def host_with_guests(self, random):
        locations = self.locations()
        return locations[random.choice(sorted(locations))]

    def containers(self):
        return {name for name, guest in self.guests.items() if not guest.virtual}

    def restarted_by_maintenance(self):
        return self.containers() if len(self.hosts) > 1 else set(self.guests)

    def others(self, host):
        return [other for other in self.hosts if other != host]

    def cables(self):
        """Return the two hosts at the ends of each cable."""
        cables = self.memory.topology.get("cables", ())
        return [tuple(end.partition(":")[0] for end in cable.split(" <-> ")) for cable in cables]

    def hardware(self, action, *arguments):
        """Run a command of `meshctl lab`, such as `cut` or `power-off`."""
        self.say(f"  lab {action} {' '.join(arguments)}")
        self.lab.ok("lab", action, self.lab.topology, *arguments)

    def switch(self, action, hosts):
        """Switch several hosts on or off at the same time."""
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda host: self.hardware(action, host), hosts))

    def freeze(self, host, *, frozen):
        """Stop or continue every process of a host. Its kernel still answers pings and accepts connections."""
        self.say(f"  {'freeze' if frozen else 'thaw'} {host}")
        (host_cgroup(self.lab.name, host) / "cgroup.freeze").write_text(str(int(frozen)))
