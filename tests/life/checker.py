"""Check the promises that meshctl makes about guests, their data and its own reports.

The truth comes from the guests, the history and the daemons. meshctl runs only to have its answers compared with it.
"""

import json
import time

from tests.life.daemons import Daemons, NoAnswerError
from tests.life.history import violations


def wait_until_none(find_faults, seconds, pause=2):
    """Call the function until it returns no faults, and fail with the last ones when the time is over."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            faults = list(find_faults())
        except NoAnswerError as error:
            faults = [str(error)]
        if not faults:
            return
        assert time.monotonic() < deadline, f"after {seconds:g} s: " + "; ".join(faults)
        time.sleep(pause)


class Checker:
    """`patience` is the number of seconds in which the cluster must reach each expected state."""

    def __init__(self, workload, patience=400, status_seconds=30):
        self._status_seconds = status_seconds
        self._workload, self._lab, self._patience = workload, workload.lab, patience
        self.daemons = Daemons(workload.lab)

    def check(self, *, may_restart=()):
        """Check the guests and meshctl's reports in a cluster that must become healthy by itself."""
        wait_until_none(self.daemons.faults, self._patience)
        self.check_reported_healthy()
        self.check_guests(may_restart=may_restart)

    def check_guests(self, *, may_restart=(), down=()):
        """Check that every guest runs once, answers, writes, and has all its records.

        Only the guests that are named in `may_restart` may have booted since the last check. The hosts in `down` are
        not asked, and no guest may depend on them.
        """
        hosts = [host for host in self.daemons.hosts if host not in down]
        wait_until_none(lambda: self._placement_faults(hosts), self._patience)
        for guest in self._workload.guests.values():
            if guest.running:
                self._check_identity(guest, may_restart=guest.name in may_restart)
                for disk in guest.disks:
                    self._check_disk(guest, disk)

    def _placement_faults(self, hosts):
        guests, instances = self._workload.guests, self.daemons.instances(hosts[0])
        found = sorted((instance["project"], instance["name"]) for instance in instances)
        if found != (expected := sorted((guest.project, guest.name) for guest in guests.values())):
            yield f"Incus has the instances {found} instead of {expected}"
            return
        copies = self.daemons.running_copies(hosts)
        for instance in instances:
            guest = guests[instance["name"]]
            label = guest.name if guest.project == "default" else f"{guest.project}_{guest.name}"
            running_on = [host for name, host in copies if name == label]
            wanted = ("Running", [instance["location"]]) if guest.running else ("Stopped", [])
            if (instance["status"], running_on) != wanted:
                yield f"{guest.name} is {instance['status']} on {instance['location']}, and has copies on {running_on}"

    def _answer(self, guest, path):
        answers = []

        def silence():
            answers.append(self._workload.request(guest, path))
            return [] if answers[-1] is not None else [f"{guest.name} does not answer {path} at {guest.outside}"]

        wait_until_none(silence, self._patience, pause=1)
        return answers[-1]

    def _check_identity(self, guest, *, may_restart):
        mac, address, boot = self._answer(guest, "state").split()
        assert (mac, address) == (guest.mac, guest.address), f"{guest} answers as {mac} and {address}"
        assert may_restart or guest.boot in {"", boot}, f"{guest.name} was restarted"
        guest.boot = boot

    def _check_disk(self, guest, disk):
        history = self._workload.history

        def last_record():
            return max((one.last for one in history.writers_of(guest.mac, disk) if one.boot == guest.boot), default=0)

        before, stalled = last_record(), [f"{guest.name} acknowledges no new record on its disk {disk}"]
        if not before:  # A disk that has lost its records may also be unwritable, and the wait would only delay that.
            self._check_records(guest, disk)
        wait_until_none(lambda: [] if last_record() > before else stalled, self._patience, pause=0.1)
        self._check_records(guest, disk)

    def _check_records(self, guest, disk):
        writers = self._workload.history.writers_of(guest.mac, disk)
        broken = violations(writers, self._answer(guest, f"records?{disk}"))
        assert not broken, f"the disk {disk} of {guest.name}: " + "; ".join(broken)

    def check_fenced(self, host):
        """Check that Ceph blocks a lost host whose guests run elsewhere. Image locks alone do not cover all disks."""
        asked = next(other for other in self.daemons.hosts if other != host)
        assert self.daemons.is_fenced(host, asked), f"the guests of {host} run elsewhere, but Ceph does not block it"

    def _status(self):
        done = self._lab.call(
            "-o",
            "json",
            "status",
            self._lab.topology,
            f"--timeout={self._status_seconds}",
            timeout=4 * self._status_seconds,
        )
        assert done.returncode in {0, 4}, f"status exited with {done.returncode}: {done.stdout}{done.stderr}"
        report = json.loads(done.stdout)
        assert (report["state"] == "healthy") == (done.returncode == 0), (
            f"status exited with {done.returncode}: {report}"
        )
        return report

    def check_reported_unhealthy(self):
        """Check that `status` notices a fault that the test has caused and that still exists."""
        assert self._status()["state"] != "healthy", "status calls a cluster with a fault healthy"

    def check_reported_healthy(self):
        """Check that `status` and `plan` agree with daemons that have recovered.

        `status` also watches things that settle later, such as packet loss and the healing agents, so it gets time.
        """

        def disagreement():
            report = self._status()
            faults = self.daemons.faults()
            if report["state"] != "healthy":
                return [f"the daemons show {faults or 'no fault'}, and status says {_complaints(report)}"]
            return [f"status says healthy, but {fault}" for fault in faults]

        wait_until_none(disagreement, self._patience / 2)
        done = self._lab.call("plan", self._lab.topology, timeout=self._patience)
        assert done.returncode == 0, (
            f"plan of a healthy cluster exited with {done.returncode}:\n{done.stdout}{done.stderr}"
        )


def _complaints(report):
    layers = {name: layer["detail"] for name, layer in report["layers"].items() if layer["state"] != "healthy"}
    errors = [node["error"] for node in report["nodes"].values() if node["error"]]
    return f"{report['state']}: {layers} {errors} {report['issues']}"
