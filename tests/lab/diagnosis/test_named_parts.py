"""For ten cells of the table of faults, `doctor`, the page and the alert name the same part within two minutes."""

import html
import json
import os
import time
from types import SimpleNamespace

import pytest

from meshctl.lab.names import lab_namespace
from meshctl.lab.network.netns import call_in
from meshctl.topology import load
from tests.fakes.inbox import Inbox
from tests.faults.table import CELLS
from tests.lab.conftest import ROOT, TRIANGLE, running_lab
from tests.lab.diagnosis.messages import WITHIN, wait_for_calm
from tests.lab.diagnosis.named_parts import NAMED_PARTS
from tests.lab.diagnosis.results import result
from tests.lab.guests import wait_for
from tests.lab.healing.outages import NODES

pytestmark = [pytest.mark.lab, pytest.mark.long]

HERE = "172.31.0.254"
SECTION = f"""
monitoring:
  webhook: {{url: "http://{HERE}/hook"}}
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    topology = tmp_path_factory.mktemp("parts") / "my.yaml"
    topology.write_text((ROOT / TRIANGLE).read_text() + SECTION)
    yield from running_lab(f"parts{os.getpid()}", topology=str(topology))


@pytest.fixture(scope="module")
def inbox(lab):
    with call_in(lab_namespace(lab.name), lambda: Inbox(HERE, (80, 25))) as inbox:
        assert lab.bootstrap()["ok"]
        wait_for("the first result", lambda: result(lab, "node3"), 180)
        wait_for_calm(lab)
        yield inbox


def sent_alerts(inbox, since):
    hooks = [one for one in inbox.received if one.path == "/hook" and one.at > since]
    return [{**alert, "seconds": hook.at - since} for hook in hooks for alert in hook.body["alerts"]]


def words_of_doctor(lab, fault):
    """Return the beginning of each sentence in which `doctor` names the part and its host."""
    report = json.loads(lab.call("--output", "json", "doctor", lab.topology, "--timeout=15").stdout)
    sentences = [(one["host"], one["evidence"]) for one in report["issues"]]
    sentences += [(one["host"], one["what"]) for one in report["problems"]]
    return [text.partition(". ")[0][:40] for host, text in sentences if host == fault.host and fault.part in text]


@pytest.mark.parametrize("cell", NAMED_PARTS)
def test_doctor_the_page_and_the_alert_name_the_same_part(lab, inbox, cell):
    def matching_alerts():
        firing = [alert for alert in sent_alerts(inbox, began) if alert["status"] == "firing"]
        named = [alert for alert in firing if alert["labels"]["alertname"] == fault.alert]
        return [
            alert for alert in named if fault.host in alert["annotations"]["summary"] + alert["annotations"]["risk"]
        ]

    def words_on_page():
        page = html.unescape(result(lab, "node3").page(load(lab.topology)))
        return [words for words in diagnosis if words in page]

    assert cell in CELLS
    fault = NAMED_PARTS[cell]
    with fault.inject(SimpleNamespace(lab=lab, hosts=list(NODES)), fault.host):
        began = time.monotonic()
        alert, *_ = wait_for(fault.alert, matching_alerts, 1.5 * WITHIN)
        texts = alert["annotations"]
        print(f"{cell}: {fault.alert} after {alert['seconds']:.0f} s: {texts['summary']}. {texts['risk']}")
        diagnosis = words_of_doctor(lab, fault)
        assert diagnosis
        print(f"  doctor and the page: {wait_for(f'{diagnosis} on the page', words_on_page, 60)}")
    assert fault.part in texts["summary"] + texts["risk"]
    assert alert["seconds"] <= WITHIN


def test_each_fault_has_sent_one_alert_and_its_resolution(lab, inbox):
    def changes():
        """Return the name and the new status for each change. A notification repeats other alerts with its name."""
        last, found = {}, []
        for alert in sent_alerts(inbox, 0):
            if last.get(alert["fingerprint"]) != alert["status"]:
                found.append((alert["labels"]["alertname"], alert["status"]))
            last[alert["fingerprint"]] = alert["status"]
        return found

    def names(wanted):
        return sorted(name for name, status in changes() if status == wanted)

    wait_for_calm(lab)
    wait_for("all resolutions", lambda: names("resolved") == names("firing"), 60)
    expected = [one.alert for one in NAMED_PARTS.values()]
    assert names("firing") == sorted(expected)
