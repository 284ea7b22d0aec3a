"""A bootstrap deletes only the certificates and network entries that meshctl created and the topology has lost."""

import base64
import hashlib
import json
from pathlib import Path

import pytest

from meshctl.roles.incus_network.deleted import delete_entries
from meshctl.roles.incus_projects.deleted import revoke_certificates
from meshctl.roles.incus_projects.tenants import Tenants
from meshctl.roles.incus_projects.wanted import BY_MESHCTL
from meshctl.topology import loads
from tests.clusters import cluster_of

TRIANGLE = (Path(__file__).parents[2] / "topologies/triangle.yaml").read_text()
FORWARD = "/1.0/networks/web/forwards/203.0.113.50"
WITH_FORWARD = {"networks": {"web": {"address": "10.20.1.1/24", "forwards": {"203.0.113.50": "10.20.1.2"}}}}
SAMPLE = (Path(__file__).parents[2] / "topologies/anna.crt").read_text()
FINGERPRINT = hashlib.sha256(base64.b64decode("".join(SAMPLE.split("-----")[2].split()))).hexdigest()


def edited(before, after, notes):
    """Return a cluster whose section `incus` has changed."""
    old, new = (loads(f"{TRIANGLE}incus: {json.dumps(section)}", Path("my.yaml")) for section in (before, after))
    cluster = cluster_of(new, earlier=(old,), note=notes.append)
    cluster.leader.on("incus query --wait *").on("incus query /*", status=1, stderr="Not Found")
    return cluster


@pytest.mark.parametrize(
    ("after", "entry", "deleted", "note_count"),
    [
        ({}, {"config": {"user.meshctl": "true"}}, [FORWARD], 0),
        ({}, {"config": None}, [], 1),
        ({}, {"config": {}}, [], 1),
        ({}, None, [], 0),
        (WITH_FORWARD, {"config": {"user.meshctl": "true"}}, [], 0),
    ],
    ids=["deleted", "the owner's", "the owner's, with an empty config", "already gone", "still wanted"],
)
async def test_a_forward_is_deleted(after, entry, deleted, note_count):
    notes = []
    cluster = edited(WITH_FORWARD, after, notes)
    if entry:
        cluster.leader.on(f"incus query {FORWARD}", json.dumps(entry))
    assert (await delete_entries(cluster.leader, cluster), len(notes)) == (deleted, note_count)
    assert cluster.leader.ran == [f"incus query --wait -X DELETE {path}" for path in deleted]


def certificates(name, kind="client"):
    return {"certificates": {name: {"certificate": SAMPLE, "type": kind}}}


@pytest.mark.parametrize(
    ("after", "changes", "is_revoked", "note_count"),
    [
        ({}, {}, True, 0),
        (certificates("anna", "metrics"), {}, True, 0),
        (certificates("anna"), {}, False, 0),
        (certificates("renamed"), {}, False, 0),
        (certificates("anna"), {"fingerprint": "0" * 64}, False, 0),
        ({}, {"name": "of-the-owner"}, False, 0),
        ({}, {"description": "added by hand"}, False, 1),
    ],
    ids=["deleted", "another type", "unchanged", "renamed", "to be replaced", "never listed", "the owner's"],
)
async def test_a_certificate_is_revoked(after, changes, is_revoked, note_count):
    notes = []
    cluster = edited(certificates("anna"), after, notes)
    trusted = {"name": "anna", "type": "client", "fingerprint": FINGERPRINT, "description": BY_MESHCTL} | changes
    there = Tenants(frozenset(), {}, {}, (trusted,), {}, "7.0.2", frozenset())
    left = await revoke_certificates(cluster.leader, cluster, there)
    deletions = [f"incus query --wait -X DELETE /1.0/certificates/{FINGERPRINT}"] if is_revoked else []
    assert (cluster.leader.ran, trusted not in left.certificates, len(notes)) == (deletions, is_revoked, note_count)
    assert all(note.endswith(f"remove {FINGERPRINT[:12]}` removes it") for note in notes)


async def test_a_certificate_that_stays_does_not_hide_one_that_is_revoked():
    cluster = edited(certificates("anna"), certificates("renamed"), [])
    staying = {"name": "anna", "type": "client", "fingerprint": FINGERPRINT, "description": BY_MESHCTL}
    there = Tenants(frozenset(), {}, {}, (staying, staying | {"fingerprint": "0" * 64}), {}, "7.0.2", frozenset())
    assert (await revoke_certificates(cluster.leader, cluster, there)).certificates == (staying,)
