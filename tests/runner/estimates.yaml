# The expected seconds of the files that have no pass in tests/results.yaml. THESE ARE NOT PASSES.
# Delete a line once its file has a recorded pass.

# These were measured on earlier releases, mostly with Incus 6.0 and a second lab on two cores.
kernel/shares: 1976
lab/backup/timers: 2467
lab/bootstrap/site: 1260
lab/bootstrap/tutorial: 2033
lab/diagnosis/zabbix: 668
lab/hosts/grow: 2239
lab/hosts/recover: 1080
lab/instances/instance_entries: 747
lab/instances/usual_guests: 3382
lab/network/lan: 984
lab/network/serving: 1550
lab/network/uplink: 395
life/agent_migration: 763
life/first_week: 951
life/verdicts: 2660

# These were measured with Incus 7.0 on two cores. The first is the sum of its tests, which ran one by one.
kernel/busy_host: 2900
lab/maintenance/ordinary_events: 814

# These are model-labelled estimates, from the times of the files whose tests they contain and from their number of labs.
lab/backup/archives: 1080
lab/backup/rehearse: 2539
lab/backup/repository_servers: 1340
lab/backup/total_loss: 3300
lab/bootstrap/edit_classes: 1020
lab/bootstrap/examples: 1140
lab/bootstrap/packages: 840
lab/diagnosis/alerts: 1594
lab/diagnosis/doctor: 2040
lab/diagnosis/quiet_hour: 3780
lab/diagnosis/remedies: 1500
lab/healing/healing: 2013
lab/healing/host_loss: 2100
lab/healing/vm_survival: 1496
lab/instances/instances: 1980
lab/instances/virtual_machine: 900
lab/maintenance/shutdown: 860
lab/maintenance/under_load: 1140
lab/network/lan_bridge: 960
lab/network/lan_guests: 1260
lab/network/mtu_edit: 540
lab/security/tenants: 1080
lab/storage/disk_replacement: 1500
lab/storage/virtual_osds: 1769
lab/upgrades/incus_series: 1260
lab/upgrades/release_upgrade: 1080
lab/upgrades/releases: 3300
lab/upgrades/upgrade: 1800
life/ceph_upgrade: 1680
life/cut_off: 1140
life/forky: 1680
life/key_rotation: 840
life/seeded/pcs: 1560
life/seeded/single: 660
life/seeded/triangle: 2760
life/seeded/witness: 1860
life/short_life: 1260

# These come from the measured times of the same stages or events.
installer/installation: 9546
kernel/cluster: 7260

# These are extrapolated, and were never measured: 28 minutes for each demo, 32 s for each point of the matrix.
life/seeded/rough_hour: 4500
matrix/cluster: 2400
matrix/hosts_lost: 3600
matrix/node1: 6000
matrix/node2: 5400
matrix/node3: 5400
matrix/watched: 3000
ordinary/demo: 8400

# These are model-labelled guesses. They allow two minutes for each cell of the table of faults, and five for its
# cluster. An emulated bootstrap under Vagrant takes half an hour.
faults/ceph: 1980
faults/disks: 1740
faults/false_alarms: 1020
faults/hosts: 4260
faults/network: 2580
faults/ovn: 2820
faults/services: 3180
mutation/mutants: 3600
stock/bonds: 5400
stock/cluster: 10800
vagrant/cluster: 4800
vagrant/mapper: 2400
vagrant/shared_nic: 2400
vagrant/variants: 4200
