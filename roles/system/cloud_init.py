"""Keep cloud-init from rewriting /etc/hostname and /etc/hosts at every boot.

User data overrides the files in cloud.cfg.d, and providers often set `manage_etc_hosts` there. The file that
$CLOUD_CFG names overrides user data (`ConfigMerger` in cloudinit/helpers.py).
"""

from meshctl.host.base import text
from meshctl.host.managed import HEADER

DIRECTORY = "/etc/cloud/cloud.cfg.d"
_SETTINGS = f"{DIRECTORY}/99-meshctl.cfg"
_FOR_ALL_ITS_UNITS = "/etc/systemd/system/cloud-.service.d/meshctl.conf"
FILES = {
    _SETTINGS: text("preserve_hostname: true\nmanage_etc_hosts: false\n"),
    _FOR_ALL_ITS_UNITS: text(f"# {HEADER}\n[Service]\nEnvironment=CLOUD_CFG={_SETTINGS}\n"),
}
