"""Checks output against the JSON Schemas that the package carries."""

import json
from pathlib import Path
from typing import Any

from jsonschema import Draft202012Validator
from referencing import Registry, Resource

import meshctl.cli.view

FOLDER = Path(meshctl.cli.view.__file__).parent / "schemas"


def check(text: str, name: str) -> dict[str, Any]:
    """The one JSON object in `text`: it names its schema first and is what that schema says."""
    found: dict[str, Any] = json.loads(text)
    assert next(iter(found)) == "schema"
    assert found["schema"] == name
    validator(name).validate(found)
    return found


def check_fields(command: str, fields: dict[str, Any]) -> dict[str, Any]:
    """Check the object that the command would print with these fields, and return it."""
    name = f"meshctl/{command}/1"
    return check(json.dumps({"schema": name, **fields}), name)


def validator(name: str) -> Draft202012Validator:
    """The schema `meshctl/COMMAND/1`; those that show a lab share one."""
    _, command, version = name.split("/")
    file = "lab" if command.startswith("lab-") and command != "lab-adapt" else command
    schema = read(f"{file}-{version}.json")
    Draft202012Validator.check_schema(schema)
    shared = ((file, Resource.from_contents(read(file))) for file in ("run-1.json", "moves-1.json"))
    return Draft202012Validator(schema, registry=Registry().with_resources(shared))


def read(file: str) -> dict[str, Any]:
    """A schema as it stands in the package."""
    schema: dict[str, Any] = json.loads((FOLDER / file).read_text())
    return schema
