# After docs/hardware of paul-sturrock/homelab-infra: two servers with hard disks and a 10 Gbit/s link, and a small
# board in the LAN that only votes. Names, NICs and addresses are invented. The original's Pi Zero is too small.
cluster: pair
nodes:
  big1: {address: 192.0.2.11, management_nic: vmbr0, disks: [/dev/sdb, /dev/sdc]}
  big2: {address: 192.0.2.12, management_nic: vmbr0, disks: [/dev/sdb, /dev/sdc]}
  pi3: {address: 192.0.2.13, witness: true, segment_nic: eth0}
cables: ["big1:eno1 <-> big2:eno1"]
segment: {nic: vmbr0}
mesh: {loopbacks: 10.50.1.0/24}
incus:
  networks:
    lan: {type: lan, default: true}
