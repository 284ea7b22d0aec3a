# The topology of variants/mapper.yaml.
cluster: mapper
nodes:
  node1:
    address: 172.31.0.11
    disks:
      - {path: /dev/sdb, encrypted: true, db: /dev/sde}
      - {path: /dev/sdc, osds: 2}
mesh:
  loopbacks: 10.50.1.0/24
  links: 192.168.11.0/24
incus:
  storage:
    thin: {driver: lvm, source: /dev/sdd}
