"""Rewrite apt's sources for the next release: switch Debian's suites to the new codename and disable all others.

Debian's release notes ask for both steps, because third-party packages can block the upgrade of Debian's packages. The
origin of a suite is taken from its Release file, because a mirror can have any URL.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

MAIN = "/etc/apt/sources.list"

_LINE = re.compile(r"(\s*deb(?:-src)?\s+(?:\[[^]]*\]\s+)?)(\S+)(\s+)(\S+)(.*)", re.DOTALL)
_FIELD = re.compile(r"([\w-]+)\s*:\s*(.*)", re.DOTALL)
_STANZA_BREAK = re.compile(r"(\n(?:[ \t]*\n)+)")
_ENTRY = re.compile(r"\s*deb(?:-src)?\s+(?:\[([^]]*)\]\s*)?(cdrom:\[[^]]*\]\S*|\S+)\s+(\S+)([^#]*)")
_DISABLED = frozenset({"no", "false", "off", "0"})

_SUITES = ("", "-updates", "-security")
"""The suffixes of the suites that an upgrade keeps. Backports and proposed updates are disabled."""


@dataclass(frozen=True, slots=True)
class Archive:
    """The origin and codename of a suite, from its Release file."""

    origin: str
    codename: str


Archives = Mapping[tuple[str, str], Archive]
"""The Release file data, keyed by URL (without a trailing slash) and suite as they appear in the sources."""


@dataclass(frozen=True, slots=True)
class Switched:
    """A host's apt sources files, rewritten for the next release."""

    files: Mapping[str, str]
    off: Sequence[str]
    """The operator's repositories that were disabled, each as `URL SUITE`."""
    debian: bool
    """Whether the sources include at least one official Debian suite."""


@dataclass(frozen=True, slots=True)
class Entry:
    """A line of a `.list` file or a stanza of a `.sources` file. Comments and disabled entries have only `text`."""

    text: str
    uris: Sequence[str] = ()
    suites: Sequence[str] = ()
    components: Sequence[str] = ()
    keyring: str = ""


def entries(path: str, text: str) -> list[Entry]:
    """Split a sources file into entries, whose texts add up to the whole file."""
    if path.endswith(".sources"):
        return [_stanza_entry(part) for part in _STANZA_BREAK.split(text)]
    return [_line_entry(line) for line in text.splitlines(keepends=True)]


def _line_entry(line: str) -> Entry:
    if (match := _ENTRY.match(line)) is None:
        return Entry(line)
    options, uri, suite, components = match.groups("")
    return Entry(line, [uri.rstrip("/")], [suite], components.split(), "".join(re.findall(r"signed-by=(\S+)", options)))


def _stanza_entry(stanza: str) -> Entry:
    found = _fields(stanza)
    uris, suites, components = (found.get(name, "").split() for name in ("uris", "suites", "components"))
    if not uris or found.get("enabled", "").lower() in _DISABLED:
        return Entry(stanza)
    return Entry(stanza, [uri.rstrip("/") for uri in uris], suites, components, found.get("signed-by", ""))


@dataclass
class _Switch:
    """A rewriter that switches entries of apt's sources from the `old` release to the `new` release."""

    archives: Archives
    old: str
    new: str
    off: dict[str, None] = field(default_factory=dict)
    debian: bool = False

    def suite(self, address: str, suite: str) -> str:
        """Return the matching suite of the next release, or "" if the suite must be disabled."""
        archive = self.archives.get((address.rstrip("/"), suite), Archive("", ""))
        for name in (self.old, self.new):
            if archive.origin == "Debian" and archive.codename in {name + pocket for pocket in _SUITES}:
                self.debian = True
                return suite if name == self.new else archive.codename.replace(name, self.new)
        self.off[f"{address} {suite}"] = None
        return ""

    def line(self, line: str) -> str:
        """Rewrite one line of a `.list` file."""
        match = _LINE.fullmatch(line)
        if match is None:
            return line
        before, address, space, suite, after = match.groups()
        if now := self.suite(address, suite):
            return f"{before}{address}{space}{now}{after}"
        return f"# {line}  # {self._why}"

    def stanza(self, stanza: str) -> str:
        """Rewrite one stanza of a `.sources` file."""
        found = _fields(stanza)
        if not {"uris", "suites"} <= found.keys() or found.get("enabled", "").lower() in _DISABLED:
            return stanza
        addresses, suites = found["uris"].split(), found["suites"].split()
        now = [name for suite in suites if (name := self._everywhere(addresses, suite))]
        if now == suites:
            return stanza
        if not now:
            return _with_field(stanza, "Enabled", f"no\n# {self._why}")
        return _with_field(stanza, "Suites", " ".join(now))

    def _everywhere(self, addresses: Sequence[str], suite: str) -> str:
        names = {self.suite(address, suite) for address in addresses}
        return names.pop() if len(names) == 1 else ""

    @property
    def _why(self) -> str:
        return f"disabled on upgrade to {self.new}"


def switch_sources(files: Mapping[str, str], archives: Archives, old: str, new: str) -> Switched:
    """Rewrite a host's apt sources from release `old` to `new`. Entries that already use `new` are kept."""
    switch = _Switch(archives, old, new)
    ours = {path: _rewrite_file(switch, path, text) for path, text in files.items() if "meshctl" in path}
    switch.off.clear()  # Do not report the repositories that meshctl itself added for the old release.
    found = {path: _rewrite_file(switch, path, text) for path, text in files.items() if path not in ours}
    return Switched(ours | found, tuple(switch.off), switch.debian)


def _rewrite_file(switch: _Switch, path: str, text: str) -> str:
    if path.endswith(".sources"):
        return "".join(switch.stanza(part) if part.strip() else part for part in _STANZA_BREAK.split(text))
    return "\n".join(map(switch.line, text.split("\n")))


def _fields(stanza: str) -> dict[str, str]:
    """Return the fields of a stanza, with lowercase names and each value joined into one line."""
    pairs = (_FIELD.fullmatch(" ".join(lines)) for lines in _field_lines(stanza))
    return {pair[1].lower(): pair[2] for pair in pairs if pair}


def _field_lines(stanza: str) -> Iterator[list[str]]:
    """Yield each field of a stanza together with its continuation lines."""
    lines: list[str] = []
    for line in stanza.splitlines():
        if line.startswith("#"):
            continue
        if lines and not line[:1].isspace():
            yield lines
            lines = []
        lines.append(line)
    if lines:
        yield lines


def _with_field(stanza: str, name: str, value: str) -> str:
    """Return the stanza with one field replaced, or appended if it is missing."""
    pattern = re.compile(rf"^{name}[ \t]*:.*(?:\n[ \t]+.*)*", re.MULTILINE | re.IGNORECASE)
    line = f"{name}: {value}"
    if pattern.search(stanza):
        return pattern.sub(lambda _found: line, stanza, count=1)
    ended = stanza if stanza.endswith("\n") else f"{stanza}\n"
    return f"{ended}{line}" + ("\n" if stanza.endswith("\n") else "")
