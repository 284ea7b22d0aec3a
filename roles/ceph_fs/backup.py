"""Back up and restore the files in CephFS."""

from meshctl.backup.cephfs import left_out, lost, save
from meshctl.backup.restore_marks import CEPHFS
from meshctl.contract.backup import Backup

# Incus is restored first: it creates the directories of its volumes, and fails if they already exist.
BACKUP = Backup(uses=frozenset({"incus"}), data={CEPHFS: save}, left_out=left_out, lost=lost)
