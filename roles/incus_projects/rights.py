"""Convert the installed authorization scriptlet to topology entries, for `meshctl import`."""

import ast
from typing import Any

from meshctl.contract.existing import Inventory, Omission, Path
from meshctl.topology import Topology

from .access import HEADER
from .authorization import SETTING
from .tenants import Tenants

Json = Any


def importable_rights(topology: Topology, there: Tenants) -> Inventory:
    """Convert the access rights in the installed scriptlet to topology entries, so that bootstrap keeps them.

    This works only for a scriptlet that meshctl generated. Any other scriptlet is reported as omitted.
    """
    scriptlet, issuer = there.config.get(SETTING, ""), there.config.get("oidc.issuer", "")
    if topology.incus.needs_scriptlet or not (scriptlet or issuer):
        return Inventory()
    if not scriptlet.startswith(HEADER):
        thing = "the authorization scriptlet of Incus" if scriptlet else "the OpenID Connect login"
        why = "the topology supports this only with `authorization: scriptlet`, where meshctl writes the scriptlet"
        return Inventory(omitted=(Omission(thing, why),))
    keys: dict[Path, Json] = {} if topology.incus.uses_scriptlet else {("incus", "authorization"): "scriptlet"}
    if issuer:
        keys["incus", "oidc"] = _oidc(there)
    certificates = {one["fingerprint"]: one["name"] for one in there.certificates}
    for who, may in _table(scriptlet).items():
        if who in certificates and may["view"]:
            keys["incus", "certificates", certificates[who], "view"] = may["view"]
        elif who not in certificates:
            rights = {"projects": "all" if may["all"] else may["use"], "view": may["view"]}
            keys["incus", "users", who] = {key: value for key, value in rights.items() if value}
    return Inventory(keys)


def _table(scriptlet: str) -> dict[str, Json]:
    """Parse the scriptlet's table of rights, `MAY`, which is also a valid Python dictionary."""
    text = scriptlet.partition("MAY = ")[2].partition("\n}\n")[0]
    return dict(ast.literal_eval(f"{text}\n}}"))


def _oidc(there: Tenants) -> dict[str, str]:
    names = {"issuer": "issuer", "client": "client.id", "audience": "audience", "claim": "claim"}
    return {key: value for key, name in names.items() if (value := there.config.get(f"oidc.{name}"))}
