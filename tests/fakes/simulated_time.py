"""A scheduler that runs blocking code in simulated time, in the same order in every run."""

import heapq
import itertools
import threading


class Ended(BaseException):
    """Unwinds a task whose process has been killed, or whose simulation is over."""


class Scheduler:
    """Runs tasks at their simulated times, which it stores in `clock.now`.

    A task that sleeps keeps its thread, and a new thread continues with the other tasks. Only one thread runs at any
    time, so the order does not depend on the operating system.
    """

    def __init__(self, clock):
        self._clock, self._queue, self._order = clock, [], itertools.count()
        self._end, self._failure, self._closed = 0, None, False
        self._idle = threading.Semaphore(0)

    def after(self, seconds, task):
        self._enqueue(seconds, task, None)

    def _enqueue(self, seconds, task, sleeper):
        heapq.heappush(self._queue, (self._clock.now + seconds, next(self._order), task, sleeper))

    def sleep(self, seconds):
        """Suspend the calling task while the other tasks run."""
        due = self._clock.now + seconds
        if due <= self._end and not (self._queue and self._queue[0][0] <= due):
            self._clock.now = due
            return
        alarm = threading.Semaphore(0)
        self._enqueue(seconds, alarm.release, threading.current_thread())
        self._start_thread()
        alarm.acquire()
        if self._closed:
            raise Ended

    def run(self, seconds):
        """Run the tasks that are due in the given time, and raise the first error of any task."""
        self._end = self._clock.now + seconds
        self._start_thread()
        self._idle.acquire()
        if self._failure:
            raise self._failure
        self._clock.now = self._end

    def close(self):
        """End the tasks that are still asleep."""
        self._closed = True
        for _, _, wake, sleeper in self._queue:
            if sleeper:
                wake()
                sleeper.join()
        self._queue.clear()

    def _start_thread(self):
        threading.Thread(target=self._run_tasks, daemon=True).start()

    def _run_tasks(self):
        while self._queue and self._queue[0][0] <= self._end and not self._failure:
            self._clock.now, _, task, sleeper = heapq.heappop(self._queue)
            try:
                task()
            except Ended:
                if self._closed:
                    return
            except BaseException as failure:  # noqa: BLE001  (`run` raises it in the thread of the test)
                self._failure = failure
            if sleeper:
                return  # The thread that was woken continues with the queue.
        self._idle.release()
