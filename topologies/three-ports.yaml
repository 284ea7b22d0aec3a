# yaml-language-server: $schema=topology.schema.json
# Three PCs at home. Each has one NIC in the LAN, shared by SSH and the instances, and two cables for the mesh.
#
#   router 172.31.14.1 ── LAN ─┬─ eth0:node1 ─┐
#                              ├─ eth0:node2 ─┤ mesh
#                              └─ eth0:node3 ─┘
#
# meshctl creates the bridge `lan` and adds eth0 to it, one host at a time. The configuration of eth0, including its
# address or DHCP, moves to the bridge. A host that becomes unreachable reverts the change automatically.
cluster: three-ports
incus_series: 7.0    # docs/reference/versions.md compares the series

nodes:
  node1: {address: 172.31.14.11, disks: [/dev/sdb]}
  node2: {address: 172.31.14.12, disks: [/dev/sdb]}
  node3: {address: 172.31.14.13, disks: [/dev/sdb]}

cables:
  - node1:eth1 <-> node2:eth2
  - node2:eth1 <-> node3:eth2
  - node3:eth1 <-> node1:eth2

mesh:
  loopbacks: 10.50.14.0/24
  links: 192.168.24.0/24

uplink:
  bridge: lan                            # created by meshctl on each host's management NIC
  gateway: 172.31.14.1/24                # your router
  range: 172.31.14.200-172.31.14.239     # for the OVN routers; exclude this range from your router's DHCP pool
  dns: [172.31.14.1]                     # most home routers are also DNS servers

incus:
  networks:
    home: {type: lan, default: true}     # new instances get their addresses from your router, like any PC
