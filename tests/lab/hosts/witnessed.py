"""Read the state of Ceph and of the gateways in a cluster with a witness."""

import json


def ceph(lab, command, node="node1"):
    return json.loads(lab.ssh(node, f"ceph {command} -f json"))


def gateways(lab, node="node1"):
    return set(
        lab.ssh(node, "ovn-nbctl --no-leader-only --bare --columns=chassis_name find HA_Chassis 'priority>0'").split()
    )
