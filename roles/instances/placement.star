# Incus runs this to choose the host of an instance. It applies the rules of meshctl/agent/instances/placement.py.
MIB = 1024 * 1024

def size(text, total):
    if text.endswith("%") and text[:-1].isdigit():
        return total * int(text[:-1]) // 100
    number = text.rstrip("kKMGTPEiB ")
    unit = text[len(number):].strip().upper()
    result = int(number) if number.isdigit() else 0
    for _ in range("KMGTPE".find(unit[0]) + 1 if unit else 0):
        result *= 1024 if "I" in unit else 1000
    return result

def published(member):
    pairs = [word.rpartition("=") for word in member.config.get("user.meshctl.host", "").split()]
    return {name: int(value) for name, _, value in pairs if value.isdigit()}

def needs(instance, host):
    limit = size(instance.expanded_config.get("limits.memory", ""), host["total"])
    if instance.type == "virtual-machine":
        return limit or 1024 * MIB
    directory = instance.name if instance.project == "default" else instance.project + "_" + instance.name
    return host.get("used:" + directory, limit or 64 * MIB)

def instance_placement(request, candidate_members):
    # Incus offers a member with scheduler.instance=manual only if it is the explicit target.
    for member in candidate_members:
        if len(candidate_members) == 1 and member.config.get("user.meshctl.instances") == "false":
            fail(member.server_name + " runs no instances (`witness` or `instances: false` in the topology); choose another host")
    hosts = {member.server_name: published(member) for member in candidate_members}
    if len(hosts) < 2 or not all(["total" in host and "reserved" in host for host in hosts.values()]):
        return
    name = request.project + "/" + request.name
    avoided = [other for group in APART if name in group for other in group]
    free = {member: host["total"] - host["reserved"] for member, host in hosts.items()}
    neighbours = {member: 0 for member in hosts}
    source = ""
    for instance in get_instances():
        other, member = instance.project + "/" + instance.name, instance.location
        if other == name:
            source = member
        elif member in hosts:
            neighbours[member] += 1 if other in avoided else 0
            if instance.config.get("volatile.last_state.power") != "STOPPED":
                free[member] -= needs(instance, hosts[member])
    is_vm = request.type == "virtual-machine"
    limit = request.config.get("limits.memory", "1GiB" if is_vm else "")

    def rank(member):
        unable = is_vm and hosts[member].get("vms") == 0
        return (member == source, unable, size(limit, hosts[member]["total"]) > free[member], neighbours[member], -free[member])

    best = sorted(hosts.keys(), key = rank)[0]
    if neighbours[best]:
        log_warn("meshctl places ", name, " on ", best, " beside an instance that it should avoid: no other host can take it")
    set_target(best)
