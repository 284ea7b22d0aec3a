"""The topology of a single host."""

ONE_HOST = """cluster: existing
mesh: {loopbacks: 10.50.1.0/24, links: 192.168.11.0/24}
uplink: {nic: eth3, gateway: 203.0.113.1/24, range: 203.0.113.100-203.0.113.199}
incus: {virtual_machines: false}
nodes:
  node1: {address: 172.31.0.11, disks: [/dev/sdb]}
"""
