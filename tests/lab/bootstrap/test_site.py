"""Bare hosts that reach only their site's servers become a cluster, and clients use it through one address.

The tests share one lab and build on each other.
"""

import json
import os
import re
import subprocess
import time
from pathlib import Path

import pytest

from meshctl.lab import running
from meshctl.lab.names import lab_namespace, paths
from meshctl.lab.network.netns import call_in
from meshctl.services.floating import UNIT
from tests.lab.bootstrap.floating import (
    FLOATING,
    answering_member,
    await_all_ready,
    await_holder_in_status,
    handshake,
    holders,
    incus,
    s3_client,
)
from tests.lab.conftest import running_lab
from tests.lab.fetched import fetch
from tests.lab.guests import wait_for
from tests.lab.site_servers import ADDRESS, MIRROR, PROXY, build_mirror, http_server, time_server
from tests.lab.steps import NODES, TRIANGLE_TEXT, refused

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.stages]

FLOATING6, NAME = "fd00:31::10", "cluster.example.net"
ABSENT = "http://172.31.0.250"
OWN_SOURCES = f"deb {ABSENT}/debian trixie main\ndeb {ABSENT}/debian-security trixie-security main\n"
MIRRORED = {"mirror": f"{MIRROR}/debian", "security_mirror": f"{MIRROR}/debian"}
PROXIED = {"proxy": PROXY}
SYSTEM = ("--only", "preflight", "nics", "wiring", "system")


def write_topology(path, packages, *, api="management", **keys):
    sections = {
        "incus_series": "6.0",  # The mirror has no backports.
        "packages": {"extra": ["qemu-utils", "qemu-block-extra"], **packages},
        "incus": {"virtual_machines": False, "api": api, "storage": {"buckets": {"driver": "cephobject"}}},
        "ceph": {"gateway": {"tls": True, "users": ["backup"]}},
        "ntp": [ADDRESS],
        **keys,
    }
    lines = (f"{key}: {json.dumps(value)}\n" for key, value in sections.items())
    Path(path).write_text(TRIANGLE_TEXT + "".join(lines))


def bootstrap(lab, *options):
    return json.loads(lab.ok("-o", "json", "bootstrap", lab.topology, "--yes", *options, timeout=1500))


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    topology = tmp_path_factory.mktemp("site") / "my.yaml"
    write_topology(topology, PROXIED, floating={"address": FLOATING, "names": [NAME]})
    yield from running_lab(f"site{os.getpid()}", "--image", "bare", topology=str(topology))


def site_directory(lab):
    return paths(lab.name).plan.with_name("site")


@pytest.fixture(scope="module", autouse=True)
def requests(lab):
    """Run the site's servers, and return the requests that the mirror and the proxy have received."""
    directory, image = site_directory(lab), Path(running.existing_plan(lab.name).image)
    packages = [*(image / "repo").glob("*.deb"), *fetch(image / "rootfs", directory / "apt", "keepalived")]
    (directory / "key.asc").write_bytes(build_mirror(directory, {"trixie": packages, "trixie-security": []}))
    (directory / "debian-security").symlink_to("debian")
    with http_server(lab, MIRROR, directory) as direct, http_server(lab, PROXY, directory) as proxied, time_server(lab):
        yield {MIRROR: direct, PROXY: proxied}


def test_unusable_servers_and_addresses_are_refused_before_any_change(lab):
    for node in NODES:
        lab.ssh(node, "cat >/etc/apt/sources.list", given=OWN_SOURCES)
    for packages, keys, expected in (
        (MIRRORED, {}, "/etc/apt/trusted.gpg.d"),
        ({"mirror": f"{MIRROR}/typo"}, {}, "contains `dists`"),
        ({"mirror": f"{ABSENT}/debian"}, {}, "cannot use the package mirror"),
        ({"proxy": f"http://{ADDRESS}:3143"}, {}, "cannot use the package proxy"),
        ({}, {"floating": ADDRESS, "ntp": []}, "already uses the address"),
    ):
        write_topology(lab.topology, packages, **keys)
        assert expected in refused(lab, "bootstrap", "--yes")
    assert lab.ssh("node1", "cat /etc/apt/sources.list; find /etc -name '*meshctl*'") == OWN_SOURCES


def test_bare_hosts_are_bootstrapped_from_the_mirror(lab, requests):
    for node in NODES:
        lab.ssh(node, "cat >/etc/apt/trusted.gpg.d/site.asc", given=(site_directory(lab) / "key.asc").read_bytes())
    write_topology(lab.topology, MIRRORED)
    assert not [note for note in bootstrap(lab)["notes"] if "apt skipped" in note]
    assert len({client for client, path in requests[MIRROR] if "/ceph-osd_" in path}) == 3
    assert bootstrap(lab, *SYSTEM)["changed"] == 0


def test_the_hosts_follow_the_time_server(lab):
    for node in NODES:
        wait_for(node, lambda one=node: lab.ssh(one, "chronyc -cn tracking").split(",")[1] == ADDRESS, 90)


def test_the_address_is_added_through_the_proxy_and_clients_stay_valid(lab, requests):
    write_topology(lab.topology, MIRRORED)
    incus(lab, "remote", "add", "early", lab.report("access", lab.topology, "--name", "early")["token"])
    lab.ssh("node1", "cat >/etc/apt/apt.conf", given=f'Acquire::http::Proxy "{ABSENT}";\n')
    write_topology(lab.topology, PROXIED, floating={"address": FLOATING, "names": [NAME]})
    bootstrap(lab)
    assert lab.ssh("node2", "cat /etc/apt/sources.list; ls /etc/apt/sources.list.d") == OWN_SOURCES
    assert len({client for client, url in requests[PROXY] if re.match(f"{ABSENT}/.*/keepalived_", url)}) == 3
    assert answering_member(lab, "early") == "node1"
    assert bootstrap(lab)["changed"] == 0


def test_access_hands_out_the_address(lab):
    lab.ok("access", lab.topology, "--revoke", "early")
    incus(lab, "remote", "add", "floating", lab.report("access", lab.topology, "--name", "laptop")["token"])
    assert f"floating,https://{FLOATING}:8443" in incus(lab, "remote", "list", "-f", "csv")
    (holder,) = holders(lab)
    assert answering_member(lab, "floating") == holder


def test_the_certificates_status_and_buckets_name_the_address(lab):
    await_holder_in_status(lab)
    for port, ca in ((8443, "/var/lib/incus/cluster.crt"), (7480, "/etc/ssl/meshctl/ca.crt")):
        for name in (FLOATING, NAME):
            handshake(lab, port, lab.ssh("node1", f"cat {ca}"), name)
    incus(lab, "storage", "bucket", "create", "floating:buckets", "mine")
    assert f"https://{FLOATING}:7480/mine" in incus(lab, "storage", "bucket", "show", "floating:buckets", "mine")


FAULTS = {
    "gateway": ("systemctl stop ceph-radosgw@rgw.$(hostname)", "systemctl start ceph-radosgw@rgw.$(hostname)"),
    "incus": ("systemctl kill --kill-whom=main -s STOP incus", "systemctl kill --kill-whom=main -s CONT incus"),
    "mesh": ("ip link set eth1 down; ip link set eth2 down", "ip link set eth1 up; ip link set eth2 up"),
    "keepalived": (f"systemctl kill -s KILL {UNIT}", f"systemctl start {UNIT}"),
}


@pytest.mark.parametrize("fault", FAULTS)
def test_the_address_leaves_an_unhealthy_host(lab, fault):
    await_all_ready(lab)
    (holder,), (cause, repair), began = holders(lab), FAULTS[fault], time.monotonic()
    lab.ssh(holder, cause)
    try:
        wait_for("another holder", lambda: len(now := holders(lab)) == 1 and now != [holder], 40)
        print(f"\n{fault}: the address moved within {time.monotonic() - began:.0f} s")
    finally:
        lab.ssh(holder, repair)


def test_the_address_changes_to_ipv6_beside_the_owners_keepalived(lab):
    call_in(lab_namespace(lab.name), lambda: Path("/proc/sys/net/ipv6/conf/management/disable_ipv6").write_text("0"))
    argv = ["ip", "-n", lab_namespace(lab.name), "address", "replace", "fd00:31::fe/64", "dev", "management", "nodad"]
    subprocess.run(argv, check=True)
    for number, node in enumerate(NODES, 1):
        lab.ssh(node, f"ip address replace fd00:31::{number}/64 dev eth0 nodad")
    own = "vrrp_instance own {\ninterface eth0\nvirtual_router_id 16\nvirtual_ipaddress {\nfd00:31::99/128\n}\n}\n"
    lab.ssh("node1", "cat >/etc/keepalived/keepalived.conf; systemctl restart keepalived", given=own)
    write_topology(lab.topology, PROXIED, floating=FLOATING6)
    bootstrap(lab)
    assert (holders(lab), holders(lab, "fd00:31::99")) == ([], ["node1"])
    s3 = s3_client(lab, FLOATING6)
    incus(lab, "remote", "set-url", "floating", f"https://[{FLOATING6}]:8443")
    first = answering_member(lab, "floating")
    lab.ssh(first, f"systemctl restart {UNIT}")
    assert answering_member(lab, "floating") != first
    s3("PUT", "/ipv6")


def test_incus_can_listen_on_all_addresses_instead(lab):
    for api in ("all", "management"):
        write_topology(lab.topology, PROXIED, api=api, floating=FLOATING6)
        bootstrap(lab, "--only", "incus", "floating")
        assert answering_member(lab, "floating") in NODES


def test_deleting_the_keys_restores_the_hosts(lab):
    write_topology(lab.topology, {}, ntp=[])
    bootstrap(lab)
    assert (holders(lab, FLOATING6), holders(lab, "fd00:31::99")) == ([], ["node1"])
    assert answering_member(lab, "early") == "node1"
    for node in NODES:
        assert lab.ssh(node, "find /etc /usr/local -name '*floating-*' -o -name 'meshctl-floating*'") == ""
        assert ADDRESS not in lab.ssh(node, "apt-config dump; chronyc -n sources")
