"""Parse YAML, and record the line and column of every key and value."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import Any, ClassVar, NoReturn, cast

import yaml

Place = tuple[int, int]
Path = tuple[str | int, ...]

MAX_BYTES = 1 << 20
"""The maximum size of a file, in which an alias counts as the text that it repeats.

A topology of 100 nodes has about 20 kB, and PyYAML reads about 200 kB per second.
"""

MAX_DEPTH = 40
"""The maximum nesting depth. Real topologies nest about five levels, so deeper input is malicious or a mistake."""
_TOO_DEEP = f"the file is nested more than {MAX_DEPTH} levels deep"


class YamlFault(Exception):  # noqa: N818  (internal, always translated by the loader)
    """The text is invalid or unsupported YAML. `place` is the line and column, starting at 1."""

    def __init__(self, message: str, place: Place) -> None:
        super().__init__(message)
        self.message = message
        self.place = place


@dataclass(frozen=True)
class Positioned:
    """A parsed YAML document, with the line and column of each key in `keys` and of each value in `values`."""

    data: Any
    keys: dict[Path, Place] = field(default_factory=dict)
    values: dict[Path, Place] = field(default_factory=dict)
    aliases: dict[Path, Place] = field(default_factory=dict)
    """The place of the alias for each key or list item that is written under an anchor elsewhere."""
    shared: set[Path] = field(default_factory=set)
    """The paths of the values that have an anchor, are an alias, or come from a merge key."""


class AliasNode(yaml.Node):
    """An alias such as `*disks`. It has its own position, and its `value` is the node with the anchor."""


def parse(text: str) -> Positioned:
    """Parse one YAML document, in which each alias becomes a copy. Raises YamlFault, also for duplicate keys."""
    node, found = compose(text), Positioned(data=None)
    return replace(found, data=None if node is None else _walk(_Item(node), (), found))


def compose(text: str) -> yaml.Node | None:
    """Return the node tree of one YAML document, or None if it is empty. Raises YamlFault on bad syntax and tags."""
    if found := _SEPARATORS.search(text):
        _refuse(text, found.start(), f"an invisible line separator (U+{ord(found[0]):04X})")
    try:
        return _single_node(text)
    except yaml.MarkedYAMLError as error:
        mark = error.problem_mark or error.context_mark
        raise YamlFault(_sentence(error), _place(mark) if mark else (1, 1)) from error
    except yaml.reader.ReaderError as error:
        _refuse(text, error.position, f"a character that is not allowed in YAML (U+{error.character:04X})")


_SEPARATORS = re.compile("[\x85\u2028\u2029]")
"""The characters that YAML 1.1 treats as line breaks but editors do not.

They are rejected, because the line numbers in error messages would not match those in an editor.
"""


def _refuse(text: str, index: int, what: str) -> NoReturn:
    before = text[:index].replace("\r\n", "\n").replace("\r", "\n")
    place = (before.count("\n") + 1, index - max(text.rfind("\n", 0, index), text.rfind("\r", 0, index)))
    raise YamlFault(f"found {what}", place)


def _single_node(text: str) -> yaml.Node | None:
    loader = _Loader(text)
    try:
        node: yaml.Node | None = loader.get_single_node()
    except (ValueError, OverflowError) as error:  # PyYAML's chr() of a number like "\UFFFFFFFF"
        raise YamlFault(
            f"the escape sequence is not a valid Unicode character: {error}", _place(loader.get_mark())
        ) from error
    finally:
        loader.dispose()
    return node


class _Loader(yaml.SafeLoader):
    """A YAML SafeLoader that rejects tags, deep nesting, and aliases that make the file too large.

    Aliases and deep nesting let a small file consume excessive resources, and tags change the types of values.

    Unquoted values are read only as strings, decimal numbers, true, false or null. Unlike in YAML 1.1, the host name
    `no` is therefore not a boolean, and a MAC address that has only digits is not a base-60 number.
    """

    yaml_implicit_resolvers: ClassVar[dict[str | None, Any]] = {}  # type: ignore[misc]

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self._depth = 0
        self._size = len(text)  # It grows by the text that each alias repeats.
        self._anchored_sizes: dict[str, int] = {}

    def compose_node(self, parent: yaml.Node | None, index: Any) -> yaml.Node:
        """Compose a YAML node, rejecting tags and excessive nesting."""
        event = self.peek_event()  # type: ignore[no-untyped-call]
        place = _place(event.start_mark)
        if isinstance(event, yaml.AliasEvent):
            return self._alias(event, super().compose_node(parent, index))
        if getattr(event, "tag", None) is not None:
            raise YamlFault(f"tags are not allowed in a topology; found {shortened(event.tag)}", place)
        self._depth += 1
        if self._depth > MAX_DEPTH:
            raise YamlFault(_TOO_DEEP, place)
        size_before = self._size
        node: Any = super().compose_node(parent, index)
        self._depth -= 1
        if event.anchor is not None:
            node.anchor = event.anchor
            self._anchored_sizes[event.anchor] = node.end_mark.index - node.start_mark.index + self._size - size_before
        return cast("yaml.Node", node)

    def _alias(self, event: Any, anchored: yaml.Node) -> AliasNode:
        """Return the node of an alias. Its size is counted here, before anything is copied."""
        place = _place(event.start_mark)
        if event.anchor not in self._anchored_sizes:
            raise YamlFault("this alias is inside the value that it repeats; move it out of that value", place)
        self._size += self._anchored_sizes[event.anchor]
        if self._size > MAX_BYTES:
            limit = f"{MAX_BYTES} bytes, the limit for a topology"
            raise YamlFault(f"with the text that its aliases repeat, the file is larger than {limit}", place)
        return AliasNode("", anchored, event.start_mark, event.end_mark)


for _kind, _form, _first in (
    ("bool", r"(?:true|True|TRUE|false|False|FALSE)\Z", "tTfF"),
    ("null", r"(?:~|null|Null|NULL|)\Z", ["~", "n", "N", ""]),
    ("int", r"[-+]?(?:0|[1-9][0-9]{0,17})\Z", "-+0123456789"),
    ("float", r"[-+]?[0-9]{1,18}\.[0-9]{1,18}\Z", "-+0123456789"),
):
    _Loader.add_implicit_resolver(f"tag:yaml.org,2002:{_kind}", re.compile(_form), list(_first))


def shortened(text: str, most: int = 80) -> str:
    """Quote a text for a message, truncating it to `most` characters."""
    return repr(text) if len(text) <= most else f"{text[:most]!r}… ({len(text)} characters)"


def _place(mark: yaml.Mark) -> Place:
    return (mark.line + 1, mark.column + 1)


def _sentence(error: yaml.MarkedYAMLError) -> str:
    if replacement := next(
        (replacement for words, replacement in _REPLACEMENTS.items() if words in (error.problem or "")), ""
    ):
        return replacement
    message = " ".join(part for part in (error.context, error.problem) if part)
    message = message if len(message) <= _LONGEST else f"{message[:_LONGEST]}…"
    advice = next((advice for words, advice in _ADVICE.items() if words in message), "")
    return f"{message}. {advice}" if advice else message


_LONGEST = 300

_REPLACEMENTS = {
    r"found character '\t'": "found a tab. Indent with spaces: YAML allows no tabs.",
    "found character '`'": (
        "found a backtick. If it is part of a Markdown fence (```), delete the opening and the closing fence lines."
    ),
}
"""Replacements for PyYAML messages about a single invalid character."""

_ADVICE = {
    "that cannot start any token": "Put the value in quotes.",
    "found undefined alias": "Its anchor, such as `&name`, must come earlier. A value that begins with * needs quotes.",
    "found duplicate anchor": "Give each anchor a name of its own.",
    "while scanning an a": "A value that begins with & or * needs quotes, unless it is an anchor or an alias.",
    "mapping values are not allowed": "Is this line indented like its neighbours? A value with a colon needs quotes.",
    "expected <block end>": "Indent this line exactly like the others of its list or section.",
    "could not find expected ':'": "The line before needs a colon and a space after its key.",
    "unexpected end of stream": "A quotation mark before this position is not closed.",
    "while parsing a flow": "A bracket before this position is not closed, or a comma is missing.",
}
"""Advice to append to PyYAML messages. The first matching entry is used."""


@dataclass(frozen=True, slots=True)
class _Item:
    """A node at one of the places where it is used."""

    node: yaml.Node
    alias: Place | None = None
    """The place of the first alias on the way to the node."""
    depth: int = 1

    def child(self, node: yaml.Node) -> "_Item":
        """Return the item of a node in this collection. Raises YamlFault if aliases have nested it too deeply."""
        if self.depth >= MAX_DEPTH:
            raise YamlFault(_TOO_DEEP, self.alias or _place(node.start_mark))
        return _Item(node, self.alias, self.depth + 1)

    def resolved(self) -> "_Item":
        """Return the item that an alias repeats, or this item if it is no alias."""
        if isinstance(self.node, AliasNode):
            return _Item(self.node.value, self.alias or _place(self.node.start_mark), self.depth)
        return self


def _walk(item: _Item, path: Path, found: Positioned) -> Any:
    found.values[path] = _place(item.node.start_mark)
    if item.alias:
        found.aliases[path] = item.alias
    item = item.resolved()
    if item.alias or hasattr(item.node, "anchor"):
        found.shared.add(path)
    if isinstance(item.node, yaml.MappingNode):
        return _mapping(item, path, found)
    if isinstance(item.node, yaml.SequenceNode):
        return [_walk(item.child(node), (*path, i), found) for i, node in enumerate(item.node.value)]
    return _scalar(item.node)


def _scalar(node: yaml.Node) -> Any:
    loader = _Loader("")
    try:
        return loader.construct_object(node)
    finally:
        loader.dispose()


def _mapping(item: _Item, path: Path, found: Positioned) -> dict[str, Any]:
    result: dict[str, Any] = {}
    for key, (place, value) in _entries(item).items():
        found.keys[(*path, key)] = place
        result[key] = _walk(value, (*path, key), found)
    return result


def _entries(mapping: _Item) -> dict[str, tuple[Place, _Item]]:
    """Return the place and the value of each key of a mapping, including those that its merge key `<<` adds.

    The mapping's own keys override the merged ones, and an earlier merged mapping overrides a later one.
    """
    entries: dict[str, tuple[Place, _Item]] = {}
    written: set[str] = set()
    for key_node, value_node in mapping.node.value:
        place, word = _place(key_node.start_mark), _Item(key_node).resolved().node
        if not isinstance(word, yaml.ScalarNode):
            raise YamlFault("a key must be a plain word", place)
        key, is_merge = str(word.value), word.value == "<<" and word.style is None
        if key in written:
            advice = "; to merge several mappings, write `<<: [*first, *second]`" if is_merge else ""
            raise YamlFault(f"duplicate key {shortened(key)}{advice}", place)
        written.add(key)
        if is_merge:
            for name, entry in _merged_entries(mapping.child(value_node), place):
                entries.setdefault(name, entry)
        else:
            entries[key] = place, mapping.child(value_node)
    return entries


def _merged_entries(value: _Item, place: Place) -> Iterator[tuple[str, tuple[Place, _Item]]]:
    """Yield the entries of the mapping, or of the list of mappings, that is the value of a merge key."""
    value = value.resolved()
    is_list = isinstance(value.node, yaml.SequenceNode)
    for source in [value.child(node).resolved() for node in value.node.value] if is_list else [value]:
        if not isinstance(source.node, yaml.MappingNode):
            raise YamlFault("`<<` merges only mappings; to repeat a list or a value, write `key: *name`", place)
        yield from _entries(source).items()
