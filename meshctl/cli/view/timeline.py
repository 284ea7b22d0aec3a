"""Format the timeline of `why` for a terminal."""

from collections.abc import Iterator

from meshctl.cli.view.output import Style, counted, one_line
from meshctl.cli.view.wrapping import hanging
from meshctl.condition.timeline.model import Incident, Timeline


def timeline_lines(timeline: Timeline, *, style: Style, columns: int | None, evidence: bool) -> Iterator[str]:
    """Yield the lines of the timeline in local time.

    With `evidence`, the normal steps of successful runs are listed too, and the log messages follow each sentence.
    """
    period = f"{timeline.since.astimezone():%Y-%m-%d %H:%M} to {timeline.until.astimezone():%Y-%m-%d %H:%M %Z}"
    yield from hanging("", f"{timeline.cluster}, from {period}", columns)
    for incident in timeline.incidents:
        yield ""
        yield from _incident_lines(incident, style, columns, evidence=evidence)
    yield ""
    yield timeline.summary
    for note in timeline.notes:
        yield from hanging("note: ", note, columns)


def _incident_lines(incident: Incident, style: Style, columns: int | None, *, evidence: bool) -> Iterator[str]:
    day = None
    shown = [one for one in incident.consequences if evidence or not one.expected]
    for entry in (incident.cause, *shown):
        at = entry.at.astimezone()
        label = f"{at:%b %d %H:%M:%S}" if at.date() != day else f"       {at:%H:%M:%S}"
        day = at.date()
        if entry is incident.cause:
            colour = "red" if incident.category == "fault" else "green"
            yield from hanging(f"{style(label, colour)}  ", entry.sentence, columns)
            for doubt in incident.doubts:
                yield from hanging("     uncertain:  ", doubt, columns)
        else:
            yield from hanging(f"{label}  - ", entry.sentence, columns)
        yield from (f"{'':19}> {one_line(message)}" for message in entry.evidence if evidence)
    if hidden := len(incident.consequences) - len(shown):
        yield from hanging(" " * 17, f"Pass -v to list {counted(hidden, 'normal step')} of this run.", columns)
