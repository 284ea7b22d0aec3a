"""The topology's destinations, their credentials, the choice of guests, and what the owner sees of a backup."""

from pathlib import Path

import pyrage
import pytest

from meshctl.agent.backup_state import BackupState
from meshctl.backup.incus.catalog import Item
from meshctl.backup.repository.access import access_for
from meshctl.backup.repository.progress import Progress
from meshctl.backup.selection import Selection
from meshctl.errors import MeshctlError, UsageError
from meshctl.roles.timers.status import outdated
from meshctl.topology import load
from meshctl.topology.lint.files import named_file

TRIANGLE = (Path(__file__).parents[3] / "topologies/triangle.yaml").read_text()
S3 = "restic:s3:https://s3.example.net/home"


def topology(tmp_path, text):
    recipient = pyrage.x25519.Identity.generate().to_public()
    (tmp_path / "my.yaml").write_text(f"{TRIANGLE}secrets: {{age_recipients: [{recipient}]}}\n{text}\n")
    return load(tmp_path / "my.yaml")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("backup: {to: /mnt/nas, keep: {months: 12}}", "this needs a repository"),
        ("backup: {to: /mnt/nas, exclude: [web]}", "this needs a repository"),
        ("backups: {nas: {to: /mnt/nas}}", "write `to: restic:/mnt/nas`"),
        ("backups: {a: {to: 'restic:/mnt/a'}, b: {to: 'restic:/mnt/a/'}}", "is named twice"),
        ("backups: {a: {to: 'restic:rclone:nas:a'}}", "add `rclone_config"),
        ("backup: {to: 'restic:/mnt/a', volumes: false}", "always has the volumes"),
        ("backup: {to: 'restic:/mnt/a', limit: 40}", "a rate like 40Mbit"),
        ("backup: {to: 'restic:nas'}", "restic:/mnt/nas/home"),
    ],
)
def test_a_wrong_destination_is_explained(tmp_path, text, message):
    with pytest.raises(MeshctlError, match=message):
        topology(tmp_path, text)


def test_a_scheduled_archive_holds_the_guests_by_default(tmp_path):
    assert topology(tmp_path, "backup: {to: /mnt/nas}").backup.volumes


def test_credentials_are_read_as_windows_saves_them(tmp_path):
    (tmp_path / "login").write_text(
        '# S3\r\nexport AWS_ACCESS_KEY_ID="id"\r\nAWS_SECRET_ACCESS_KEY = a=b \r\n', "utf-8-sig"
    )
    access = access_for(f"{S3}/", topology(tmp_path, f"backups: {{far: {{to: '{S3}', secret: login, limit: 40Mbit}}}}"))
    assert (access.variables, access.limit) == ({"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "a=b"}, 5_000_000)


@pytest.mark.parametrize("destination", [S3, "restic:rest:https://me:hunter2@nas/home"])
def test_a_misplaced_password_is_refused_but_not_shown(tmp_path, destination):
    (tmp_path / "login").write_text("hunter2\n")
    with pytest.raises(UsageError) as error:
        access_for(destination, topology(tmp_path, f"backup: {{to: '{S3}', secret: login}}"))
    assert "hunter2" not in error.value.message + error.value.advice


def instance(name, *volumes):
    devices = {one: {"pool": "remote", "source": one} for one in volumes}
    return Item("instance", "default", "instances", name, {"expanded_devices": devices})


@pytest.mark.parametrize(
    ("selection", "expected"),
    [
        (Selection(), "web+own+shared db+shared own shared loose"),
        (Selection(only=["default/db"], exclude=["db"]), "db+shared shared"),
        (Selection(only=["own"]), "own"),
        (Selection(exclude=["web"]), "db+shared shared loose"),
        (Selection(exclude=["shared", "loose"]), "web+own db own"),
    ],
)
def test_volumes_follow_their_instances(selection, expected):
    volumes = [
        Item("volume", "default", "storage-pools/remote/volumes/custom", one, {}) for one in ("own", "shared", "loose")
    ]
    guests = selection.guests([*volumes, instance("web", "own", "shared"), instance("db", "shared")])
    assert " ".join("+".join(one.name for one in own) for own in guests.values()) == expected


def test_progress_has_the_bytes_the_rate_and_the_time_left():
    shown, now = [], 1
    progress = Progress(shown.append, lambda: now, {"waiting": 1 << 30})
    listen, now = progress.listener("running"), 101
    listen({"done": 500 << 20, "total": 1 << 30})
    assert shown == ["500 MiB of 2 GiB at 5 MiB/s, about 5 min left"]


def test_a_backup_is_too_old_a_day_after_the_next_was_due(tmp_path):
    loaded = topology(tmp_path, "backups: {a: {to: 'restic:/mnt/a'}, b: {to: 'restic:/mnt/b', every: sunday}}")
    state = BackupState({"web": 9 * 86400, "db": 7 * 86400, "old": 86400})
    found = outdated(loaded, dict.fromkeys(loaded.timers, state), 10 * 86400)
    assert [one.evidence.partition("last ")[2] for one in found] == ["2 days of db, old", "8 days of old"]


def test_a_guest_has_no_backup_until_an_attempt_has_succeeded():
    state = BackupState({"web": 1, "db": 2}, never_saved=["db"])
    assert (state.saved, state.without_backup({"web", "db", "new"})) == ({"web": 1}, ["db", "new"])


def test_only_the_secret_files_of_a_destination_must_be_private(tmp_path):
    for name in ("login", "ca.pem", "id", "known_hosts"):
        (tmp_path / name).touch()
        (tmp_path / name).chmod(0o644)
    text = f"""backups:
  far: {{to: '{S3}', secret: login, ca_certificate: ca.pem}}
  nas: {{to: 'restic:sftp:me@nas:/home', ssh_key: id, known_hosts: known_hosts}}"""
    found = [where for where, _message in named_file(topology(tmp_path, text))]
    assert found == [("backups", "far", "secret"), ("backups", "nas", "ssh_key")]
