"""Certificates are renewed on a running cluster: no daemon starts again, and OVN answers all the while."""

import subprocess
import sys
from typing import Any

import pytest

from meshctl.lab.login import ssh_argv
from tests.lab.advice import follow, issue, issues
from tests.lab.conftest import ROOT, Lab
from tests.lab.security.ovn_clients import DAEMONS, asked_all_the_while, is_admitted
from tests.lab.steps import NODES, wait_for_members

pytestmark = pytest.mark.lab

# A client with the old certificate, ten times a second, until the file /tmp/enough is there. Prints what failed.
CLIENT = """
rm -rf /tmp/enough /root/pki; cp -a /etc/ovn/pki /root/pki; n=0
while ! [ -e /tmp/enough ]; do
    ovn-nbctl -t 5 -p /root/pki/key.pem -c /root/pki/cert.pem -C /root/pki/ca.pem --no-leader-only --columns=_uuid \
        --db=ssl:10.50.1.1:6641,ssl:10.50.1.2:6641,ssl:10.50.1.3:6641 list NB_Global 2>&1 >/dev/null
    n=$((n+1)); sleep 0.1
done
rm -rf /root/pki; echo "asked $n"
"""


def listed(lab: Lab) -> dict[tuple[str, str], dict[str, Any]]:
    report = lab.report("certs", "list", lab.topology)
    assert report["schema"] == "meshctl/certs/1"
    return {(one["node"], one["path"]): one for one in report["certificates"]}


def serials(lab: Lab) -> dict[str, str]:
    return {node: lab.ssh(node, "openssl x509 -noout -serial -in /etc/ovn/pki/cert.pem") for node in NODES}


def in_incus(lab: Lab) -> str:
    return lab.ssh("node1", "incus config get network.ovn.client_cert | openssl x509 -noout -serial")


def test_every_certificate_is_listed(cluster: Lab) -> None:
    found = listed(cluster)
    for node in NODES:
        assert found[node, "/etc/ovn/pki/cert.pem"]["subject"] == f"CN={node}"
        assert found[node, "/etc/ovn/pki/cert.pem"]["issuer"] == found[node, "/etc/ovn/pki/ca.pem"]["subject"]
        assert found[node, "/etc/ovn/pki/cert.pem"]["not_after"].startswith("9999")
        assert (node, "/var/lib/incus/cluster.crt") in found
        cluster.ssh(node, "systemctl is-active meshctl-certificates.timer")
    assert all(one["days_left"] > 700 and one["state"] == "ok" for one in found.values())


@pytest.mark.long
def test_renewal_is_no_outage(cluster: Lab) -> None:
    before, daemons = serials(cluster), {node: cluster.ssh(node, DAEMONS) for node in NODES}
    incus = {node: cluster.ssh(node, "systemctl show -P InvocationID incus") for node in NODES}
    client = subprocess.Popen(ssh_argv(cluster.name, "node2", [CLIENT]), stdout=subprocess.PIPE, text=True)
    try:
        report = cluster.report("certs", "renew", cluster.topology, "--yes")
    finally:
        cluster.ssh("node2", "touch /tmp/enough")
    said = client.communicate(timeout=60)[0].splitlines()
    assert said[:-1] == []
    assert int(said[-1].removeprefix("asked ")) > 10
    assert report["ok"]
    after = serials(cluster)
    assert all(before[node] != after[node] for node in NODES)
    assert in_incus(cluster) == after["node1"]
    assert all(cluster.ssh(node, "systemctl show -P InvocationID incus") != incus[node] for node in NODES)
    assert {node: cluster.ssh(node, DAEMONS) for node in NODES} == daemons
    assert cluster.bootstrap()["changed"] == 0


AUTHORITY = "openssl x509 -noout -serial -in /etc/ovn/pki/authority.pem"
TERM = "ovs-appctl -t /var/run/ovn/ovnnb_db.ctl cluster/status OVN_Northbound | sed -n 's/^Term: //p'"
POINTS = ("pki_trust@node1", "incus_network@node1")
"""Steps after whose first change the run is killed: with one host that trusts both, and with both kinds."""


def killed_in(lab: Lab, step: str) -> None:
    """`certs renew --ca`, killed without a chance to clean up once the step has changed its host."""
    argv = [sys.executable, "-m", "meshctl", f"--lab={lab.name}", "-v", "certs", "renew", lab.topology, "--ca", "--yes"]
    run = subprocess.Popen(argv, cwd=ROOT, stderr=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True)
    assert run.stderr
    for line in run.stderr:
        if line.split()[1:3] in ([step, "file"], [step, "changed"]):
            run.kill()
            break
    run.stderr.close()
    assert run.wait(timeout=60) < 0, f"the run ended before {step}"


@pytest.mark.long
def test_another_ca_takes_over_although_killed(cluster: Lab) -> None:
    old, daemons = serials(cluster), {node: cluster.ssh(node, DAEMONS) for node in NODES}
    term = cluster.ssh("node1", TERM)
    cluster.ssh("node2", "rm -rf /root/old; cp -a /etc/ovn/pki /root/old")
    with asked_all_the_while(cluster):
        for point in POINTS:
            killed_in(cluster, point)
            cluster.ok("verify", cluster.topology, "--wait", "60")
        last = cluster.ssh("node1", AUTHORITY)
        assert cluster.report("certs", "renew", cluster.topology, "--ca", "--yes")["ok"]
    assert cluster.ssh("node1", AUTHORITY) == last, "a killed run's CA was replaced by yet another one"
    assert all(old[node] != new for node, new in serials(cluster).items())
    assert {node: cluster.ssh(node, DAEMONS) for node in NODES} == daemons
    assert cluster.ssh("node1", TERM) == term, "the databases had to elect a leader"
    issuers = {found["issuer"] for (_, path), found in listed(cluster).items() if "/pki/" in path or "ovn" in path}
    assert len(issuers) == 1
    assert not is_admitted(cluster, "node2", "/root/old/cert.pem", "/root/old/key.pem")
    cluster.ssh("node2", "rm -r /root/old")
    assert cluster.bootstrap()["changed"] == 0


@pytest.mark.long
def test_daemons_find_each_other_between_two_cas(cluster: Lab) -> None:
    """What holds no connection yet: everything that starts, and Incus, which reads one CA only."""
    killed_in(cluster, "incus_network@node1")
    for node in NODES:
        cluster.ssh(node, "systemctl restart ovn-northd ovn-controller incus")
    for node in NODES:
        cluster.ssh(node, "systemctl restart ovn-ovsdb-server-nb ovn-ovsdb-server-sb")
        cluster.ok("verify", cluster.topology, "--wait", "90")
    assert cluster.report("certs", "renew", cluster.topology, "--ca", "--yes")["ok"]
    assert cluster.bootstrap()["changed"] == 0


SIGN_AGAIN = """cd /var/lib/incus
openssl x509 -in cluster.crt -key cluster.key -days {days} -out /root/signed
incus cluster update-certificate /root/signed cluster.key
"""
START_INCUS = "systemctl start --no-block incus.socket incus.service"


def stop_incus_on_node3(lab):
    lab.ssh("node3", "systemctl stop incus.socket incus.service")
    wait_for_members(lab, offline=["node3"])


@pytest.mark.long
def test_the_hosts_renew_the_cluster_certificate_only_while_all_members_are_online(cluster):
    lasts_a_year = "openssl x509 -in /var/lib/incus/cluster.crt -noout -checkend 31536000"
    cluster.ssh("node1", SIGN_AGAIN.format(days=10))
    stop_incus_on_node3(cluster)
    cluster.ssh("node1", f"systemctl start meshctl-certificates && ! {lasts_a_year}")
    cluster.ssh("node3", START_INCUS)
    wait_for_members(cluster)
    cluster.ssh("node1", "systemctl start meshctl-certificates")
    cluster.ssh("node3", lasts_a_year)


@pytest.mark.long
def test_a_member_that_missed_the_owners_renewal_returns_with_the_advice_of_doctor(cluster):
    stop_incus_on_node3(cluster)
    cluster.ssh("node1", SIGN_AGAIN.format(days=3650))
    cluster.ssh("node3", START_INCUS)
    finding = issue(cluster, "incus-certificate-differs")
    assert finding["host"] == "node3"
    follow(cluster, "node3", finding["fix"], "--yes")
    wait_for_members(cluster)
    assert "incus-certificate-differs" not in issues(cluster)
