"""Generation of Prometheus rules from the alerts in `templates/alerts.yaml.j2`.

The rules send one alert for each root cause, and suppress new alerts for what a meshctl run is changing.
"""

import re
from collections.abc import Mapping
from typing import Any

import yaml

from meshctl.agent.examination import OVERDUE
from meshctl.agent.exporter.messages import HEARTBEAT
from meshctl.services.templates import environment
from meshctl.topology import Node, Topology
from meshctl.topology.duties import has_non_voters, watchers

LASTS = "30s"
"""The default time for which a fault must persist before its alert fires.

This time is longer than the exporter's polling interval.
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
    "meshctl:issue": "meshctl_examination_issue and on (instance) meshctl:newest_examination",
    "meshctl:failed_check": "meshctl_examination_failed_check and on (instance) meshctl:newest_examination",
    # The layers need some minutes to recover after the cause of an alert has ended.
    "meshctl:explained": 'count(count_over_time(ALERTS{alertname!~"SELF_CONTAINED", alertstate="firing"}[5m])'
    ' or count_over_time(ALERTS{alertname!~"SELF_CONTAINED"}[1m]))',
}
_SELF_CONTAINED = re.compile(
    r".*instance.*|address-conflict|duplicate-address|memory-.*|timer-.*|backup-outdated|certificate-expiring"
    r"|worn-battery|too-hot|fan-stopped|raid-degraded|message-failed|examination-overdue|known-issue|check-failed"
)
"""The names of the alerts whose faults make no other check fail, so that they explain nothing that `doctor` finds."""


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
        voters=voters,
        heals=topology.heals,
        watchers=names,
    )
    address = "".join(
        f'{{{{ if eq $labels.host "{node.name}" }}}}{node.management}{{{{ end }}}}' for node in topology.nodes
    )
    definitions = dict(yaml.safe_load(rendered))
    for alert in definitions.values():
        alert["risk"] = alert["risk"].replace("<instances>", _INSTANCES)
        alert["fix"] = alert["fix"].replace("<address>", address)
        if "texts" in alert:
            metric, key = alert["texts"]
            alert["summary"] = alert["summary"].replace("<evidence>", _label_of_fault(metric, key, "evidence"))
            alert["fix"] = alert["fix"].replace("<fix>", _label_of_fault(metric, key, "fix"))
        alert["fix"] += " Run `meshctl why TOPOLOGY` to see what happened. TOPOLOGY is your topology file."
    return definitions


def _label_of_fault(metric: str, key: str, label: str) -> str:
    """Return a Prometheus template that prints a text of the fault, which changes too often to identify an alert."""
    selector = f'printf "{metric}{{{key}=%q,host=%q}}" $labels.{key} $labels.host'
    return f'{{{{ with {selector} | query }}}}{{{{ . | first | label "{label}" }}}}{{{{ end }}}}'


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
    """Return the value of each word in capitals that the expressions use. All but HOST are regular expressions."""
    covered = [issue for alert in definitions.values() for issue in alert.get("covers", ())]
    return {
        "HOST": node.name,
        "OTHER_CHECKS": "|".join(check for alert in definitions.values() for check in alert.get("checks", ())),
        "WITH_OWN_ALERT": "|".join([*definitions, *covered]),
        "SELF_CONTAINED": "|".join([HEARTBEAT, *filter(_SELF_CONTAINED.fullmatch, definitions)]),
    }


def _filled(expression: str, values: Mapping[str, str]) -> str:
    return re.sub(rf"\b({'|'.join(values)})\b", lambda word: values[word[0]], expression)


def _rule(name: str, alert: Mapping[str, Any], values: Mapping[str, str]) -> dict[str, Any]:
    """Build the Prometheus rule for an alert.

    A host that meshctl is changing suppresses its own new alerts, and those that a host that is down would suppress. An
    alert that is already firing stays active until its cause is resolved.
    """
    when = _filled(alert.get("when", ""), values)
    if "checks" in alert:
        when = f'meshctl_ceph_check{{check=~"{"|".join(alert["checks"])}"}} == 1 {when}'
    labels = ", ".join(_LABEL.findall(alert["summary"]))
    found, firing = f"max by ({labels}) ({when})", f'ALERTS{{alertname="{name}", alertstate="firing"}}'
    hidden = "(meshctl:quiet or meshctl:operated or meshctl:host_away)"
    if alert.get("cause"):
        run = "on () meshctl:operated" if alert.get("after_run") else "on (host) meshctl:reserved"
        hidden = f"meshctl:quiet unless {run}"
    if "unless" in alert:
        hidden += f" unless on ({labels}) ({_filled(alert['unless'], values)})"
    return {
        "alert": name,
        "expr": f"{found} unless on () {hidden} or {found} and on ({labels}) {firing}",
        "for": alert.get("lasts", LASTS),
        "labels": {"severity": "critical" if alert.get("critical") else "warning"},
        "annotations": {key: _LABEL.sub(r"{{ $labels.\1 }}", alert[key]) for key in ("summary", "risk", "fix")},
    }
