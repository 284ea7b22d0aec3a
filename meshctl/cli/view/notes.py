"""Merge notes that differ only in their host, so that the operator reads each note once."""

import re
from collections.abc import Iterable

_SUBJECT = re.compile(r"[\w.-]+(?:, [\w.-]+)*(?=:? )")


def split_note(note: str) -> tuple[str, str]:
    """Split a note into its subject and the remaining text.

    The subject is the first word or a comma-separated list of words. It usually consists of host names.
    """
    end = match.end() if (match := _SUBJECT.match(note)) else 0
    return note[:end], note[end:]


def merge_notes(notes: Iterable[str]) -> list[str]:
    """Combine the notes that report the same text for different hosts, keeping their order."""
    subjects: dict[str, list[str]] = {}
    for subject, text in map(split_note, dict.fromkeys(notes)):
        subjects.setdefault(text, []).append(subject)
    return [_merged_note(names, text) for text, names in subjects.items()]


def _merged_note(subjects: list[str], text: str) -> str:
    if text.startswith(":") or len(subjects) == 1:
        names = dict.fromkeys(name for subject in subjects for name in subject.split(", "))
        return ", ".join(names) + text
    return f"{subjects[0]} (and {', '.join(subjects[1:])}){text}"
