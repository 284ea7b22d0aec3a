"""Two weeks of made-up metrics in the OpenMetrics format, for what a lab cannot provide: a past, and sensors."""

import math

HOSTS = ("node1", "node2", "node3")
GIB, DAY = 1 << 30, 86400
MARKUP = "<img src=x onerror=alert(1)>"
INSTANCES = {("default", "web"): 0.3, ("default", "database"): 1.2, (MARKUP, "guest"): 0.1}
"""The threads that each instance keeps busy on average."""
CEPH_SIZE, CEPH_GROWTH_PER_DAY = 3000 * GIB, 30 * GIB


def sample_times(now):
    """Return a time for each minute of the last day and the next hour, and for every ten minutes before."""
    start = now - now % 600 - DAY - 600
    return [*range(start - 13 * DAY, start, 600), *range(start, now + 3600, 60)]


def _busy_seconds(threads, phase):
    """Return a counter whose rate swings around `threads` once a day."""
    return lambda time: threads * (time + 0.6 * DAY / math.tau * math.sin(math.tau * time / DAY + phase))


def _host_series(number, host, now):
    def ceph_share(time):  # One of three disks was out for a day.
        return 2 / 3 if 2 * DAY < now - time < 3 * DAY else 1

    own = f'host="{host}"'
    for cpu in range(4):
        yield "node_cpu_seconds_total", f'{own},cpu="{cpu}",mode="user"', _busy_seconds(0.1 * number, number)
        yield "node_cpu_seconds_total", f'{own},cpu="{cpu}",mode="idle"', lambda time: time / 2
    yield "node_memory_MemTotal_bytes", own, lambda _: 32 * GIB
    yield "node_memory_MemAvailable_bytes", own, lambda _: (32 - 6 * number) * GIB
    yield "node_hwmon_temp_celsius", f'{own},chip="coretemp",sensor="temp1"', lambda _: 40 + number
    yield "node_hwmon_fan_rpm", f'{own},chip="nct",sensor="fan1"', lambda _: 900 + 100 * number
    yield "node_hwmon_fan_rpm", f'{own},chip="nct",sensor="fan2"', lambda _: 0
    yield "node_network_transmit_bytes_total", f'{own},device="eth1"', _busy_seconds(1e6 * number, 0)
    yield "meshctl_link_up", f'{own},device="eth1",cable="cable {number}"', lambda _: 1
    yield "meshctl_write_seconds", own, lambda time: 0.004 + 0.001 * math.sin(time * number)
    yield "meshctl_osd_commit_seconds", f'{own},osd="osd.{number}"', lambda _: 0.002
    yield "meshctl_ceph_read_bytes_per_second", own, lambda _: 2e6
    yield "meshctl_ceph_written_bytes_per_second", own, lambda _: 5e6
    yield "meshctl_ceph_size_bytes", own, lambda time: CEPH_SIZE * ceph_share(time)
    yield (
        "meshctl_ceph_used_bytes",
        own,
        lambda time: (1200 * GIB + CEPH_GROWTH_PER_DAY * (time - now) / DAY) * ceph_share(time),
    )


def _instance_series(project, name, threads):
    kind = "virtual-machine" if name == "database" else "container"
    own = f'host="node1",project="{project}",name="{name}",type="{kind}"'
    yield "incus_cpu_seconds_total", f'{own},cpu="0",mode="user"', lambda time: threads * time
    yield "incus_cpu_seconds_total", f'{own},cpu="0",mode="idle"', lambda time: 0 if kind == "container" else time
    yield "incus_memory_MemTotal_bytes", own, lambda _: 4 * GIB
    yield "incus_memory_MemAvailable_bytes", own, lambda _: 2**64 - GIB if name == "database" else 3 * GIB
    yield "incus_filesystem_size_bytes", f'{own},mountpoint="/"', lambda _: 10 * GIB
    yield "incus_filesystem_avail_bytes", f'{own},mountpoint="/"', lambda _: 8 * GIB
    for metric in ("disk_read", "disk_written", "network_receive", "network_transmit"):
        yield f"incus_{metric}_bytes_total", f'{own},device="first"', _busy_seconds(1e5 * threads, 1)


def _series_without_agent():
    own = 'host="node1",project="default",name="desktop",type="virtual-machine",cpu="0"'
    yield "incus_cpu_seconds_total", f'{own},mode="user"', lambda time: 0.01 * time
    yield "incus_cpu_seconds_total", f'{own},mode="idle"', lambda _: 0


def open_metrics(now):
    series = [one for number, host in enumerate(HOSTS, 1) for one in _host_series(number, host, now)]
    series += [
        one for (project, name), threads in INSTANCES.items() for one in _instance_series(project, name, threads)
    ]
    series += _series_without_agent()
    lines = (
        f"{name}{{{labels}}} {value(time)} {time}\n" for name, labels, value in series for time in sample_times(now)
    )
    return "".join(lines) + "# EOF\n"
