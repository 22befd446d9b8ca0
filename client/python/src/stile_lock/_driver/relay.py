"""The direct path for several threads: the I/O thread keeps a loan, and sends and reads for them.

The threads can't use the loan themselves. Each system call would give the GIL to another thread, which would find the
loan busy. So they post their attempts and wait, and need not know whether the loan or the machine serves them.
"""

from __future__ import annotations

import select
import socket
from collections import deque
from collections.abc import Callable, Iterable

from .._machine.machine import Machine
from .loan import Attempt, Loan
from .waiter import Waiter, Waker

Act = Callable[[Machine, float], object]


class Join:
    """The action that a caller posts when it waits for the end of an attempt."""

    __slots__ = ("attempt", "notify")

    def __init__(self, attempt: Attempt, notify: Callable[[], None]) -> None:
        self.attempt, self.notify = attempt, notify

    def __call__(self, machine: Machine, now: float) -> None:
        self.attempt.join(machine, self.notify, now)


def untried(act: Act) -> tuple[Attempt, Waiter] | None:
    """Returns the attempt and the waiter of a thread, if neither a loan nor the machine has seen that attempt."""
    if type(act) is Join and type(act.notify) is Waiter and not (act.attempt.link or act.attempt.joined):
        return act.attempt, act.notify
    return None


class Relay:
    """Tries the posted attempts on a loan, and wakes their threads. Only the I/O thread uses it."""

    def __init__(
        self, loan: Loan, posted: deque[Act], waker: Waker, woken: socket.socket, others: Iterable[int]
    ) -> None:
        """woken becomes readable after a post. others are the further descriptors that the loan must hear of."""
        self.loan, self._posted, self._waker, self._woken = loan, posted, waker, woken
        self._waiters: dict[Attempt, Waiter] = {}  # oldest first
        self._poll = select.poll()
        for fd in (woken.fileno(), *others):
            self._poll.register(fd, select.POLLIN)
        loan.listener = self

    def send(self) -> bool:
        """Writes the posted attempts together. Returns False if the loan must end, as for any other action."""
        loan, posted = self.loan, self._posted
        if not posted:
            return True
        loan.flushes += 1
        while posted:
            wait = untried(posted[0])
            if not (wait and loan.send(wait[0])):
                return False
            self._waiters[wait[0]] = wait[1]
            posted.popleft()
        return loan.flush()

    def sleep(self, seconds: float) -> list[tuple[int, int]]:
        """Returns the descriptors that are readable. It does not sleep while there is something to do."""
        return self._poll.poll(0 if self._posted or self.loan.answered else 1000 * seconds)

    def receive(self, ready: list[tuple[int, int]]) -> bool:
        """Reads the answers, and wakes their threads. Returns False if the loan must end."""
        post = self._woken.fileno(), select.POLLIN
        if post in ready:
            ready.remove(post)
            self._woken.recv(256)
        if ready and not self.loan.read(ready):
            return False
        if answered := self.loan.answered:
            self._waker.wake([self._waiters[attempt] for attempt in answered])
            for attempt in answered:
                del self._waiters[attempt]
            answered.clear()
        return True

    def ring(self) -> None:
        """The threads need not hear of the end of the loan, since give_back posts their attempts again."""

    def give_back(self) -> None:
        """Lets the attempts of the waiting threads join the machine, ahead of all that was posted after them."""
        self._posted.extendleft([Join(attempt, waiter) for attempt, waiter in reversed(self._waiters.items())])
        self._waiters.clear()
