"""Find the TPM devices of an instance or a profile. meshctl never removes one, because Incus then deletes its keys."""

from collections.abc import Mapping

Devices = Mapping[str, Mapping[str, str]]


def devices(found: Devices | None) -> Devices:
    """Return the devices that are TPMs, by name."""
    return {name: device for name, device in (found or {}).items() if device.get("type") == "tpm"}
