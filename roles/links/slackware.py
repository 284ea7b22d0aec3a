"""Render Slackware's configuration: arrays for rc.inet1, and a script for settings that rc.inet1 lacks."""

import re
from collections.abc import Sequence
from typing import ClassVar

from meshctl.host.base import Files, text
from meshctl.services.templates import environment
from meshctl.topology import Node

from .iproute import BootOnly
from .wanted import Device, options

ARRAYS = "/etc/rc.d/rc.inet1.conf.meshctl"
"""The file with meshctl's interface arrays for rc.inet1.

The operator must add the line `. /etc/rc.d/rc.inet1.conf.meshctl` at the end of rc.inet1.conf.
"""
SCRIPT = "/etc/rc.d/rc.meshctl"
"""The script that rc.local runs with `[ -x /etc/rc.d/rc.meshctl ] && . /etc/rc.d/rc.meshctl`."""
FIRST = 20
"""The array index of meshctl's first interface. Lower indexes are reserved for the operator."""

_TEMPLATES = environment(__package__)


class Slackware(BootOnly):
    """The renderer for Slackware. Its files are installed by hand, as `bootstrap` supports only Debian and Ubuntu."""

    name: ClassVar[str] = "slackware"
    program: ClassVar[str] = "rc.inet1"

    def files(self, node: Node, devices: Sequence[Device]) -> Files:
        """Return the rc.inet1 arrays and the script, which adds the loopback address.

        The arrays omit `lo` and bond members, because rc.inet1 configures those implicitly.
        """
        arrays, script = (_TEMPLATES.get_template(name) for name in ("rc.inet1.conf.j2", "rc.meshctl.j2"))
        devices = [device for device in devices if device.routed or not device.origin]
        inet1 = [device for device in devices if device.name != "lo" and (device.virtual or not device.master)]
        default_names = [device.name for device in inet1 if re.fullmatch(r"eth[0-9]+", device.name)]
        return {
            ARRAYS: text(
                arrays.render(node=node, devices=inet1, default_names=default_names, first=FIRST, words=_words)
            ),
            SCRIPT: text(script.render(node=node, devices=devices), mode=0o755),
        }


def _words(device: Device) -> str:
    """Format a bond's settings for IFOPTS, as `name value | name value`."""
    primary = [("primary", device.primary)] if device.primary else []
    return " | ".join(f"{key} {value}" for key, value in (*options(device)[1:], *primary))
