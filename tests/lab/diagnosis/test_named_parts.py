"""For ten cells of the table of faults, `doctor`, the page and the alert name the same part within two minutes."""

import html
import os
import time
from types import SimpleNamespace

import pytest

from meshctl.topology import load
from tests.faults.table import CELLS
from tests.lab.advice import doctor
from tests.lab.conftest import running_lab
from tests.lab.diagnosis.examinations import result
from tests.lab.diagnosis.messages import WITHIN, sent_alerts, wait_for_calm
from tests.lab.diagnosis.named_parts import NAMED_PARTS
from tests.lab.guests import wait_for
from tests.lab.steps import CONTROLLER, NODES, open_inbox, write_triangle

pytestmark = [pytest.mark.lab, pytest.mark.long]

SECTION = f'monitoring: {{webhook: {{url: "http://{CONTROLLER}/hook"}}}}\n'


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    yield from running_lab(f"parts{os.getpid()}", topology=write_triangle(tmp_path_factory.mktemp("parts"), SECTION))


@pytest.fixture(scope="module")
def inbox(lab):
    with open_inbox(lab) as inbox:
        assert lab.bootstrap()["ok"]
        wait_for("the first result", lambda: result(lab, "node3"), 180)
        wait_for_calm(lab)
        yield inbox


def words_of_doctor(lab, fault):
    """Return the beginning of each sentence in which `doctor` names the part and its host."""
    report = doctor(lab, 15)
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
