# The triangle with the layers that it leaves out.
cluster: triangle
nodes:
  node1: {address: 172.31.0.11, disks: [/dev/sdb]}
  node2: {address: 172.31.0.12, disks: [/dev/sdb]}
  node3: {address: 172.31.0.13, disks: [/dev/sdb]}
cables:
  - node1:eth1 <-> node2:eth2
  - node2:eth1 <-> node3:eth2
  - node3:eth1 <-> node1:eth2
mesh:
  loopbacks: 10.50.1.0/24
  links: 192.168.11.0/24
uplink:
  nic: eth3
  gateway: 203.0.113.1/24
  range: 203.0.113.100-203.0.113.199
monitoring: {webhook: {url: "http://172.31.0.254/hook"}}
reboot: {every: saturday, window: 03:00-04:00, if_needed: true}
