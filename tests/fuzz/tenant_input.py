"""The instances that a restricted client can create, with the keys, values and names that Incus 6.0 or 7.0 accepts.

The syntax follows internal/instance/config.go and shared/validate/validate.go. A restricted project may set every
`user.*` key, but few volatile keys (`checkRestrictionsOnVolatileConfig` in internal/server/project/permissions.go).
"""

from dataclasses import dataclass, field

from hypothesis import strategies as st

from meshctl.agent.instances import marks

MEMBERS = ("node1", "node2", "node3")
LARGEST = (1 << 63) - 1


@dataclass
class Guest:
    """An instance of the tenant, or `count` equal ones. `state` is what it really does, whatever its keys say."""

    name: str = "guest"
    member: str = "node3"
    state: str = "running"
    is_vm: bool = False
    config: dict[str, str] = field(default_factory=dict)
    count: int = 1
    start_hangs: bool = False
    backup: str = ""


def _digits(lowest):
    numbers = st.sampled_from([1, 2, 3, 16, 100, 1200, LARGEST]) | st.integers(lowest, LARGEST)
    return st.builds("{}{}".format, st.sampled_from(["", "", "0", "0" * 5000]), numbers)


_TEXT = st.text(st.characters(codec="utf-8"), max_size=20)
_NUMBER = st.builds("{}{}".format, st.sampled_from(["", "", "+", "-"]), _digits(0))
_BOOLEAN = st.sampled_from(["true", "False", "YES", "no", "1", "0", "on", "off"])
_MEMORY = st.builds("{}{}".format, _digits(1), st.sampled_from(["GiB", "GiB", "", " bytes", "kB", "EiB", "%"]))
_CPUS = st.one_of(
    _digits(1),
    st.builds("{}-{}".format, _digits(0), _digits(0)),
    st.builds("sockets={}, cores={}".format, _digits(1), _digits(1)),
)
_CRASHES = st.builds("{} {} 0 {}".format, st.sampled_from(["waiting", "given-up"]), st.integers(1, 30), _digits(0))
_MODES = ("auto", "migrate", "live-migrate", "refresh-migrate", "stop", "stateful-stop", "force-stop")

_CONFIG = st.fixed_dictionaries(
    {
        "boot.autostart.priority": _NUMBER | st.just(""),
        "boot.autostart.delay": _NUMBER | st.just(""),
        "limits.memory": _MEMORY | st.just(""),
        marks.POWER: st.sampled_from(["RUNNING", "RUNNING", "STOPPED"]) | _TEXT,
    },
    optional={
        "boot.autorestart": _BOOLEAN,
        "boot.autostart": _BOOLEAN | st.just("last-state"),
        "boot.stop.priority": _NUMBER,
        "cluster.evacuate": st.sampled_from(_MODES),
        "limits.cpu": _CPUS,
        "migration.stateful": _BOOLEAN,
        "volatile.eth0.hwaddr": _TEXT,
        "user.cluster.group": _TEXT,
        marks.MANAGED: _TEXT,
        marks.ENTRY: _TEXT,
        marks.ORIGIN: st.sampled_from(MEMBERS) | _TEXT,
        marks.START: st.sampled_from([marks.PENDING, marks.FAILED]) | _TEXT,
        marks.CRASHES: _CRASHES | _TEXT,
    },
)

GUESTS = st.builds(
    Guest,
    name=st.just("osd-node3-sdb") | st.from_regex(r"[a-zA-Z0-9][a-zA-Z0-9-]{0,50}", fullmatch=True),
    member=st.sampled_from(["node3", *MEMBERS]),
    state=st.sampled_from(["running", "stopped", "never started"]),
    is_vm=st.booleans(),
    config=_CONFIG,
    count=st.sampled_from([1, 1, 1, 2, 25]),
    start_hangs=st.booleans(),
    backup=st.just("") | _TEXT.filter(lambda name: "/" not in name),
)
