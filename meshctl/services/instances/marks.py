# ruff: noqa: S608  (values enter the statements as numbers or in hexadecimal)
"""The configuration keys that record where an evacuated instance came from and whether it must be started again.

When meshctl evacuates a host, it sets the same keys as Incus does, so that an operator can undo the evacuation with
`incus cluster restore`. However, that command aborts at the first instance that does not start. Before meshctl itself
restores a host, it therefore replaces the Incus keys with its own keys. Incus then ignores the instances, and meshctl
handles each instance separately.

This module builds SQL statements to change the keys. The Incus API is unsuitable, because it rejects changes to an
instance on an offline member, and it rewrites a file on the instance's volume for every change.
"""

MANAGED = "user.meshctl"
"""The key that marks every Incus object that meshctl has created."""
ENTRY = "user.meshctl.entry"
"""The key that names the entry of an instance in the topology."""
CREATION = "user.meshctl.creation"
"""The key with a random ID that tells a new instance or volume from an earlier one of the same topology entry."""
POWER = "volatile.last_state.power"
INCUS_ORIGIN = "volatile.evacuate.origin"
ORIGIN = "user.meshctl.origin"
"""The key that names the member to which an instance returns when that member is restored."""
START = "user.meshctl.start"
"""The key that marks an instance that meshctl must start again. Its value is PENDING or FAILED."""
PENDING, FAILED = "pending", "failed"

_SET = "INSERT OR REPLACE INTO instances_config (instance_id, key, value) "


def literal(text: str) -> str:
    """Return a string as a hex-encoded SQL expression.

    The encoding makes quotes and semicolons safe. Incus splits its SQL input at every semicolon, even inside a string.
    """
    return f"CAST(x'{text.encode().hex()}' AS TEXT)"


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
        f"{_SET}SELECT {instance:d}, '{INCUS_ORIGIN}', {literal(member)} WHERE NOT EXISTS (SELECT 1 FROM "
        f"instances_config WHERE instance_id = {instance:d} AND key IN ('{INCUS_ORIGIN}', '{ORIGIN}'))"
    )


def claim(member: str) -> list[str]:
    """Return the statements that keep `incus cluster restore` from starting or moving the member's instances.

    Each statement is idempotent, and no information is lost if the sequence is interrupted.
    """
    away = f"key = '{INCUS_ORIGIN}' AND value = {literal(member)}"
    waiting = f"key = '{POWER}' AND value = 'RUNNING' AND {_on(member)}"
    return [
        f"UPDATE OR REPLACE instances_config SET key = '{ORIGIN}' WHERE {away}",
        f"{_SET}SELECT instance_id, '{START}', '{PENDING}' FROM instances_config WHERE {waiting}",
        f"UPDATE instances_config SET value = 'STOPPED' WHERE {waiting}",
    ]


def hand_over(member: str) -> list[str]:
    """Return the SQL statements that make Incus, instead of meshctl, restart the instances that meshctl stopped."""
    waiting = f"key = '{START}' AND value = '{PENDING}' AND {_on(member)}"
    return [
        f"{_SET}SELECT instance_id, '{POWER}', 'RUNNING' FROM instances_config WHERE {waiting}",
        f"DELETE FROM instances_config WHERE {waiting}",
    ]


def forget_origin(member: str) -> str:
    """Return the statement that keeps instances from returning to a member that leaves the cluster."""
    return f"DELETE FROM instances_config WHERE key IN ('{INCUS_ORIGIN}', '{ORIGIN}') AND value = {literal(member)}"


def delete_backup_records(member: str) -> str:
    """Return the SQL statement that deletes the records of the instance backups that were lost with a failed member."""
    return f"DELETE FROM instances_backups WHERE {_on(member)}"


def _on(member: str) -> str:
    node = f"(SELECT id FROM nodes WHERE name = {literal(member)})"
    return f"instance_id IN (SELECT id FROM instances WHERE node_id = {node})"
