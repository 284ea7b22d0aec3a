# yaml-language-server: $schema=topology.schema.json
# Three mini PCs in a Thunderbolt or USB4 ring. The cables have no addresses, and each port is named after its PCI
# path. Each PC already has its LAN address on the bridge vmbr0, which the instances share.
cluster: thunderbolt
incus_series: 7.0    # docs/reference/versions.md compares the series

nodes:
  node1:
    address: 172.31.22.11
    management_nic: vmbr0
    paths: {tb1: "pci-0000:00:0d.2", tb2: "pci-0000:00:0d.3"}
    disks: [/dev/sdb]
  node2:
    address: 172.31.22.12
    management_nic: vmbr0
    paths: {tb1: "pci-0000:00:0d.2", tb2: "pci-0000:00:0d.3"}
    disks: [/dev/sdb]
  node3:
    address: 172.31.22.13
    management_nic: vmbr0
    paths: {tb1: "pci-0000:00:0d.2", tb2: "pci-0000:00:0d.3"}
    disks: [/dev/sdb]

cables:
  - node1:tb1 <-> node2:tb2
  - node2:tb1 <-> node3:tb2
  - node3:tb1 <-> node1:tb2

mesh:                                    # without `links`, the cables are unnumbered
  loopbacks: 10.50.22.0/24
  loopbacks6: fd00:50:22::/64
  mtu: 65520

routing: {protocol: openfabric}          # OSPF, the default, works too

incus:
  networks:
    home: {type: lan, default: true}     # new instances get their addresses from your router, like any PC
