"""The `ups` section, which shuts the cluster down when the battery of a UPS is low."""

from typing import Self

from pydantic import Field, model_validator

from meshctl.topology.section import Section
from meshctl.topology.values import MOST_ENTRIES, AddressOrName, LocalPath, Name, NodeName, NutWord, Port

NUT = 3493
"""The port of NUT's server."""


class Ups(Section):
    """A UPS monitored with Network UPS Tools (NUT).

    In a power cut, all hosts shut down before the battery is empty. See docs/how-to/shutdown.md.
    """

    host: NodeName | None = Field(
        None, description="The host that the UPS is connected to. Set either `host` or `server`."
    )
    driver: Name = Field("usbhid-ups", description="The NUT driver for the UPS. Requires `host`.")
    device: NutWord = Field("auto", description="The driver's `port` setting, such as `/dev/ttyS0`. Requires `host`.")
    options: dict[NutWord, NutWord | None] = Field(
        default_factory=dict,
        max_length=MOST_ENTRIES,
        description="Additional ups.conf settings. Flags have no value, as in `{ignorelb: , offdelay: 60}`. Requires "
        "`host`.",
    )
    shutdown_after: int = Field(
        180,
        ge=0,
        le=86400,
        description="The seconds on battery after which all hosts shut down, so that the guests have time to stop. "
        "With 0, they wait for a low battery. Requires `host`.",
    )
    server: AddressOrName | None = Field(
        None, description="An external NUT server that the UPS is connected to, such as a NAS."
    )
    port: Port = Field(NUT, description="The port of the NUT server on `server` or `host`.")
    name: Name = Field("ups", description="The name of the UPS on the NUT server.")
    user: Name = Field("monuser", description="A NUT user with the `upsmon secondary` role. Requires `server`.")
    secret: LocalPath | None = Field(
        None,
        description="A file that contains the NUT user's password, relative to the topology file. Required with "
        "`server`.",
    )

    @model_validator(mode="after")
    def _complete(self) -> Self:
        if (self.host is None) == (self.server is None):
            raise ValueError("exactly one of the keys 'host' and 'server' is needed here")
        own, other = (
            ("host", {"user", "secret"}) if self.host else ("server", {"driver", "device", "options", "shutdown_after"})
        )
        if unused := sorted(other & self.model_fields_set):
            raise ValueError(f"the key {unused[0]!r} has no effect together with {own!r}")
        if self.server and not self.secret:
            raise ValueError("the key 'secret' is missing here")
        return self
