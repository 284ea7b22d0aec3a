"""Tell whether a Ceph daemon still serves its clients although its admin socket is silent.

One thread runs all commands of that socket and of `ceph tell`, so a long one such as `bench` silences it. The other
daemons that the observer asks answer it in the thread that also serves their clients.
"""

from typing import Any

from meshctl.agent.system import System

_HTTP_REQUEST = b"OPTIONS * HTTP/1.0\r\n\r\n"


def answers_on_network(system: System, name: str, pid: int) -> bool:
    """Return whether the daemon answers on its lowest TCP port. Ceph's messenger sends its banner unasked."""
    rows = (line.split() for line in system.run("ss", "-Hltnp").splitlines() if f",pid={pid}," in line)
    endpoints = [(int(port), address) for address, _, port in (row[3].rpartition(":") for row in rows)]
    if not endpoints:
        return False
    port, address = min(endpoints)
    address = {"*": "127.0.0.1", "[::]": "::1"}.get(address, address.strip("[]"))
    try:
        system.greet((address, port), _HTTP_REQUEST if name.startswith("ceph-radosgw@") else b"")
    except ConnectionResetError:  # The daemon has read the request, and expects TLS.
        return True
    except OSError:
        return False
    return True


def why_still_needed(system: System, name: str, pid: int) -> str:
    """Return why a daemon such as "ceph-osd@3" must keep running, or "".

    A daemon that is silent on the network too serves nobody, even if Ceph has not noticed that for lack of reporters.
    """
    if not answers_on_network(system, name, pid):
        return ""
    try:
        return "it still serves its clients" if _is_in_service(system, name) else ""
    except OSError:
        return "it answers on the network, and the monitors cannot say whether Ceph can spare it"


def _is_in_service(system: System, name: str) -> bool:
    """Return whether Ceph's maps list the daemon as working. A gateway has no such map, and has answered a request."""
    kind, _, identity = name.removeprefix("ceph-").partition("@")
    if kind == "osd":
        return any(one["up"] and str(one["osd"]) == identity for one in _query(system, "osd dump")["osds"])
    if kind == "mon":
        return identity in _query(system, "quorum_status")["quorum_names"]
    if kind == "mgr":
        return bool(_query(system, "mgr stat")["active_name"] == identity)
    if kind == "mds":
        file_systems = _query(system, "fs dump")["filesystems"]
        servers = (server for one in file_systems for server in one["mdsmap"]["info"].values())
        return any(server["name"] == identity and "laggy_since" not in server for server in servers)
    return True


def _query(system: System, prefix: str) -> Any:
    (answer,) = system.ceph({"prefix": prefix, "format": "json"})
    return answer
