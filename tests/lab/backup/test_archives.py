"""Archives of a running cluster: what they hold, and their restore into the same cluster.

The tests share one cluster and run in this order. It has no guests until the fixture `saved` creates them.
"""

import json
import os
import signal
import sqlite3
import subprocess
from contextlib import closing
from pathlib import Path

import pyrage
import pytest

from tests.lab.conftest import running_lab
from tests.lab.guests import IMAGE, until
from tests.lab.nas import write_topology
from tests.lab.steps import NODES, process, without_power
from tests.unit.cli.schemas import check

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.stages]

SOUTHBOUND_LOG = "ovn-appctl -t /run/ovn/ovnsb_db.ctl cluster/status OVN_Southbound | grep ^Log:"
SOUTHBOUND_IS_QUIET = f'before=$({SOUTHBOUND_LOG}) && sleep 5 && [ "$({SOUTHBOUND_LOG})" = "$before" ]'
MADE = """set -e; exec </dev/null
incus project create shop -c features.images=false -c restricted=true
incus profile device add default root disk path=/ pool=remote size=1GiB --project shop
incus profile device add default eth0 nic network=overlay name=eth0 --project shop
incus storage volume create remote data size=200MiB
incus storage volume create remote raw --type block size=100MiB
incus create -q box web -s remote -c environment.TOKEN=s3cret
incus storage volume attach remote data web data /data; incus start web
incus launch -q box till --project shop
incus create -q box scratch -s local
rbd create -s 8 incus/mine; ceph osd pool create own 1; rbd pool init own; rados -p own put a /bin/sh
incus storage volume create local cache --target node2
incus create -q box wiki --target node2; incus storage volume attach local cache wiki cache /cache
incus snapshot create wiki before
incus network set UPLINK ipv4.routes=198.51.100.0/24
incus launch -q box office
office=$(incus config get office volatile.eth0.last_state.ip_addresses)
incus network forward create overlay 198.51.100.1 target_address=$office
"""
DELETED = """set -e; exec </dev/null
incus network forward delete overlay 198.51.100.1
incus delete --force web wiki scratch office
incus storage volume delete remote data
incus storage volume delete remote raw
incus storage volume delete local cache --target node2
incus delete --force till newer --project shop
incus project delete shop
"""
SETTINGS = (
    "incus config get office volatile.eth0.last_state.ip_addresses",
    "incus config get till volatile.eth0.last_state.ip_addresses --project shop",
    "incus config get web volatile.uuid.generation",
    "incus network forward list overlay -f csv",
)
WITHOUT = ("--without=local", "--without=images", "--without=unmanaged")
FILES = {"web": "/root/* /data/?", "till --project shop": "/root/*"}


def write(lab, instance, path, megabytes):
    lab.ssh(
        "node1", f"incus exec -T {instance} -- sh -c 'head -c {megabytes}000000 /dev/urandom >{path}; sync -f {path}'"
    )


def contents(lab):
    told = [f"incus exec -T {one} -- sh -c 'sha256sum {files}; stat -c %u {files}'" for one, files in FILES.items()]
    told += [f"incus config get {one} volatile.cloud-init.instance-id" for one in FILES]
    told += ["incus config get web volatile.eth0.hwaddr", "incus config get web environment.TOKEN"]
    told += ["rbd export --no-progress incus/custom_default_raw.block - | sha256sum"]
    return [lab.ssh("node1", one) for one in (*told, *SETTINGS)]


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return tmp_path_factory.mktemp("archives")


@pytest.fixture(scope="module")
def identity(folder):
    return folder / "key"


@pytest.fixture(scope="module")
def lab(folder):
    for lab in running_lab(f"arch{os.getpid()}", topology=write_topology(folder)):
        lab.ok("bootstrap", lab.topology, "--yes", f"--age-identity={folder}/key")
        yield lab


def test_the_cluster_keeps_what_another_operator_needs(lab, identity, tmp_path):
    kept = lab.report("state", "show", lab.topology)
    assert (kept["kept"], kept["same_topology"], kept["authorities"]) == (True, True, [])
    assert [run["command"] for run in kept["runs"]] == ["bootstrap"]
    raw = lab.ssh("node2", "ceph config-key get meshctl/handover")
    assert "PRIVATE KEY" not in raw

    # Another machine: nothing but SSH access, an age identity, and the address of one host.
    other, copy = ("--state-dir", str(tmp_path / "elsewhere")), tmp_path / "fetched.yaml"
    address = json.loads(lab.ssh("node2", "ip -j -4 address show dev eth0"))[0]["addr_info"][0]["local"]
    lab.ok(*other, "state", "fetch", "--host", address, "--out", str(copy))
    assert copy.read_text() == Path(lab.topology).read_text()
    lab.ssh("node3", "rm /etc/ovn/pki/cert.pem")
    report = lab.report(*other, "--age-identity", str(identity), "bootstrap", str(copy), "--yes")
    assert report["ok"]
    assert report["changed"] > 0
    again = lab.report(*other, "--age-identity", str(identity), "bootstrap", str(copy), "--yes")
    assert (again["ok"], again["changed"]) == (True, 0)
    assert [run["command"] for run in lab.report("state", "show", lab.topology)["runs"]] == ["bootstrap"] * 2


def test_a_backup_is_whole_and_what_is_in_it_can_be_used(lab, identity, tmp_path):
    path = tmp_path / "b.tar.age"
    lab.ssh("node1", "ceph auth get-or-create client.mine mon 'allow r' -o /root/mine.keyring")
    report = lab.report("backup", lab.topology, "--no-volumes", "--out", str(path))
    assert (report["ok"], report["complete"], report["changed"]) == (True, True, 0)
    opened = ("--age-identity", str(identity))
    listed = lab.report(*opened, "backup", lab.topology, "--verify", str(path))
    sizes = {one["name"]: one["size"] for one in listed["members"]}
    assert min(sizes.values()) > 0, sizes
    assert sizes.keys() >= {
        "ceph/auth.keyring", "ceph/monmap", "ceph/osdmap", "ceph/crushmap", "ovn/OVN_Northbound.db",
        "ovn/OVN_Southbound.db", "incus/global.sql", "operator/known_hosts", "topology/my.yaml",
        *(f"hosts/{node}/etc/ceph/ceph.conf" for node in NODES),
        *(f"hosts/{node}/var/lib/incus/cluster.key" for node in NODES),
    }  # fmt: skip

    plain = tmp_path / "plain"
    plain.mkdir(mode=0o700)
    opening = pyrage.x25519.Identity.from_str(identity.read_text())
    tar = pyrage.decrypt(path.read_bytes(), [opening])
    subprocess.run(["tar", "-x", "-C", str(plain)], input=tar, check=True)
    lab.ssh("node1", "ceph auth rm client.mine && ! ceph --id mine --keyring /root/mine.keyring health")
    lab.ssh("node1", "ceph auth import -i -", given=(plain / "ceph/auth.keyring").read_bytes())
    lab.ssh("node1", "ceph --id mine --keyring /root/mine.keyring health")
    with closing(sqlite3.connect(":memory:")) as database:
        database.executescript((plain / "incus/global.sql").read_text())
        assert sorted(name for (name,) in database.execute("SELECT name FROM nodes")) == list(NODES)
    # The databases are standalone ones that ovsdb takes, with the networks in them.
    lab.ssh("node1", "cat >/root/nb.db", given=(plain / "ovn/OVN_Northbound.db").read_bytes())
    assert lab.ssh("node1", "ovsdb-tool db-name /root/nb.db").strip() == "OVN_Northbound"
    lab.ssh("node1", "cat >/root/monmap", given=(plain / "ceph/monmap").read_bytes())
    assert lab.ssh("node1", "monmaptool --print /root/monmap").count("mon.node") == 3
    lab.ssh("node1", "ovsdb-client restore unix:/run/ovn/ovnnb_db.sock OVN_Northbound </root/nb.db")
    for node in NODES:
        lab.ssh(node, "systemctl restart ovn-controller")
    until(lab, "node1", SOUTHBOUND_IS_QUIET, 120)
    lab.ok("verify", lab.topology)


def test_a_monitors_store_is_copied_while_the_others_go_on(lab, identity, tmp_path):
    path = tmp_path / "store.tar.age"
    options = ("--no-volumes", "--mon-store", "--out", str(path))
    report = lab.report("--age-identity", str(identity), "backup", lab.topology, *options)
    assert report["complete"]
    sizes = {one["name"]: one["size"] for one in report["members"]}
    assert sizes["ceph/mon-store-node3.tar.gz"] > 100_000
    assert not lab.ssh("node3", "ls /var/lib/ceph/meshctl").split().count("mon-store.tar.gz")
    lab.ok("verify", lab.topology)


@pytest.fixture(scope="module")
def saved(lab, folder):
    """What the instances have, and the command that restores it."""
    lab.ssh("node1", "sh -s default box box", given=IMAGE)
    lab.ssh("node1", MADE)
    write(lab, "web", "/root/a", 150)
    write(lab, "web", "/data/a", 10)
    write(lab, "till --project shop", "/root/a", 1)
    full = lab.report("backup", lab.topology, *WITHOUT, f"--out={folder}")
    write(lab, "web", "/root/b", 2)
    write(lab, "web", "/data/a", 1)
    lab.ssh("node1", "incus storage volume set remote raw size=150MiB")
    lab.ssh("node1", "rbd bench --io-type write --io-pattern rand --io-total 400K incus/custom_default_raw.block")
    more = lab.report("backup", lab.topology, *WITHOUT, f"--out={folder}")
    print(*(f"{one['size'] / 1e6:.1f} MB in {one['wall_s']:.0f} s" for one in (full, more)), sep=", then ")
    print(*more["left_out"], sep="\n")
    assert [line.split(" (")[0] for line in more["left_out"]] == [
        "Ceph's pool own",
        "Incus images that cannot be downloaded again",
        "the RBD image incus/mine",
        "the data of cache, scratch on the pool local",
    ]
    assert more["size"] < 10e6
    assert full["size"] > 160e6
    return contents(lab), ("restore-backup", lab.topology, more["file"], "--yes", f"--age-identity={folder}/key")


def test_all_disks_of_an_instance_are_from_one_moment(lab, saved, folder, tmp_path):
    """The guest writes each number to its volume first, so no moment has a higher one on its root disk."""
    assert saved
    writer = "n=0; while :; do n=$((n+1)); for f in /data/count /count; do echo $n >>$f; sync $f; done; done"
    lab.ssh("node1", "incus file push -q - web/writer && systemd-run -q incus exec web -- sh /writer", given=writer)
    until(lab, "node1", "incus exec web -- sh -c 'test -s /count'", 60)
    lab.report("backup", lab.topology, "--without=unmanaged", f"--out={tmp_path}", f"--age-identity={folder}/key")
    lab.ssh("node1", "incus info web | grep -x 'Status: RUNNING' && incus restart -f web")
    last = {}
    for image, path in (("container_web", "rootfs/count"), ("custom_default_data", "count")):
        snapshot = lab.ssh("node1", f"rbd snap ls incus/{image} | grep -o 'zombie_meshctl_[^ ]*' | tail -1").strip()
        script = f"rbd export --no-progress incus/{image}@{snapshot} /var/tmp/disk; e2fsck -fy /var/tmp/disk >&2; "
        last[path] = int(
            lab.ssh("node1", f"{script} debugfs -R 'cat {path}' /var/tmp/disk; rm /var/tmp/disk").split()[-1]
        )
    assert last["count"] - last["rootfs/count"] in {0, 1}


def test_an_instance_that_was_deleted_comes_back_and_no_other_is_touched(lab, saved):
    before, command = saved
    assert lab.report(*command)["changed"] == 0
    lab.ssh("node1", "incus delete -f till --project shop && ! rbd ls incus | grep till")
    lab.ssh("node1", "rbd create -s 1 incus/container_shop_till")
    assert lab.call(*command).returncode == 6
    lab.ssh("node1", "rbd rm incus/container_shop_till")
    write(lab, "web", "/newer", 1)
    told = check(lab.ok("-o", "json", *command, "--only=shop/till", "--only=web"), "meshctl/restore-backup/1")
    assert told["lacking"] == ["instance shop/till"]
    lab.ssh("node1", "incus start till --project shop && incus exec web -- sh -c 'test -s /newer'")
    assert contents(lab) == before


def test_an_instance_that_was_renamed_runs_beside_its_backup(lab, saved):
    lab.ssh("node1", "export INCUS_PROJECT=shop; incus stop -f till && incus rename till newer")
    lab.ok(*saved[1], "--only=shop/till")
    lab.ssh("node1", "incus start till newer --project shop")
    told = lab.ssh("node1", "incus list --project shop -f csv -c volatile.uuid,volatile.eth0.hwaddr")
    assert len(set(told.replace(",", " ").split())) == 4


def test_a_restore_of_all_guests_is_killed_and_repeated(lab, saved):
    """The run is killed while an instance has no data yet."""
    before, command = saved
    lab.ssh("node1", DELETED)
    with process(lab, *command) as run:
        until(lab, "node1", "incus config get web user.meshctl.restoring | grep true", 300)
        run.send_signal(signal.SIGKILL)
    until(lab, "node1", "! incus operation list -f csv | grep RUNNING", 60)
    told = lab.call(*command)
    print(told.stdout)
    assert (told.returncode, "not overwritten" in told.stdout) == (0, False), told.stderr
    assert "instance scratch is not restored" in told.stdout
    assert "not in the backup: the data of cache, scratch" in told.stderr
    lab.ssh("node1", "incus start office")  # in another order than at first
    lab.ssh("node1", "incus start web && incus start till --project shop && ! rbd ls incus | grep meshctl-restoring")
    lab.ssh("node1", "incus start wiki")  # last, because it has no address yet and takes the first free one
    assert contents(lab) == before
    assert lab.report(*command)["changed"] == 0


def test_a_host_that_is_off_is_missing_in_a_backup(lab, tmp_path):
    with without_power(lab, "node3"):
        done = lab.call("-o", "json", "backup", lab.topology, "--no-volumes", f"--out={tmp_path}/less.tar.age")
    report = json.loads(done.stdout)
    assert (done.returncode, report["complete"]) == (4, False)
    assert "node3 could not be reached" in report["missing"]
    assert "ceph/auth.keyring" in {one["name"] for one in report["members"]}
