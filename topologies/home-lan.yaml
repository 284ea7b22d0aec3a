# yaml-language-server: $schema=topology.schema.json
# Three PCs at home, each with two NICs in the same LAN: one for SSH, and one for the instances, which use
# addresses from that LAN. Mesh cables connect each PC to the other two.
#
#   router 172.31.13.1 ── LAN ─┬─────┬─ node1 ─┐
#                              ├─────┼─ node2 ─┤ mesh
#                              └─────┴─ node3 ─┘
#                            eth0   eth3
#
# If the PCs have only one NIC in the LAN, see three-ports.yaml. If that NIC is already in a bridge, see small-pcs.yaml.
cluster: home-lan
incus_series: 7.0    # docs/reference/versions.md compares the series

nodes:
  node1: {address: 172.31.13.11, disks: [/dev/sdb]}
  node2: {address: 172.31.13.12, disks: [/dev/sdb]}
  node3: {address: 172.31.13.13, disks: [/dev/sdb]}

cables:
  - node1:eth1 <-> node2:eth2
  - node2:eth1 <-> node3:eth2
  - node3:eth1 <-> node1:eth2

mesh:
  loopbacks: 10.50.13.0/24
  links: 192.168.23.0/24

uplink:
  nic: eth3                              # the second NIC in the LAN, without an address
  gateway: 172.31.13.1/24                # your router
  range: 172.31.13.200-172.31.13.239     # for the OVN routers; exclude this range from your router's DHCP pool
  dns: [172.31.13.1]                     # most home routers are also DNS servers

incus:
  networks:
    home: {type: lan, default: true}     # new instances get their addresses from your router, like any PC
