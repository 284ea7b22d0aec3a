"""Read from OVN which hosts are the gateways of a load balancer's network, and which backends it uses."""

import json


def _northbound(lab, node, arguments):
    return json.loads(lab.ssh(node, f"ovn-nbctl --timeout=20 --no-leader-only --format=json {arguments}"))["data"]


def _balancer(lab, node, listen):
    """Return the name of the network in OVN, and the backends of the first port."""
    rows = _northbound(lab, node, "--columns=name,vips list Load_Balancer")
    ((name, (_, vips)),) = (row for row in rows if f"-lb-{listen}-" in row[0])
    return name.partition("-lb-")[0], next(backends for vip, backends in vips if vip.startswith(f"{listen}:"))


def priorities(lab, node, listen):
    """Return each host's priority as the gateway, according to the database on `node`."""
    network, _ = _balancer(lab, node, listen)
    ((members,),) = _northbound(lab, node, f"--columns=ha_chassis list HA_Chassis_Group {network}")
    rows = " ".join(uuid for _, uuid in members[1])
    return dict(_northbound(lab, node, f"--columns=chassis_name,priority list HA_Chassis {rows}"))


def active_backends(lab, node, listen):
    """Return the addresses to which the load balancer sends new connections."""
    return {backend.rpartition(":")[0] for backend in _balancer(lab, node, listen)[1].split(",")}
