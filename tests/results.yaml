# The last pass of each file, and a failure that followed it. `make test-all` writes this file.
installer/bmc: {commit: f75f9e251192, date: '2027-01-05 16:21:22', seconds: 66}
lab/backup/defaults: {commit: 5ad09b819aa3, date: '2027-01-09 10:38:39', incus: 7.0.2, seconds: 517}
lab/bootstrap/failures: {commit: 5ad09b819aa3, date: '2027-01-09 10:55:08', incus: 7.0.2, seconds: 310}
lab/bootstrap/lock: {commit: c78d6a1bc4e2, date: '2027-01-09 17:45:26', incus: 7.0.2, seconds: 268}
lab/bootstrap/unit_files: {failed_on: c78d6a1bc4e2}
lab/diagnosis/alert_delivery: {commit: c78d6a1bc4e2, date: '2027-01-09 18:03:22', seconds: 478}
lab/diagnosis/examination_alerts: {commit: c78d6a1bc4e2, date: '2027-01-09 17:36:24', seconds: 134}
lab/diagnosis/guest_alerts: {commit: c78d6a1bc4e2, date: '2027-01-09 17:37:47', seconds: 36}
lab/diagnosis/hardware_alerts: {commit: c78d6a1bc4e2, date: '2027-01-09 17:39:04', seconds: 26}
lab/diagnosis/page_server: {commit: c78d6a1bc4e2, date: '2027-01-09 18:04:53', seconds: 91}
lab/diagnosis/past: {commit: 5ad09b819aa3, date: '2027-01-09 11:15:26', incus: 7.0.2, seconds: 233}
lab/diagnosis/remedies: {failed_on: 2b670d11ce06}
lab/healing/killed_drill: {commit: 5ad09b819aa3, date: '2027-01-09 10:44:50', incus: 7.0.2, seconds: 593}
lab/hosts/voters: {failed_on: 5ad09b819aa3}
lab/network/ipv6_uplink: {commit: 5ad09b819aa3, date: '2027-01-09 11:01:45', incus: 7.0.2, seconds: 396}
lab/network/lan_guests: {failed_on: 2b670d11ce06}
lab/network/links: {commit: 133a16a6c117, date: '2027-01-09 14:20:02', incus: 7.0.2, seconds: 260}
lab/network/names: {commit: 133a16a6c117, date: '2027-01-09 14:22:59', incus: 7.0.2, seconds: 150}
lab/network/routing_syntax: {commit: c78d6a1bc4e2, date: '2027-01-09 17:40:08', seconds: 12}
lab/network/switched: {commit: 94020a83eb54, date: '2027-01-09 11:24:28', incus: 7.0.2, seconds: 396}
lab/security/certs: {commit: c78d6a1bc4e2, date: '2027-01-09 17:31:13', incus: 7.0.2, seconds: 680}
lab/security/firewall: {commit: 133a16a6c117, date: '2027-01-09 14:14:54', incus: 7.0.2, seconds: 493}
lab/security/tenant_rights: {commit: 5ad09b819aa3, date: '2027-01-09 10:49:58', incus: '6.0.4, 7.0.2', seconds: 446}
life/last_release: {commit: c78d6a1bc4e2, date: '2027-01-09 17:56:37', incus: 7.0.2, seconds: 2226}
unit/vagrant/machines: {commit: c78d6a1bc4e2, date: '2027-01-09 17:32:53', seconds: 38}
vagrant/ordinary_user: {commit: b7d3014d5200, date: '2027-01-09 17:18:28', incus: 7.0.2, seconds: 6376}
