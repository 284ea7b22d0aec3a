"""Parse the output of `ip`, `iperf3` and other programs. The parsers raise ValueError for unexpected output."""

import json
import re

from meshctl.services.parsing import parser

from .facts import Nic, Throughput

_MEGA = 1e6


@parser
def ospf_nics(text: str) -> list[str]:
    """Return the NIC of every next hop of the OSPF and OpenFabric routes in `ip -j -4 route show`.

    If /etc/iproute2 has no names for these protocols, they appear as the numbers 188 and 197.
    """
    routes = json.loads(text)
    if not isinstance(routes, list):
        raise ValueError("expected a JSON list")  # noqa: TRY004  (callers catch only ValueError)
    entries = [route for route in routes if route.get("protocol") in {"ospf", "188", "openfabric", "197"}]
    hops = [hop for route in entries for hop in (route.get("nexthops") or [route])]
    return [str(hop["dev"]) for hop in hops]


@parser
def nic(text: str) -> Nic:
    """Parse `ip -s -j link show dev NIC`, followed by one line each for speed, duplex and carrier_changes.

    The last three values come from /sys. An empty line means that the value is unknown.
    """
    link, speed, duplex, changes = text.rsplit("\n", 3)
    entry = json.loads(link)[0]
    received, sent = entry["stats64"]["rx"], entry["stats64"]["tx"]
    return Nic(
        mtu=int(entry["mtu"]),
        up="UP" in entry["flags"],
        carrier="LOWER_UP" in entry["flags"],
        speed=int(speed) if speed.isdecimal() else None,  # -1 where the driver doesn't know
        duplex=duplex if duplex in {"full", "half"} else None,
        carrier_changes=int(changes),
        sent=int(sent["packets"]),
        received=int(received["packets"]),
        errors=int(received["errors"]) + int(sent["errors"]),
        drops=int(received["dropped"]) + int(sent["dropped"]),
    )


@parser
def throughput(text: str) -> Throughput:
    """Parse the sender's `iperf3 -J` output, and return the throughput at the receiver."""
    report = json.loads(text)
    if error := report.get("error"):
        return Throughput(None, missing=str(error))
    end = report["end"]
    return Throughput(float(end["sum_received"]["bits_per_second"]) / _MEGA, int(end["sum_sent"].get("retransmits", 0)))


@parser
def rbd_bench_rates(text: str) -> dict[str, float]:
    """Return the requests per second of each job of `rbd_bench.sh`."""
    rates = {name: float(rate) for name, rate in re.findall(r"^(\w+) .* ops/sec: +([\d.]+)", text, re.MULTILINE)}
    if not rates.keys() >= {"default", "localize", "read", "write"}:
        raise ValueError("the result of a job is missing")
    return rates


@parser
def cpu_seconds(text: str) -> float:
    """Return the busy time of all CPUs from the first line of /proc/stat, which the ticks per second follow."""
    times, ticks = text.splitlines()
    user, nice, system, _idle, _iowait, irq, softirq = map(int, times.split()[1:8])
    return (user + nice + system + irq + softirq) / int(ticks)


@parser
def process_and_address(text: str) -> tuple[int, str]:
    """Return the process ID of an instance with its state, and the first address that OVN has given to its eth0."""
    instance = json.loads(text)
    return int(instance["state"]["pid"]), instance["config"]["volatile.eth0.last_state.ip_addresses"].split(",")[0]


@parser
def next_hop(text: str) -> tuple[str, str]:
    """Return the NIC and gateway from `ip -j route get ADDRESS`. The gateway is "" for an on-link destination."""
    route = json.loads(text)[0]
    return str(route["dev"]), str(route.get("gateway", ""))
