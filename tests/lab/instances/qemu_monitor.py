"""Talk to a virtual machine's QEMU through a second monitor, because Incus keeps the first one to itself."""

import json
import shlex

QEMUS_LIMIT = 128 << 20

_CLIENT = """import socket, sys
with socket.socket(socket.AF_UNIX) as monitor, monitor.makefile("rw") as stream:
    monitor.connect(sys.argv[1])
    for request in ('{"execute": "qmp_capabilities"}', sys.argv[2]):
        print(request, file=stream, flush=True)
        answer = next(line for line in stream if line.startswith(('{"return"', '{"error"')))
print(answer)
"""


def _socket(name):
    return f"/run/incus/{name}/test.monitor"


def monitor_option(name):
    """Return the option of `incus launch` that gives a machine the second monitor."""
    return f"-c raw.qemu='-qmp unix:{_socket(name)},server=on,wait=off'"


def ask_qemu(lab, host, name, command, arguments=None):
    request = json.dumps({"execute": command, "arguments": arguments or {}})
    return json.loads(lab.ssh(host, shlex.join(["python3", "-", _socket(name), request]), given=_CLIENT))["return"]


def migration_limit(lab, host, name):
    """Return the bytes per second at which QEMU would send the machine to another host."""
    return ask_qemu(lab, host, name, "query-migrate-parameters")["max-bandwidth"]
