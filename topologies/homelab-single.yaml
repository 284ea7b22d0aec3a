# yaml-language-server: $schema=topology.schema.json
# One host at home that can grow to three. To add node2, connect it, uncomment its entry and its cable to node1,
# and run `meshctl add node2`. Repeat this for node3 and its cables. Instances keep running.
# Ceph keeps a copy on each of the two disks at first, and on each host later.
cluster: homelab-single
incus_series: 7.0    # docs/reference/versions.md compares the series

nodes:                                     # bond0 is your own; with `bond: [eth0, eth1]`, meshctl creates it
  node1: {address: 172.31.12.11, management_nic: bond0, disks: [/dev/sdb, /dev/sdc]}
  # node2: {address: 172.31.12.12, management_nic: bond0, disks: [/dev/sdb, /dev/sdc]}
  # node3: {address: 172.31.12.13, management_nic: bond0, disks: [/dev/sdb, /dev/sdc]}

# cables:
  # - node1:eth3 <-> node2:eth4
  # - node2:eth3 <-> node3:eth4
  # - node3:eth3 <-> node1:eth4

mesh:
  loopbacks: 10.50.12.0/24                 # all services use the loopback address, which stays when hosts join
  links: 192.168.22.0/24

ssh: {user: admin, port: 22022}            # admin has sudo without a password

uplink:
  nic: eth2                                # a dedicated NIC for instance traffic; SSH stays on bond0
  gateway: 203.0.113.1/24                  # your router
  range: 203.0.113.100-203.0.113.199       # must be outside the router's DHCP pool

incus:
  projects:                                # a project for a friend, limited to its own networks and profiles and one pool
    friend:
      pools: {local: 50GiB}
      uplinks: [UPLINK]
      own_networks: {home: {address: 10.30.0.1/24}}
      limits: {instances: 5, memory: 8GiB}
  certificates:
    anna: {certificate: anna.crt, projects: [friend]}    # from `incus remote generate-certificate`; relative to this file
  authorization: scriptlet                 # hides other projects from the tenant; tested before it is activated
