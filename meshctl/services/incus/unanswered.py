"""Recognise the instances that Incus lists without an answer from their member."""

from typing import Any

from meshctl.errors import HostError

ADVICE = "Bring that host back, or run `meshctl doctor` if it is running."


def is_unanswered(instance: Any) -> bool:
    """Return whether an entry of the instance list has only a name, a project, a type and a location.

    Incus gives such an instance the status Error, and no options, devices or profiles (cmd/incusd/instances_get.go).
    The instance may still be running. An instance whose own process hangs has the same status, with its options.
    """
    return bool(instance.get("status") == "Error" and not instance.get("config"))


def unanswered_error(name: str, member: str) -> HostError:
    """Return the error for a command that needs the settings or the state of such an instance."""
    return HostError(member, f"the instance {name} is on {member}, where Incus does not answer", advice=ADVICE)
