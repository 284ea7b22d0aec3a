"""The system disk and the LAN of the stock host."""

import pytest

from tests.qemu import ROOT, create_key, empty_directory
from tests.stock import images, lan


@pytest.fixture(scope="module")
def built(request):
    """Build the system disk from Debian's packages, create the LAN, and yield the disk's directory."""
    folder = empty_directory(ROOT / "build/stock" / request.path.stem.removeprefix("test_"))
    folder.chmod(0o700)
    disks = empty_directory(folder / "disks")
    with lan.connected(folder):
        images.build_system_disk(disks / "system.raw", create_key(disks))
        yield disks
