"""Describe the types and defaults of the topology's JSON Schema as an owner writes them in YAML."""

from typing import Any

from meshctl.topology.sizes import exact_size

Schema = dict[str, Any]

_TITLES = {"Document": "The file", "InstanceSection": "InstanceDefaults"}
"""The headings that do not follow from a model's name. `InstanceSection` would share its heading with `Instance`."""

_TYPES = {"string": "text", "integer": "whole number", "number": "number", "boolean": "`true` or `false`"}
_FORMATS = {
    "ipv4": "IPv4 address",
    "ipv6": "IPv6 address",
    "ipvanyaddress": "IP address",
    "ipv4interface": "IPv4 address/length",
    "ipv6interface": "IPv6 address/length",
    "ipvanyinterface": "IP address/length",
    "ipv4network": "IPv4 subnet",
    "ipv6network": "IPv6 subnet",
    "ipvanynetwork": "IP subnet",
}
_SIZE = "size"

LEGEND = """\
| type | example |
|---|---|
| size | `512MiB`, `64GiB` or `2TiB` |
| IP address | `192.0.2.11` or `"2001:db8::11"` |
| IP address/length | `192.0.2.1/24`, which is one address with the prefix length of its subnet |
| IP subnet | `192.0.2.0/24` |
| list of text | `[node1, node2]` |
| name → text | `{films: "nas:/volume1/films"}`, where you choose the names |
"""


def section_title(model: str) -> str:
    """Return the heading under which the reference describes a model."""
    return _TITLES.get(model, model.removesuffix("Section"))


def referenced_model(value: Schema) -> str:
    """Return the name of the model that a value can be, or "" if it cannot be a section."""
    options = [value, *value.get("anyOf", ()), *value.get("allOf", ())]
    names = [option["$ref"].rsplit("/", 1)[1] for option in options if "$ref" in option]
    return names[0] if names else ""


def type_text(value: Schema) -> str:
    """Return the forms that a value can have, as Markdown with links to the sections."""
    if _is_size(value):
        return _SIZE
    if alternatives := _alternatives(value):
        return _alternatives_text(alternatives)
    if "$ref" in value:
        title = section_title(referenced_model(value))
        return f"[{title}](#{title.lower()})"
    if value.get("type") == "array":
        return f"list of {_member_text(value.get('items') or value['prefixItems'][0])}"
    if value.get("type") == "object":
        members = [value.get("additionalProperties"), *value.get("patternProperties", {}).values()]
        key = _FORMATS.get(value.get("propertyNames", {}).get("format"), "name")
        return f"{key} → {_member_text(next(filter(None, members)))}"
    return _scalar_text(value)


def default_text(value: Schema) -> str:
    """Return a key's default as Markdown, or a dash if the key has none."""
    default = value.get("default")
    if default in (None, "", []) or isinstance(default, dict):
        return "—"
    if isinstance(default, bool):
        return f"`{str(default).lower()}`"
    if isinstance(default, list):
        return f"`[{', '.join(map(str, default))}]`"
    if isinstance(default, int) and _is_size(value):
        return f"`{exact_size(default)}`"
    return f"`{default}`"


def _alternatives(value: Schema) -> list[Schema]:
    options = value.get("anyOf") or value.get("oneOf") or ()
    return [option for option in options if option.get("type") != "null"]


def _alternatives_text(alternatives: list[Schema]) -> str:
    """Join the alternatives. Where YAML's numbers and booleans are converted to text, they count as text."""
    kinds = {option.get("type") for option in alternatives}
    if "string" in kinds and "integer" in kinds and kinds <= _TYPES.keys():
        return _TYPES["string"]
    texts = [type_text(option) for option in alternatives]
    is_ambiguous = any(word in texts[0] for word in ("list of", "→", " or "))
    return (", or " if is_ambiguous else " or ").join(texts)


def _member_text(value: Schema) -> str:
    """Return the type of the entries of a list or mapping, in parentheses if they have several forms."""
    text = type_text(value)
    return f"({text})" if " or " in text else text


def _scalar_text(value: Schema) -> str:
    if "enum" in value:
        return ", ".join(dict.fromkeys(f"`{choice}`" for choice in value["enum"]))
    if "const" in value:
        return f"`{value['const']}`"
    if "format" in value:
        return _FORMATS[value["format"]]
    return _TYPES[value["type"]]


def _is_size(value: Schema) -> bool:
    """Return whether a value is written with a unit of bytes, as the pattern of one of its forms shows."""
    patterns = (option.get("pattern", "") for option in (value, *_alternatives(value)))
    return any("GiB" in pattern or "i?B" in pattern for pattern in patterns)
