"""The rows of the NICs, and the faults of the routers and addresses."""

import time
from contextlib import contextmanager

from tests.faults import steps
from tests.lab.guests import wait_for
from tests.life.topologies import ROUTER


def silent_ports(cluster, hosts, kind):
    """Drop what the hosts send on their uplinks ("u") or management NICs ("m"). The carrier stays."""
    ports = (f"h{cluster.hosts.index(host)}{kind}" for host in hosts)
    chain = "add chain netdev hang {0} {{ type filter hook ingress device {0} priority 0; policy drop; }}"
    rules = "; ".join(map(chain.format, ports))
    return steps.in_switch(cluster, f"nft 'add table netdev hang; {rules}'", "nft delete table netdev hang")


def _router_port(cluster, host, columns):
    """Return columns of the uplink port of the router in front of the guest `web`."""
    address = cluster.workload.incus("network get service volatile.network.ipv4.address").strip()
    find = f"""find Logical_Router_Port 'networks="{address}/24"'"""
    return cluster.lab.ssh(host, f"ovn-nbctl --no-leader-only --bare --columns={columns} {find}").strip()


def _gateway(cluster, host):
    sbctl, port = "ovn-sbctl --no-leader-only --bare", _router_port(cluster, host, "name")
    chassis = f"$({sbctl} --columns=chassis find Port_Binding logical_port=cr-{port})"
    return cluster.lab.ssh(host, f"{sbctl} --columns=name list Chassis {chassis}").strip()


def silent_uplink(cluster, host):
    gateway, since = _gateway(cluster, host), time.time()
    in_lan = "cut off: files" if cluster.locations()["files"] == gateway else ""
    with silent_ports(cluster, [gateway], "u"):
        steps.wait_until_observed(cluster, gateway, "uplink-silent")
        steps.wait_for_writes(cluster, "web")
        pause = cluster.workload.history.longest_pause(cluster.guests["web"].mac, "root", since)
        cluster.say(f"  web was cut off for {pause:.1f} s")
        assert cluster.workload.request(cluster.guests["web"], "state")
        steps.check_named(cluster, gateway, f"uplink-silent: eth3.*{in_lan}", "degraded")
    wait_for("the gateway to return", lambda: _gateway(cluster, host) == gateway, 90)


def _ignored_by_router(cluster, table, *matches):
    """Drop packets before they reach the router. Its switch still connects the hosts with each other."""
    chain = f"add chain {table} input {{ type filter hook input priority 0; }}"
    rules = "; ".join(f"add rule {table} input {match} drop" for match in matches)
    return steps.in_switch(cluster, f"nft 'add table {table}; {chain}; {rules}'", f"nft delete table {table}")


def strict_router(cluster):
    """Let the router ignore ARP requests from link-local addresses, as one with a reverse path filter does."""
    return _ignored_by_router(cluster, "arp strict", "arp saddr ip 169.254.0.0/16")


@contextmanager
def rebooting_router(cluster):
    """Let the router answer no ARP request, ping or DHCP request. The guests' reports still reach the history."""
    with (
        _ignored_by_router(cluster, "arp reboot", f"arp operation request arp daddr ip {ROUTER}"),
        _ignored_by_router(cluster, "ip reboot", "icmp type echo-request", "udp dport 67"),
    ):
        yield


def router_off(cluster, host):
    with steps.without_bypass(cluster), strict_router(cluster):
        with rebooting_router(cluster):
            steps.wait_until_observed(cluster, host, "router-silent")
            steps.check_named(cluster, None, f"the router {ROUTER}", "broken")
        began = time.monotonic()
        wait_for("the router", lambda: not any(steps.observed(cluster, one)["faults"] for one in cluster.hosts), 20)
        cluster.say(f"  all hosts saw the router {time.monotonic() - began:.0f} s after its return")


def reset_card(cluster, host):
    """Let the card be away for longer than a host without a LAN could be. No guest may be restarted."""
    since = time.time()
    cluster.hardware("flap", host, "--seconds=50")
    steps.wait_for_writes(cluster)
    if others := cluster.guests.keys() - cluster.guests_on(host):
        cluster.say(f"  the other hosts' guests paused for {steps.describe_pause(cluster, others, since)}")
    steps.check_explained(cluster, since, f"{host} still answered in the LAN")


def silent_management_port(cluster, host):
    cluster.may_restart = cluster.guests_on(host)
    with silent_ports(cluster, [host], "m"):
        evacuate, restore = steps.commands(steps.check_named(cluster, host, "lan-port-dead: .* eth0", "degraded"))
        cluster.owner.follow(evacuate, host)
    assert not cluster.guests_on(host)
    cluster.owner.follow(restore, host)


def missing_router(cluster, host):
    router = _router_port(cluster, host, "name").removesuffix("-lrp-ext")
    cluster.lab.ssh(host, f"ovn-nbctl --no-leader-only lr-del {router}")
    steps.wait_until_observed(cluster, host, "network-incomplete")
    cluster.owner.follow(steps.check_named(cluster, None, "the router of the network service", "broken"), host)


def taken_address(cluster, host):
    address = _router_port(cluster, host, "networks").partition("/")[0]
    with steps.in_switch(cluster, f"ip address add {address}/32 dev lo", f"ip address del {address}/32 dev lo"):
        steps.wait_until_observed(cluster, host, "address-conflict")
        steps.check_named(cluster, None, f"MAC address .* answers for {address}", "broken")
