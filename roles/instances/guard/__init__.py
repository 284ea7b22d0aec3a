"""The programs of this role that run on every host. They use Python 3.10, its standard library and the shared services.

`loop` is `meshctl-instances.service`, `mover` handles one instance during maintenance, and `poweroff` runs when
`meshctl-shutdown.service` stops.
"""
