"""The web interface is installed, and Chromium logs in with the files of `access --browser`.

The interface is a stand-in, unless MESHCTL_TEST_UI names a directory with a build of the real one.
"""

import json
import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from meshctl.roles.incus_ui.files import SCRIPT
from tests.lab.conftest import ROOT, running_lab
from tests.lab.guests import launch_containers
from tests.lab.instances.entries import CLUSTER, pids

pytestmark = [pytest.mark.lab, pytest.mark.long]

STAND_IN = "<body><script>fetch('/1.0/instances').then(r => r.text()).then(t => document.body.innerText = t)</script>"
CONTROL = "Package: incus-ui-canonical\nVersion: 1\nArchitecture: all\nDepends: incus\nDescription: web interface\n"
REPOSITORY = """set -e; export GNUPGHOME=$(mktemp -d); trap 'gpgconf --kill all; rm -r $GNUPGHOME' EXIT
gpg -q --batch --passphrase '' --quick-generate-key test ed25519; gpg -a --export >key.asc
lists=dists/trixie/main/binary-$(dpkg --print-architecture); mkdir -p $lists; apt-ftparchive packages . >$lists/Packages
apt-ftparchive -o APT::FTPArchive::Release::Codename=trixie release dists/trixie >Release
gpg -q --clearsign <Release >dists/trixie/InRelease; tar -cf repository.tar dists key.asc ui.deb
gpg -k --with-colons | awk -F: '$1 == "fpr" { printf $10 }'"""


def run(*argv, **options):
    return subprocess.run(argv, stdout=subprocess.PIPE, text=True, check=True, timeout=300, **options).stdout


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    directory = tmp_path_factory.mktemp("ui")
    for name, content in {"DEBIAN/control": CONTROL, "opt/incus/ui/index.html": STAND_IN}.items():
        (directory / "package" / name).parent.mkdir(parents=True)
        (directory / "package" / name).write_text(content)
    if real := os.environ.get("MESHCTL_TEST_UI"):
        shutil.copytree(real, directory / "package/opt/incus/ui", dirs_exist_ok=True)
    run("dpkg-deb", "-z1", "--build", "package", "ui.deb", cwd=directory)
    (directory / "my.yaml").write_text(f"{CLUSTER}  web_ui: false\n")
    yield from running_lab(f"ui{os.getpid()}", topology=str(directory / "my.yaml"))


def bootstrap(lab, value):
    Path(lab.topology).write_text(f"{CLUSTER}  web_ui: {value}\n")
    return lab.bootstrap()


def page(lab, home, url):
    """Return the page as Chromium shows it. The preference chooses the certificate in place of the user."""
    choice = {"auto_select_certificate": {"*,*": {"setting": {"filters": [{}]}}}}
    (home / "Default").mkdir(exist_ok=True)
    (home / "Default/Preferences").write_text(json.dumps({"profile": {"content_settings": {"exceptions": choice}}}))
    options = ("--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking", "--no-first-run")
    options += ("--ignore-certificate-errors", "--virtual-time-budget=8000", "--window-size=1400,700")
    options += (f"--user-data-dir={home}", f"--screenshot={home}/page.png", "--dump-dom")
    environment = {"HOME": str(home), "PATH": os.environ["PATH"]}
    argv = ("ip", "netns", "exec", f"mesh.{lab.name}", "chromium", *options, url)
    return run(*argv, env=environment, stderr=subprocess.DEVNULL)


def test_instances_keep_running_during_the_installation(lab):
    bootstrap(lab, "false")
    assert "web_ui: true" in lab.call("access", lab.topology, "--browser").stderr
    launch_containers(lab, shown1="-s local")
    before = pids(lab)
    assert bootstrap(lab, "ui.deb")["access"]["web"] == "https://172.31.26.11:8443/ui/"
    assert (pids(lab), lab.bootstrap()["changed"]) == (before, 0)


@pytest.mark.needs("chromium", "pk12util")
def test_a_browser_logs_in_until_it_is_revoked(lab, tmp_path):
    command = (sys.executable, "-m", "meshctl", f"--lab={lab.name}", "access", lab.topology, "--browser")
    print(run(*command, cwd=tmp_path, env=os.environ | {"PYTHONPATH": str(ROOT)}))
    (store := tmp_path / ".pki/nssdb").mkdir(parents=True)
    run("certutil", "-N", "--empty-password", "-d", f"sql:{store}")
    run("pk12util", "-d", f"sql:{store}", "-i", "entries-browser.pfx", "-w", "entries-browser.password", cwd=tmp_path)
    for address in ("172.31.26.11", "172.31.26.12"):
        assert "shown1" in page(lab, tmp_path, f"https://{address}:8443/ui/")
    (tmp_path / "page.png").rename(tmp_path / "logged-in.png")
    lab.ok("access", lab.topology, "--revoke", "browser")
    assert "shown1" not in page(lab, tmp_path, "https://172.31.26.11:8443/ui/")


def test_a_repository_is_used_only_with_the_expected_key(lab):
    fingerprint = run("sh", "-c", REPOSITORY, cwd=Path(lab.topology).parent)
    archive = Path(lab.topology).with_name("repository.tar").read_bytes()
    lab.ssh("node1", "mkdir -p /srv/ui && tar -x -C /srv/ui", given=archive)
    install = shlex.join(["sh", "-c", SCRIPT, "sh", "/opt/test", "upstream", "copy:/srv/ui", "copy:/srv/ui/key.asc"])
    lab.ssh("node1", f"! {install} {'A' * 40} && ! test -e /opt/test")
    lab.ssh("node1", f"{install} {fingerprint} && cmp /opt/test/index.html /opt/incus/ui/index.html")
    assert lab.ssh("node1", "apt-cache policy incus-ui-canonical") == ""


def test_deleting_the_key_removes_the_interface(lab):
    assert bootstrap(lab, "false")["access"]["web"] is None
    lab.ssh("node2", "! test -e /opt/incus/ui && ! systemctl cat incus | grep INCUS_UI")
