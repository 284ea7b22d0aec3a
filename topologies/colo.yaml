# yaml-language-server: $schema=topology.schema.json
# Three servers in a data centre, with storage classes, tenants, and the provider's two routers. Each server has
#
#   2 x 1G to the provider's switch    bond0, created by the installer, with two VLANs: bond0.10 has the host's address,
#                                      bond0.20 is the uplink. The BMC's VLAN is configured on the switch.
#   4 x 10G to the other two servers   two cards; each pair of hosts has a wire on both, so either card may fail
#   1 NVMe, 2 HDDs, 1 SATA SSD         the system is on the SSD; a spare partition on it is also an OSD, which leaves
#                                      most reads to the NVMe (primary_affinity)
cluster: colo

nodes:
  node1:
    address: 172.31.10.11
    management_nic: bond0.10
    disks:                                         # set the class, because a RAID controller may report the wrong type
      - {path: /dev/nvme0n1, device_class: ssd}
      - {path: /dev/sda4, device_class: ssd, primary_affinity: 0.25}
      - {path: /dev/sdb, device_class: hdd}
      - {path: /dev/sdc, device_class: hdd}
  node2:
    address: 172.31.10.12
    management_nic: bond0.10
    disks:
      - {path: /dev/nvme0n1, device_class: ssd}
      - {path: /dev/sda4, device_class: ssd, primary_affinity: 0.25}
      - {path: /dev/sdb, device_class: hdd}
      - {path: /dev/sdc, device_class: hdd}
  node3:
    address: 172.31.10.13
    management_nic: bond0.10
    disks:
      - {path: /dev/nvme0n1, device_class: ssd}
      - {path: /dev/sda4, device_class: ssd, primary_affinity: 0.25}
      - {path: /dev/sdb, device_class: hdd}
      - {path: /dev/sdc, device_class: hdd}

cables:                                            # port 0 of both cards connects to the next host, port 1 to the previous
  - cable: node1:bond1 <-> node2:bond2
    bond: {strands: [enp1s0f0 <-> enp1s0f1, enp2s0f0 <-> enp2s0f1]}
  - cable: node2:bond1 <-> node3:bond2
    bond: {strands: [enp1s0f0 <-> enp1s0f1, enp2s0f0 <-> enp2s0f1]}
  - cable: node3:bond1 <-> node1:bond2
    bond: {strands: [enp1s0f0 <-> enp1s0f1, enp2s0f0 <-> enp2s0f1]}

mesh:
  loopbacks6: fd00:50:10::/64                      # IPv6 only, so the cables need no addresses
  mtu: 9000

uplink:
  nic: bond0.20
  gateway: 203.0.113.1/24                          # the gateway for instances, held by one host at a time (VRRP)
  range: 203.0.113.100-203.0.113.199
  dns: [192.0.2.53]                                # the provider's DNS server
  bgp:
    asn: 64512
    hosts: 203.0.113.8/29                          # node1 is 203.0.113.9
    providers:
      provider1: {address: 203.0.113.2, asn: 64601}
      provider2: {address: 203.0.113.3, asn: 64601}
    announce: [198.51.100.0/24]                    # your own prefix; only addresses in use are announced
    vrrp: 5

ceph:
  pool: ssd
  pools:
    ssd: {class: ssd}
    hdd: {class: hdd, quota: 20TiB}
  filesystems:
    shared: {metadata: {class: ssd}, data: {class: hdd}}
  scrub: 22:00-06:00

incus:
  remote_pool: ssd                                 # the default storage pool for instances
  storage:
    hdd: {ceph: hdd}
    shared: {cephfs: shared}                       # volumes that several instances mount
  acls:
    web: {ingress: [{action: allow, protocol: tcp, destination_port: "80,443"}], egress: [{action: allow}]}
    inside: {ingress: [{action: allow, source: "10.20.0.0/16,fd00:20::/32"}], egress: [{action: allow}]}
  networks:
    public:                                        # instances get public addresses, which BGP announces
      address: 198.51.100.1/25
      nat: false
      acls: [web]
      load_balancers: {198.51.100.200: ["tcp 443 -> 198.51.100.10,198.51.100.11"]}
    shop: {address: 10.20.1.1/24, address6: "fd00:20:1::1/64", acls: [inside], peers: [data]}
    data: {address: 10.20.2.1/24, address6: "fd00:20:2::1/64", acls: [inside], uplink: none}
  profiles:
    stays: {config: {cluster.evacuate: stop}}      # for per-host services: stop them for a reboot instead of moving them
  projects:                                        # a project can see and use only the resources that it lists
    shop:
      pools: {ssd: 200GiB, shared: 500GiB}
      networks: [public, shop]
      limits: {cpu: 16, memory: 32GiB}
      allow: [snapshots]
    archive:
      pools: {hdd: 5TiB}
      networks: [data]
  certificates:                                    # created by `incus remote generate-certificate`; relative to this file
    anna: {certificate: anna.crt, projects: [shop, archive]}
    grafana: {certificate: grafana.crt, type: metrics}
