"""An Incus cluster as the programs on the hosts see it: its database in SQLite, and the requests about instances."""

import json
import sqlite3
import weakref
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

from meshctl.agent.instances import capacity, marks
from meshctl.agent.instances.capacity import GIB, Capacity
from meshctl.agent.instances.inventory import DISK
from meshctl.agent.instances.marks import APART
from tests.fakes.system import SimulatedSystem

_TYPES = {"nic": 1, "disk": DISK, "gpu": 6, "tpm": 10}


class IncusDaemons(SimulatedSystem):
    """Three members; the containers `web` and `db` run on node3. `done` lists changes, `failing` those that fail."""

    def __init__(self, *root):
        super().__init__(*root)
        # The garbage collector closes it, in whichever thread it happens to run.
        self.database = sqlite3.connect(":memory:", isolation_level=None, check_same_thread=False)
        weakref.finalize(self, self.database.close)
        self.database.executescript(Path(__file__).with_name("incus.sql").read_text())
        self.done, self.failing, self.running = [], set(), {"web", "db"}
        self.unconnected = []

    def add(self, name, member, *, vm=False, running=True, config=None, devices=None, project="default"):
        """Add an instance with the default profile. A virtual machine can migrate live unless `config` differs.

        The name must be unique among all projects.
        """
        number = self._one("SELECT COALESCE(MAX(id), 0) + 1 FROM instances")
        self.database.execute(
            "INSERT INTO instances (id, name, project_id, node_id, type) VALUES (?, ?, ?, ?, ?)",
            [number, name, self._one("SELECT id FROM projects WHERE name = ?", project), member[-1], int(vm)],
        )
        if running and project != "default":
            self.record_start(name)
        self.database.execute("INSERT INTO instances_profiles VALUES (?, 1, 1)", [number])
        usual = {marks.POWER: "RUNNING" if running else "STOPPED", **({"migration.stateful": "true"} if vm else {})}
        self.configure(name, usual | (config or {}))
        self.running |= {name} if running else set()
        for device, settings in (devices or {}).items():
            row = self._one("SELECT COUNT(*) + 1 FROM instances_devices")
            self.database.execute(
                "INSERT INTO instances_devices VALUES (?, ?, ?, ?)", [row, number, device, _TYPES[settings["type"]]]
            )
            self.database.executemany(
                "INSERT INTO instances_devices_config VALUES (?, ?, ?)", [(row, *one) for one in settings.items()]
            )

    def add_project(self, name, restricted="true"):
        number = self._one("SELECT MAX(id) + 1 FROM projects")
        self.database.execute("INSERT INTO projects VALUES (?, ?)", [number, name])
        self.database.execute("INSERT INTO projects_config VALUES (?, 'restricted', ?)", [number, restricted])

    def record_start(self, name):
        statement = "UPDATE instances SET last_use_date = datetime(?, 'unixepoch') WHERE name = ?"
        self.database.execute(statement, [int(self.now), name])

    def configure(self, name, config):
        number = self._one("SELECT id FROM instances WHERE name = ?", name)
        self.database.executemany(
            "REPLACE INTO instances_config VALUES (?, ?, ?)", [(number, *one) for one in config.items()]
        )

    def memory(self, *, vendor="Intel", runs_vms=True, used=None, threads=8, **gibibytes):
        """Publish how much memory members have for instances."""
        for name, size in gibibytes.items():
            value = str(Capacity((size + 2) * GIB, 2 * GIB, runs_vms, vendor, used or {}, threads))
            self.database.execute("REPLACE INTO nodes_config VALUES (?, ?, ?)", [int(name[-1]), capacity.KEY, value])

    def keep_apart(self, *names):
        self.database.execute(
            "INSERT INTO config VALUES (?, ?)", [APART, json.dumps([[f"default/{one}" for one in names]])]
        )

    def on(self, member):
        return sorted(
            name for (name,) in self.database.execute("SELECT name FROM instances WHERE node_id = ?", [member[-1]])
        )

    def _one(self, query, *values):
        return self.database.execute(query, values).fetchone()[0]

    def does(self, what, *, change=True):
        if what in self.failing:
            raise OSError(what)
        self.done += [what] * change

    def sql(self, *statements):
        self.does("sql", change=False)
        return [self.database.execute(one).fetchall() for one in statements]

    def internal_sql(self, body):
        """Answer as `incus query /internal/sql` does, which splits the text at every semicolon."""
        return json.dumps(
            {"Results": [{"rows": rows or None} for rows in self.sql(*json.loads(body)["query"].split(";"))]}
        )

    def incus(self, method, path, body=None, seconds=0):
        parts, target = urlsplit(path).path.split("/"), parse_qs(urlsplit(path).query).get("target")
        if parts[2:] == []:
            if self.unconnected:
                raise OSError(self.unconnected.pop())
            return {}
        if parts[2:] == ["instances"]:
            names = [name for (name,) in self.database.execute("SELECT name FROM instances")]
            return [{"project": "default", "name": one, **self.incus("GET", f"/1.0/instances/{one}")} for one in names]
        if parts[2] == "cluster":
            self.does(body["action"])
            self.sql("UPDATE nodes SET state = 0")
        elif target:
            assert body["live"] == (parts[3] in self.running), "Instance must be stopped to be moved statelessly"
            self.does(f"{parts[3]} {'live ' * body['live']}to {target[0]}")
            self.database.execute("UPDATE instances SET node_id = ? WHERE name = ?", [target[0][-1], parts[3]])
        elif method == "PUT":
            self._switch(parts[3], "kill" if body.get("force") else body["action"])
        return {"status": "Running" if parts[3] in self.running else "Stopped"}

    def _switch(self, name, verb):
        member = self._one("SELECT 'node' || node_id FROM instances WHERE name = ?", name)
        self.does(f"{verb} {name} on {member}", change=False)
        self.does(f"{verb} {name}")
        self.running = self.running | {name} if verb == "start" else self.running - {name}
        self.configure(name, {marks.POWER: "RUNNING" if verb == "start" else "STOPPED"})

    def begin(self, method, path, body, seconds):
        self.incus(method, path, body, seconds)
        return "operation"

    def wait(self, _operation, seconds):
        return {"status": "Success"}

    def run(self, *argv, seconds=0, check=True):
        if argv[0] == "rbd" and "map" in argv:
            self.does("map")
        return ""
