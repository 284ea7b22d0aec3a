"""Run the simulated cluster, and judge whether it has settled as docs/explanation/healing.md promises."""

from contextlib import contextmanager

from meshctl.agent.healing import facts
from meshctl.agent.instances import marks
from tests.fakes.healing_cluster import Cluster

PATIENCE = 3000
"""The seconds in which the cluster must settle. A return that has failed three times waits 1920 s."""
STEADY = 3
"""The number of checks, 20 s apart, in which the cluster must be found settled."""


@contextmanager
def simulation(heading="Events:"):
    """Yield a new cluster, and add its events to any error."""
    cluster = Cluster()
    try:
        yield cluster
    except Exception as error:
        error.add_note("\n".join([heading, *cluster.events]))
        raise
    finally:
        cluster.scheduler.close()
        cluster.database.close()


def assert_settles(cluster):
    steady = 0
    for _ in range(PATIENCE // 20):
        cluster.scheduler.run(20)
        steady = 0 if (left := problems(cluster)) else steady + 1
        if steady == STEADY:
            return
    raise AssertionError(f"the cluster did not settle: {'; '.join(left)}")


def problems(cluster):
    hosts = (_host_problem(cluster, host) for host in cluster.hosts.values() if cluster.awake(host))
    instances = (_instance_problem(cluster, name) for name in [*cluster.should_run, "stopped"])
    return [problem for problem in (*hosts, *instances) if problem]


def _flaps(cluster, host):
    return cluster.evacuated(host) and facts.storage(cluster).record(host.name).flaps


def _serves(cluster, host):
    return cluster.awake(host) and not cluster.evacuated(host)


def _host_problem(cluster, host):
    """Return what is wrong with a host that has power. Only a host without power may still be fenced."""
    if cluster.fenced(host):
        return f"{host.name} is still fenced"
    if silenced := [name for name, copy in host.copies.items() if copy.silenced]:
        return f"{silenced} are still silenced on {host.name}"
    state, reason = host.process.agent.report
    if state != ("flapping" if _flaps(cluster, host) else "watching"):
        return f"the agent of {host.name} is {state} ({host.process.failure or reason})"
    return f"{host.name} is still evacuated" if cluster.evacuated(host) and state != "flapping" else ""


def _instance_problem(cluster, name):
    running = [host.name for host in cluster.hosts.values() if cluster.runs(host, name)]
    expected = [cluster.host_of(name).name] if name in cluster.should_run else []
    if running == expected or (not running and _may_stay_down(cluster, name)):
        return ""
    return f"{name} runs on {running} instead of {expected}, with the mark {cluster.setting(name, marks.START)}"


def _may_stay_down(cluster, name):
    """Return whether the manual says that an instance waits for its host or for an operator."""
    host = cluster.host_of(name)
    if cluster.setting(name, marks.START) == marks.FAILED and cluster.id_of(name) in cluster.given_up:
        return True  # The returning host makes the last attempt, and `doctor` reports its failure.
    if cluster.awake(host):
        return _flaps(cluster, host)
    return name == "pinned" or not any(_serves(cluster, other) for other in cluster.hosts.values())
