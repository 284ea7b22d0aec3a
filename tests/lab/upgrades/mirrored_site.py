"""A topology whose hosts use a mirror."""

from tests.lab.site_servers import MIRROR

TOPOLOGY = f"""\
cluster: mirrored
nodes: {{node1: {{address: 172.31.0.11, disks: [/dev/sdb]}}}}
mesh: {{loopbacks: 10.50.1.0/24, links: 192.168.11.0/24}}
packages: {{mirror: "{MIRROR}/debian"}}
"""
SYSTEM = ("--yes", "--only", "preflight", "nics", "wiring", "system")
