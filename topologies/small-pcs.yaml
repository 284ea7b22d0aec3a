# yaml-language-server: $schema=topology.schema.json
# Three small PCs without a 10G switch. Each has one gigabit NIC to the LAN and a card with two 10G ports, one cable to
# each of the other PCs. Each also has 16 GiB of memory, a SATA SSD for the system, and an NVMe drive for Ceph.
#
#          pc1
#   port 0 /  \ port 1           Port 0 connects to the next PC, and port 1 to the previous PC.
#  port 1 /    \ port 0          meshctl detects a cable in the wrong port and reports both of its ends.
#      pc2 ---- pc3
#    port 0    port 1
cluster: small-pcs
incus_series: 7.0    # docs/reference/versions.md compares the series

nodes:
  pc1: {address: 172.31.11.11, management_nic: lan, disks: [/dev/nvme0n1]}
  pc2: {address: 172.31.11.12, management_nic: lan, disks: [/dev/nvme0n1]}
  pc3: {address: 172.31.11.13, management_nic: lan, disks: [/dev/nvme0n1]}

cables:
  - pc1:enp1s0f0 <-> pc2:enp1s0f1
  - pc2:enp1s0f0 <-> pc3:enp1s0f1
  - pc3:enp1s0f0 <-> pc1:enp1s0f1

mesh:
  loopbacks: 10.50.1.0/24        # the other PCs reach pc1 at 10.50.1.1 over any working cable
  links: 192.168.11.0/24
  mtu: 9000

uplink:                          # hosts and instances are in one LAN: docs/how-to/uplink.md
  nic: lan                       # the bridge that has the PC's address, with the gigabit NIC in it
  gateway: 172.31.11.1/24        # your router
  range: 172.31.11.200-172.31.11.239   # must be outside the router's DHCP pool

ospf:
  redistribute: [10.50.1.8/29]   # 10.50.1.8 to .15: for virtual machines that have a route on their host

ceph:
  osd_memory_target: 2GiB        # with the monitor, manager, OVN and Incus, about 5 of the 16 GiB are used

incus:
  networks:
    home: {type: lan, nic: lan, gateway: 172.31.11.1/24}
  instances:
    zabbix:                      # a monitoring server at http://172.31.11.20/zabbix: docs/how-to/alerts.md
      image: images:debian/13/cloud
      cpu: 2
      memory: 2GiB
      networks:
        eth0: {network: home, address: 172.31.11.20}   # must be outside the router's DHCP pool
      cloud_init_file: zabbix.cloud-init
      port: 10051
