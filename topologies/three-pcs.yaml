# yaml-language-server: $schema=topology.schema.json
# The three PCs of the tutorial. They are cabled as in three-ports.yaml, but their mainboards differ, so Debian has
# given each LAN port a different name. Each PC has a dual-port card for the mesh.
cluster: three-pcs
incus_series: 7.0    # docs/reference/versions.md compares the series

nodes:
  node1: {address: 172.31.14.11, management_nic: eno1, disks: [/dev/sdb]}
  node2: {address: 172.31.14.12, management_nic: enp3s0, disks: [/dev/sdb]}
  node3: {address: 172.31.14.13, management_nic: enp0s31f6, disks: [/dev/sdb]}

cables:
  - node1:enp1s0f0 <-> node2:enp1s0f1
  - node2:enp1s0f0 <-> node3:enp1s0f1
  - node3:enp1s0f0 <-> node1:enp1s0f1

mesh:
  loopbacks: 10.50.15.0/24
  links: 192.168.25.0/24

uplink:
  bridge: lan                            # created by meshctl on each host's management NIC
  gateway: 172.31.14.1/24                # your router
  range: 172.31.14.200-172.31.14.239     # for the OVN routers; exclude this range from your router's DHCP pool
  dns: [172.31.14.1]

incus:
  networks:
    home: {type: lan, default: true}     # new instances get their addresses from your router, like any PC
