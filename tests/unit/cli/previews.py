"""A preview with changes, an unknown step and a problem."""

from meshctl.contract.role import Problem
from meshctl.engine.events import Change
from meshctl.engine.preview import Preview, Unknown

DIFF = "--- a/etc/x\n+++ b/etc/x\n@@ -1 +1 @@\n-old\n+new\n"
PREVIEW = Preview(
    changes=(
        Change("frr@node2", "node2", "file", "/etc/x", "content differs", DIFF),
        Change("frr@node2", "node2", "service", "systemctl reload frr", "OSPF differs"),
        Change("smoke@node1", "node1", "command", "sh -c " + "x" * 300, "does it work?"),
    ),
    unknown=(Unknown("ovn@node1", "node1", "no socket", ("frr@node2", "system@node2")),),
    problems=(("preflight.verify", Problem("node3", "no disk", "/dev/sdb", "nothing", advice="Plug it in.")),),
)
