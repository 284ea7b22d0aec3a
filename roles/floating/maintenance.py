"""Move the floating address to another host before Incus and the S3 gateway stop."""

from meshctl.contract.maintenance import Maintenance
from meshctl.services.floating import leave_election, rejoin_election

MAINTENANCE = Maintenance(drain=leave_election, restore=rejoin_election)
