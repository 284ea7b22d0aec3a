# This is topologies/rented.yaml with two hosts, an unnumbered cable, and two VLANs for instances.
cluster: rented

nodes:
  node1: {address: 172.31.23.11, disks: [/dev/sdb]}
  node2: {address: 172.31.23.12, disks: [/dev/sdb]}

cables: [{cable: "node1:eth1 <-> node2:eth1", cost: 5000}]    # The VLAN is preferred.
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
    public: {type: lan, vlan: 4012}
    shared: {type: bridge, address: 198.51.100.1/29, nat: false, nic: eth0, vlan: 4013}
  virtual_machines: false
