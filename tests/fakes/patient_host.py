"""A fake host that checks the timeouts of commands."""

from meshctl.host.base import RUN_TIMEOUT
from meshctl.host.fake import FakeHost


class PatientHost(FakeHost):
    """A host that fails the test if meshctl would give a command up before the command's own `--timeout`."""

    async def run(self, argv, **options):
        own = [float(word.removeprefix("--timeout=")) for word in argv if word.startswith("--timeout=")]
        assert all(seconds < options.get("timeout", RUN_TIMEOUT) for seconds in own), argv
        return await super().run(argv, **options)
