"""Insert keys into an existing topology file, preserving its lines, comments and order."""

from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from typing import Any

import yaml

from meshctl.discover.sheet import quoted, word
from meshctl.topology.positions import AliasNode, compose

WIDTH = 120
"""The maximum line length. Longer values are written with one entry per line."""

_STEP = 2


class _Section(dict[str, Any]):
    """A mapping that is always written in block style, with one key per line."""


def with_keys(text: str, keys: Mapping[tuple[str, ...], Any]) -> str:
    """Return the YAML text with the values inserted at their paths.

    The paths must be new, and may be nested. They must not lead through an anchor, an alias or a merged key.
    """
    text = text if text.endswith("\n") else f"{text}\n"
    sections = _Section()
    for path, value in sorted(keys.items(), key=lambda one: len(one[0])):
        section: dict[str, Any] = sections
        for key in path[:-1]:
            section = section.setdefault(key, type(section)())
        section[path[-1]] = deepcopy(value)
    additions: dict[int, str] = {}
    if isinstance(root := compose(text), yaml.MappingNode):
        _add(text, root, sections, additions)
    for at, more in sorted(additions.items(), reverse=True):
        text = text[:at] + more + text[at:]
    return text


def _add(text: str, node: yaml.MappingNode, sections: Mapping[str, Any], additions: dict[int, str]) -> None:
    """Record in `additions` the text to insert into a YAML mapping, keyed by offset in the file.

    If two insertions have the same offset, the more deeply nested keys come first.
    """
    there = {(key.value if isinstance(key, AliasNode) else key).value: value for key, value in node.value}
    for key in there.keys() & sections.keys():
        _add(text, there[key], sections[key], additions)
    if new := {key: value for key, value in sections.items() if key not in there}:
        at, more = _in_braces(text, node, new) if node.flow_style else _below(text, node, new)
        additions[at] = additions.get(at, "") + more


def _below(text: str, node: yaml.MappingNode, new: Mapping[str, Any]) -> tuple[int, str]:
    """Return the offset and the text to insert there in order to append keys to a block-style YAML mapping."""
    column = node.value[0][0].start_mark.column
    more = ["\n".join([*_lines(key, value, column), ""]) for key, value in new.items()]
    if column:
        return _next_section(text, _end(node), column), "".join(more)
    return node.end_mark.index, "".join(f"\n{section}" for section in more)


def _end(node: yaml.Node) -> int:
    """Return the offset just after the last value of a YAML node.

    PyYAML's `end_mark` is unsuitable for block collections, because it points to the start of the next section.
    """
    if not isinstance(node, yaml.CollectionNode) or node.flow_style or not node.value:
        return int(node.end_mark.index)
    last = node.value[-1]
    return _end(last[1] if isinstance(node, yaml.MappingNode) else last)


def _next_section(text: str, end: int, column: int) -> int:
    """Return the offset of the line after `end`, skipping comments that are indented like the section."""
    at = text.index("\n", len(text[:end].rstrip())) + 1
    while text[at : at + column].isspace() and text[at:].lstrip(" ").startswith("#"):
        at = text.index("\n", at) + 1
    return at


def _in_braces(text: str, node: yaml.MappingNode, new: Mapping[str, Any]) -> tuple[int, str]:
    """Return the offset and the text to insert there in order to append keys to a mapping such as `{a: 1}`."""
    at = _end(node.value[-1][1]) if node.value else node.end_mark.index - 1
    begin = text.rfind("\n", 0, at) + 1
    line = text[begin : text.index("\n", at)]
    column = len(line) - len(line.lstrip()) + _STEP
    fits = len(line) + len(_flow(new)) < WIDTH
    between = ", " if fits else f",\n{' ' * column}"
    return at, (between if node.value else "") + between.join(_braced(key, new[key], column) for key in new)


def _braced(key: str, value: Any, column: int) -> str:
    """Format an entry of a flow-style mapping, wrapping it if it is too long."""
    line = f"{word(key)}: {_flow(value)}"
    if column + len(line) < WIDTH or not isinstance(value, Mapping):
        return line
    between = f",\n{' ' * (column + _STEP)}"
    return f"{word(key)}: {{{between.join(_braced(one, part, column + _STEP) for one, part in value.items())}}}"


def _lines(key: str, value: Any, column: int) -> Iterator[str]:
    head = f"{' ' * column}{word(key)}:"
    line = f"{head} {_flow(value)}"
    if isinstance(value, str) and _literal(value):
        yield f"{head} |"
        yield from (f"{' ' * (column + _STEP)}{one}" for one in value.splitlines())
    elif (
        isinstance(value, Mapping)
        and value
        and (isinstance(value, _Section) or len(line) > WIDTH or _has_literal_block(value))
    ):
        yield head
        for inner, part in value.items():
            yield from _lines(inner, part, column + _STEP)
    elif isinstance(value, list) and len(line) > WIDTH:
        yield head
        yield from (f"{' ' * (column + _STEP)}- {_flow(one)}" for one in value)
    else:
        yield line


def _literal(text: str) -> bool:
    """Return whether a string, such as a certificate, can be written as a YAML literal block."""
    first, *more = text.split("\n")
    lines = [first, *more[:-1]]
    return len(lines) > 1 and not more[-1] and all(line.isprintable() and line.strip() == line != "" for line in lines)


def _has_literal_block(value: Any) -> bool:
    """Return whether a value contains a string that is written as a YAML literal block."""
    if isinstance(value, Mapping):
        return any(_has_literal_block(part) for part in value.values())
    return isinstance(value, str) and _literal(value)


def _flow(value: Any) -> str:
    if isinstance(value, Mapping):
        return f"{{{', '.join(f'{word(key)}: {_flow(part)}' for key, part in value.items())}}}"
    if isinstance(value, Sequence) and not isinstance(value, str):
        return f"[{', '.join(map(_flow, value))}]"
    return word(value) if isinstance(value, str) else quoted(value)
