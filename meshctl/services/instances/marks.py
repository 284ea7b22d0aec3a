# ruff: noqa: S608  (values enter the statements as numbers or in hexadecimal)
"""The keys on an instance that say where it belongs and that it has to be started, and the SQL that changes them.

An evacuation leaves Incus' own marks, so that `incus cluster restore` undoes it as well. That command handles all
instances in one operation and fails at the first that does not start. Therefore meshctl claims the marks before it
calls the command, and then handles each instance by itself.

The keys are changed by SQL, because the API refuses changes to an instance on an offline member, and rewrites a file on
the instance's volume for every change.
"""

MANAGED = "user.meshctl"
"""Set on everything in Incus that meshctl has created."""
POWER = "volatile.last_state.power"
INCUS_ORIGIN = "volatile.evacuate.origin"
ORIGIN = "user.meshctl.origin"
"""The member to which the instance returns at the next restoration."""
START = "user.meshctl.start"
"""Set on an instance that meshctl has to start again. Its value is PENDING or FAILED."""
PENDING, FAILED = "pending", "failed"

_SET = "INSERT OR REPLACE INTO instances_config (instance_id, key, value) "


def literal(text: str) -> str:
    """Return an SQL expression for a text. It contains no quote and no semicolon, at which Incus splits statements."""
    return f"CAST(x'{text.encode().hex()}' AS TEXT)"


def set_key(instance: int, key: str, value: str) -> str:
    """Return the statement that sets a key of one instance."""
    return f"{_SET}VALUES ({instance:d}, {literal(key)}, {literal(value)})"


def unset_keys(instance: int, *keys: str) -> str:
    """Return the statement that removes keys from one instance."""
    listed = ", ".join(map(literal, keys))
    return f"DELETE FROM instances_config WHERE instance_id = {instance:d} AND key IN ({listed})"


def note_origin(instance: int, member: str) -> str:
    """Return the statement that records where an instance belongs, unless an earlier move has recorded that."""
    return (
        f"{_SET}SELECT {instance:d}, '{INCUS_ORIGIN}', {literal(member)} WHERE NOT EXISTS (SELECT 1 FROM "
        f"instances_config WHERE instance_id = {instance:d} AND key IN ('{INCUS_ORIGIN}', '{ORIGIN}'))"
    )


def claim(member: str) -> list[str]:
    """Return the statements after which Incus' restoration of the member starts and moves no instance.

    Each can be repeated, and an interruption between two loses nothing.
    """
    away = f"key = '{INCUS_ORIGIN}' AND value = {literal(member)}"
    waiting = f"key = '{POWER}' AND value = 'RUNNING' AND {_on(member)}"
    return [
        f"UPDATE OR REPLACE instances_config SET key = '{ORIGIN}' WHERE {away}",
        f"{_SET}SELECT instance_id, '{START}', '{PENDING}' FROM instances_config WHERE {waiting}",
        f"UPDATE instances_config SET value = 'STOPPED' WHERE {waiting}",
    ]


def hand_over(member: str) -> list[str]:
    """Return the statements that mark the instances which wait on a member, so that Incus starts them."""
    waiting = f"key = '{START}' AND value = '{PENDING}' AND {_on(member)}"
    return [
        f"{_SET}SELECT instance_id, '{POWER}', 'RUNNING' FROM instances_config WHERE {waiting}",
        f"DELETE FROM instances_config WHERE {waiting}",
    ]


def forget_origin(member: str) -> str:
    """Return the statement after which no instance returns to a member that leaves the cluster."""
    return f"DELETE FROM instances_config WHERE key IN ('{INCUS_ORIGIN}', '{ORIGIN}') AND value = {literal(member)}"


def delete_backup_records(member: str) -> str:
    """Return the statement that deletes the backup records of a lost member's instances. Their files were on it."""
    return f"DELETE FROM instances_backups WHERE {_on(member)}"


def _on(member: str) -> str:
    node = f"(SELECT id FROM nodes WHERE name = {literal(member)})"
    return f"instance_id IN (SELECT id FROM instances WHERE node_id = {node})"
