"""A stand-in for the worker that runs restic, for tests of the decisions about a repository."""

from fnmatch import fnmatchcase

from meshctl.backup.repository.access import Access
from meshctl.backup.repository.workers import Worker


class FakeWorker(Worker):
    """A worker that answers from a table, and records each request in `requests`.

    A request is the name of a task, or the words of a restic command. A request for a key store begins with its name.
    An answer is a result, an exception, or a function that takes the repository's access and the task's arguments.
    """

    def __init__(self, location="/backup", password=""):
        super().__init__(None, Access(location, password=password))
        self.requests, self.arguments, self._answers = [], {}, []
        self.on("version", b"restic 0.18.0")

    def on(self, pattern, answer=b""):
        """Set the answer for the requests that match a shell pattern. The latest pattern wins."""
        self._answers.insert(0, (pattern, answer))
        return self

    async def call(self, task, listen=bool, access=None, /, **arguments):
        return self._answer(task, access, arguments)

    async def restic(self, *words, access=None, **_options):
        return self._answer(" ".join(words), access, {})

    def _answer(self, request, access, arguments):
        access = access or self.access
        store = access.location.removeprefix(self.access.location).strip("/")
        request = f"{store} {request}".strip()
        self.requests.append(request)
        self.arguments[request] = arguments
        answers = [answer for pattern, answer in self._answers if fnmatchcase(request, pattern)]
        assert answers, f"the test has no answer for `{request}`"
        answer = answers[0](access, **arguments) if callable(answers[0]) else answers[0]
        if isinstance(answer, Exception):
            raise answer
        return answer
