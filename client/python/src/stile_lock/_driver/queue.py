"""Runs log handlers and the hook away from the thread that renews leases and reports losses (SPEC.md 13.34).

There is no mutex here. A signal handler or a finalizer may add a task while its thread is adding another, and no mutex
works between a thread and gevent's greenlets.
"""

from __future__ import annotations

import contextlib
import contextvars
import functools
import os
import sys
import threading
import time
import traceback
from collections import deque
from collections.abc import Callable

from . import fork
from .interrupt import is_interrupt
from .runtime import LONGEST_SLEEP, for_this_thread, monotonic
from .threads import destroy_hub, start_thread, watch_hub

WAIT = 1.0  # how long closing waits for the queues


def call_foreign(function: Callable[[], object], caught: type[BaseException] = Exception) -> None:
    try:
        function()
    except caught as error:
        if caught is Exception and is_interrupt(error):  # a caller gets its interrupt, and a queue's thread goes on
            raise
        with contextlib.suppress(Exception):
            traceback.print_exc()  # as logging does with the error of a handler


class Delayed:
    """A function that a queue runs at a time."""

    def __init__(self, queue: BackgroundQueue, when: float, function: Callable[[], object]) -> None:
        self._queue, self.when = queue, when
        self.function: Callable[[], object] | None = function

    def cancel(self) -> None:
        """A function whose time has come still runs, even if the queue's thread is late."""
        if monotonic() < self.when:
            self.function = None
            self._queue.wake()
        elif self.function:
            self._queue.put(lambda: None)  # so that a wait for the present tasks includes the function


class BackgroundQueue:
    """Runs functions in their order. Between start and stop it has a thread, and otherwise their callers run them."""

    def __init__(self) -> None:
        self.tasks: deque[Callable[[], object]] = deque()
        self._delayed: deque[Delayed] = deque()
        self._began: float | None = None  # of the task that runs
        self._pid = 0  # of the process in which the thread runs
        self._stopped = self._hub_stays = False
        self._wake: Callable[[], None] = lambda: None
        self._hub_is_in_use: Callable[[], bool] = lambda: False

    def start(self, name: str, what: str) -> None:
        """name is that of the thread. what names the functions in the warning about a slow fork."""
        self._pid = os.getpid()
        start_thread(functools.partial(self._run, what), name)

    def stop(self) -> None:
        if self._pid and not sys.is_finalizing():
            self.put_last(self._end)

    def put(self, function: Callable[[], object]) -> None:
        """Has the function called with the present context variables. It is safe in any thread."""
        if self._pid != os.getpid() or sys.is_finalizing():
            call_foreign(function)
            return
        self.tasks.append(functools.partial(contextvars.copy_context().run, function))
        self.wake()
        if not self._pid:
            self._run_rest()

    def wake(self) -> None:
        if self._pid == os.getpid() and not sys.is_finalizing():
            with contextlib.suppress(ValueError):  # gevent's hub is destroyed
                self._wake()

    def put_later(self, delay: float, function: Callable[[], object]) -> Delayed:
        """Has the queue's thread call the function after the delay, and after the earlier functions of this method."""
        delayed = Delayed(self, monotonic() + delay, function)
        self._delayed.append(delayed)
        self.wake()
        return delayed

    def put_last(self, function: Callable[[], object]) -> None:
        """Is put, but only when every delayed function has run or was cancelled."""
        if self._delayed:
            self.put_later(0.0, functools.partial(self.put, function))
        else:
            self.put(function)

    def patience(self) -> float:
        """How long a wait for the present tasks may last. It is 0 without tasks, and once a task has taken WAIT."""
        has_tasks, began = bool(self.tasks), self._began
        if began is None:
            return WAIT if has_tasks else 0.0
        return max(0.0, began + WAIT - monotonic())

    def then(self, notify: Callable[[], None]) -> None:
        """Has notify called after the present tasks, or at once if they are blocked."""
        if self.patience():
            self.put(notify)
        else:
            notify()

    def _run(self, what: str) -> None:
        asleep = threading.Lock()
        self._hub_is_in_use = watch_hub()

        def wake() -> None:
            with contextlib.suppress(RuntimeError):  # it is awake
                asleep.release()

        try:
            self._wake = for_this_thread(wake)
            while not self._stopped:
                if self._pid != os.getpid():  # under eventlet this is a greenlet, which survives a fork
                    threading.Event().wait()  # the child's threading module fails if a thread that it forgot ends
                pause = self._take_due()
                if not self.tasks:
                    # gevent raises these here if they end a greenlet that a log handler or the hook has started.
                    with contextlib.suppress(SystemExit, KeyboardInterrupt):
                        asleep.acquire(True, pause)
                    continue
                with fork.not_during(what):
                    self._began = monotonic()
                    if self._pid == os.getpid():
                        call_foreign(self.tasks.popleft(), BaseException)
                    self._began = None
        finally:
            self._pid = 0
            self._run_rest()
        while self._hub_stays:
            time.sleep(WAIT)
            self._end()

    def _take_due(self) -> float:
        """Makes a delayed function that is due the next task. Returns how long the thread may sleep."""
        while self._delayed:
            first = self._delayed[0]
            function, left = first.function, first.when - monotonic()
            if function and left > 0:
                return left
            self._delayed.popleft()
            if function:
                self.tasks.appendleft(function)
                break
        return LONGEST_SLEEP

    def _end(self) -> None:
        self._stopped = True
        self._wake = lambda: None
        self._hub_stays = self._hub_is_in_use()
        if not self._hub_stays:
            destroy_hub(0.0)

    def _run_rest(self) -> None:
        with contextlib.suppress(IndexError):  # another thread may take the last one
            while True:
                call_foreign(self.tasks.popleft())
