"""Units are read without systemctl, and look as they do through it."""

import pytest

from meshctl.host.batch import PERL, Answer, Question, Reader, script
from meshctl.host.merging import SHOW_UNITS
from meshctl.services.units import Unit, parse
from tests.lab.conftest import Lab

pytestmark = pytest.mark.lab

ODD = r"""
cd /run/systemd/system
printf '[Unit]\nDescription=Job\n[Service]\nType=oneshot\nExecStart=sleep 600\n' >odd@.service
printf '[Unit]\nAfter=odd@slow.service\n[Service]\nExecStart=true\n[Install]\nWantedBy=odd.target\n' >odd-next.service
ln -s /dev/null odd-masked.service
systemctl daemon-reload
systemctl start --no-block odd@slow.service odd-next.service
echo >>odd@.service
"""
GONE = "systemctl stop 'odd*'; rm /run/systemd/system/odd*; systemctl reset-failed 'odd*'; systemctl daemon-reload"


def in_a_batch(lab: Lab, *names: str, path: str = "$PATH") -> Answer:
    answers: dict[int, Answer] = {}
    asked = script([Question((*SHOW_UNITS, *names), 60)])
    Reader(answers.__setitem__).feed(lab.ssh("node1", f"PATH={path} /usr/bin/{' '.join(PERL)}", given=asked).encode())
    return answers[0]


def test_units_of_all_kinds(empty_lab: Lab) -> None:
    names = [
        "odd@*",
        "odd-next.service",
        "odd-masked.service",
        "odd-none.timer",
        "none*",
        "sshd.service",
        "dbus.socket",
    ]
    empty_lab.ssh("node1", "sh -e", given=ODD)
    try:
        real = parse(empty_lab.ssh("node1", *SHOW_UNITS, *(f"'{name}'" for name in names)))
        assert parse(in_a_batch(empty_lab, *names, path="/none").stdout.decode()) == real
    finally:
        empty_lab.ssh("node1", GONE)
    assert real["odd@slow.service"] == Unit("odd@slow.service", "activating", stale=True)
    assert real["odd-next.service"] == Unit("odd-next.service", "activating", disabled=True)
    assert real["odd-masked.service"].masked


@pytest.mark.parametrize("name", ["ssh", "odd@.service", "a b.service"])
def test_what_is_not_plain_is_left_to_systemctl(empty_lab: Lab, name: str) -> None:
    assert in_a_batch(empty_lab, name, path="/none").stderr == b"systemctl: not found\n"
