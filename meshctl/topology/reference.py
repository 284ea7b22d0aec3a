"""Generate the topology's JSON Schema and the Markdown reference pages."""

import re
from typing import Any

from meshctl.topology.document import Document
from meshctl.topology.edits import EDITS, Edit
from meshctl.topology.lint import RULES
from meshctl.topology.ports import DIRECTIONS, Direction
from meshctl.topology.reference_types import LEGEND, default_text, referenced_model, section_title, type_text
from meshctl.topology.risks import CLUSTER_RISKS


def json_schema() -> dict[str, Any]:
    """Return the JSON Schema (2020-12) of a topology file."""
    return {"$schema": "https://json-schema.org/draft/2020-12/schema", "title": "meshctl topology", **_schema()}


def markdown() -> str:
    """Return the text of docs/reference/topology.md, which lists every key with its meaning and default."""
    schema = _schema()
    sections = [_section("Document", schema, schema)]
    sections += [_section(name, schema["$defs"][name], schema) for name in sorted(schema["$defs"], key=section_title)]
    return _HEAD + _link_pages("\n".join(sections))


def _link_pages(text: str) -> str:
    """Replace paths such as docs/how-to/ssh.md with Markdown links that are relative to docs/reference/."""
    return re.sub(r"docs/([\w/-]+\.md)", r"[\1](../\1)", text)


def _schema() -> dict[str, Any]:
    """Return the JSON Schema of the topology, ordered so that hardware keys such as `nodes` come first."""
    schema = Document.model_json_schema()
    own = {key: schema["properties"][key] for key in Document.__annotations__}
    return schema | {"properties": own | schema["properties"]}


def lint_page() -> str:
    """Return the text of docs/reference/lint.md, which lists every rule with its reason."""
    parts = [
        f"## {rule.id}\n\n**{rule.severity.capitalize()}.** "
        f"This rule checks {rule.sentence.removeprefix('Check ')}\n\n{rule.why}\n"
        for rule in sorted(RULES, key=lambda rule: (rule.severity, rule.id))
    ]
    of_clusters = [f"## {name}\n\n**Risk of a running cluster.** {text}\n" for name, text in CLUSTER_RISKS.items()]
    return _LINT_HEAD + "\n".join([*parts, *of_clusters])


def ports_page() -> str:
    """Return the text of docs/reference/ports.md, which lists every port and protocol by direction."""
    return _PORTS_HEAD + "\n".join(_direction(one) for one in DIRECTIONS)


def _direction(one: Direction) -> str:
    columns = {
        "endpoints": "ends",
        "protocol": "protocol",
        "port": "port",
        "key": "key",
        "purpose": "purpose",
        "closed": "closed",
    }
    shown = {name: field for name, field in columns.items() if any(getattr(use, field) for use in one.uses)}
    head = f"| {' | '.join(shown)} |\n|{'---|' * len(shown)}\n" if shown else ""
    rows = ("".join(f"| {_cell(field, getattr(use, field))} " for field in shown.values()) for use in one.uses)
    table = head + "\n".join(f"{row}|".replace("  |", " |") for row in rows)
    return f"## {one.title}\n\n" + "".join(f"{part}\n\n" for part in (one.before, table, one.after) if part)[:-1]


def _cell(field: str, value: str) -> str:
    return f"`{value}`" if field == "key" and value else value


_PORTS_HEAD = """\
# Ports and protocols

<!-- Generated from meshctl/topology/ports.py by `make docs`. Do not edit. -->

This page lists the traffic that firewalls must allow. Before the first change, the role `preflight` tests the hosts'
packet filters with real packets, and reports any rule that drops them. If a port has an entry in the **key** column,
you can change it in the [topology](topology.md).

The rules of meshctl's own [firewall](topology.md#firewall) are generated from the same data. The **closed** column
shows where they block a port for machines that are neither cluster hosts nor listed in `firewall.clients`:

* `all`: The port is blocked on all addresses of a host.
* `mesh`: The port is blocked only on the mesh addresses, so your own services can use it on other addresses.

The firewall recognises a host only by its mesh address. At the management address, a host therefore reaches the same
ports as any other machine. With [one port](../how-to/links.md#one-port), it also reaches OSPF and UDP ports 3784 and
3790 there.

"""

_LINT_HEAD = """# Lint rules

<!-- Generated from meshctl/topology/lint/ by `make docs`. Do not edit. -->

`meshctl validate FILE` checks a [topology](topology.md) against these rules, and prints the name of the rule in
brackets after each finding. meshctl refuses a topology that has an error (exit code 3). Warnings are only reported.

A **risk** endangers data or lets strangers in, and meshctl has no safe value to choose instead. `plan` and `bootstrap`
refuse a new cluster or a new entry with a risk (exit code 6). A cluster that already has the risk keeps running and can
be maintained, but `doctor` reports a fault. Remove the cause, or accept the risk by its name:

```yaml
accept: [no-backup]
```

"""

_HEAD = f"""# The topology file

<!-- Generated from the models in meshctl/topology/ by `make docs`. Do not edit. -->

A topology is a YAML file that describes a cluster. This page lists all its keys; unknown keys are errors.
`meshctl validate FILE` checks a file, including the [lint rules](lint.md). `meshctl schema` prints this reference as
JSON Schema for editors. The `topologies/` directory contains examples.

A node's addresses are derived from its id. If `id` is not set, the id is the number at the end of the node's name,
provided that all names end in different numbers. Otherwise it is the node's position in the file. The /30 of a cable is
derived from the ids of its two nodes, so adding a cable or a node does not renumber existing cables.

The file must be encoded in UTF-8 or UTF-16, with any line endings. Text in a legacy code page is rejected at the first
invalid character. Characters that only look like ASCII, such as no-break spaces, typographic quotes and full-width
letters, are reported by name. YAML [anchors and merge keys](../how-to/instances.md) may repeat a value. The limit of
1 MiB then applies to the file with its repetitions written out.

The **type** column uses these words. A link in it leads to a section with keys of its own.

{LEGEND}
The **edit** column shows what `bootstrap` does when you [change or delete the key](../how-to/editing.md) on a running
cluster. For a section, a list or a mapping, it refers to adding and deleting entries.

| edit | meaning |
|---|---|
| applied | The edit takes effect in that run. A deleted key reverts to its default. |
| restart | The edit is applied, and `plan` and `status` list the restarts that are still needed. |
| refused | Nothing is changed. The error message shows the current value and the supported procedure. |
| kept | Deleting the key does not destroy or move data. Whatever the key created is kept, and `plan` reports this. |

"""


def _section(model: str, part: dict[str, Any], schema: dict[str, Any]) -> str:
    rows = ["| key | type | default | meaning | edit |", "|---|---|---|---|---|"]
    required = set(part.get("required", ()))
    for key, value in part.get("properties", {}).items():
        default = "required" if key in required else default_text(value)
        meaning = value.get("description") or _meaning(value, schema)
        edit = _edit(EDITS[model][key])
        rows.append(f"| `{key}` | {type_text(value)} | {default} | {meaning} | {edit} |".replace("| |", "|  |"))
    text = part.get("description", "")
    return f"## {section_title(model)}\n\n{text}\n\n" + "\n".join(rows) + "\n"


def _edit(edit: Edit) -> str:
    classes = edit.changed if edit.changed is edit.deleted else f"{edit.changed}; if deleted: {edit.deleted}"
    return f"{classes}. {edit.remark}" if edit.remark else classes


def _meaning(value: dict[str, Any], schema: dict[str, Any]) -> str:
    name = referenced_model(value)
    return str(schema["$defs"][name].get("description", "")).splitlines()[0] if name else ""
