"""The probe that keeps the ACLs of `router_rules.py` in OVN, also for networks that were created after `bootstrap`."""

import json
import logging
import math
from collections.abc import Mapping
from typing import Any

from meshctl.agent import database
from meshctl.agent.system import ANSWER, System

from .networks import elements, tables
from .record import Reading
from .router_rules import Acl, wanted_acls

NAME = "meshctl"
"""The name of meshctl's ACLs. All other ACLs are left alone."""
_OFTEN, _RARELY = 2, 10
"""The seconds between two looks at the networks of Incus, if tenants can create networks and if they cannot."""
_REVIEW = 30
"""The seconds between two looks at OVN while the networks of Incus do not change."""
LIST = (
    *("--columns=name,acls", "list", "Logical_Switch", "--"),
    *("--columns=_uuid,priority,match,action,external_ids", "find", "ACL", f"name={NAME}"),
)

_log = logging.getLogger(__name__)


def present_acls(listing: str) -> dict[str, dict[str, Acl]]:
    """Parse the output of `LIST` into meshctl's ACLs of each switch, by their UUIDs."""
    switches, rows = tables(listing)
    ours = {
        uuid: Acl(priority, match, action, dict(ids).get("host", ""))
        for (_, uuid), priority, match, action, (_, ids) in rows
    }
    return {name: {uuid: ours[uuid] for _, uuid in elements(acls) if uuid in ours} for name, acls in switches}


def corrections(switch: str, present: Mapping[str, Acl], wanted: frozenset[Acl]) -> list[str]:
    """Return the arguments of one transaction that gives a switch the wanted ACLs.

    Two hosts may add an ACL at the same time. All hosts then keep the same one of its copies.
    """
    kept = {acl: uuid for uuid, acl in sorted(present.items()) if acl in wanted}
    arguments = []
    for uuid in sorted(present.keys() - set(kept.values())):
        arguments += ["--", "remove", "Logical_Switch", switch, "acls", uuid]
    for number, acl in enumerate(sorted(wanted - kept.keys())):
        # `acl-add --name` would also switch on the logging of every packet.
        columns = [f"priority={acl.priority}", f"match={json.dumps(acl.match)}", f"action={acl.action}"]
        if acl.host:
            columns.append(f"external_ids:host={acl.host}")
        arguments += ["--", f"--id=@acl{number}", "create", "ACL", f"name={NAME}", "direction=from-lport", *columns]
        arguments += ["--", "add", "Logical_Switch", switch, "acls", f"@acl{number}"]
    return arguments


class RouterFilter:
    """The ACLs of all routers. The setting `limits` is None if the firewall is off, and the ACLs are then removed."""

    def __init__(self, system: System, settings: Mapping[str, Any]) -> None:
        self._system, self._settings, self._limits = system, settings, settings["limits"]
        self.every = _OFTEN if self._limits and self._limits["projects_with_networks"] else _RARELY
        self._applied: dict[str, frozenset[Acl]] | None = None
        self._further_addresses: list[str] = []
        self._reviewed = -math.inf

    def read(self) -> Reading:
        """Correct the ACLs if a network has changed, or a review is due."""
        is_due = self._system.monotonic() - self._reviewed > _REVIEW
        if is_due:
            self._further_addresses = self._read_further_addresses()
        wanted = self._wanted()
        if is_due or wanted != self._applied:
            switches = self._correct(wanted)
            self._applied = {switch: acls for switch, acls in wanted.items() if switch in switches}
        if is_due:
            self._reviewed = self._system.monotonic()
        return Reading()

    def _wanted(self) -> dict[str, frozenset[Acl]]:
        if not self._limits:
            return {}
        (rows,) = self._system.sql(database.ROUTER_SETTINGS)
        return wanted_acls(rows, self._limits, self._settings["name"], self._further_addresses)

    def _read_further_addresses(self) -> list[str]:
        """Return this host's IPv6 addresses. It usually takes one from its router, which the topology lacks."""
        argv = ("ip", "-json", "-6", "address", "show", "scope", "global")
        interfaces = json.loads(self._system.run(*argv, seconds=ANSWER))
        return [one["local"] for interface in interfaces for one in interface["addr_info"] if "local" in one]

    def _correct(self, wanted: Mapping[str, frozenset[Acl]]) -> set[str]:
        """Correct the ACLs of each switch, and return the switches. That of a new network may not exist yet."""
        present = present_acls(self._run("--format=json", *LIST))
        others = self._settings["hosts"].keys() - {self._settings["name"]}
        for switch, acls in present.items():
            ours = {uuid: acl for uuid, acl in acls.items() if acl.host not in others}
            if arguments := corrections(switch, ours, wanted.get(switch, frozenset())):
                self._run(*arguments)
                _log.warning("updated meshctl's ACLs on the switch %s", switch)
        return set(present)

    def _run(self, *arguments: str) -> str:
        return self._system.run("ovn-nbctl", *self._settings["nbctl"], "--no-leader-only", *arguments, seconds=ANSWER)
