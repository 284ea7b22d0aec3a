"""The `incus.images` section, which lists the images that Incus stores for instances."""

from typing import Annotated, Any, Literal

from pydantic import BeforeValidator, Field

from meshctl.topology.section import Section
from meshctl.topology.values import MOST_ENTRIES, LocalPath, ProjectName, RemoteImage, SettingValue, Url


class ImageSection(Section):
    """An image from a server or a file. See docs/how-to/instances.md.

    A plain string can be written instead of this section, and is used as the value of `image`.
    """

    image: RemoteImage | None = Field(None, description="The name of the image on the server, such as `debian/13`.")
    server: Url = Field("https://images.linuxcontainers.org", description="The URL of the image server.")
    protocol: Literal["simplestreams", "incus", "oci"] = Field(
        "simplestreams",
        description="The protocol of the image server. Use `incus` for another Incus server, and `oci` for a registry.",
    )
    certificate: SettingValue = Field(
        "", description="The server's certificate as PEM text. It is needed if no public CA has signed it."
    )
    type: Literal["container", "virtual-machine"] = Field(
        "container", description="The type of instance that the image is for."
    )
    auto_update: bool = Field(
        True, description="Whether Incus downloads the image again when the server has a newer version."
    )
    file: LocalPath | None = Field(
        None,
        description="An image file as written by `incus image export`, relative to the topology file. Cannot be "
        "combined with `image`.",
    )
    rootfs: LocalPath | None = Field(
        None, description="The root file system of a split image, whose metadata is in `file`."
    )
    projects: list[ProjectName] = Field(
        default=["default"],
        min_length=1,
        max_length=MOST_ENTRIES,
        description="The projects in which the image is available.",
    )


def _short(value: Any) -> Any:
    return {"image": value} if isinstance(value, str) else value


Image = Annotated[ImageSection, BeforeValidator(_short, json_schema_input_type=str | ImageSection)]
