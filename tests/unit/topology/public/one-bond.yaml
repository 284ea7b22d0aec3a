# After the OpenStack pilot in Mohammadreza-Tatlari/Document-Collection: six servers with one LACP bond in netplan.
# VLAN 110 is for management, and VLAN 111 for storage and tenants. Names, disks and addresses are invented.
cluster: pilot
nodes:
  srv1: {address: 192.0.2.11, management_nic: bond0.110, disks: [/dev/sdb]}
  srv2: {address: 192.0.2.12, management_nic: bond0.110, disks: [/dev/sdb]}
  srv3: {address: 192.0.2.13, management_nic: bond0.110, disks: [/dev/sdb]}
  srv4: {address: 192.0.2.14, management_nic: bond0.110, disks: [/dev/sdb]}
  srv5: {address: 192.0.2.15, management_nic: bond0.110, disks: [/dev/sdb]}
  srv6: {address: 192.0.2.16, management_nic: bond0.110, disks: [/dev/sdb]}
voters: [srv1, srv2, srv3, srv4, srv5]
segment: {nic: bond0, vlan: 111}
mesh: {loopbacks: 10.50.1.0/24, links: 198.51.100.0/24, renderer: netplan}
