# yaml-language-server: $schema=topology.schema.json
# Three mini PCs with one network port each. SSH, the cluster's own traffic and the instances all share the LAN.
#
#   router ── switch ─┬─ eth0:node1
#                     ├─ eth0:node2
#                     └─ eth0:node3
#
# The cluster survives the loss of any PC, but not of the switch. See docs/how-to/links.md.
cluster: one-port
incus_series: 7.0    # docs/reference/versions.md compares the series

nodes:
  node1: {address: 172.31.21.11, disks: [/dev/sdb]}
  node2: {address: 172.31.21.12, disks: [/dev/sdb]}
  node3: {address: 172.31.21.13, disks: [/dev/sdb]}

segment: {nic: eth0}                     # the cluster uses the NIC that has the hosts' addresses

mesh:
  loopbacks: 10.50.21.0/24               # any private subnet that you do not use elsewhere

incus:
  networks:
    home: {type: lan, default: true}     # new instances get their addresses from your router, like any PC
