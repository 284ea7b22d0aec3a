"""A run was killed between writing a unit file and reloading systemd. The next run reloads it, whichever file it was.

The hosts run Debian 12, whose systemd does not notice a new directory of drop-ins by itself.
"""

import re
import shlex
from itertools import zip_longest

import pytest

from meshctl.host.merging import SHOW_UNITS
from meshctl.services.systemd.units import parse
from tests.lab.steps import NODES, running_cluster

pytestmark = [pytest.mark.lab, pytest.mark.long]

FILES = "find /etc/systemd/system -type f -path '*meshctl*' | sort"
LOADED_AT = "systemctl show -P UnitsLoadTimestampMonotonic"
TEMPLATE = re.compile(r"([^/]+@)\.service\.d/")
FORGET = """set -e
case {path} in
*.d/*) d=$(dirname {path}); mv $d /root/away; systemctl daemon-reload; mv /root/away $d ;;
*) touch {path} ;;
esac
"""


@pytest.fixture(scope="module")
def cluster():
    yield from running_cluster("units", "--release", "bookworm")


def forget(lab, node, path):
    """Make a file newer than systemd's copy, and return the time of systemd's last reload."""
    lab.ssh(node, FORGET.format(path=path))
    return lab.ssh(node, LOADED_AT)


def has_no_instance(lab, node, path):
    """Return whether the file is a drop-in of a template of which systemd has loaded no instance."""
    template = TEMPLATE.search(path)
    return bool(template) and not lab.ssh(node, f"systemctl list-units --all --no-legend '{template[1]}*'")


def drop_ins_of_a_new_instance(lab, node, path):
    return lab.ssh(node, f"systemctl show -P DropInPaths {TEMPLATE.search(path)[1]}new.service").split()


def test_a_new_directory_of_drop_ins_is_noticed(cluster):
    create = "cd /etc/systemd/system && mkdir ssh.service.d && echo [Unit] >ssh.service.d/owner.conf"
    plain = "systemctl show -p Id,ActiveState,NeedDaemonReload"
    for query, noticed in ((plain, False), (shlex.join(SHOW_UNITS), True)):
        assert parse(cluster.ssh("node1", f"{create} && {query} ssh.service"))["ssh.service"].stale == noticed
        cluster.ssh("node1", "rm -r /etc/systemd/system/ssh.service.d && systemctl daemon-reload")


def test_the_first_instance_of_a_template_gets_its_drop_in_without_a_reload(cluster):
    paths = [path for path in cluster.ssh("node1", FILES).split() if has_no_instance(cluster, "node1", path)]
    assert paths
    for path in paths:
        forget(cluster, "node1", path)
        assert path in drop_ins_of_a_new_instance(cluster, "node1", path)


def test_each_file_is_loaded_by_the_next_run(cluster):
    paths = [path for path in cluster.ssh("node1", FILES).split() if not has_no_instance(cluster, "node1", path)]
    missed = []
    assert len(paths) > 15
    # The smoke test writes no unit file, and would take most of the time of each run.
    roles = {re.split("[.@]", step["id"])[0] for step in cluster.bootstrap()["steps"]} - {"smoke"}
    for group in zip_longest(*[iter(paths)] * len(NODES)):  # A reload covers a whole host, so each gets one file.
        before = {node: (path, forget(cluster, node, path)) for node, path in zip(NODES, group, strict=True) if path}
        cluster.ok("bootstrap", cluster.topology, "--yes", "--only", *sorted(roles))
        missed += [path for node, (path, time) in before.items() if cluster.ssh(node, LOADED_AT) == time]
    assert missed == []
    assert cluster.bootstrap()["changed"] == 0
