"""A cluster with the single CA of 0.5.0 gets CAs of its own, and then needs no laptop for its certificates."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest

from meshctl.lab.names import lab_namespace, paths
from meshctl.services import tls
from tests.lab.advice import issues
from tests.lab.diagnosis.page_reading import FLOATING, write_topology
from tests.lab.guests import wait_for
from tests.lab.load import NODES, PING, gaps, longest
from tests.lab.maintenance.reboots import working
from tests.lab.security.ovn_clients import DAEMONS, asked_all_the_while, is_admitted
from tests.lab.security.release import built_by_the_release

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.alone]  # It limits the pauses of guests.

BUCKETS = "incus: {storage: {buckets: {driver: cephobject}}}\n"
ONE_HOST = """cluster: one
nodes: {node1: {address: 172.31.0.11, disks: [/dev/sdb]}}
mesh: {loopbacks: 10.50.1.0/24}
ceph: {gateway: {users: [app]}}
"""
PAGE_CREDENTIALS = "/proc/$(systemctl show -P MainPID meshctl-page)/root/run/credentials/meshctl-page.service"
LASTS_A_YEAR = "openssl x509 -noout -checkend 31536000"

# Let the host's certificates expire in ten days, as after years without an operator.
AGE_CERTIFICATES = f"""set -e; cd {tls.HTTPS_FOLDER}
openssl x509 -in cert.pem -CA ca.crt -CAkey authority.pem -set_serial 1 -days 10 -out short && mv short cert.pem
systemctl restart meshctl-page ceph-radosgw@rgw.$(hostname)
cd /var/lib/incus
openssl x509 -in server.crt -key server.key -days 10 -out short
der=$(openssl x509 -in short -outform DER | base64 -w0)
incus query -X POST -d '{{"type": "server", "name": "'$(hostname)'", "certificate": "'$der'"}}' /1.0/certificates
mv short server.crt && systemctl restart incus
"""
AGE_CLUSTER_CERTIFICATE = """cd /var/lib/incus
openssl x509 -in cluster.crt -key cluster.key -days 10 -out /root/short
incus cluster update-certificate /root/short cluster.key
"""


def answers(lab, url, ca=""):
    """Return whether curl in the lab's LAN, which trusts only this CA file, gets an answer from the server."""
    (file := Path(lab.topology).with_name("trusted.pem")).write_text(ca)
    trust = ["--cacert", str(file), "--capath", "/nonexistent"] if ca else []
    argv = ["ip", "netns", "exec", lab_namespace(lab.name), "curl", "--noproxy", "*", "-sSm", "20", *trust, url]
    return subprocess.run(argv, stdout=subprocess.DEVNULL, check=False).returncode == 0


def all_answer(lab, ca):
    addresses = ("172.31.0.11", "172.31.0.12", "172.31.0.13", FLOATING)
    return all(answers(lab, f"https://{address}:{port}/", ca) for address in addresses for port in (7480, 8444))


def s3_access(lab):
    return lab.report("access", lab.topology, "--s3", "app")


def assert_certificate_gates_pass(lab, *more_roles):
    report = json.loads(lab.call("-o", "json", "verify", lab.topology).stdout)
    gates = {f"{role}.verify" for role in ("pki", "ovn", "ceph_gateway", "incus_pools", *more_roles)}
    states = {step["id"]: step["state"] for step in report["steps"] if step["id"] in gates}
    assert states == dict.fromkeys(gates, "ok"), report["problems"]


def assert_ovn_rejects_the_servers_keys(lab):
    assert is_admitted(lab, "node2", tls.CERTIFICATE, tls.KEY)
    assert not is_admitted(lab, "node2", f"{PAGE_CREDENTIALS}/certificate", f"{PAGE_CREDENTIALS}/key")
    assert not is_admitted(lab, "node2", tls.GATEWAY_COPY, tls.GATEWAY_COPY)


class TestThreeHosts:
    @pytest.fixture(scope="class")
    @classmethod
    def lab(cls, tmp_path_factory):
        directory = tmp_path_factory.mktemp("three")
        topology = Path(write_topology(directory))
        topology.write_text(f"{topology.read_text()}ceph: {{gateway: {{tls: true, users: [app]}}}}\n{BUCKETS}")
        yield from built_by_the_release("ca", topology)

    def test_a_bootstrap_changes_the_ca_while_guests_and_clients_work(self, lab):
        assert is_admitted(lab, "node2", f"{PAGE_CREDENTIALS}/certificate", f"{PAGE_CREDENTIALS}/key")
        assert_certificate_gates_pass(lab, "page")
        former_ca, daemons = s3_access(lab)["ca"], [lab.ssh(node, DAEMONS) for node in NODES]
        with working(lab) as load, asked_all_the_while(lab):
            assert lab.bootstrap()["ok"]
            assert max(longest(gaps(load.pings(*pair), PING)) for pair in load.pairs()) < 1
            assert [load.failures(node) for node in NODES] == [[], [], []]
        assert [lab.ssh(node, DAEMONS) for node in NODES] == daemons
        assert all_answer(lab, former_ca)
        assert_ovn_rejects_the_servers_keys(lab)
        listed = lab.report("certs", "list", lab.topology)["certificates"]
        assert {one["not_after"][:4] for one in listed if "ovn" in one["path"]} == {"9999"}
        assert lab.bootstrap()["changed"] == 0

    def test_the_advice_of_doctor_retires_the_former_ca(self, lab):
        assert "certs renew" in issues(lab)["former-ca"]["fix"]
        both = s3_access(lab)["ca"]
        assert all_answer(lab, both)
        assert lab.report("certs", "renew", lab.topology, "--yes")["ok"]
        assert lab.bootstrap()["changed"] == 0
        assert all_answer(lab, both)
        assert s3_access(lab)["ca"] == lab.ssh("node1", "cat", tls.HTTPS_CA)
        assert_ovn_rejects_the_servers_keys(lab)
        assert "former-ca" not in issues(lab)

    def test_the_hosts_renew_by_themselves(self, lab):
        lab.ssh("node1", AGE_CLUSTER_CERTIFICATE)
        for node in NODES:
            lab.ssh(node, AGE_CERTIFICATES)
        lab.ok("verify", lab.topology, "--wait", "90")
        assert "certificate-expiring" in issues(lab)
        for node in NODES:
            lab.ssh(node, "systemctl is-active meshctl-certificates.timer && systemctl start meshctl-certificates")
        for node in NODES:
            for port in (7480, 8443, 8444):
                served = f"openssl s_client -connect 172.31.0.1{node[-1]}:{port} </dev/null | {LASTS_A_YEAR}"
                wait_for(served, lambda served=served, node=node: lab.there(node, served).returncode == 0, 60)
        assert all_answer(lab, lab.ssh("node1", "cat", tls.HTTPS_CA))
        lab.ok("verify", lab.topology, "--wait", "90")
        assert "certificate-expiring" not in issues(lab)
        assert lab.bootstrap()["changed"] == 0

    def test_the_cas_are_replaced_without_the_state_directory(self, lab):
        shutil.rmtree(paths(lab.name).state)
        before = lab.ssh("node1", "cat", tls.HTTPS_CA)
        lab.ssh("node2", "cp -a /etc/ovn/pki /root/old")
        with asked_all_the_while(lab):
            assert lab.report("certs", "renew", lab.topology, "--ca", "--yes")["ok"]
        assert not is_admitted(lab, "node2", "/root/old/cert.pem", "/root/old/key.pem")
        assert not answers(lab, "https://172.31.0.11:7480/", before)
        assert all_answer(lab, lab.ssh("node1", "cat", tls.HTTPS_CA))
        lab.ssh("node2", f"cd {tls.HTTPS_FOLDER} && cat cert.pem key.pem | cmp - {tls.GATEWAY_COPY}")
        lab.ssh("node2", "incus storage bucket create buckets photos")
        assert lab.bootstrap()["changed"] == 0


class TestOneHost:
    @pytest.fixture(scope="class")
    @classmethod
    def lab(cls, tmp_path_factory):
        directory = tmp_path_factory.mktemp("one")
        (topology := directory / "one.yaml").write_text(ONE_HOST + BUCKETS)
        yield from built_by_the_release("plain", topology)

    def test_a_plain_gateway_keeps_serving(self, lab):
        started = "systemctl show -P InvocationID ceph-radosgw@rgw.node1"
        before = lab.ssh("node1", started)
        assert_certificate_gates_pass(lab)
        assert lab.bootstrap()["ok"]
        assert lab.ssh("node1", started) == before
        assert s3_access(lab)["endpoint"] == "http://172.31.0.11:7480"
        assert answers(lab, "http://172.31.0.11:7480/")
        assert lab.bootstrap()["changed"] == 0

    def test_the_advice_of_doctor_turns_tls_on(self, lab):
        assert "`ceph.gateway.tls: true`" in issues(lab)["plain-s3"]["fix"]
        topology = Path(lab.topology)
        topology.write_text(topology.read_text().replace("users:", "tls: true, users:"))
        assert lab.bootstrap()["ok"]
        access = s3_access(lab)
        assert answers(lab, access["endpoint"], access["ca"])
        assert "plain-s3" not in issues(lab)
