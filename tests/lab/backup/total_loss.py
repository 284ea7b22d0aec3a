"""Lose a whole cluster, so that only its backup and the owner's key remain."""

from pathlib import Path

from tests.lab.steps import hardware


def lose_everything(lab, *options):
    """Replace all hosts with new ones, and delete the topology and the state directory. `options` go to `lab up`."""
    hardware(lab, "down")
    hardware(lab, "up", *options)
    Path(lab.topology).unlink()
