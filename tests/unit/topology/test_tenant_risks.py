"""The settings that let a tenant or a stranger in are risks."""

import shutil

import pytest

from meshctl.topology import load
from meshctl.topology.present_risks import unaccepted_risks
from tests.unit.topology.lint_cases import TOPOLOGIES, TRIANGLE


def risks(incus, tmp_path):
    (tmp_path / "t.yaml").write_text(f"{TRIANGLE}incus: {{{incus}}}\n")
    return [risk.name for risk in unaccepted_risks(load(tmp_path / "t.yaml"))]


@pytest.mark.parametrize("sample", sorted(TOPOLOGIES.glob("*.crt")), ids=lambda file: file.name)
def test_every_sample_certificate_is_a_risk_under_any_name(sample, tmp_path):
    shutil.copy(sample, tmp_path / "mine.crt")
    assert risks("certificates: {me: {certificate: mine.crt}}", tmp_path) == ["sample-certificate"]


@pytest.mark.parametrize("allowance", ["containers.privilege", "devices.proxy", "devices.unix-char"])
def test_a_way_to_the_host_is_a_risk(allowance, tmp_path):
    assert risks(f"projects: {{shop: {{pools: [remote], allow: [{allowance}]}}}}", tmp_path) == ["project-on-host"]


@pytest.mark.parametrize(
    ("instances", "expected"), [("web: {networks: {eth0: own}}", ["project-shares-network"]), ("", [])]
)
def test_a_network_with_the_owners_instance_is_shared_despite_its_acl(instances, expected, tmp_path):
    sections = "acls: {web: {}}, networks: {own: {acls: [web]}}, projects: {shop: {pools: [remote], networks: [own]}}"
    assert risks(f"{sections}, instances: {{{instances}}}", tmp_path) == expected


@pytest.mark.parametrize(
    ("incus", "name"),
    [
        ("images: {debian: {image: debian/13, server: 'http://192.0.2.9'}}", "image-unencrypted"),
        ("users: {ben: {projects: [default]}}", "project-on-host"),
        ("config: {cluster.healing_threshold: 30}", "incus-moves-instances"),
        ("authorization: certificates, oidc: {issuer: 'https://a.example', client: b}", "oidc-without-scriptlet"),
        ("acls: {web: {}}, networks: {home: {type: lan, config: {security.acls: web}}}", "acl-option"),
        ("acls: {web: {ingress: [{action: drop, source: '@internal'}]}}", "acl-source"),
        ("acls: {a: {egress: [{action: allow, destination: '::/0'}]}}, networks: {own: {acls: [a]}}", "acl-egress"),
    ],
)
def test_a_setting_without_a_safe_value_is_a_risk(incus, name, tmp_path):
    assert risks(incus, tmp_path) == [name]
