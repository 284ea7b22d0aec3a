"""The example topologies as data, from which the fuzzers start."""

from pathlib import Path

from meshctl.topology.positions import parse

ROOT = Path(__file__).resolve().parents[2]
FILES = {path.stem: path.read_bytes() for path in sorted((ROOT / "topologies").glob("*.yaml"))}
FULL = b"""
ssh: {user: admin, port: 2222, identity: ~/.ssh/id_ed25519, connect_timeout: 5}
ospf: {area: 0.0.0.1, hello: 2, dead: 8, redistribute: [10.158.0.0/24]}
bfd: {interval: 100}
ovn: {northbound_port: 16641}
ceph: {pool: vms, replicas: 2, osd_memory_target: 1073741824}
incus: {port: 9443, network: net, network_address: 10.99.0.1/24}
smoke: {image: "images:alpine/3.20"}
secrets: {age_recipients: [age1kalxstl4c3jzwgpk447f50wh2g0vmr96gjlvwqlw833jgf5cp5hqj5lzpk]}
packages: {extra: [htop], install: false}
timeouts: {gate: 60.5}
"""
ALL = {**FILES, "full": FILES["triangle"] + FULL}
DOCUMENTS = {name: parse(text.decode()).data for name, text in ALL.items()}
