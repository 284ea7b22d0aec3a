"""Back up and restore the S3 users, buckets and objects."""

from meshctl.backup.restore_marks import S3
from meshctl.backup.s3 import left_out, lost, save
from meshctl.contract.backup import Backup

# Incus is restored first: it creates its own buckets and their users, and fails if they already exist.
BACKUP = Backup(uses=frozenset({"incus"}), data={S3: save}, left_out=left_out, lost=lost)
