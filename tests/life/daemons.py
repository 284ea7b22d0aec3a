"""Learn the state of a lab's cluster from its daemons and kernels, without any code of meshctl."""

import json
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import yaml

from tests.lab.conftest import ROOT

_RUNNING_COPIES = r"""
grep -ls 'populated 1' /sys/fs/cgroup/lxc.payload.*/cgroup.events | sed -E 's|.*payload\.(.*)/.*|\1|'
pgrep -af '^[^ ]*qemu-system' | sed -nE 's|.* -readconfig /run/incus/([^/]*)/.*|\1|p'
"""
_NETWORK = """set -e
vtysh -c 'show ip ospf neighbor'
ovn-appctl -T5 -t ovn-controller connection-status
ovsdb-tool db-is-clustered /var/lib/ovn/ovnnb_db.db || exit 0
ovs-appctl -T5 -t /run/ovn/ovnnb_db.ctl cluster/status OVN_Northbound
ovs-appctl -T5 -t /run/ovn/ovnsb_db.ctl cluster/status OVN_Southbound
"""


class NoAnswerError(Exception):
    """A host or a daemon did not answer."""


class Daemons:
    def __init__(self, lab):
        self._lab = lab

    @property
    def topology(self):
        return yaml.safe_load(Path(ROOT, self._lab.topology).read_text())

    @property
    def hosts(self):
        return list(self.topology["nodes"])

    def ask(self, host, command):
        try:
            done = self._lab.there(host, command, timeout=60)
        except subprocess.TimeoutExpired:
            raise NoAnswerError(f"{host}: `{command}` did not end within 60 s") from None
        if done.returncode:
            raise NoAnswerError(f"{host}: `{command}` exited with {done.returncode}: {done.stderr.strip()}")
        return done.stdout

    def ceph(self, host, command):
        return json.loads(self.ask(host, f"timeout 40 ceph -f json {command}"))

    def incus(self, host, path):
        return json.loads(self.ask(host, f"timeout 40 incus query '/1.0/{path}'"))

    def instances(self, host):
        return self.incus(host, "instances?recursion=1&all-projects=true")

    def running_copies(self, hosts):
        """Return a pair of a name and a host for each container and QEMU that runs, whatever Incus has recorded."""
        with ThreadPoolExecutor() as pool:
            listed = list(pool.map(lambda host: self.ask(host, _RUNNING_COPIES).split(), hosts))
        return [(name, host) for host, names in zip(hosts, listed, strict=True) for name in names]

    def is_fenced(self, host, asked):
        """Return whether Ceph's blocklist has the whole address of a host."""
        url = self.incus(asked, f"cluster/members/{host}")["url"]
        address = url.removeprefix("https://").rpartition(":")[0]
        return f"{address}:0/0" in self.ceph(asked, "osd dump")["blocklist"]

    def faults(self):
        """Return the faults of the lowest layers that have any. The cluster is healthy if there are none."""
        try:
            for layer in (self._incus_faults, self._ceph_faults, self._network_faults):
                if found := list(layer()):
                    return found
        except NoAnswerError as error:
            return [str(error)]
        return []

    def _incus_faults(self):
        states = {one["server_name"]: one["status"] for one in self.incus(self.hosts[0], "cluster/members?recursion=1")}
        if states != dict.fromkeys(self.hosts, "Online"):
            yield f"the members of Incus are {states}"

    def _ceph_faults(self):
        status, osds = self.ceph(self.hosts[0], "status"), self.ceph(self.hosts[0], "osd dump")
        if len(status["quorum"]) != status["monmap"]["num_mons"]:
            yield f"Ceph's quorum is {status['quorum_names']}"
        disks = sum(len(node.get("disks", ())) for node in self.topology["nodes"].values())
        if (working := sum(osd["up"] and osd["in"] for osd in osds["osds"])) != disks:
            yield f"{working} of {disks} OSDs are up and in"
        states = [group["state_name"] for group in status["pgmap"]["pgs_by_state"]]
        if not all(state.startswith("active+clean") for state in states):
            yield f"placement groups are {', '.join(states)}"
        if osds["crush_node_flags"] or {"noout", "noup", "pauserd"} & set(osds["flags_set"]):
            yield f"Ceph has the flags {osds['flags']} {osds['crush_node_flags']}"
        if fenced := [entry for entry in osds["blocklist"] if entry.endswith(":0/0") and self._is_host(entry)]:
            yield f"Ceph blocks {fenced}"

    def _is_host(self, entry):
        members = self.incus(self.hosts[0], "cluster/members?recursion=1")
        return any(f"//{entry.removesuffix('0/0')}" in member["url"] for member in members)

    def _network_faults(self):
        with ThreadPoolExecutor() as pool:
            answers = list(pool.map(lambda host: self.ask(host, _NETWORK), self.hosts))
        for host, answer in zip(self.hosts, answers, strict=True):
            for nic in re.findall(rf"\b{host}:(\w+)", str(self.topology.get("cables", ""))):
                if not re.search(rf"Full/.* {nic}:", answer):
                    yield f"{host} has no OSPF neighbour on {nic}"
            if "connected" not in answer.splitlines():
                yield f"ovn-controller on {host} is not connected"
            if answer.count("Status: cluster member") != answer.count("Cluster ID:") or "Leader: unknown" in answer:
                yield f"an OVN database on {host} has no leader"
