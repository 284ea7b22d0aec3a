# The tutorial's topology for the one host of `make test-stock`.
cluster: stock

nodes:
  node1:
    address: 192.0.2.11
    management_nic: enp0s2
    disks: [/dev/disk/by-id/nvme-QEMU_NVMe_Ctrl_osd]

mesh: {loopbacks: 10.50.98.0/24}

uplink:
  bridge: lan
  gateway: 192.0.2.1/24
  range: 192.0.2.200-192.0.2.239
  dns: [192.0.2.1]

# The CPU is emulated, so the host is slow and has no KVM.
ssh: {identity: key, connect_timeout: 120}
timeouts: {slow: 10, gate: 1800, command: 900}

incus:
  virtual_machines: false
  networks:
    home: {type: lan, default: true}
