"""A cluster for instances in the topology, and their processes."""

CLUSTER = """
cluster: entries
nodes:
  node1: {address: 172.31.26.11, disks: [/dev/sdb]}
  node2: {address: 172.31.26.12}
timeouts: {slow: 3}
cables: ["node1:eth1 <-> node2:eth1"]
mesh: {loopbacks: 10.50.26.0/24, links: 192.168.26.0/24}
uplink: {nic: eth3, gateway: 203.0.113.1/24, range: 203.0.113.100-203.0.113.199}
incus:
"""


def pids(lab):
    return dict(row.split(",") for row in lab.ssh("node1", "incus list --all-projects -f csv -c np").split())
