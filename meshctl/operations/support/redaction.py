"""Remove secrets from the topology and from logs, both by their known values and by their form."""

import base64
import json
import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlsplit

from meshctl.services.incus.secret_keys import private, secret

REMOVED = "[removed]"

_SHORTEST = 6
"""The length below which a known secret is removed only as a whole word."""
_PUBLIC_SETTING = re.compile(r"(limits|boot|security|cluster|migration|ipv[46]|bridge|volume|snapshots|images)\.")
_KEYWORD = r"(?:pass(?:word|wd|phrase)?|pwd|secret|token|credentials?|psk|community|key|(?:user|vendor)-data)"
_VALUE = r"""(?:\\".*?\\"|"(?:\\.|[^"\\\n])*"|'[^'\n]*'|\S+)"""
_BASE64 = r"[A-Za-z0-9+/]"
# The first group of each pattern is kept.
_FORMS = tuple(
    re.compile(pattern)
    for pattern in (
        r"(?s)()-----BEGIN [A-Z ]*PRIVATE KEY-----.{0,16000}?-----END [A-Z ]*PRIVATE KEY-----",
        r"()AGE-SECRET-KEY-\w+",
        r"()\beyJ[\w.=+/-]{20,}",  # JSON web tokens, and the tokens of Incus
        r"()\$(?:[156y]|2[aby])\$[\w./$=]{8,}",  # crypt(5)
        r"(://)[^/\s]+(?=@)",
        r"(?i)(\b(?:bearer|authorization: \w+|key-string|authentication-key|md5) )\S+",
        rf"""(?i)((?:{_KEYWORD}|environment\.\w+)\\?["']? ?[=:] ?){_VALUE}""",
        rf"(?i)(--[\w-]{{0,30}}{_KEYWORD} ){_VALUE}",
        rf"()(?<!{_BASE64})(?={_BASE64}*[A-Z]{_BASE64}*[A-Z]){_BASE64}{{38,}}=*",  # Ceph keys, S3 keys, lines of PEM
        r"()\b[0-9a-fA-F]{32,}\b",
    )
)


class Redactor:
    """A filter that replaces secrets in text."""

    def __init__(self, secrets: Iterable[str]) -> None:
        forms = sorted({form for one in secrets if one for form in _encodings(one)}, key=len, reverse=True)
        patterns = (re.escape(one) if len(one) >= _SHORTEST else rf"(?<!\w){re.escape(one)}(?!\w)" for one in forms)
        self._known = re.compile("|".join(patterns) or "(?!)")

    def __call__(self, text: str) -> str:
        """Return the text with each secret replaced by `REMOVED`."""
        text = self._known.sub(REMOVED, text)
        for form in _FORMS:
            text = form.sub(rf"\1{REMOVED}", text)
        return text


def _encodings(value: str) -> tuple[str, ...]:
    return value, json.dumps(value)[1:-1], quote(value, safe=""), base64.b64encode(value.encode()).decode()


def secrets_in(text: str) -> Iterator[str]:
    """Yield a secret text and those parts of it that could be logged separately."""
    yield text.strip()
    for line in map(str.strip, text.splitlines()):
        if (setting := re.fullmatch(r"(?:- |export )?([\w.-]+) *[=:] *(.+)", line)) and secret(setting[1], setting[2]):
            yield setting[2].strip("\"'")
        if re.fullmatch(rf"{_BASE64}{{8,}}=*", line):
            yield line
        if re.fullmatch(r"https?://[^\s\[\]]+", line):
            url = urlsplit(line)
            parts = (url.password or "", url.path.rstrip("/").rpartition("/")[2], url.query)
            yield from (part for part in parts if len(part) >= _SHORTEST)


def read_secrets(paths: Iterable[Path]) -> tuple[list[str], list[str]]:
    """Return the secrets in the files, and a note for each file that cannot be read."""
    secrets: list[str] = []
    notes = []
    for path in paths:
        try:
            secrets += secrets_in(path.read_text(encoding="utf-8-sig", errors="replace"))
        except OSError as error:
            notes.append(f"The logs were not searched for the secret in {path.name}: {error.strerror}.")
    return secrets, notes


def redact_topology(data: Any, secrets: list[str], path: tuple[str, ...] = ()) -> Any:
    """Return a topology's data without the values that may be secret, and append those values to `secrets`."""
    if isinstance(data, dict):
        return {key: redact_topology(value, secrets, (*path, str(key))) for key, value in data.items()}
    if isinstance(data, list):
        return [redact_topology(value, secrets, path) for value in data]
    key, value = path[-1], str(data)
    free_form = key == "cloud_init" or (path[-2:-1] in {("config",), ("options",)} and not _PUBLIC_SETTING.match(key))
    if not (free_form or private(key, value) or (path[0] == "monitoring" and "://" in value)):
        return data
    # The topology key `secret` is the name of a file. Removing values such as "1" from logs would make them useless.
    if (free_form or key != "secret") and (secret(key, value) or len(value) >= _SHORTEST):
        secrets += secrets_in(value)
    return REMOVED
