# After pieter-v-n/pmx-cluster-tb (/etc/network/interfaces, frr.conf): three mini PCs, a USB4 ring without addresses on the
# cables, OpenFabric with IPv4 and IPv6 loopbacks, guests in the LAN by the router's DHCP, an OSD on the system's disk.
# Names and addresses replaced.
cluster: minis
nodes:
  mini1: {address: 192.168.77.11, management_nic: vmbr0, loopback: 10.9.0.81, loopback6: "fc00:9::81", disks: [{path: /dev/nvme0n1p4, device_class: nvme}]}
  mini2: {address: 192.168.77.12, management_nic: vmbr0, loopback: 10.9.0.82, loopback6: "fc00:9::82", disks: [{path: /dev/nvme0n1p4, device_class: nvme}]}
  mini3: {address: 192.168.77.13, management_nic: vmbr0, loopback: 10.9.0.83, loopback6: "fc00:9::83", disks: [{path: /dev/nvme0n1p4, device_class: nvme}]}
cables:
  - mini1:en05 <-> mini2:en06
  - mini2:en05 <-> mini3:en06
  - mini3:en05 <-> mini1:en06
mesh: {loopbacks: 10.9.0.0/24, loopbacks6: "fc00:9::/64", mtu: 4000}
routing: {protocol: openfabric}
incus:
  networks:
    lan: {type: lan, nic: vmbr0}
  profiles:
    default:
      devices:
        eth0: {type: nic, network: lan}
