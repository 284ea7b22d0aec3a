"""The event in which a guest crashes while its host keeps running."""

from tests.lab.guests import crash, wait_for, wait_for_restart


def crashed_guest(cluster, random):
    """Kill a guest's init or QEMU. The guest must return by itself, and the owner must be told."""
    guest = cluster.guests[random.choice(sorted(name for name, one in cluster.guests.items() if one.running))]
    host, label = cluster.locations()[guest.name], f"{guest.project}/{guest.name}".removeprefix("default/")
    cluster.say(f"  {label} crashes on {host}")
    cluster.may_restart = {guest.name}
    pid = crash(cluster.lab, host, guest.name, guest.project)
    wait_for_restart(cluster.lab, host, guest.name, pid, guest.project)
    assert f"Instance {label} crashed on {host}" in cluster.lab.ok("why", cluster.lab.topology, "--since=10m")
    if cluster.inbox:  # An earlier alert counts, because a second crash within an hour sends none.
        summary = f"the instance {label} has crashed"
        wait_for("the alert", lambda: any(summary in one.body["text"] for one in cluster.inbox.received), 300)
