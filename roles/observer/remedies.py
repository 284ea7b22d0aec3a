"""The one ladder of remedies for a faulty daemon: restart it, restore its files, and replace its host."""

from meshctl.services.systemd.silence import package_of
from meshctl.topology import Topology


def ladder(topology: Topology, host: str, unit: str) -> str:
    """Return the remedies for a unit, from the mildest to the last resort."""
    name = unit.removesuffix(".service")
    package = package_of(name)
    installed = f"$(dpkg-query -W {package} | tr '\\t' =)"  # Without its version, apt would upgrade this host alone.
    steps = [
        f"On {host}, run `{_restart(name)}`. Instances keep running.",
        *[f"If its program is damaged, run `apt-get install -y --reinstall {installed}`, and (1) again."]
        * bool(package),
        f"Run `meshctl bootstrap {topology.source}` to restore its configuration and its data.",
    ]
    if package and not topology.is_single_host:
        replace = f"meshctl replace {topology.source} {host}"
        steps.append(f"{switch_off(topology, host)} Install a new system, and run `{replace}`.")
    return " ".join(["Try these steps in turn.", *(f"({number}) {step}" for number, step in enumerate(steps, 1))])


def _restart(name: str) -> str:
    """Return the commands that restart a hung or failed unit. The instances are further processes of Incus' unit."""
    whom = ("--kill-who=main ", "--kill-who=control ") if name == "incus" else ("",)
    kill = "".join(f"systemctl kill -s KILL {one}{name}; " for one in whom)
    related, started = ("'ovs*'", "openvswitch-switch") if name.startswith("ovs") else (name, name)
    related = "'incus*'" if name == "incus" else related
    return f"{kill}sleep 1; systemctl reset-failed {related}; systemctl start --no-block {started}"


def reread(host: str, unit: str) -> str:
    return f" If the other hosts are healthy, then run `systemctl try-restart {unit}` on {host}." if unit else ""


def switch_off(topology: Topology, host: str) -> str:
    """Return the way to empty a host that cannot move its instances itself."""
    how = f"switch {host} off with `systemctl poweroff` or its power button"
    if not topology.heals:
        return f"When its instances may stop, {how}."
    return f"If the other hosts are healthy, {how}; healing then starts its instances on Ceph elsewhere."
