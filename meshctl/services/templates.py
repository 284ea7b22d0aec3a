"""Templates of roles: strict, so that a misspelt name is an error and never an empty line on a host."""

import hashlib
from contextlib import suppress
from functools import cache
from importlib import import_module
from pathlib import Path
from pickle import UnpicklingError

import jinja2
from jinja2 import Environment, FileSystemBytecodeCache, PackageLoader, StrictUndefined
from jinja2.bccache import Bucket

from meshctl.host.managed import HEADER
from meshctl.topology import endpoint


class _Compiled(FileSystemBytecodeCache):
    """Templates are kept as Python keeps modules: in the package's `__pycache__`, where that can be written.

    Jinja compares a template's text and Python's version; its own, and the settings in this file, are in the name.
    """

    def __init__(self, package: str) -> None:
        folder = Path(import_module(package).__path__[0], "__pycache__")
        compiler = hashlib.sha256(jinja2.__version__.encode() + Path(__file__).read_bytes()).hexdigest()[:12]
        super().__init__(str(folder), f"%s.{compiler}.jinja")

    def load_bytecode(self, bucket: Bucket) -> None:
        with suppress(OSError, EOFError, UnpicklingError):  # cut off by a power loss: it is compiled again
            super().load_bytecode(bucket)

    def dump_bytecode(self, bucket: Bucket) -> None:
        with suppress(OSError):  # installed by another user, or a full disk: the same
            super().dump_bytecode(bucket)


@cache  # and with it the compiled templates
def environment(package: str) -> Environment:
    """The templates of a role package: `environment(__package__).get_template("frr.conf.j2").render(…)`.

    Blocks leave no empty lines behind, and the last newline is kept. `{{ address | endpoint(PORT) }}` puts IPv6 in
    brackets. A file begins with `# {{ managed }}`, the header of all that meshctl writes.
    """
    made = Environment(
        loader=PackageLoader(package),
        bytecode_cache=_Compiled(package),
        autoescape=False,  # noqa: S701  (configuration files, not HTML; escaping would corrupt them)
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
    )
    made.filters["endpoint"] = endpoint
    made.globals["managed"] = HEADER
    return made
