"""Choose the alert for an instance that should run, but is down."""

from meshctl.agent.instances.inventory import Instance
from meshctl.contract.condition import Finding


def with_down_alert(finding: Finding, instance: Instance, alert: str) -> Finding:
    """Add the alert to the finding. A tenant can cause such a fault at will, so its instance only raises a warning."""
    return finding.with_alert("tenant-instance-down" if instance.restricted else alert, name=instance)
