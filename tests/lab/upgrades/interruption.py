"""Kill an upgrade while a host unpacks packages."""

from tests.lab.guests import wait_for
from tests.lab.steps import process


def kill_during_unpacking(lab, node, *options, seconds):
    """Kill meshctl, and then dpkg and the script around it on the host."""

    def is_unpacking():  # An upgrade restarts sshd, so SSH may fail.
        return lab.there(node, "dpkg-query -W -f '${db:Status-Status}\\n'").stdout.count("unpacked") > 1

    with process(lab, "upgrade", lab.topology, *options, "--yes") as run:
        wait_for("half installed packages", is_unpacking, seconds, pause=0.3)
        run.kill()
        lab.ssh(node, "sh", "-c", "'kill -9 $(pgrep -x \"dpkg|apt-get|sh\")'", "||", "true")
