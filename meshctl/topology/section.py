"""The base class of all sections of a topology file."""

from typing import Any

from pydantic import BaseModel, BeforeValidator, ConfigDict


class Section(BaseModel):
    """An immutable section of the topology file, which rejects unknown keys."""

    # Validators are built on first use, as part of the whole document. This cuts the import time to a third.
    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)


def short_form(key: str, forms: Any) -> BeforeValidator:
    """Return a validator that lets a section be written as a single value, which is short for `{key: value}`.

    `forms` is the union type of both notations, and is published in the JSON Schema.
    """
    return BeforeValidator(
        lambda value: value if isinstance(value, dict | Section) else {key: value}, json_schema_input_type=forms
    )
