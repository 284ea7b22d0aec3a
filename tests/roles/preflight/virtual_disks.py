"""A topology with an OSD in a virtual machine."""

from pathlib import Path

from meshctl.topology import loads
from tests.roles import golden

PCI = "0000:03:00.0"
PATH = f"/dev/disk/by-path/pci-{PCI}-nvme-1"
TEXT = (golden.TOPOLOGIES / "triangle.yaml").read_text()
MESH = loads(
    TEXT.replace("[/dev/sdb]", f"[{{path: '{PATH}', vm: 10.50.1.11}}]", 1) + "ospf: {redistribute: [10.50.1.8/29]}\n",
    Path("t.yaml"),
)
