# After lxc/incus-deploy ansible/hosts.yaml.example: five hosts on one switch. One NIC has the management address and all
# cluster traffic, a second is the uplink. Names and addresses replaced.
cluster: rack
nodes:
  srv01: {address: 192.0.2.11, management_nic: enp5s0, disks: [/dev/disk/by-id/nvme-A_disk1, /dev/disk/by-id/nvme-A_disk2]}
  srv02: {address: 192.0.2.12, management_nic: enp5s0, disks: [/dev/disk/by-id/nvme-A_disk1, /dev/disk/by-id/nvme-A_disk2]}
  srv03: {address: 192.0.2.13, management_nic: enp5s0, disks: [/dev/disk/by-id/nvme-A_disk1, /dev/disk/by-id/nvme-A_disk2]}
  srv04: {address: 192.0.2.14, management_nic: enp5s0, disks: [/dev/disk/by-id/nvme-A_disk1, /dev/disk/by-id/nvme-A_disk2]}
  srv05: {address: 192.0.2.15, management_nic: enp5s0, disks: [/dev/disk/by-id/nvme-A_disk1, /dev/disk/by-id/nvme-A_disk2]}
segment: {nic: enp5s0}
mesh: {loopbacks: 10.50.1.0/24, links: 192.168.17.0/24}
uplink:
  nic: enp6s0
  gateway: 198.51.100.1/24
  range: 198.51.100.10-198.51.100.254
  gateway6: 2001:db8:1234::1/64
  dns: [203.0.113.53, 203.0.113.54]
ceph:
  filesystems: {shared: {}}
  gateway: {nodes: [srv04, srv05]}
incus:
  network: default
  networks:
    LOCAL: {type: macvlan, nic: enp5s0}
  storage:
    local: {driver: zfs, source: /dev/disk/by-id/nvme-A_disk3}
