"""Send the events of a task to the controller."""

import base64
import json
import sys
import threading
from typing import Any

CHUNK = 1 << 20
_writing = threading.Lock()


class TaskError(Exception):
    """A task has failed for a reason that the owner can understand."""


def report(**event: Any) -> None:
    with _writing:
        sys.stdout.write(f"{json.dumps(event)}\n")
        sys.stdout.flush()


class Output:
    """A file whose content the controller receives."""

    def __init__(self) -> None:
        self.offset = 0

    def write(self, data: bytes) -> int:
        for start in range(0, len(data) or 1, CHUNK):
            report(data=base64.b64encode(data[start : start + CHUNK]).decode(), offset=self.offset + start)
        self.offset += len(data)
        return len(data)
