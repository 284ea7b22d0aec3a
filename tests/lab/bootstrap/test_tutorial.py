"""The commands of the two tutorials are run as printed, from a pipx installation. `pytest -s` shows their output.

A comment before a code block says where it runs. `<!-- replaced by: NAME -->` stands for the blocks that have the
comment NAME on the lab's page.
"""

import re
import shlex

import pytest

from tests.installation import ROOT, install_with_pipx
from tests.lab.conftest import Lab
from tests.lab.guests import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.long]

BLOCK = re.compile(r"^(?:<!-- ([^\n]*) -->\n)?```(sh|yaml)\n(.*?)^```", re.MULTILINE | re.DOTALL)
REPLACED = re.compile(r"^<!-- replaced by: (\w+) -->\n(?:```.*?^```\n)?", re.MULTILINE | re.DOTALL)
LAB = Lab("tutorial")
BOOT_ID = "cat /proc/sys/kernel/random/boot_id"


def blocks():
    setup, _, differences = (ROOT / "docs/tutorial/lab.md").read_text().partition("## 3. ")

    def in_the_lab(name):
        return "".join(f"```{language}\n{text}```\n" for at, language, text in BLOCK.findall(differences) if at == name)

    tutorial = REPLACED.sub(lambda found: in_the_lab(found[1]), (ROOT / "docs/tutorial/first-vm.md").read_text())
    return [block for block in BLOCK.findall(setup + tutorial + in_the_lab("end")) if block[0] != "not run by the test"]


def on_terminal(script):
    """Return a command that runs the script in a terminal of 80 columns, and answers its question with yes."""
    command = shlex.quote(f"stty cols 80 rows 24; {script}")
    return f"SHELL=/bin/bash TERM=dumb script -qec {command} /dev/null <<<y"


def in_guest(command):
    """Type a command on the console until it succeeds, and return the guest's boot id."""
    line = shlex.quote(f"{command.strip()} && echo boot=$({BOOT_ID})")
    keys = f"sleep 2; echo; echo {line}; sleep 6; printf '\\001q'; sleep 1"
    console = f"({keys}) | timeout 60 script -qc 'incus console vm1' /dev/null"
    return wait_for(command, lambda: re.search(r"boot=([0-9a-f-]{36})", LAB.there("node1", console).stdout), 240)[1]


@pytest.fixture
def user(tmp_path):
    LAB.ok("lab", "down", LAB.topology)
    yield install_with_pipx(tmp_path)
    LAB.ok("lab", "down", LAB.topology)


def test_the_virtual_machine_reaches_the_router_and_survives_the_reboot_of_its_host(user):
    (_, _, function), *steps = blocks()
    guest_boots, host_boots, shown = [], [], ""
    for place, language, text in steps:
        print(f"$ {text}")
        assert language == "yaml" or ".yaml" not in text
        if language == "yaml":
            (user.home / "meshctl.yaml").write_text((user.home / "meshctl.yaml").read_text() + text)
        elif place == "in vm1":
            guest_boots.append(in_guest(text))
            host_boots.append(LAB.ssh("node1", BOOT_ID))
        elif place == "on node1":
            print(user.ok(f"{function}meshctl lab ssh node1 {shlex.quote('set -e; ' + text)}")[-500:])
        else:
            done = user.call(on_terminal(f"set -e; {function}{text}"))
            print(done.stdout)
            shown += " ".join(done.stdout.split())
            assert bool(done.returncode) == (place == "reports a fault"), done.stdout
    assert guest_boots[0] == guest_boots[1]
    assert host_boots[0] != host_boots[1]
    assert len(re.findall(r"node\d: /dev/\S+ \([^)]* GB\) will be overwritten for Ceph", shown)) == 3
    assert shown.count("The virtual machine vm1 will be created from guest") == 1
