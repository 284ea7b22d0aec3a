"""Container images of Debian with systemd and cloud-init. The lab cannot download the public one.

Like that one, they get their cloud-init data from templates.
"""

import yaml

from tests.lab.guest_images import cached_image

_PACKAGES = ("systemd-sysv", "udev", "dbus", "iproute2", "cloud-init", "netplan.io", "busybox-static", "iptables")
_REPOSITORY = """export APT_CONFIG="$MMDEBSTRAP_APT_CONFIG" && mkdir "$1/srv/packages" && cd "$1/srv/packages" &&
apt-get -qyd -o Dir::Cache::archives="$PWD" install docker.io docker-cli && apt-ftparchive packages . >Packages"""
_ASSEMBLE = """set -eu
rm -rf rootfs/etc/apt/sources.list.d/* rootfs/etc/apt/apt.conf.d/99mmdebstrap rootfs/etc/hostname
rm -rf rootfs/dev/* rootfs/usr/share/locale rootfs/usr/share/doc rootfs/usr/share/man
{own_steps}
echo 'datasource_list: [NoCloud]' >rootfs/etc/cloud/cloud.cfg.d/50-lab.cfg
echo force-unsafe-io >rootfs/etc/dpkg/dpkg.cfg.d/50-lab
chroot rootfs systemctl -q enable systemd-networkd.service
tar -cf image.tar metadata.yaml templates rootfs
"""
_OFFLINE = """: >rootfs/etc/resolv.conf
echo 'deb [trusted=yes] file:/srv/packages ./' >rootfs/etc/apt/sources.list"""
_RESOLVED = """ln -sf ../run/systemd/resolve/stub-resolv.conf rootfs/etc/resolv.conf
: >rootfs/etc/apt/sources.list"""
_TEMPLATES = {
    "meta-data": "instance-id: {{ instance.name }}\nlocal-hostname: {{ instance.name }}\n",
    "user-data": '{{ config_get("cloud-init.user-data", "#cloud-config") }}\n',
    "network-config": '{{ config_get("cloud-init.network-config", "{version: 2, ethernets: {eth0: {dhcp4: on}}}") }}\n',
}


def _cloud_image(name, packages, hook, own_steps):
    seed = "/var/lib/cloud/seed/nocloud-net"
    templates = {f"{seed}/{file}": {"when": ["create", "copy"], "template": file} for file in _TEMPLATES}
    files = {f"templates/{file}": text for file, text in _TEMPLATES.items()}
    files["metadata.yaml"] = yaml.safe_dump({"architecture": "x86_64", "creation_date": 1, "templates": templates})
    return cached_image(name, packages, hook, _ASSEMBLE.format(own_steps=own_steps), files)


def debian_image():
    """Return the path of an image that has Docker's packages in a repository on its own disk."""
    return _cloud_image("debian", _PACKAGES, _REPOSITORY, _OFFLINE)


def debian_image_with_resolver():
    """Return the path of a smaller image, which resolves names with systemd-resolved."""
    return _cloud_image("debian-resolver", (*_PACKAGES, "systemd-resolved"), "true", _RESOLVED)
