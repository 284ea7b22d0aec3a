"""Read the alerts of the previous result, which another host may have published."""

import logging
from collections.abc import Iterable

from pydantic import BaseModel, ValidationError

from meshctl.agent.examination import FILE
from meshctl.agent.system import System
from meshctl.condition.alerts import ExaminedAlert
from meshctl.contract.condition import answer_or_error
from meshctl.host.base import Host

_log = logging.getLogger(__name__)


class _AlertsOfResult(BaseModel):
    alerts: tuple[ExaminedAlert, ...]


async def previous_alerts(system: System, hosts: Iterable[Host]) -> tuple[ExaminedAlert, ...]:
    """Return the alerts in this host's copy of the result, or in that of another host if this one has just booted."""
    content = system.read(FILE) or await _first_copy(hosts)
    try:
        return _AlertsOfResult.model_validate_json(content).alerts if content else ()
    except ValidationError as error:
        _log.warning("ignoring the previous result, which may come from another release: %s", error)
        return ()


async def _first_copy(hosts: Iterable[Host]) -> str:
    for host in hosts:
        content = await answer_or_error(host.read(FILE))
        if content and isinstance(content, str):
            return content
    return ""
