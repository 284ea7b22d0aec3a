# yaml-language-server: $schema=topology.schema.json
# The triangle with two provider routers. Every host has a BGP session with both, and the hosts share the instances'
# gateway address. Any one router and any one host may fail. See docs/how-to/bgp.md.
#
#        provider1   provider2
#            |           |
#    --------+--+-----+--+--+-----      the uplink
#               |     |     |
#             node1 node2 node3         and the mesh between them
cluster: uplink

nodes:
  node1: {address: 172.31.9.11, disks: [/dev/sdb]}
  node2: {address: 172.31.9.12, disks: [/dev/sdb]}
  node3: {address: 172.31.9.13, disks: [/dev/sdb]}

cables:
  - node1:eth1 <-> node2:eth2
  - node2:eth1 <-> node3:eth2
  - node3:eth1 <-> node1:eth2

mesh:
  loopbacks: 10.50.9.0/24
  links: 192.168.19.0/24

uplink:
  nic: eth3
  gateway: 203.0.113.1/24              # the gateway for instances, held by one host at a time (VRRP)
  range: 203.0.113.100-203.0.113.199
  dns: [192.0.2.53]                    # the DNS server for instances: your provider's or your own
  bgp:
    asn: 64512
    hosts: 203.0.113.8/29              # node1 is 203.0.113.9
    providers:
      provider1: {address: 203.0.113.2, asn: 64601}
      provider2: {address: 203.0.113.3, asn: 64602}
    announce: [198.51.100.0/24]        # your own addresses, for networks and instances that are reached from outside
    vrrp: 5
