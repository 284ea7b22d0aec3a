"""Every SQL statement works on the real schemas of the tested versions of Incus, and no other file has SQL.

`data/` holds the output of `incus admin sql DATABASE .schema`.
`tests/lab/upgrades/test_incus_versions.py` compares it with the
daemons, and rewrites it with UPDATE_GOLDEN=1.
"""

import inspect
import re
import sqlite3
from collections import defaultdict
from contextlib import closing
from pathlib import Path

import pytest

from meshctl.agent import database
from meshctl.agent.system import System

ROOT = Path(__file__).parents[2]
SQL = re.compile(r"\b(SELECT \S.*\bFROM|SELECT \w+[,.(]|INSERT (OR \w+ )?INTO|UPDATE \S+ SET|DELETE FROM|PRAGMA)\b")

INSTANCE, VOLUME = database.object_id("default", "web"), database.object_id("default", "data", "remote")
SNAPSHOT = {"created_at": "2026", "stateful": True, "config": {"a": "b"}, "devices": {"root": {"type": "disk"}}}
CALLS = {
    "instances_elsewhere": [("node1",)],
    "crash_records": [("node1",)],
    "describe_instance": [(INSTANCE,)],
    "describe_profiles": [(INSTANCE,)],
    "describe_snapshots": [("instance", INSTANCE), ("volume", VOLUME)],
    "pool_settings": [("remote",)],
    "heard_members": [(0.75,)],
    "trust_member": [("node1", "5f29", "pem")],
    "mark_evacuated": [(1,)],
    "mark_drained": [("node1",)],
    "expire_heartbeat": [("node1", 30)],
    "set_key": [(1, "a", "b;'")],
    "unset_keys": [(1, "a", "b")],
    "note_origin": [(1, "node1")],
    "claim": [("node1",)],
    "hand_over": [("node1",)],
    "forget_origin": [("node1",)],
    "delete_backup_records": [("node1",)],
    "claim_lease": [("node1", "a", 30)],
    "release_lease": [("node1", "a", 30)],
    "member_keys": [("a",)],
    "set_member_key": [("node1", "a", "b")],
    "default_key": [([1, 2], "a", "b")],
    "replace_keys": [(INSTANCE, {"a": "b"}, ["c%"]), (INSTANCE, {}, ["c%"])],
    "date_instance": [(INSTANCE, "2026")],
    "complete_volume": [(VOLUME, "2026", "a")],
    "complete_image": [("default", "5f29", "2026", "file")],
    "complete_snapshot": [("instance", INSTANCE, "snap0", SNAPSHOT), ("volume", VOLUME, "snap0", SNAPSHOT)],
}
HELPERS = {"is_tested", "is_busy", "with_checks", "explained", "literal", "object_id"}


def statements():
    constants = (value for name, value in vars(database).items() if name.isupper() and not name.startswith("_"))
    results = (getattr(database, name)(*arguments) for name, calls in CALLS.items() for arguments in calls)
    texts = (one for each in constants for one in (each if isinstance(each, tuple) else [each]))
    built = (one for each in results for one in ([each] if isinstance(each, str) else each))
    return [*(one for one in texts if isinstance(one, str) and SQL.match(one.replace("\n", " "))), *built]


def real_schema(series, name):
    connection = sqlite3.connect(":memory:", isolation_level=None)
    connection.executescript((Path(__file__).parent / f"data/incus-{series}-{name}.sql").read_text())
    return closing(connection)


def used_columns(connection, statement):
    """Compile a statement, and return the columns that it reads or updates, by table."""
    used = defaultdict(set)

    def record(action, table, column, _database, trigger):
        if action in {sqlite3.SQLITE_READ, sqlite3.SQLITE_UPDATE} and column and not trigger:
            used[table].add(column)
        return sqlite3.SQLITE_OK

    connection.set_authorizer(record)
    connection.execute(f"EXPLAIN {statement}")
    for table, columns in re.findall(r"INTO (\w+) \((.*?)\)", statement):
        used[table] |= set(columns.split(", "))
    return used


def test_every_function_that_builds_a_statement_is_called_here():
    functions = {name for name, one in vars(database).items() if inspect.isfunction(one) and name[0] != "_"}
    assert functions - HELPERS == CALLS.keys()


@pytest.mark.parametrize("series", database.TESTED)
def test_every_statement_fits_the_schema_and_every_change_checks_its_columns_first(series):
    with real_schema(series, "global") as shared, real_schema(series, "local") as local:
        for statement in statements():
            if "raft_nodes" in statement or "INTO certificates" in statement:
                assert used_columns(local, statement)
            elif statement.startswith("SELECT"):
                assert used_columns(shared, statement)
            if not statement.startswith("SELECT"):
                checks = [used_columns(shared, one) for one in database.with_checks([statement])[:-1]]
                checked = {(table, column) for one in checks for table in one for column in one[table]}
                used = {(table, column) for table, own in used_columns(shared, statement).items() for column in own}
                assert used <= checked or "INTO certificates" in statement, statement


def test_a_missing_column_stops_a_sequence_before_its_first_change():
    with real_schema("6.0", "global") as connection:
        connection.execute("INSERT INTO instances_config (instance_id, key, value) VALUES (1, 'a', 'b')")
        connection.execute("ALTER TABLE instances_backups RENAME COLUMN instance_id TO owner_id")

        def incus(_method, _path, body, _seconds):
            try:
                return {"Results": [{"rows": list(connection.execute(one))} for one in body["query"].split(";")]}
            except sqlite3.Error as error:
                raise OSError(error) from error

        system = System()
        system.incus = incus
        with pytest.raises(OSError, match=r"no such column: instance_id; .* only the databases of Incus 6\.0 and 7\.0"):
            system.sql(database.unset_keys(1, "a"), database.delete_backup_records("node1"))
        assert system.sql("SELECT value FROM instances_config") == [[("b",)]]


def test_no_other_file_has_sql_or_tells_the_owner_to_type_it():
    files = (one for folder in ("meshctl", "roles", "docs") for one in (ROOT / folder).rglob("*"))
    texts = {
        one: one.read_text() for one in files if one.suffix in {".py", ".sh", ".pl", ".j2", ".sql", ".md", ".star"}
    }
    found = [str(one.relative_to(ROOT)) for one, text in texts.items() if SQL.search(text)]
    assert found == ["meshctl/agent/database.py"]
