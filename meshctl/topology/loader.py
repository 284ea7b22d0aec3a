"""Load a topology file into a Topology, or raise a TopologyError that lists every error with its line."""

import difflib
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path
from typing import Any

from pydantic import BaseModel, ValidationError

from meshctl.textfile import TextFault, decode
from meshctl.topology.document import Document
from meshctl.topology.errors import Finding, TopologyError
from meshctl.topology.lint import Severity, lint
from meshctl.topology.lookalikes import lookalikes, plain
from meshctl.topology.model import Topology
from meshctl.topology.positions import MAX_BYTES, Positioned, YamlFault, parse, shortened
from meshctl.topology.positions import Path as YamlPath
from meshctl.topology.resolve import Fault, resolve

MOST_EXPLAINED = 500
"""The maximum number of validation errors to process.

Processing one error takes 40 µs, and a 256 kB file can contain 30,000 errors.
"""


def load(path: Path | str) -> Topology:
    """Read and validate a topology file, and derive its addresses. Raises TopologyError, which lists every error."""
    file = Path(path)
    return loads(read(file), file)


def loads(text: str, file: Path) -> Topology:
    """Validate and resolve the text of a topology. `file` is used in errors and as the base of relative paths."""
    try:
        return _loads(text, file)
    except TopologyError as error:
        if (meant := plain(text)) != text:
            raise _lookalike_error(text, meant, error) from error
        raise


def _lookalike_error(text: str, meant: str, error: TopologyError) -> TopologyError:
    """Return an error that points out Unicode characters that only look like ASCII, such as typographic quotes.

    If replacing these characters fixes none of the problems in the file, return the original `error`.
    """
    try:
        _loads(meant, error.file)
        remaining = []
    except TopologyError as same:
        if isinstance(same.__cause__, YamlFault) and not isinstance(error.__cause__, YamlFault):
            return error  # the replacement broke the YAML, as an apostrophe in a path can
        remaining = same.findings
    if {(finding.line, finding.path) for finding in error.findings} <= {
        (finding.line, finding.path) for finding in remaining
    }:
        return error  # the characters are not the cause, as in a word in a non-Latin script
    return TopologyError(
        error.file, [*(Finding(line, at, "", message) for line, at, message in lookalikes(text)), *remaining]
    )


def _loads(text: str, file: Path) -> Topology:
    positioned = _parse(text, file)
    topology = _resolve(positioned, file)
    if errors := _lint(positioned, topology, Severity.ERROR):
        raise TopologyError(file, errors)
    return topology


def warnings(path: Path | str) -> list[Finding]:
    """Return the lint warnings for a topology file. Raises TopologyError if the file is invalid."""
    file = Path(path)
    return warnings_of(read(file), file)


def warnings_of(text: str, file: Path) -> list[Finding]:
    """Return the unaccepted risks and the lint warnings for the text of a topology that was read from `file`."""
    positioned, topology = _parse(text, file), loads(text, file)
    risks = [
        replace(one, message=f"{one.message}. `bootstrap` refuses a new risk unless `accept` lists its name")
        for one in _lint(positioned, topology, Severity.RISK)
    ]
    return [*risks, *_lint(positioned, topology, Severity.WARNING)]


def _resolve(positioned: Positioned, file: Path) -> Topology:
    document = _validate(positioned, file)
    try:
        return resolve(document, file)
    except Fault as fault:
        findings = _findings(positioned, ((where, message, "") for where, message in fault.findings))
        raise TopologyError(file, findings) from fault


def _lint(positioned: Positioned, topology: Topology, severity: Severity) -> list[Finding]:
    return _findings(positioned, ((where, message, rule.id) for rule, (where, message) in lint(topology, severity)))


def read(file: Path) -> str:
    """Read and decode a topology file. Raises TopologyError if it is unreadable, too large or not text."""
    try:
        with file.open("rb") as stream:
            content = stream.read(MAX_BYTES + 1)
        if len(content) > MAX_BYTES:
            raise _too_large(file)
        return decode(content)
    except OSError as error:
        raise TopologyError(file, [Finding(1, 1, "", f"the file can't be read: {error.strerror}")]) from error
    except TextFault as fault:
        raise TopologyError(file, [Finding(fault.line, fault.column, "", str(fault))]) from fault


def _too_large(file: Path) -> TopologyError:
    return TopologyError(
        file, [Finding(1, 1, "", f"the file is larger than {MAX_BYTES} bytes, the limit for a topology")]
    )


def _parse(text: str, file: Path) -> Positioned:
    if len(text) > MAX_BYTES:
        raise _too_large(file)
    try:
        positioned = parse(text)
    except YamlFault as fault:
        raise TopologyError(file, [Finding(*fault.place, "", fault.message)]) from fault
    if not isinstance(positioned.data, dict):
        nothing = "the file is empty; " if positioned.data is None else ""
        message = f"{nothing}a topology is a mapping with keys such as `cluster: NAME`"
        raise TopologyError(file, [Finding(1, 1, "", message)])
    return positioned


def _validate(positioned: Positioned, file: Path) -> Document:
    try:
        return Document.model_validate(positioned.data)
    except ValidationError as error:
        faults = error.errors(include_url=False)[:MOST_EXPLAINED]
        explained = dict.fromkeys(_explain(positioned, dict(one)) for one in faults)
        raise TopologyError(file, _findings(positioned, ((*one, "") for one in explained))) from error


def _explain(positioned: Positioned, fault: dict[str, Any]) -> tuple[YamlPath, str]:
    where = _existing_path(positioned, fault["loc"])
    message = str(fault["msg"]).removeprefix("Value error, ")
    if fault["type"] == "extra_forbidden":
        message = _unknown_key(fault["loc"])
        if len(where) == 1 and where in positioned.shared:
            message = f"{message.partition(';')[0]}; put the anchor on the first entry that uses the value"
    elif fault["type"] == "missing":
        message = f"the key {fault['loc'][-1]!r} is missing here"
    elif fault["type"] == "too_long":
        message = f"at most {fault['ctx']['max_length']} entries are supported here; found {len(fault['input'])}"
    elif fault["type"] in ("model_type", "dict_type"):
        message = f"`key: value` expected; found {_describe_value(fault['input'])}"
    elif not isinstance(fault["input"], dict | list):
        message = f"{message}; found {_describe_value(fault['input'])}"
    return where, message


def _describe_value(value: object) -> str:
    return "nothing" if value is None else shortened(str(value))


def _existing_path(positioned: Positioned, loc: tuple[Any, ...]) -> YamlPath:
    """Convert a pydantic error location to a YAML path that exists in the file.

    Components that are not in the file are dropped, such as the type names that pydantic adds for a union.
    """
    path: YamlPath = ()
    for part in loc:
        step = (*path, part)
        if step in positioned.values:
            path = step
    return path


def _unknown_key(loc: tuple[Any, ...]) -> str:
    known = sorted(_keys_at(loc[:-1]))
    close = difflib.get_close_matches(str(loc[-1]), known, n=1)
    hint = f"did you mean {close[0]!r}?" if close else f"valid keys: {', '.join(known)}"
    return f"unknown key {shortened(str(loc[-1]))}; {hint}"


def _keys_at(loc: tuple[Any, ...]) -> set[str]:
    """Return the keys that the model allows at a location."""
    models: list[type[BaseModel]] = [Document]
    for part in loc:
        fields = [m.model_fields[part].annotation for m in models if part in m.model_fields]
        models = [m for annotation in fields for m in _models_in(annotation)] or models
    return {field.alias or name for model in models for name, field in model.model_fields.items()}


def _models_in(annotation: Any) -> list[type[BaseModel]]:
    if isinstance(annotation, type) and issubclass(annotation, BaseModel):
        return [annotation]
    return [m for arg in getattr(annotation, "__args__", ()) for m in _models_in(arg)]


def _findings(positioned: Positioned, faults: Iterable[tuple[YamlPath, str, str]]) -> list[Finding]:
    """Create an error or warning from each YAML path, message and rule id.

    A fault in a value that aliases repeat is reported once, where the value is written. If only a repetition has the
    fault, the message also names the line of the alias.
    """
    findings: list[Finding] = []
    reported = set()
    for path, message, rule in faults:
        where = _nearest_path(positioned, path)
        place = positioned.keys.get(where) or positioned.values.get(where) or (1, 1)
        alias = positioned.aliases.get(where)
        if alias is None:
            findings.append(Finding(*place, dotted(where), message, rule))
        elif (place, message) not in reported:
            findings.append(
                Finding(*place, dotted(where), f"{message} (repeated by the alias in line {alias[0]})", rule)
            )
        reported.add((place, message))
    return findings


def _nearest_path(positioned: Positioned, where: YamlPath) -> YamlPath:
    """Return a YAML path if it exists in the file, or else its nearest parent that does."""
    while where and where not in positioned.values:
        where = where[:-1]
    return where


def dotted(where: YamlPath) -> str:
    """Format a YAML path for a message, such as `cables[0].cable`."""
    text = ""
    for part in where:
        name = part if isinstance(part, int) or len(part) <= _LONG_NAME else f"{part[:_LONG_NAME]}…"
        text += f"[{name}]" if isinstance(name, int) else f".{name}" if text else name
    return text


_LONG_NAME = 64
