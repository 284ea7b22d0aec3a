"""The source code of earlier releases."""

import subprocess
from pathlib import Path

_ROOT = Path(__file__).resolve().parents[2]


def source_of(release: str, folder: Path) -> Path:
    """Unpack a release's source into a directory."""
    folder.mkdir(exist_ok=True)
    archive = subprocess.run(["git", "archive", release], cwd=_ROOT, capture_output=True, check=True).stdout
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)  # Debian 12's tarfile has no filters
    return folder
