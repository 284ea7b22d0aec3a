# yaml-language-server: $schema=topology.schema.json
# Two servers and a witness: a small machine that only votes. Any one of the three may fail.
#
#   node1:eth1 ────────── eth1:node2
#       eth0 ─── switch ─── eth0
#                  └─ eth0:node3 (witness)
#
# Each server keeps two copies of all data, so a quarter of the disk space is usable. See docs/how-to/witness.md.
cluster: witness
incus_series: 7.0    # docs/reference/versions.md compares the series

nodes:
  node1: {address: 172.31.24.11, disks: [/dev/sdb, /dev/sdc]}
  node2: {address: 172.31.24.12, disks: [/dev/sdb, /dev/sdc]}
  node3: {address: 172.31.24.13, witness: true}

cables:
  - node1:eth1 <-> node2:eth1

segment: {nic: eth0}                     # the LAN reaches the witness, and takes over if the cable fails

mesh:
  loopbacks: 10.50.24.0/24
  links: 10.50.124.0/24

uplink:                                  # only the servers need this NIC
  nic: eth3
  gateway: 203.0.113.1/24
  range: 203.0.113.100-203.0.113.199
