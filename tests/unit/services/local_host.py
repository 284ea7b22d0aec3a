"""A host that runs its commands on this machine."""

import subprocess
from dataclasses import dataclass

from meshctl.errors import CommandError
from meshctl.host.base import Result
from meshctl.host.fake import FakeHost


@dataclass
class LocalHost(FakeHost):
    """A host that runs queries and changes on this machine, in this environment or else in that of the test."""

    environment: dict[str, str] | None = None

    async def query(self, argv, *, stdin=None, ok=(0,), **_more):
        done = subprocess.run(argv, input=stdin, env=self.environment, capture_output=True, check=False)  # noqa: ASYNC221  (a test)
        if ok is not None and done.returncode not in ok:
            raise CommandError(self.name, argv, done.returncode, done.stderr.decode())
        return Result(tuple(argv), done.returncode, done.stdout.decode(), done.stderr.decode())

    run = query
