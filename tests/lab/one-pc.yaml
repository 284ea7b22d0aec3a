# One PC whose only port is shared by SSH and the instances, for `lab up --pc`.
cluster: one-pc

nodes:
  node1: {address: 172.31.14.11, management_nic: eno1, disks: [/dev/sdb]}

mesh:
  loopbacks: 10.50.16.0/24
  links: 192.168.26.0/24

uplink:
  bridge: lan
  gateway: 172.31.14.1/24
  range: 172.31.14.200-172.31.14.239
  dns: [172.31.14.1]

incus:
  networks:
    home: {type: lan, default: true}
