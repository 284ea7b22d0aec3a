# The virtual machines. What is in the topology (names, NICs, cables, management addresses, uplink) is read from there and stated
# nowhere else. A variant (variants/NAME.yaml, chosen by MESH_VARIANT=NAME) states only what is different; MESH_SETTINGS=FILE adds one
# more file of your own.
topology: ../topologies/triangle.yaml   # relative to this folder

driver: auto                  # kvm, qemu (plain emulation, TCG), or auto: kvm where the machine can
cpus: auto                    # of each machine; auto: 2 with KVM, 1 where emulated (two emulated ones wait for each other)
clock_rate: 0.25              # of emulated machines only: their clocks advance by this many seconds in each real one
memory: 4096                  # MiB of each machine; a triangle with two OSDs per host wants 2.9 GiB

disks:                        # of every machine, beside the system's sda: sdb, sdc, …; sparse files
  - {size: 10G, rotational: true}
  - {size: 10G, rotational: false}

management_vlan: null         # a number: the management NIC is that VLAN on a trunk, and Vagrant has a NIC of its own

# Vagrant's own way to the machines (DHCP). No other network of libvirt may have this subnet. The defaults of
# vagrant-libvirt and libvirt are 192.168.121.0/24 and 192.168.122.0/24.
management_network: 192.168.209.0/24

first_port: 42000             # cables are UDP on 127.0.0.1, two ports for each, from here on
storage_pool: default         # libvirt's; storage_path: the folder of a pool that is made when it isn't there
storage_path: null
