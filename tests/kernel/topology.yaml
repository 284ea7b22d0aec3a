# node4 boots its own kernel on an emulated CPU. It has no vote, so the cluster does not depend on its speed.
cluster: kernel

nodes:
  node1: {address: 172.31.0.11, disks: [/dev/sdb]}
  node2: {address: 172.31.0.12, disks: [/dev/sdb]}
  node3: {address: 172.31.0.13, disks: [/dev/sdb]}
  node4: {address: 172.31.0.14}
voters: [node1, node2, node3]

cables:
  - node1:eth1 <-> node2:eth2
  - node2:eth1 <-> node3:eth2
  - node3:eth4 <-> node1:eth4  # Without node2, the other containers still need no route through node4.
  - {cable: "node3:eth1 <-> node4:eth2", cost: 100}
  - {cable: "node4:eth1 <-> node1:eth2", cost: 100}

mesh:
  loopbacks: 10.50.1.0/24
  links: 192.168.11.0/24

uplink:
  nic: eth3
  gateway: 203.0.113.1/24
  range: 203.0.113.100-203.0.113.199

ceph:
  filesystems: {shared: {}}

# The smoke test could otherwise start its machine on node4 with KVM, which crashes the QEMU that emulates that host.
incus: {virtual_machines: false}

ssh: {connect_timeout: 180}
ospf: {hello: 5, dead: 40}
bfd: {interval: 2000, multiplier: 5}
timeouts: {command: 600, gate: 600, slow: 3}
