"""The queries that the figures and the graphs of the status page share, so that both show the same thing."""

HOST_THREADS = 'count by (host) (node_cpu_seconds_total{mode="idle"})'
HOST_MEMORY_SIZE = "max by (host) (node_memory_MemTotal_bytes)"
HOST_MEMORY = "max by (host) (node_memory_MemTotal_bytes - node_memory_MemAvailable_bytes)"
INSTANCE_MEMORY = (
    "max by (project, name) (incus_memory_MemTotal_bytes - incus_memory_MemAvailable_bytes >= 0"
    " or incus_memory_MemTotal_bytes and incus_memory_MemAvailable_bytes > 2 ^ 63)"
)
"""The query for the memory that each instance uses.

The difference is -1 for a container whose host lacks the memory controller. If a virtual machine has no agent and QEMU
uses more than its limit, the available memory of Incus 6.0.4 wraps around.
"""

_BUSY = 'mode!~"idle|iowait|steal"'
_IDLE_TIME_OF_MACHINES = 'incus_cpu_seconds_total{type="virtual-machine", mode="idle"}'


def host_cpu(period: str) -> str:
    """Return the query for the number of CPU threads that each host has kept busy during a period such as `5m`."""
    return f"sum by (host) (rate(node_cpu_seconds_total{{{_BUSY}}}[{period}]))"


def instance_cpu(period: str) -> str:
    """Return the query for the number of CPU threads that each instance has kept busy during a period.

    A virtual machine without the agent has no figure. Incus reports no idle time for it, and leaves the guest's own
    time out of its CPU time, so that a busy machine would look idle.
    """
    without_agent = f"max by (project, name) (min_over_time({_IDLE_TIME_OF_MACHINES}[{period}])) == 0"
    threads = per_instance(f"rate(incus_cpu_seconds_total{{{_BUSY}}}[{period}])")
    return f"({threads} unless {without_agent})"


def per_instance(query: str) -> str:
    """Add up the series of each instance. One that has just moved has series from two hosts, of which one counts."""
    return f"max by (project, name) (sum by (host, project, name) ({query}))"
