"""Embed certificates in a topology, so that it can be used on a machine that lacks the certificate files."""

import json
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path
from typing import Any

import yaml

from meshctl.topology.loader import read
from meshctl.topology.projects import CertificateSection


def standalone(source: Path) -> str:
    """Return the text of a topology file with certificate file names replaced by the certificates."""
    text = read(source)
    for name, token in reversed(list(_certificate_values(text)) if "certificates" in text else []):
        pem = CertificateSection.model_construct(certificate=name).read(source.parent).certificate
        if pem != name:
            text = text[: token.start_mark.index] + json.dumps(pem) + text[token.end_mark.index :]
    return text


def _certificate_values(text: str) -> Iterator[tuple[str, Any]]:
    """Yield the value of each `certificate` key, with the token of the scalar or alias that stands for it."""
    tokens = list(yaml.scan(text))
    anchored = {
        anchor.value: value.value
        for anchor, value in pairwise(tokens)
        if isinstance(anchor, yaml.AnchorToken) and isinstance(value, yaml.ScalarToken)
    }
    tokens = [token for token in tokens if not isinstance(token, yaml.AnchorToken)]
    for key, colon, value in zip(tokens, tokens[1:], tokens[2:], strict=False):
        match key, colon, value:
            case yaml.ScalarToken(value="certificate"), yaml.ValueToken(), yaml.ScalarToken(style=None | '"' | "'"):
                yield value.value, value
            case yaml.ScalarToken(value="certificate"), yaml.ValueToken(), yaml.AliasToken() if value.value in anchored:
                yield anchored[value.value], value
