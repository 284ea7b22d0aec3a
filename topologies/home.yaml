# yaml-language-server: $schema=topology.schema.json
# The usual guests of a home or an office. docs/how-to/guests.md explains them.
cluster: home
incus_series: 7.0    # docs/reference/versions.md compares the series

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

uplink: {nic: eth3, gateway: 172.31.0.1/24, range: 172.31.0.200-172.31.0.239}

shares:
  films: "172.31.0.5:/volume1/films"

incus:
  networks:
    home: {type: lan, gateway: 172.31.0.1/24}
    inside: {type: lan, vlan: 2, gateway: 192.168.2.1/24}
  images:
    debian: debian/13/cloud
    debian-vm: {image: debian/13/cloud, type: virtual-machine}
    nginx: {image: "library/nginx:stable", server: "https://registry.example.net", protocol: oci}  # needs Incus 7
  instances:
    router:
      image: debian
      boot_order: 1
      config: {linux.sysctl.net.ipv4.ip_forward: 1}
      networks:
        eth0: {network: home, address: 172.31.0.50}
        eth1: {network: inside, address: 192.168.2.1}
    docker:
      image: debian
      config: {security.nesting: true}
      cloud_init: |
        #cloud-config
        packages: [docker.io, docker-cli]
    web: {image: nginx, port: 80}
    media:
      image: debian
      networks: {eth0: {network: inside, address: 192.168.2.10}}
      devices: {films: {type: disk, source: /mnt/meshctl/films, path: /srv/films, readonly: true}}
    office: {type: virtual-machine, iso: windows.iso, windows: true}  # put your ISO beside this file
    zigbee:
      type: virtual-machine
      image: debian-vm
      host: node1
      networks: {eth0: {network: home, address: 172.31.0.51}}
      devices: {stick: {type: usb, vendorid: "10c4", productid: ea60}}
