"""Generation of Prometheus rules from the alerts in `templates/alerts.yaml.j2`.

The rules suppress new alerts for what a meshctl run is changing, and for the consequences that
`meshctl/contract/consequences.py` lists.
"""

import re
from collections.abc import Mapping
from typing import Any

import yaml

from meshctl.agent.examination import CONFIRMED, OVERDUE
from meshctl.agent.exporter.messages import HEARTBEAT
from meshctl.contract.consequences import CAUSES, INFRASTRUCTURE, SELF_CONTAINED, Causes
from meshctl.services.templates import environment
from meshctl.topology import Node, Topology
from meshctl.topology.duties import has_non_voters, watchers

LASTS = "30s"
"""The default time for which a fault must persist before its alert fires.

This time is longer than the exporter's polling interval. It does not apply to the alerts from examinations, because a
second examination has already confirmed their faults.
"""

STALE = OVERDUE - 120
"""The age in seconds from which a result starts no alert. Two minutes later, `examination-overdue` fires."""

RECENT = "90s"
"""The time within which the result of an examination is replaced.

Whatever suppresses an alert from examinations does so for this much longer, because the result may still show its
effects.
"""

LOOKBACK = "75s"
"""The time for which Prometheus treats the last sample of a metric as current. The Prometheus default is 5m.

The value must be longer than the scrape interval. It must also be short enough that samples from before a reboot cannot
fire an alert. Alerts are suppressed for one minute after a boot, so the upper limit is one minute plus `LASTS`.
"""

_LABEL = re.compile(r"<(\w+)>")
_INSTANCES = (
    """{{ range $i, $one := printf "max by (name) (max_over_time(meshctl_instance_running{host='%s'}[3m]))" """
    '$labels.host | query | sortByLabel "name" }}{{ if eq $i 0 }} Affected instances: {{ else if le $i 10 }}, {{ end }}'
    "{{ if lt $i 10 }}{{ $one.Labels.name }}{{ else if eq $i 10 }}and more{{ end }}{{ end }}"
)
"""A Prometheus template that lists the first ten instances that last ran on the alert's host."""
_RECORDED = {
    # A run suppresses alerts for at most six hours, which no run needs.
    "meshctl:operated": "count(max_over_time(meshctl_locked[20s]) == 1"
    " unless sum_over_time(meshctl_locked[7h]) > 6 * 360)",
    "meshctl:reserved": "max by (host) (max_over_time(meshctl_host_reserved[20s])) and on () meshctl:operated",
    # All alerts are suppressed while a run changes all hosts, and after a boot, when the host may have no routes yet.
    "meshctl:quiet": "count(max_over_time(meshctl_cluster_reserved[20s]) == 1 and on () meshctl:operated"
    ' or count(meshctl:reserved) >= count(up{job="meshctl"})'
    ' or time() - meshctl_start_timestamp_seconds{host="HOST"} < 60)',
    "meshctl:in_maintenance": 'max by (host) (meshctl_incus_member{state="evacuated"})',
    "meshctl:host_away": 'count(min_over_time(up{job="meshctl"}[2m]) == 0'
    " or max_over_time(meshctl:in_maintenance[30s]))",
    # A host that missed a result still has the previous one, so only the newest copies count.
    "meshctl:newest_examination": "meshctl_examination_age_seconds < scalar(min(meshctl_examination_age_seconds)) + 10",
    # A host that is cut off has only its own result, which starts no alert, but keeps the firing ones.
    "meshctl:alert": "meshctl_examination_alert and on (instance) meshctl:newest_examination"
    " or meshctl_examination_alert unless on () meshctl:newest_examination",
    "meshctl:recent_alert": "max without (evidence, fix) (max_over_time(meshctl:alert[RECENT])) > 0",
    # The layers need some minutes to recover after the cause of an alert has ended.
    "meshctl:explained": 'count(count_over_time(ALERTS{alertname=~"EXPLAINING", alertstate="firing"}[5m])'
    ' or count_over_time(ALERTS{alertname=~"EXPLAINING"}[1m]) or meshctl:recent_alert{alert=~"EXPLAINING"})',
}


def alerts(topology: Topology) -> dict[str, dict[str, Any]]:
    """Return the alert definitions, keyed by name.

    Commands in the alert texts use the placeholder TOPOLOGY, because each operator may have a different name for the
    topology file.
    """
    template, names = (
        environment(__package__).get_template("alerts.yaml.j2"),
        [node.name for node in watchers(topology)],
    )
    voters = [node.name for node in topology.voters] if has_non_voters(topology) else []
    rendered = template.render(
        source="TOPOLOGY",
        hosts=len(topology.voters),
        overdue=OVERDUE,
        stale=STALE,
        voters=voters,
        heals=topology.heals,
        watchers=names,
    )
    address = "".join(
        f'{{{{ if eq $labels.host "{node.name}" }}}}{node.management}{{{{ end }}}}' for node in topology.nodes
    )
    definitions = dict(yaml.safe_load(rendered))
    for name, alert in definitions.items():
        alert["risk"] = alert["risk"].replace("<instances>", _INSTANCES)
        alert["fix"] = alert.get("fix", "Run `meshctl doctor TOPOLOGY` for details.").replace("<address>", address)
        if "when" not in alert:
            alert.setdefault("select", f'alert="{name}"')
            _add_words_of_doctor(alert)
        alert["fix"] += " Run `meshctl why TOPOLOGY` to see what happened. TOPOLOGY is your topology file."
    return definitions


def _add_words_of_doctor(alert: dict[str, Any]) -> None:
    """Add the evidence and the advice of the examination to the texts. They change too often to identify an alert."""
    labels = _LABEL.findall(alert["summary"].replace("<evidence>", ""))
    matchers = ", ".join([alert["select"], *(f"{label}=%q" for label in labels)])
    query = " ".join([f"printf `meshctl:alert{{{matchers}}}`", *(f"$labels.{label}" for label in labels), "| query"])

    def text(label: str, form: str) -> str:
        return f'{{{{ with {query} }}}}{{{{ with . | first | label "{label}" }}}}{form}{{{{ end }}}}{{{{ end }}}}'

    if "<evidence>" in alert["summary"]:
        alert["summary"] = alert["summary"].replace("<evidence>", text("evidence", "{{ . }}"))
    else:
        alert["risk"] += text("evidence", " Evidence: {{ . }}")
    alert["fix"] = text("fix", "{{ . }}\n") + alert["fix"]


def rules(definitions: Mapping[str, Mapping[str, Any]], node: Node, *, heartbeat: bool = False) -> dict[str, Any]:
    """Return the content of the Prometheus rules file for a node."""
    values = _placeholders(definitions, node)
    recorded = [{"record": name, "expr": _filled(expr, values)} for name, expr in _RECORDED.items()]
    alerting = [_rule(name, alert, values) for name, alert in definitions.items()]
    groups = [{"name": "meshctl", "rules": [*recorded, *alerting]}]
    if heartbeat:  # The Zabbix template makes a problem of each alert in the first group.
        groups.append({"name": "meshctl-heartbeat", "rules": [{"alert": HEARTBEAT, "expr": "vector(1)"}]})
    return {"groups": groups}


def _placeholders(definitions: Mapping[str, Mapping[str, Any]], node: Node) -> dict[str, str]:
    """Return the value of each word in capitals that the expressions use."""
    return {
        "HOST": node.name,
        "RECENT": RECENT,
        "WITH_OWN_RULE": "|".join(name for name in definitions if name != "known-issue"),
        "EXPLAINING": "|".join(name for name in definitions if name not in SELF_CONTAINED),
    }


def _filled(expression: str, values: Mapping[str, str]) -> str:
    return re.sub(rf"\b({'|'.join(values)})\b", lambda word: values[word[0]], expression)


def _rule(name: str, alert: Mapping[str, Any], values: Mapping[str, str]) -> dict[str, Any]:
    """Build the Prometheus rule for an alert.

    A host that meshctl is changing suppresses its own new alerts, and those that a host that is down would suppress. An
    alert that is already firing stays active until its cause is resolved.
    """
    labels, is_examined = ", ".join(_LABEL.findall(alert["summary"])), "select" in alert
    if is_examined:
        persists = f"meshctl:alert{{{alert['select']}}}"
        begins = f"{persists} == {CONFIRMED} and on () meshctl:newest_examination < {STALE}"
    else:
        begins = persists = alert["when"]
    if "also" in alert:
        begins, persists = f"{begins} or {alert['also']}", f"{persists} or {alert['also']}"
    explained = "".join(f" unless on ({labels}) ({_explained(persists, causes)})" for causes in CAUSES.get(name, ()))
    new = f"max by ({labels}) ({begins}) {_suppression(alert, labels)}{explained}"
    firing = f'max by ({labels}) ({persists}) and on ({labels}) ALERTS{{alertname="{name}", alertstate="firing"}}'
    texts = {key: _LABEL.sub(r"{{ $labels.\1 }}", alert[key]) for key in ("summary", "risk", "fix")}
    return {
        "alert": name,
        "expr": _filled(f"{new} or {firing}", values),
        "for": alert.get("lasts", "0s" if is_examined else LASTS),
        "labels": {"severity": "critical" if alert.get("critical") else "warning"},
        "annotations": texts,
    }


def _explained(faults: str, causes: Causes) -> str:
    """Return the query for those `faults` that an active cause explains. With `only`, `faults` must be a selector."""
    for label, pattern in causes.only.items():
        faults = f'{faults.removesuffix("}")}, {label}=~"{pattern}"}}'
    names = "|".join(causes.alerts)
    active = f'ALERTS{{alertname=~"{names}"}} or meshctl:recent_alert{{alert=~"{names}"}}'
    return f"({faults}) and on ({causes.same}) ({'meshctl:explained' if causes.alerts == INFRASTRUCTURE else active})"


def _suppression(alert: Mapping[str, Any], labels: str) -> str:
    """Return the `unless` clauses that keep an alert from beginning."""
    if not alert.get("cause"):
        states = {"quiet": "", "operated": "", "host_away": ""}
    elif alert.get("after_run"):
        states = {"quiet": "", "operated": ""}
    else:
        states = {"quiet": "", "reserved": "host"}
    form = "max_over_time(meshctl:{}[RECENT])" if "select" in alert else "meshctl:{}"
    clauses = [f"unless on ({label}) {form.format(state)}" for state, label in states.items()]
    if "unless" in alert:
        clauses.append(f"unless on ({labels}) ({alert['unless']})")
    return " ".join(clauses)
