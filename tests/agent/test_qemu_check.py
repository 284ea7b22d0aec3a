"""Incus is restarted only if a second check of QEMU can succeed."""

import subprocess

import pytest

from meshctl.agent.guard.qemu_check import FAILURE

JOURNAL = """level=error msg="Unable to run feature checks during QEMU initialization: {}"
level=warning msg="Instance type not operational" driver=qemu err="QEMU failed to run feature checks"
"""


@pytest.mark.parametrize(
    ("cause", "repeats"), [("QEMU monitor connect error", True), ("Unable to locate a UEFI firmware", False)]
)
def test_a_host_without_firmware_keeps_its_incus(cause, repeats):
    script = f"systemctl() {{ :; }}; journalctl() {{ cat; }}; {FAILURE[-1]}"
    done = subprocess.run(
        ["sh", "-c", script], input=JOURNAL.format(cause), capture_output=True, text=True, check=False
    )
    assert bool(done.stdout) == repeats
