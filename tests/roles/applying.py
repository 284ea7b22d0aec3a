"""Apply a single role to fake hosts."""


async def apply_role(role_class, cluster):
    """Prepare a new instance of the role, apply it to one host after the other, and return it."""
    role = role_class(cluster.topology)
    await role.prepare(cluster)
    for node in cluster.topology.nodes:
        await role.apply(node, cluster.host(node), cluster)
    return role


async def changes_of_next_run(role_class, cluster):
    """Apply the role again, and return the commands that this run has run and the paths that it has written."""
    hosts = cluster.hosts.values()
    for host in hosts:
        host.ran.clear()
        host.written.clear()
    await apply_role(role_class, cluster)
    return [line for host in hosts for line in [*host.ran, *host.written]]
