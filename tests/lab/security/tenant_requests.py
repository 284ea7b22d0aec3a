"""What the tenant of the project `shop` sees, may do and may not do, as requests to the Incus API."""

from typing import Any


def instance(name: str, project: str = "shop", more: str = "", **stated: Any) -> tuple[Any, ...]:
    """A request to make one."""
    body = {"name": name, "type": "container", "source": {"type": "image", "alias": "bb"}, **stated}
    return "POST", f"/1.0/instances?project={project}{more}", body


def volume(name: str, pool: str, project: str = "shop") -> tuple[Any, ...]:
    body = {"name": name, "type": "custom", "config": {"size": "10MiB"}}
    return "POST", f"/1.0/storage-pools/{pool}/volumes/custom?project={project}", body


def root(pool: str) -> dict[str, str]:
    return {"type": "disk", "path": "/", "pool": pool, "size": "50MiB"}


SEES = {
    "/1.0/projects": ["/1.0/projects/shop"],
    "/1.0/networks?project=shop": ["/1.0/networks/overlay"],
    "/1.0/instances?project=shop": ["/1.0/instances/web?project=shop"],
    "/1.0/instances?all-projects=true": ["/1.0/instances/web?project=shop"],
    "/1.0/storage-pools/local/volumes/custom?project=shop": [
        "/1.0/storage-pools/local/volumes/custom/data?project=shop&target=node1"
    ],
}

MAY = [
    instance("web"),
    ("PUT", "/1.0/instances/web/state?project=shop", {"action": "start"}),
    ("POST", "/1.0/instances/web/snapshots?project=shop", {"name": "before"}),
    volume("data", "local"),
    ("POST", "/1.0/profiles?project=shop", {"name": "own", "config": {"limits.cpu": "1"}}),
    ("GET", "/1.0/projects/shop"),
    ("GET", "/1.0/networks/overlay?project=shop"),
    ("GET", "/1.0/storage-pools/local?project=shop"),
]

MAY_NOT = [
    ("GET", "/1.0/projects/bakery"),
    ("GET", "/1.0/projects/default"),
    ("GET", "/1.0/instances?project=bakery"),
    ("GET", "/1.0/instances?project=default"),
    ("GET", "/1.0/profiles/default?project=default"),
    ("GET", "/1.0/networks/other?project=shop"),
    ("GET", "/1.0/networks/other?project=default"),
    ("GET", "/1.0/networks/UPLINK?project=shop"),
    ("GET", "/1.0/storage-pools/remote?project=shop"),
    ("GET", "/1.0/storage-pools/local/volumes/custom/secret?project=default"),
    ("GET", "/1.0/warnings"),
    instance("a", "bakery"),
    instance("b", "default"),
    instance("c", devices={"root": root("remote")}),
    instance("d", devices={"eth0": {"type": "nic", "network": "other"}}),
    instance("e", devices={"eth0": {"type": "nic", "nictype": "macvlan", "parent": "eth0"}}),
    instance("f", devices={"host": {"type": "disk", "source": "/srv", "path": "/srv"}}),
    instance("g", config={"security.privileged": "true"}),
    instance("h", config={"security.nesting": "true"}),
    instance("i", config={"limits.memory": "2GiB"}),
    instance("j", devices={"root": root("local") | {"size": "3GiB"}}),
    instance("k", more="&target=node2"),
    volume("l", "remote"),
    volume("m", "local", "bakery"),
    ("POST", "/1.0/instances/web/backups?project=shop", {"name": "x"}),
    ("POST", "/1.0/networks?project=shop", {"name": "n", "type": "ovn", "config": {"network": "UPLINK"}}),
    ("PATCH", "/1.0/networks/overlay?project=shop", {"config": {"ipv4.nat": "false"}}),
    ("PATCH", "/1.0/projects/shop", {"config": {"limits.instances": "100"}}),
    ("POST", "/1.0/projects", {"name": "o"}),
    ("POST", "/1.0/storage-pools", {"name": "p", "driver": "dir"}),
    ("POST", "/1.0/certificates", {"name": "q", "type": "client", "token": True}),
    ("PATCH", "/1.0", {"config": {"user.x": "1"}}),
    ("POST", "/1.0/cluster/members/node3/state", {"action": "evacuate"}),
]
