"""The direct path for asyncio: the event loop reads the answers of a loan."""

from __future__ import annotations

import asyncio
import os
import select
import sys

from .driver import Driver
from .interrupt import is_interrupt
from .loan import Attempt, Loan


class Ear:
    """Lets one event loop listen to one loan.

    The loop does not watch the sockets, since the I/O thread may close them at any time. It watches its own copy of the
    thread's epoll descriptor, which is readable when one of them is.
    """

    def __init__(self, driver: Driver, loan: Loan, loop: asyncio.AbstractEventLoop) -> None:
        self._driver, self._loan, self.loop = driver, loan, loop
        self._answer: asyncio.Future[bool] | None = None
        if sys.platform == "linux":
            self._epoll = select.epoll.fromfd(os.dup(driver.fileno()))  # it closes itself if the loop is dropped
            loop.add_reader(self._epoll.fileno(), self._read)

    def answer(self) -> asyncio.Future[bool]:
        """Returns a future that is True after the expected answer, and False if the attempt must join the machine."""
        self._answer = answer = self.loop.create_future()
        return answer

    def _read(self) -> None:
        if not self._loan.read():
            self._driver.post(lambda machine, now: None)
            self._stop()
        elif self._loan.awaited is None:
            self._tell(True)

    def _tell(self, answered: bool) -> None:
        answer, self._answer = self._answer, None
        if answer and not answer.done():
            answer.set_result(answered)

    def ring(self) -> None:
        self.loop.call_soon_threadsafe(self._stop)

    def _stop(self) -> None:
        self._loan.open = False
        if sys.platform == "linux" and not self._epoll.closed:
            self.loop.remove_reader(self._epoll.fileno())
            self._epoll.close()
        self._tell(False)


def ask(driver: Driver, attempt: Attempt) -> asyncio.Future[bool] | None:
    """Sends the request directly if it can. Returns the future of its answer, if there is one to wait for."""
    loan = driver.loan
    if loan is None:
        return None
    loop = asyncio.get_running_loop()
    ear = loan.listener or listen(driver, loan, loop)
    if not (isinstance(ear, Ear) and ear.loop is loop and loan.send(attempt)):
        return None
    return ear.answer() if loan.awaited is attempt else None


def listen(driver: Driver, loan: Loan, loop: asyncio.AbstractEventLoop) -> Ear | None:
    if sys.platform != "linux" or not loan.mutex.acquire(False):
        return None
    try:
        if not loan.open or loan.listener:
            return None
        loan.listener = ear = Ear(driver, loan, loop)
    except (OSError, NotImplementedError) as error:  # no descriptor is left, or the loop has no readers
        if is_interrupt(error):
            raise
        return None
    finally:
        loan.mutex.release()
    return ear
