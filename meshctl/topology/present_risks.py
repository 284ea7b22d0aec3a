"""List the risks that a topology has, with the words in which refusals and `doctor` report them."""

from dataclasses import dataclass, replace
from pathlib import Path

from meshctl.topology.lint import Severity, lint
from meshctl.topology.loader import dotted
from meshctl.topology.model import Topology
from meshctl.topology.positions import Path as YamlPath


@dataclass(frozen=True, slots=True)
class Risk:
    """A place in a topology that violates a lint rule with the severity RISK."""

    name: str
    where: YamlPath
    message: str

    @property
    def identity(self) -> tuple[str, ...]:
        """The name and the place of the risk, without positions in lists."""
        return (self.name, *(part for part in self.where if isinstance(part, str)))

    @property
    def evidence(self) -> str:
        """The place and the message, which also says what to change."""
        return f"{dotted(self.where)}: {self.message}"

    def advice(self, source: Path) -> str:
        """Return the two ways out."""
        return f"Change that in {source}, and run `meshctl bootstrap {source}`. {acceptance(self.name, source)}"


def acceptance(name: str, source: Path) -> str:
    """Return the sentence that tells the owner how to accept a risk."""
    return f"If you take this risk knowingly, add `{name}` to the list `accept` in {source}."


def unaccepted_risks(topology: Topology) -> list[Risk]:
    """Return the risks whose names are not in the topology's `accept`."""
    return [Risk(rule.id, where, message) for rule, (where, message) in lint(topology, Severity.RISK)]


def present_risks(topology: Topology) -> list[Risk]:
    """Return all risks of the topology, including the accepted ones."""
    return unaccepted_risks(replace(topology, accept=()))
