"""The simulated implementation of the agent's `System`, on which the other fakes for the agent build."""

from pathlib import Path

from meshctl.agent import reserved
from meshctl.agent.system import System

EMPTY_HOST = Path(__file__).with_name("empty_host")


class SimulatedSystem(System):
    """A host whose clock advances only when the agent sleeps, and whose files are below `root`.

    A call that would reach the real machine fails, unless a subclass answers it.
    """

    now = 1e6
    locked = False
    reserving = ()

    def __init__(self, root=EMPTY_HOST):
        super().__init__(1, root)

    def monotonic(self):
        return self.now

    def date(self):
        return self.now

    def sleep(self, seconds):
        self.now += seconds

    def _start_thread(self, work):
        work()

    def reaches_any(self, *addresses):
        return any(map(self.reaches, addresses))

    def reservations(self):
        return [reserved.CLUSTER] if self.locked else self.reserving

    def _unknown(self, *arguments, **_options):
        raise AssertionError(f"the simulation does not know this call: {arguments}")

    send_datagram = datagrams = source_for = guest_accepts = flush = kill = run = follow = request = frr = _unknown
