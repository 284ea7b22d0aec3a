"""Read the promises of docs/reference/ports.md, so that tests compare the firewall with the page that owners read."""

import re
from dataclasses import dataclass
from pathlib import Path

PAGE = Path(__file__).parents[1] / "docs/reference/ports.md"
_SECTIONS_ABOUT_HOSTS = ("From the operator's machine", "Between hosts", "From your networks")


@dataclass(frozen=True, order=True)
class Port:
    protocol: str
    number: int

    def __str__(self):
        return f"{self.protocol} {self.number}"


def table_rows(*titles):
    """Return the rows of the tables in the sections whose titles start with these words, as mappings by column."""
    rows = []
    for section in PAGE.read_text().split("\n## "):
        if section.startswith(titles):
            for table in re.findall(r"(?:^\|.*\n)+", section, re.MULTILINE):
                head, _rule, *body = ([cell.strip() for cell in line.split("|")[1:-1]] for line in table.splitlines())
                rows += [dict(zip(head, cells, strict=True)) for cells in body]
    return rows


def host_ports(*, optional):
    """Return the value of the column `closed` for each TCP and UDP port of a host. A range gives its two ends.

    With `optional`, the result includes the ports that exist only if a key of the topology is set.
    """
    ports = {}
    for row in table_rows(*_SECTIONS_ABOUT_HOSTS):
        if row.get("port") and (optional or not re.search(r", if .* is set", row["purpose"])):
            for number in row["port"].split("-"):
                port = Port(row["protocol"][:3].lower(), int(number))
                ports[port] = ports.get(port) or row.get("closed", "")
    return dict(sorted(ports.items()))


def reach_of_instances(uplink):
    """Return the row for one kind of uplink from the table of what instances reach."""
    return next(row for row in table_rows("From instances") if row.get("uplink") == uplink)
