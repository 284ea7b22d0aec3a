# yaml-language-server: $schema=topology.schema.json
# Three rented servers, each with one NIC and one address. The provider connects them through a private VLAN.
# See docs/how-to/links.md.
cluster: rented
incus_series: 7.0    # docs/reference/versions.md compares the series

nodes:
  node1: {address: 172.31.23.11, disks: [/dev/sdb]}
  node2: {address: 172.31.23.12, disks: [/dev/sdb]}
  node3: {address: 172.31.23.13, disks: [/dev/sdb]}

segment: {nic: eth0, vlan: 4011, prefix: 192.168.33.0/24}

mesh:
  loopbacks: 10.50.23.0/24
  mtu: 1400                              # the limit of the provider's VLANs

incus:
  networks:
    UPLINK:                              # instances leave through NAT, with the address of a server
      type: bridge
      address: 172.20.20.1/24
      range: 172.20.20.64-172.20.20.127  # for the OVN routers
