"""Runs log handlers and the hook away from the thread that renews leases and reports losses (SPEC.md 13.34).

There is no mutex here. A signal handler or a finalizer may add a task while its thread is adding another, and no mutex
works between a thread and gevent's greenlets.
"""

from __future__ import annotations

import contextlib
import contextvars
import os
import sys
import threading
import traceback
from collections import deque
from collections.abc import Callable

from . import _fork as fork
from . import _hubs as hubs
from ._interrupt import is_interrupt
from ._runtime import Waiter, in_hub, monotonic
from ._threads import in_own_thread, start_thread_soon

WAIT = 1.0  # how long a caller waits for a queue, and how long one task may block until no caller waits


class Task:
    def __init__(self, function: Callable[[], object]) -> None:
        self._function = function
        self._context = contextvars.copy_context()
        self.began: float | None = None
        self.done = False
        self.waiters: list[Callable[[], None]] = []

    def run(self) -> None:
        self.began = monotonic()
        try:
            self._context.run(self._function)
        except BaseException as error:
            if isinstance(error, KeyboardInterrupt) or is_interrupt(error):
                raise
            with contextlib.suppress(Exception):
                traceback.print_exc()  # as logging does with the error of a handler

    def end(self) -> None:
        self.done = True
        for notify in self.waiters:
            with contextlib.suppress(RuntimeError):  # its event loop is closed
                notify()


class BackgroundQueue:
    """Runs functions in their order, in a thread that exists only while there are any."""

    def __init__(self, name: str, what: str) -> None:
        """name is that of the thread. what names the functions in the warning about a slow fork."""
        self._name, self._what = name, what
        self._reset()

    def _reset(self) -> None:
        self._tasks: deque[Task] = deque()  # the first one may be running
        self._permit = [None]  # the thread that takes it runs the tasks
        self._starting = False
        self._pid = os.getpid()

    def _own_tasks(self) -> deque[Task]:
        """A child process leaves the parent's tasks to the parent. uWSGI forks without Python's hooks."""
        if self._pid != os.getpid():
            self._reset()
        return self._tasks

    def put(self, function: Callable[[], object]) -> None:
        """Has the function called with the present context variables. It is safe in any thread, and does not wait."""
        if sys.is_finalizing():  # no other thread runs any more
            Task(function).run()
            return
        self._own_tasks().append(Task(function))
        self._start()

    def when_done(self, notify: Callable[[], None]) -> float:
        """Has notify called after the present tasks. Returns how long the caller waits for that, which may be 0."""
        if in_own_thread() or in_hub() or sys.is_finalizing():
            return 0.0
        tasks = self._own_tasks()
        if tasks and not self._start():
            self._run()
        try:
            first, last = tasks[0], tasks[-1]
        except IndexError:
            return 0.0
        within = WAIT if first.began is None else first.began + WAIT - monotonic()
        if within <= 0:
            return 0.0
        last.waiters.append(notify)
        return 0.0 if last.done else within

    def wait(self) -> None:
        """Blocks until the present tasks are done, for WAIT at most."""
        if not self._tasks:
            return
        waiter = Waiter()
        if within := self.when_done(waiter.notify):
            waiter.wait(within)

    def _start(self) -> bool:
        """Returns False if a thread is needed, and the process can start none."""
        if self._starting or not self._permit:
            return True
        try:
            self._starting = True
            start_thread_soon(self._run, self._name)
        except BaseException as error:
            self._starting = False
            if isinstance(error, RuntimeError):
                return False
            raise
        return True

    def _run(self) -> None:
        self._starting = False
        tasks, permit, pid = self._tasks, self._permit, self._pid
        while tasks:  # a task that came just before the permit was returned has started no thread
            try:
                permit.pop()
            except IndexError:
                return
            try:
                while tasks:
                    self._run_first(tasks, pid)
            finally:
                permit.append(None)

    def _run_first(self, tasks: deque[Task], pid: int) -> None:
        try:
            with fork.not_during(self._what):
                if pid == os.getpid():
                    tasks[0].run()
                if len(tasks) == 1:  # before the waiters go on: an exit during this step can abort the process
                    hubs.destroy_if_unused()
            if pid != os.getpid():  # under eventlet this is a greenlet, which survives a fork
                threading.Event().wait()  # the child's threading module fails if a thread that it forgot ends
        finally:
            tasks.popleft().end()
