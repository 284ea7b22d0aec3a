# ruff: noqa: S608  (values enter the statements as numbers or in hexadecimal)
"""All SQL statements that meshctl runs against the private databases of Incus, each with the reason for it.

Incus does not promise to keep its schema, so use its API wherever that can do the job. All statements are idempotent,
because they are repeated while the database is busy. `tests/agent/test_database.py` runs each against real schemas.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from .instances import capacity, marks

TESTED = ("6.0", "7.0")
"""The release series of Incus against whose schemas the statements are tested."""

COLUMNS = {
    "config": "key, value",
    "nodes": "id, name, state, heartbeat",
    "nodes_config": "node_id, key, value",
    "projects": "id, name",
    "images": "fingerprint, project_id, filename, creation_date",
    "instances": "id, name, node_id, project_id, creation_date",
    "instances_backups": "instance_id",
    "instances_config": "instance_id, key, value",
    "instances_snapshots": "id, instance_id, name, description, stateful, creation_date, expiry_date",
    "instances_snapshots_config": "instance_snapshot_id, key, value",
    "instances_snapshots_devices": "id, instance_snapshot_id, name, type",
    "instances_snapshots_devices_config": "instance_snapshot_device_id, key, value",
    "storage_pools": "id, name",
    "storage_volumes": "id, name, type, storage_pool_id, project_id, creation_date",
    "storage_volumes_config": "storage_volume_id, key",
    "storage_volumes_snapshots": "id, storage_volume_id, name, description, creation_date, expiry_date",
    "storage_volumes_snapshots_config": "storage_volume_snapshot_id, key, value",
}
"""The columns that the statements which change the global database need."""

LOCKED = 30
"""The number of seconds for which statements are repeated while the database is busy."""

NORMAL, EVACUATED = 0, 2
"""The states of a member (internal/server/db/node.go). Higher numbers mean an evacuation or a restore in progress."""
OVN, CUSTOM = 3, 2
"""The types of OVN networks and of custom volumes (networks.go and storage_volumes.go in internal/server/db)."""
_FILE_SYSTEM = 0
"""The content type of a volume that is neither a block device nor an ISO."""
DEVICE_TYPES = (
    *("none", "nic", "disk", "unix-char", "unix-block", "usb", "gpu", "infiniband", "proxy", "unix-hotplug"),
    *("tpm", "pci"),
)
"""The types of devices, by their numbers (internal/server/db/cluster/devices.go)."""

_NOW = "strftime('%s', 'now')"
_SILENCE = f"{_NOW} - strftime('%s', heartbeat)"
_THRESHOLD = "COALESCE((SELECT CAST(value AS INTEGER) FROM config WHERE key = 'cluster.offline_threshold'), 20)"
_ORIGINS = f"('{marks.INCUS_ORIGIN}', '{marks.ORIGIN}')"
_SET = "INSERT OR REPLACE INTO instances_config (instance_id, key, value) "


def is_tested(version: str) -> bool:
    """Return whether an upstream version of Incus, such as 6.0.4, belongs to a tested series."""
    return ".".join(version.split(".")[:2]) in TESTED


def is_busy(error: str) -> bool:
    """Return whether an error means that the database is busy. Incus retries its own transactions, but not raw SQL."""
    return "database is locked" in error or "checkpoint in progress" in error


def with_checks(statements: Sequence[str]) -> list[str]:
    """Put queries for the columns that the changes need before the statements.

    Incus commits each statement separately and stops at the first error, so another schema leaves nothing half done.
    """
    words = set(re.findall(r"\w+", " ".join(one for one in statements if not one.startswith("SELECT"))))
    return [
        *(f"SELECT {names} FROM {table} LIMIT 0" for table, names in COLUMNS.items() if table in words),
        *statements,
    ]


def explained(error: str) -> str:
    """Add the cause to an error about a missing table or column."""
    if not re.search("no such (table|column)", error):
        return error
    return f"{error}; this version of meshctl knows only the databases of Incus {' and '.join(TESTED)}"


def literal(text: str) -> str:
    """Return a string in hexadecimal, because Incus splits its input at every semicolon, even inside a string."""
    return f"CAST(x'{text.encode().hex()}' AS TEXT)"


def _id(table: str, name: str) -> str:
    return f"(SELECT id FROM {table} WHERE name = {literal(name)})"


def _on(member: str) -> str:
    return f"instance_id IN (SELECT id FROM instances WHERE node_id = {_id('nodes', member)})"


def _rows(owner: str, config: Mapping[str, str]) -> str:
    return ", ".join(f"({owner}, {literal(key)}, {literal(value)})" for key, value in config.items())


# The API returns only the name of an instance on an offline member, and waits for a member that has just failed.

# A tenant decides how long a value is. Only leading zeros can make a valid one long, so its end is kept. meshctl writes
# its marks to the instance itself, and could not remove one that comes from a profile.
_CONFIG = f"""SELECT instance_id, key, COALESCE(substr(value, -4096), '') FROM (
SELECT instance_id, key, value, apply_order FROM instances_profiles JOIN profiles_config USING (profile_id)
WHERE key NOT LIKE 'user.meshctl%'
UNION ALL SELECT instance_id, key, value, 1000000 FROM instances_config)
WHERE key LIKE 'boot.%' OR key LIKE '%cluster.%' OR key LIKE 'user.meshctl%' OR key LIKE 'volatile.%.host_name'
OR key LIKE 'volatile.%last_state.%' OR key LIKE 'volatile.%.hwaddr'
OR key IN ('volatile.evacuate.origin', 'volatile.uuid', 'limits.memory', 'limits.cpu', 'migration.stateful')
OR key IN ('security.secureboot', '{marks.BOOT_STATE}') ORDER BY apply_order"""
_SETTINGS_OF_DEVICES = """(key IN ('pool', 'network', 'source', 'path', 'ipv4.address', 'ipv6.address', 'hwaddr')
OR key IN ('readonly', 'size.state') OR key LIKE 'security.acls%')"""
_DEVICES = f"""SELECT instance_id, name, type, apply_order, COALESCE(key, ''), COALESCE(value, '') FROM (
SELECT instance_id, name, type, key, value, apply_order FROM instances_profiles
JOIN profiles_devices d USING (profile_id)
LEFT JOIN profiles_devices_config ON profile_device_id = d.id AND {_SETTINGS_OF_DEVICES}
UNION ALL SELECT instance_id, name, type, key, value, 1000000 FROM instances_devices d
LEFT JOIN instances_devices_config ON instance_device_id = d.id AND {_SETTINGS_OF_DEVICES})
ORDER BY apply_order"""
_INSTANCES = """SELECT i.id, i.name, p.name, n.name, i.type, i.ephemeral,
COALESCE((SELECT MIN(name) FROM instances_backups WHERE instance_id = i.id), '') FROM instances i
JOIN projects p ON p.id = i.project_id JOIN nodes n ON n.id = i.node_id ORDER BY i.name"""
_MEMBERS = f"""SELECT name, state = 0, {_SILENCE} < {_THRESHOLD},
COALESCE((SELECT value FROM nodes_config WHERE node_id = nodes.id AND key = '{capacity.KEY}'), ''),
COALESCE((SELECT value FROM nodes_config WHERE node_id = nodes.id AND key = 'scheduler.instance'), 'all'),
COALESCE((SELECT group_concat(g.name) FROM nodes_cluster_groups JOIN cluster_groups g ON g.id = group_id
WHERE node_id = nodes.id), '') FROM nodes WHERE state != 1 ORDER BY id"""
_RESTRICTED = """(SELECT project_id FROM projects_config
WHERE key = 'restricted' AND lower(value) IN ('true', '1', 'yes', 'on'))"""
_SETTINGS = f"""SELECT 'pool', name, driver FROM storage_pools
UNION ALL SELECT 'project', p.name, c.value FROM projects p JOIN projects_config c ON c.project_id = p.id
WHERE c.key = 'restricted.cluster.groups' AND c.value != '' AND p.id IN {_RESTRICTED}
UNION ALL SELECT 'tenant', CAST(id AS TEXT), COALESCE(strftime('%s', last_use_date), '0') FROM instances
WHERE project_id IN {_RESTRICTED}
UNION ALL SELECT 'ovn', p.name, n.name FROM networks n JOIN projects p ON p.id = n.project_id WHERE n.type = {OVN}
UNION ALL SELECT 'volume', p.name, v.name FROM storage_volumes v JOIN projects p ON p.id = v.project_id
WHERE v.type = {CUSTOM} AND v.content_type != {_FILE_SYSTEM}
UNION ALL SELECT 'image', MIN(n.name), substr(i.fingerprint, 1, 12) FROM images i JOIN images_nodes ON image_id = i.id
JOIN nodes n ON n.id = node_id GROUP BY i.fingerprint HAVING COUNT(DISTINCT n.id) = 1
UNION ALL SELECT 'config', key, value FROM config WHERE key = '{marks.APART}'"""

INVENTORY = (_CONFIG, _DEVICES, _INSTANCES, _MEMBERS, _SETTINGS)
"""The statements whose results are the input of `inventory.inventory`."""

INSTANCE_COUNTS = "SELECT n.name, COUNT(*) FROM instances JOIN nodes n ON n.id = node_id GROUP BY n.name"
INSTANCE_UUIDS = "SELECT value FROM instances_config WHERE key = 'volatile.uuid'"
MARKED_INSTANCES = f"""SELECT c.value FROM instances_config c JOIN instances i ON i.id = c.instance_id
JOIN projects p ON p.id = i.project_id WHERE c.key = '{marks.ENTRY}'
AND p.name || '/' || i.name IN (c.value, 'default/' || c.value)"""
MAC_ADDRESSES = """SELECT lower(c.value), p.name || '/' || i.name FROM (
SELECT instance_id, value FROM instances_config WHERE key LIKE 'volatile.%.hwaddr' UNION
SELECT d.instance_id, value FROM instances_devices_config JOIN instances_devices d ON d.id = instance_device_id
WHERE key = 'hwaddr') c JOIN instances i ON i.id = c.instance_id JOIN projects p ON p.id = i.project_id"""

_OF_NETWORK = "FROM networks n JOIN projects p ON p.id = n.project_id JOIN networks_{} x ON x.network_id = n.id"
_OF_NIC = """SELECT p.name, '{0}', o.name || '/' || d.name, x.key, x.value FROM {0}s_devices_config x
JOIN {0}s_devices d ON d.id = x.{0}_device_id JOIN {0}s o ON o.id = d.{0}_id JOIN projects p ON p.id = o.project_id
WHERE x.key LIKE 'ipv_.routes.external'"""
UPLINK_CLAIMS = " UNION ALL ".join(
    (
        f"SELECT p.name, 'network', n.name, x.key, x.value {_OF_NETWORK.format('config')}",
        f"SELECT p.name, 'forward', n.name, '', x.listen_address {_OF_NETWORK.format('forwards')}",
        f"SELECT p.name, 'load balancer', n.name, '', x.listen_address {_OF_NETWORK.format('load_balancers')}",
        *map(_OF_NIC.format, ("instance", "profile")),
    )
)
"""The query for the project, kind and name of each object that may use uplink addresses, with a key and its value."""
ROUTER_SETTINGS = " UNION ALL ".join(
    (
        f"SELECT n.id, p.name, n.name, x.key, x.value {_OF_NETWORK.format('config')} WHERE x.node_id IS NULL",
        *(
            f"SELECT n.id, p.name, n.name, 'listen_address', x.listen_address {_OF_NETWORK.format(table)}"
            for table in ("forwards", "load_balancers")
        ),
    )
)
"""The query for the id, project and name of each network, with a key and its value. The API does not show the id."""
_HAS_PORTS = "x.ports NOT IN ('', 'null', '[]')"
OVN_OBJECTS = " UNION ALL ".join(
    f"SELECT DISTINCT n.id, p.name, n.name, {columns} {_OF_NETWORK.format(table)} "
    f"WHERE n.type = {OVN} AND n.state = 1 AND ({condition})"
    for table, columns, condition in (
        ("config", "'router', 0, ''", "x.key LIKE 'ipv_.address' AND x.value NOT IN ('', 'none')"),
        (
            "forwards",
            f"'forward', {_HAS_PORTS}, x.listen_address",
            (
                f"{_HAS_PORTS} OR x.id IN "
                "(SELECT network_forward_id FROM networks_forwards_config WHERE key = 'target_address')"
            ),
        ),
        ("load_balancers", "'load-balancer', 1, x.listen_address", _HAS_PORTS),
    )
)
"""The query for the objects that OVN must have.

A row has the network's id, project and name, and the object's kind, whether it has ports, and any address.
"""


def instances_elsewhere(member: str) -> str:
    """Return the query for the directory names of other members' instances. A standalone daemon has none."""
    return f"""SELECT CASE p.name WHEN 'default' THEN '' ELSE p.name || '_' END || i.name
FROM instances i JOIN projects p ON p.id = i.project_id WHERE i.node_id != {_id("nodes", member)}"""


def _settings_as_json(table: str, column: str) -> str:
    """Return the two columns with the keys of the object `o`, and with the type and the keys of each of its devices."""
    pairs = "SELECT json_group_object(key, value) FROM"
    device = f"json_array(d.type, json(({pairs} {table}_devices_config WHERE {column}_device_id = d.id)))"
    devices = f"SELECT json_group_object(d.name, {device}) FROM {table}_devices d WHERE d.{column}_id = o.id"
    return f"({pairs} {table}_config WHERE {column}_id = o.id), ({devices})"


def describe_instance(instance: str) -> str:
    """Return the query for all that a backup needs of an instance, apart from its profiles and snapshots."""
    columns = "architecture, ephemeral, stateful, description, creation_date, last_use_date"
    return f"SELECT {columns}, {_settings_as_json('instances', 'instance')} FROM instances o WHERE id = {instance}"


def describe_profiles(instance: str) -> str:
    """Return the query for the names and settings of an instance's profiles, in the order in which they apply."""
    return f"""SELECT o.name, {_settings_as_json("profiles", "profile")} FROM profiles o
JOIN instances_profiles used ON used.profile_id = o.id WHERE used.instance_id = {instance} ORDER BY used.apply_order"""


def describe_snapshots(kind: str, owner: str) -> str:
    """Return the query for the snapshots of an "instance" or of a volume, which has neither a state nor devices."""
    if kind == "instance":
        table, column = "instances_snapshots", "instance_id"
        details = f"stateful, {_settings_as_json(table, 'instance_snapshot')}"
    else:
        table, column = "storage_volumes_snapshots", "storage_volume_id"
        config = f"SELECT json_group_object(key, value) FROM {table}_config WHERE storage_volume_snapshot_id = o.id"
        details = f"0, ({config}), json_object()"
    return f"""SELECT name, description, creation_date, expiry_date, {details} FROM {table} o
WHERE {column} = {owner} ORDER BY creation_date, id"""


def pool_settings(pool: str) -> str:
    """Return the query for the keys and values of a storage pool."""
    return f"SELECT key, value FROM storage_pools_config WHERE storage_pool_id = {_id('storage_pools', pool)}"


# The API cannot read the member-specific settings or the local volumes of an offline member.

MEMBER_SETTINGS = """SELECT n.name, 'storage-pool', r.name, c.key, c.value FROM storage_pools_config c
JOIN storage_pools r ON r.id = c.storage_pool_id JOIN nodes n ON n.id = c.node_id
UNION ALL SELECT n.name, 'network', r.name, c.key, c.value FROM networks_config c
JOIN networks r ON r.id = c.network_id JOIN nodes n ON n.id = c.node_id"""
VOLUME_SIZES = """SELECT s.name, s.driver, COALESCE(n.name, ''), v.type, p.name, v.name,
(SELECT COUNT(*) FROM storage_volumes_snapshots WHERE storage_volume_id = v.id),
COALESCE((SELECT value FROM storage_volumes_config WHERE storage_volume_id = v.id AND key = 'size'), '10GiB')
FROM storage_volumes v JOIN storage_pools s ON s.id = v.storage_pool_id JOIN projects p ON p.id = v.project_id
LEFT JOIN nodes n ON n.id = v.node_id WHERE v.type != 1 ORDER BY s.name, p.name, v.name"""

# The API scans all instances for each pool, network or volume that it lists, which takes too long for a status.

RESOURCES = f"""SELECT r.name, r.type = {OVN}, r.state, COALESCE((SELECT group_concat(name) FROM nodes
WHERE id IN (SELECT node_id FROM networks_nodes WHERE network_id = r.id)), '') FROM networks r
WHERE project_id = (SELECT id FROM projects WHERE name = 'default')
UNION ALL SELECT r.name, 0, r.state, COALESCE((SELECT group_concat(name) FROM nodes
WHERE id IN (SELECT node_id FROM storage_pools_nodes WHERE storage_pool_id = r.id)), '') FROM storage_pools r"""
CUSTOM_VOLUMES = f"""SELECT p.name, s.name, v.name, COALESCE(c.key, ''), COALESCE(c.value, '') FROM storage_volumes v
JOIN projects p ON p.id = v.project_id JOIN storage_pools s ON s.id = v.storage_pool_id
LEFT JOIN storage_volumes_config c ON c.storage_volume_id = v.id
AND (c.key = 'size' OR c.key LIKE 'snapshots.%') WHERE v.type = {CUSTOM}"""
SNAPSHOT_OWNERS = """SELECT DISTINCT p.name, v.name FROM storage_volumes_snapshots s
JOIN storage_volumes v ON v.id = s.storage_volume_id JOIN projects p ON p.id = v.project_id"""
CEPH_POOL = """SELECT p.value, u.value FROM storage_pools_config p JOIN storage_pools_config u USING (storage_pool_id)
WHERE p.key = 'ceph.osd.pool_name' AND u.key = 'ceph.user.name' ORDER BY storage_pool_id LIMIT 1"""
ROUTERS = """SELECT p.name, n.name, u.value, a.key, a.value FROM networks n JOIN projects p ON p.id = n.project_id
JOIN networks_config u ON u.network_id = n.id AND u.key = 'network'
JOIN networks_config a ON a.network_id = n.id AND a.key LIKE 'volatile.network.%.address'"""

# The API does not show the IDs after which Incus names its objects in OVN.

ACLS = "SELECT project_id, name, id FROM networks_acls"
NETWORK_ACLS = """SELECT n.id, n.project_id, p.name, COALESCE(key, ''), COALESCE(value, '') FROM networks n
JOIN projects p ON p.id = n.project_id LEFT JOIN networks_config ON network_id = n.id AND key LIKE 'security.acls%'"""
NAT_SUBNETS = """SELECT n.id, n.name, a.value FROM networks n JOIN projects p ON p.id = n.project_id
JOIN networks_config t ON t.network_id = n.id AND t.key LIKE 'ipv_.nat' AND t.value = 'true'
JOIN networks_config a ON a.network_id = n.id AND a.key = replace(t.key, 'nat', 'address') WHERE p.name = 'default'"""

# The API does not show which members have the files of an image, or where every image came from.

IMAGE_HOLDERS = """SELECT i.fingerprint, n.name FROM images_nodes h JOIN images i ON i.id = h.image_id
JOIN nodes n ON n.id = h.node_id"""
OWN_IMAGES = """SELECT COUNT(*), COALESCE(SUM(size), 0) FROM images
WHERE id NOT IN (SELECT image_id FROM images_source WHERE images.cached OR protocol != 0)"""
"""The query for the number and size of images that cannot be downloaded again. Protocol 0 is an Incus server."""

# The API does not show heartbeats, nor whether an evacuated member is online.

HEARTBEATS = f"SELECT name, id, address, state, {_SILENCE}, {_THRESHOLD} FROM nodes ORDER BY id"


def heard_members(share: float) -> str:
    """Return the query for the members whose heartbeat is younger than a share of `cluster.offline_threshold`."""
    return f"SELECT name FROM nodes WHERE {_SILENCE} < {share:g} * {_THRESHOLD}"


# The API fails to list any warning if one of them refers to a deleted object. Type 21 is InstanceAutostartFailure, and
# status 1 is new. Incus resolves the warning only at a later boot, so it does not count after a later start.

FAILED_AT_BOOT = """SELECT entity_id, uuid, last_message FROM warnings JOIN instances ON instances.id = entity_id
WHERE type_code = 21 AND status = 1 AND strftime('%s', last_seen_date) >= COALESCE(strftime('%s', last_use_date), '')"""

# The API loads every instance to list one field, which is too much work for a check that the guard repeats.

LAST_STARTS = "SELECT id, MAX(0, COALESCE(CAST(strftime('%s', last_use_date) AS INTEGER), 0)) FROM instances"


def crash_records(member: str) -> str:
    """Return the query for the IDs of a member's instances that have a record of crashes."""
    return f"SELECT instance_id FROM instances_config WHERE key = '{marks.CRASHES}' AND {_on(member)}"


# The API needs a quorum, and these statements must work without one. They use each member's local database.

RAFT_NODES = "SELECT address, role FROM raft_nodes"


def trust_member(name: str, fingerprint: str, pem: str) -> str:
    """Return the line of a patch file that trusts a member's certificate (type 2), in either database."""
    values = f"{literal(fingerprint)}, 2, {literal(name)}, {literal(pem)}"
    return f"INSERT OR IGNORE INTO certificates (fingerprint, type, name, certificate) VALUES ({values});\n"


# The API forwards an evacuation and every change of an instance to its member, which may be lost. It also rewrites a
# file on the instance's volume for each change, which corrupts a volume that is mounted on two hosts for a migration.


def mark_evacuated(member: int) -> str:
    return f"UPDATE nodes SET state = {EVACUATED} WHERE id = {member:d}"


def mark_drained(name: str) -> str:
    """Return the statement that marks a member as evacuated, for a run that holds the lock and knows only its name."""
    return f"UPDATE nodes SET state = {EVACUATED} WHERE name = {literal(name)}"


def expire_heartbeat(name: str, seconds: float) -> str:
    """Return the statement that makes a member offline at once, with a heartbeat that is at least `seconds` old.

    The API can only lower `cluster.offline_threshold`, which would also make busy members offline.
    """
    age = f"MAX({seconds:.0f}, {_THRESHOLD}) + 1"
    return f"UPDATE nodes SET heartbeat = datetime({_NOW} - ({age}), 'unixepoch') WHERE name = {literal(name)}"


def set_key(instance: int, key: str, value: str) -> str:
    """Return the statement that sets a key of one instance."""
    return f"{_SET}VALUES ({instance:d}, {literal(key)}, {literal(value)})"


def unset_keys(instance: int, *keys: str) -> str:
    """Return the statement that removes keys from one instance."""
    listed = ", ".join(map(literal, keys))
    return f"DELETE FROM instances_config WHERE instance_id = {instance:d} AND key IN ({listed})"


def note_origin(instance: int, member: str) -> str:
    """Return the SQL statement that records an instance's original member, unless a member is already recorded."""
    return (
        f"{_SET}SELECT {instance:d}, '{marks.INCUS_ORIGIN}', {literal(member)} WHERE NOT EXISTS (SELECT 1 FROM "
        f"instances_config WHERE instance_id = {instance:d} AND key IN {_ORIGINS})"
    )


def claim(member: str) -> list[str]:
    """Return the statements that keep `incus cluster restore` from starting or moving the member's instances.

    Each statement is idempotent, and no information is lost if the sequence is interrupted.
    """
    away = f"key = '{marks.INCUS_ORIGIN}' AND value = {literal(member)}"
    waiting = f"key = '{marks.POWER}' AND value = 'RUNNING' AND {_on(member)}"
    return [
        f"UPDATE OR REPLACE instances_config SET key = '{marks.ORIGIN}' WHERE {away}",
        f"{_SET}SELECT instance_id, '{marks.START}', '{marks.PENDING}' FROM instances_config WHERE {waiting}",
        f"UPDATE instances_config SET value = 'STOPPED' WHERE {waiting}",
    ]


def hand_over(member: str) -> list[str]:
    """Return the SQL statements that make Incus, instead of meshctl, restart the instances that meshctl stopped."""
    waiting = f"key = '{marks.START}' AND value = '{marks.PENDING}' AND {_on(member)}"
    return [
        f"{_SET}SELECT instance_id, '{marks.POWER}', 'RUNNING' FROM instances_config WHERE {waiting}",
        f"DELETE FROM instances_config WHERE {waiting}",
    ]


def forget_origin(member: str) -> str:
    """Return the statement that keeps instances from returning to a member that leaves the cluster."""
    return f"DELETE FROM instances_config WHERE key IN {_ORIGINS} AND value = {literal(member)}"


def delete_backup_records(member: str) -> str:
    """Return the SQL statement that deletes the records of the instance backups that were lost with a failed member."""
    return f"DELETE FROM instances_backups WHERE {_on(member)}"


_OBSOLETE = f"""instances_config WHERE key = '{marks.START}' AND value = '{marks.FAILED}'
AND instance_id IN (SELECT instance_id FROM instances_config WHERE key = '{marks.POWER}' AND value = 'RUNNING')"""
OBSOLETE_FAILURES, FORGET_FAILURES = f"SELECT instance_id FROM {_OBSOLETE}", f"DELETE FROM {_OBSOLETE}"
"""The statements that find and delete the failure marks of instances that a user has started since."""

# The API changes a member's key only together with its roles and groups, and checks the ETag outside of that
# transaction. A periodic writer could thus undo another change. The shutdown notices also need one clock for all hosts.


def member_keys(key: str) -> str:
    """Return the query for each member's name and value of a key, with the time on the database's leader."""
    return f"SELECT name, value, {_NOW} FROM nodes JOIN nodes_config ON node_id = nodes.id WHERE key = {literal(key)}"


def set_member_key(member: str, key: str, value: str, *, dated: bool = False) -> str:
    """Return the statement that sets a key of a member. With `dated`, the leader's time follows the value."""
    text = f"{literal(value)} || ' ' || {_NOW}" if dated else literal(value)
    row = f"SELECT id, {literal(key)}, {text} FROM nodes WHERE name = {literal(member)}"
    return f"INSERT OR REPLACE INTO nodes_config (node_id, key, value) {row}"


def _leased(key: str, seconds: float) -> str:
    return f"key = {literal(key)} AND ABS({_NOW} - value) < {seconds:.0f}"


def claim_lease(member: str, key: str, seconds: float) -> tuple[str, str]:
    """Return the statement that dates a member's key unless another's is recent, and the query for the recent ones."""
    taken = f"SELECT 1 FROM nodes_config WHERE node_id != nodes.id AND {_leased(key, seconds)}"
    row = f"SELECT id, {literal(key)}, {_NOW} FROM nodes WHERE name = {literal(member)} AND NOT EXISTS ({taken})"
    return (
        f"INSERT OR REPLACE INTO nodes_config (node_id, key, value) {row}",
        f"SELECT name FROM nodes JOIN nodes_config ON node_id = nodes.id WHERE {_leased(key, seconds)}",
    )


def release_lease(member: str, key: str, seconds: float) -> str:
    """Return the statement that deletes a member's key of `claim_lease`, and those of the others that have expired."""
    ended = f"node_id = {_id('nodes', member)} OR NOT ({_leased(key, seconds)})"
    return f"DELETE FROM nodes_config WHERE key = {literal(key)} AND ({ended})"


# The API cannot set dates or the file name of an image, and changes nothing but the expiry of a snapshot. It rejects
# volatile keys in a restricted project, and `migration.stateful` on a running virtual machine.


def default_key(instances: Collection[int], key: str, value: str) -> list[str]:
    """Return the statements that set a key on instances, and on those of their snapshots that lack it."""
    snapshots = f"""INSERT OR IGNORE INTO instances_snapshots_config (instance_snapshot_id, key, value)
SELECT id, {literal(key)}, {literal(value)} FROM instances_snapshots
WHERE instance_id IN ({", ".join(f"{one:d}" for one in instances)})"""
    return [snapshots, *(set_key(one, key, value) for one in instances)]


def object_id(project: str, name: str, pool: str = "") -> str:
    """Return the subquery for the ID of an instance or, with a pool, of a custom volume on Ceph."""
    named = f"name = {literal(name)} AND project_id = {_id('projects', project)}"
    if not pool:
        return f"(SELECT id FROM instances WHERE {named})"
    in_pool = f"type = {CUSTOM} AND storage_pool_id = {_id('storage_pools', pool)}"
    return f"(SELECT id FROM storage_volumes WHERE {named} AND {in_pool})"


def replace_keys(instance: str, config: Mapping[str, str], surplus: Sequence[str]) -> Iterator[str]:
    """Yield the statements that set keys of an instance, and delete its other keys that match a pattern of LIKE."""
    if config:
        yield f"{_SET}VALUES {_rows(instance, config)}"
    matches = " OR ".join(f"key LIKE {literal(pattern)}" for pattern in surplus)
    kept = ", ".join(map(literal, config))
    yield f"DELETE FROM instances_config WHERE instance_id = {instance} AND ({matches}) AND key NOT IN ({kept})"


def date_instance(instance: str, created: str) -> str:
    return f"UPDATE instances SET creation_date = {literal(created)} WHERE id = {instance}"


def complete_volume(volume: str, created: str, mark: str) -> list[str]:
    """Return the statements that restore the date of a volume, and then delete the key `mark`."""
    return [
        f"UPDATE storage_volumes SET creation_date = {literal(created)} WHERE id = {volume}",
        f"DELETE FROM storage_volumes_config WHERE storage_volume_id = {volume} AND key = {literal(mark)}",
    ]


def complete_image(project: str, fingerprint: str, created: str, filename: str) -> str:
    """Return the statement that restores the date and the file name of an image."""
    where = f"fingerprint = {literal(fingerprint)} AND project_id = {_id('projects', project)}"
    return f"UPDATE images SET creation_date = {literal(created)}, filename = {literal(filename)} WHERE {where}"


def complete_snapshot(kind: str, owner: str, name: str, saved: Mapping[str, Any]) -> Iterator[str]:
    """Yield the statements that restore the dates, settings and devices of a snapshot of an "instance" or a volume."""
    table, column = ("instances", "instance") if kind == "instance" else ("storage_volumes", "storage_volume")
    where = f"{column}_id = {owner} AND name = {literal(name)}"
    own = f"(SELECT id FROM {table}_snapshots WHERE {where})"
    values = {"creation_date": saved["created_at"], "expiry_date": saved.get("expires_at") or "0001-01-01T00:00:00Z"}
    values["description"] = saved.get("description", "")
    assignments = ", ".join(f"{key} = {literal(value)}" for key, value in values.items())
    assignments += ", stateful = 1" if kind == "instance" and saved.get("stateful") else ""
    yield f"UPDATE {table}_snapshots SET {assignments} WHERE {where}"
    yield from _replace_config(f"{table}_snapshots_config", f"{column}_snapshot_id", own, saved["config"] or {})
    if kind == "instance":
        yield from _replace_devices(own, saved["devices"] or {})


def _replace_config(table: str, column: str, owner: str, config: Mapping[str, str]) -> Iterator[str]:
    yield f"DELETE FROM {table} WHERE {column} = {owner}"
    if config:
        yield f"INSERT INTO {table} ({column}, key, value) VALUES {_rows(owner, config)}"


def _replace_devices(snapshot: str, devices: Mapping[str, Mapping[str, str]]) -> Iterator[str]:
    table = "instances_snapshots_devices"
    yield f"DELETE FROM {table} WHERE instance_snapshot_id = {snapshot}"
    for name, device in devices.items():
        kind = DEVICE_TYPES.index(device["type"])
        yield f"INSERT INTO {table} (instance_snapshot_id, name, type) VALUES ({snapshot}, {literal(name)}, {kind})"
        own = f"(SELECT id FROM {table} WHERE instance_snapshot_id = {snapshot} AND name = {literal(name)})"
        yield from _replace_config(f"{table}_config", "instance_snapshot_device_id", own, device)
