# The last pass of each file, and a failure that followed it. `make test-all` writes this file.
installer/bmc: {commit: f75f9e251192, date: '2027-01-05 16:21:22', seconds: 66}
lab/backup/archives: {failed_on: 4582ce73198b}
lab/backup/defaults: {commit: 5ad09b819aa3, date: '2027-01-09 10:38:39', incus: 7.0.2, seconds: 517}
lab/backup/old_release: {commit: 4c741c66ca69, date: '2027-01-10 12:10:53', incus: 6.0.4, seconds: 2196}
lab/backup/repository: {commit: de6aa245e2e0, date: '2027-01-09 23:50:20', incus: 7.0.2, seconds: 2591}
lab/bootstrap/bare: {commit: de6aa245e2e0, date: '2027-01-09 23:07:06', seconds: 36}
lab/bootstrap/bootstrap: {commit: edd8ce904166, date: '2027-01-10 00:18:34', incus: 7.0.2, seconds: 854}
lab/bootstrap/failures: {commit: 5ad09b819aa3, date: '2027-01-09 10:55:08', incus: 7.0.2, seconds: 310}
lab/bootstrap/import: {commit: b9bd80d00b17, date: '2027-01-09 20:26:09', incus: 7.0.2, seconds: 351}
lab/bootstrap/installed: {commit: 31980c25eb1b, date: '2027-01-09 19:20:05', incus: 7.0.2, seconds: 34}
lab/bootstrap/jump_host: {commit: 31980c25eb1b, date: '2027-01-09 19:16:12', incus: 7.0.2, seconds: 97}
lab/bootstrap/like_ubuntu: {commit: 54d0d3459915, date: '2027-01-09 20:22:49', incus: 7.0.2, seconds: 619}
lab/bootstrap/lock: {commit: c78d6a1bc4e2, date: '2027-01-09 17:45:26', incus: 7.0.2, seconds: 268}
lab/bootstrap/ordinary_site: {commit: ddd6859c1695, date: '2027-01-10 00:42:21', incus: 7.0.2, seconds: 499}
lab/bootstrap/plan: {commit: edd8ce904166, date: '2027-01-10 00:26:10', incus: 7.0.2, seconds: 452}
lab/bootstrap/standalone: {commit: '375117623327', date: '2027-01-09 19:27:33', incus: 7.0.2, seconds: 160}
lab/bootstrap/unequal: {commit: edd8ce904166, date: '2027-01-10 00:33:58', incus: 6.0.4, seconds: 463}
lab/bootstrap/unit_files: {commit: 545de138b174, date: '2027-01-09 19:55:59', incus: 6.0.4, seconds: 511}
lab/diagnosis/alert_delivery: {commit: c78d6a1bc4e2, date: '2027-01-09 18:03:22', seconds: 478}
lab/diagnosis/bare_hosts: {commit: b607455d9223, date: '2027-01-09 20:54:53', incus: 7.0.2, seconds: 1082}
lab/diagnosis/certify: {commit: 702def40ca3d, date: '2027-01-09 19:34:06', incus: 7.0.2, seconds: 174}
lab/diagnosis/certify_disks: {commit: 9c5ce4be734e, date: '2027-01-10 00:00:51', incus: 7.0.2, seconds: 618}
lab/diagnosis/doctor: {failed_on: ce0cd821d874}
lab/diagnosis/examination_alerts: {commit: c78d6a1bc4e2, date: '2027-01-09 17:36:24', seconds: 134}
lab/diagnosis/guest_alerts: {commit: c78d6a1bc4e2, date: '2027-01-09 17:37:47', seconds: 36}
lab/diagnosis/hardware_alerts: {commit: c78d6a1bc4e2, date: '2027-01-09 17:39:04', seconds: 26}
lab/diagnosis/page: {commit: edd8ce904166, date: '2027-01-10 00:23:46', incus: 7.0.2, seconds: 1373}
lab/diagnosis/page_server: {commit: c78d6a1bc4e2, date: '2027-01-09 18:04:53', seconds: 91}
lab/diagnosis/past: {commit: 5ad09b819aa3, date: '2027-01-09 11:15:26', incus: 7.0.2, seconds: 233}
lab/diagnosis/remedies: {failed_on: 2b670d11ce06}
lab/diagnosis/status: {commit: 0b3f8b739833, date: '2027-01-10 11:18:06', incus: 7.0.2, seconds: 441}
lab/diagnosis/why: {commit: ddfc775c1ab7, date: '2027-01-10 04:15:24', incus: 7.0.2, seconds: 1575}
lab/healing/crashes_single: {commit: b607455d9223, date: '2027-01-09 20:36:46', incus: 7.0.2, seconds: 644}
lab/healing/killed_drill: {commit: 5ad09b819aa3, date: '2027-01-09 10:44:50', incus: 7.0.2, seconds: 593}
lab/healing/wrong_clock: {commit: e2a9fd2571c0, date: '2027-01-09 22:32:47', seconds: 46}
lab/hosts/replace: {commit: b607455d9223, date: '2027-01-09 20:33:59', incus: 7.0.2, seconds: 432}
lab/hosts/voters: {commit: e2a9fd2571c0, date: '2027-01-09 23:01:59', incus: 7.0.2, seconds: 2114}
lab/hosts/witness: {commit: 9c5ce4be734e, date: '2027-01-09 23:44:13', incus: 7.0.2, seconds: 879}
lab/instances/incus_6: {commit: ddd6859c1695, date: '2027-01-10 00:41:58', incus: 6.0.4, seconds: 599}
lab/instances/instance_import: {commit: 702def40ca3d, date: '2027-01-09 19:47:26', incus: 7.0.2, seconds: 253}
lab/instances/objects_and_images: {commit: 9c5ce4be734e, date: '2027-01-09 23:29:03', incus: 7.0.2, seconds: 439}
lab/instances/owners_devices: {commit: 83131e0346d1, date: '2027-01-09 19:21:58', seconds: 111}
lab/instances/syn_probe: {commit: 084f2c4b4f39, date: '2027-01-09 19:12:07', seconds: 7}
lab/instances/volume_freeze: {commit: 31980c25eb1b, date: '2027-01-09 19:19:30', seconds: 11}
lab/itself/isolation: {commit: 545de138b174, date: '2027-01-09 19:47:49', incus: 7.0.2, seconds: 34}
lab/itself/pcs: {commit: de6aa245e2e0, date: '2027-01-09 23:21:42', seconds: 67}
lab/itself/snapshots: {commit: 9c5ce4be734e, date: '2027-01-09 23:29:31', incus: 7.0.2, seconds: 26}
lab/maintenance/evacuation: {commit: 3a3622473f17, date: '2027-01-10 09:05:29', incus: 7.0.2, seconds: 2463}
lab/maintenance/rolling: {commit: de6aa245e2e0, date: '2027-01-09 23:10:36', incus: 7.0.2, seconds: 344}
lab/maintenance/unattended: {commit: 31980c25eb1b, date: '2027-01-09 19:14:37', incus: 7.0.2, seconds: 57}
lab/network/anycast: {commit: 702def40ca3d, date: '2027-01-09 19:45:14', incus: 7.0.2, seconds: 201}
lab/network/deadman: {commit: faab4a01d2a0, date: '2027-01-10 01:08:22', incus: 7.0.2, seconds: 112}
lab/network/hotplug: {commit: 31980c25eb1b, date: '2027-01-09 19:19:09', seconds: 154}
lab/network/ipv6_only: {commit: 769c800aaf08, date: '2027-01-09 20:08:00', incus: 7.0.2, seconds: 257}
lab/network/ipv6_uplink: {commit: 5ad09b819aa3, date: '2027-01-09 11:01:45', incus: 7.0.2, seconds: 396}
lab/network/lan_guests: {failed_on: a31bf002832c}
lab/network/leases: {commit: 31980c25eb1b, date: '2027-01-09 19:12:59', seconds: 30}
lab/network/links: {commit: 133a16a6c117, date: '2027-01-09 14:20:02', incus: 7.0.2, seconds: 260}
lab/network/mesh: {commit: 3a3622473f17, date: '2027-01-10 08:52:32', incus: 7.0.2, seconds: 742}
lab/network/names: {commit: 133a16a6c117, date: '2027-01-09 14:22:59', incus: 7.0.2, seconds: 150}
lab/network/one_port: {commit: 78635c159672, date: '2027-01-09 21:00:31', incus: 7.0.2, seconds: 710}
lab/network/protocols: {commit: b607455d9223, date: '2027-01-09 20:25:59', incus: 7.0.2, seconds: 187}
lab/network/renderers: {commit: 9c5ce4be734e, date: '2027-01-10 00:04:16', incus: 7.0.2, seconds: 833}
lab/network/routing_syntax: {commit: c78d6a1bc4e2, date: '2027-01-09 17:40:08', seconds: 12}
lab/network/single_address: {commit: e2a9fd2571c0, date: '2027-01-09 22:38:53', incus: 7.0.2, seconds: 359}
lab/network/switched: {commit: 94020a83eb54, date: '2027-01-09 11:24:28', incus: 7.0.2, seconds: 396}
lab/network/unnumbered: {commit: 545de138b174, date: '2027-01-09 19:53:54', incus: 7.0.2, seconds: 359}
lab/network/wiring: {commit: 702def40ca3d, date: '2027-01-09 19:31:07', seconds: 159}
lab/security/access: {commit: 702def40ca3d, date: '2027-01-09 19:28:19', incus: 7.0.2, seconds: 175}
lab/security/certs: {commit: c78d6a1bc4e2, date: '2027-01-09 17:31:13', incus: 7.0.2, seconds: 680}
lab/security/firewall: {commit: 133a16a6c117, date: '2027-01-09 14:14:54', incus: 7.0.2, seconds: 493}
lab/security/ports: {commit: 702def40ca3d, date: '2027-01-09 19:32:11', incus: 7.0.2, seconds: 276}
lab/security/refusals: {commit: be5b74eefa9b, date: '2027-01-09 23:04:46', incus: 7.0.2, seconds: 164}
lab/security/secrets: {commit: 702def40ca3d, date: '2027-01-09 19:43:08', incus: 7.0.2, seconds: 537}
lab/security/share_grants: {commit: 702def40ca3d, date: '2027-01-09 19:47:10', incus: 7.0.2, seconds: 114}
lab/security/shared_network: {commit: b607455d9223, date: '2027-01-09 20:48:37', incus: 7.0.2, seconds: 876}
lab/security/tenant_rights: {commit: 5ad09b819aa3, date: '2027-01-09 10:49:58', incus: '6.0.4, 7.0.2', seconds: 446}
lab/security/unattended_certificates: {commit: ddd6859c1695, date: '2027-01-10 00:53:39', incus: 7.0.2, seconds: 669}
lab/security/web_ui: {commit: 6cdab8129633, date: '2027-01-09 20:03:41', incus: 7.0.2, seconds: 144}
lab/storage/disks: {commit: b607455d9223, date: '2027-01-09 20:26:45', incus: 7.0.2, seconds: 34}
lab/storage/first_host: {commit: 702def40ca3d, date: '2027-01-09 19:41:50', incus: 7.0.2, seconds: 496}
lab/storage/storage: {commit: c4f96a1f0011, date: '2027-01-10 03:12:52', incus: 7.0.2, seconds: 642}
lab/upgrades/incus_versions: {commit: 31980c25eb1b, date: '2027-01-09 19:17:15', seconds: 59}
lab/upgrades/mirror_upgrades: {commit: 702def40ca3d, date: '2027-01-09 19:33:32', incus: 6.0.4, seconds: 79}
lab/upgrades/mixed_agents: {commit: e2a9fd2571c0, date: '2027-01-09 22:31:57', incus: 7.0.2, seconds: 314}
lab/upgrades/takeover: {commit: faab4a01d2a0, date: '2027-01-10 01:12:46', incus: 6.0.4, seconds: 262}
life/last_release: {commit: c78d6a1bc4e2, date: '2027-01-09 17:56:37', incus: 7.0.2, seconds: 2226}
life/takeover_with_bypass: {commit: 4582ce73198b, date: '2027-01-10 11:29:51', incus: 6.0.4, seconds: 702}
unit/vagrant/machines: {commit: c78d6a1bc4e2, date: '2027-01-09 17:32:53', seconds: 38}
vagrant/ordinary_user: {commit: b7d3014d5200, date: '2027-01-09 17:18:28', incus: 7.0.2, seconds: 6376}
