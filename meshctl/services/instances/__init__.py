"""List Incus instances, choose hosts for them, and migrate them.

The meshctl command uses this package, and so do the services on the hosts, such as the healing agent and the metrics
exporter. Because the package runs on the hosts, it may use only Python 3.10, the standard library and
`meshctl.services.onhost`.
"""
