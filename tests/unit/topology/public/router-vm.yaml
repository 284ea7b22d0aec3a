# After the README of LightJack05/HomeLab-v2: four unlike PCs with three links each. Only the cluster link has host
# addresses. The other two are for a router that is itself a virtual machine. Names, NICs and addresses are invented.
cluster: homelab
nodes:
  pc1: {address: 192.0.2.11, management_nic: enp1s0, disks: [/dev/nvme0n1]}
  pc2: {address: 192.0.2.12, management_nic: enp1s0, disks: [/dev/nvme0n1]}
  pc3: {address: 192.0.2.13, management_nic: enp1s0, disks: [/dev/nvme0n1]}
  pc4: {address: 192.0.2.14, management_nic: enp1s0, disks: [/dev/nvme0n1]}
voters: [pc1, pc2, pc3]
segment: {nic: enp1s0}
mesh: {loopbacks: 10.50.1.0/24}
incus:
  networks:
    wan: {type: lan, nic: enp2s0}
    clients: {type: lan, nic: enp3s0, default: true}
