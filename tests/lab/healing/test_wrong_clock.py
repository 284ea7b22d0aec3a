"""After a power cut, the hosts have followed one wrong clock. All of them step when a time server answers again.

The image's chronyd runs in private namespaces, with -x and without CAP_SYS_TIME. It logs each attempt to step.
"""

import asyncio
import subprocess

import pytest

from meshctl.lab.image import build
from meshctl.roles.system import clock
from tests.roles import golden

pytestmark = [pytest.mark.lab, pytest.mark.long]

HOSTS = ("node1", "node2", "node3")
ISOLATED = ("setpriv", "--bounding-set=-sys_time", "unshare", "--net", "--mount", "--pid", "--fork", "--kill-child")

# All clocks are this machine's, so the option `offset` makes a source seem an hour off. In the first phase the others
# see node1 as wrong. In the second, the server contradicts all three clocks, as if they had stepped to node1's time.
SCENARIO = r"""
set -eu
image=$1 step=$2 hosts="node1 node2 node3"
start() {
    mkdir "$1.work" "$1.root"
    mount -t overlay overlay -o "lowerdir=$image,upperdir=$1,workdir=$1.work" "$1.root"
    chroot "$1.root" chronyd -x -l /log
}
await() { until chroot "$1.root" chronyc -c -n tracking | awk -F, "{ exit !($2) }"; do sleep 0.5; done; }
await_update() { await "$1" "\$4 != $(chroot "$1.root" chronyc -c -n tracking | cut -d, -f4)"; }
attempts() { grep -c 'Could not step' "$1.root/log" || :; }
run_timer() {
    before=$(attempts "$1")
    chroot "$1.root" "$step" >&2 || :
    echo "$2 $1: $(($(attempts "$1") - before))"
}
ip link set lo up
for address in 10.50.1.1 10.50.1.2 10.50.1.3 192.0.2.1; do ip address add $address dev lo; done
sed -i '/^peer 10.50.1.1 /s/$/ offset -3600/' node[23]/etc/chrony/conf.d/meshctl.conf
for host in $hosts; do
    echo 'server 192.0.2.1 minpoll 0 maxpoll 0 offset 3600 trust prefer' >$host/etc/chrony/conf.d/server.conf
    start $host
done
for host in node2 node3; do
    await $host '$3 > 10 && $5 < -3000'
    for _ in 1 2 3; do await_update $host; done
    run_timer $host "without a server"
    attempts $host >$host.attempts
done
mkdir -p server/etc/chrony
printf 'local stratum 3\nallow\nbindaddress 192.0.2.1\n' >server/etc/chrony/chrony.conf
start server
for host in node2 node3; do
    await $host '$3 > 0 && $3 < 10 && $5 > 3000'
    echo "by chronyd itself $host: $(($(attempts $host) - $(cat $host.attempts)))"
    run_timer $host "with a server"
done
run_timer server "with the right time"
"""


@pytest.mark.parametrize("release", ["trixie", "bookworm"])
def test_hosts_step_to_a_time_server_but_not_to_each_other(tmp_path, release):
    topology, image = golden.topology("triangle"), asyncio.run(build.ensure("full", print, release))
    for name, node in zip((*HOSTS, "server"), (*topology.nodes, topology.nodes[0]), strict=True):
        for path, file in clock.files(topology, node).items():
            target = tmp_path / name / path.lstrip("/")
            target.parent.mkdir(parents=True, exist_ok=True)
            target.write_bytes(file.content)
            target.chmod(file.mode)
    argv = [*ISOLATED, "sh", "-c", SCENARIO, "sh", image / "rootfs", clock.STEP]
    assert subprocess.check_output(argv, cwd=tmp_path, text=True, timeout=120).splitlines() == [
        *("without a server node2: 0", "without a server node3: 0"),
        *("by chronyd itself node2: 0", "with a server node2: 1"),
        *("by chronyd itself node3: 0", "with a server node3: 1"),
        "with the right time server: 0",
    ]
