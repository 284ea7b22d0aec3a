"""The `access --s3` option, which prints the configuration for an S3 client."""

import shlex
from dataclasses import asdict

import click

from meshctl.cli.options import Options
from meshctl.cli.view.output import emit_json
from meshctl.contract.cluster import Cluster
from meshctl.operations.connection import connect_for_job
from meshctl.roles.ceph_gateway.credentials import credentials
from meshctl.topology import Topology

CA_FILE = "s3-ca.pem"
"""The file in the state directory that has the CA's certificate without its key."""


async def show(options: Options, topology: Topology, user: str) -> None:
    """Print a section for rclone.conf, or the same values as JSON."""
    state = options.state(topology)
    state.ensure()
    async with connect_for_job(topology, options, state, accept_new=False, some=True) as hosts:
        found = await credentials(Cluster(topology, hosts, state), user)
    if options.json:
        emit_json("access-s3", asdict(found))
        return
    if found.ca:
        state.write_secret(CA_FILE, found.ca.encode())
        click.echo(f"# rclone --ca-cert {shlex.quote(str(state.path / CA_FILE))} lsd {topology.cluster}:")
    click.echo(f"[{topology.cluster}]\ntype = s3\nprovider = Ceph\nendpoint = {found.endpoint}")
    click.echo(f"access_key_id = {found.access_key}\nsecret_access_key = {found.secret_key}")
