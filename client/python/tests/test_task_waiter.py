"""Tasks share the wake-up and the timer of their loop. No task may lose either because of another task."""

from __future__ import annotations

import asyncio
import contextvars
import gc
import threading
import weakref
from collections.abc import Callable, Iterator
from typing import Any

import pytest
import uvloop

import stile_lock as stile
from stile_lock._driver.task_waiter import TaskWaiter, _deadlines, wake

LOOPS = [asyncio.new_event_loop, uvloop.new_event_loop]


class SteppedLoop(asyncio.SelectorEventLoop):
    """Its clock moves only when the test says so. It counts its timers and wake-ups."""

    now = 1000.0
    timers = wake_ups = 0

    def time(self) -> float:
        return self.now

    def call_at(self, *args: Any, **options: Any) -> Any:  # type: ignore[override]
        self.timers += 1
        return super().call_at(*args, **options)

    def call_soon_threadsafe(self, *args: Any, **options: Any) -> Any:  # type: ignore[override]
        self.wake_ups += 1
        return super().call_soon_threadsafe(*args, **options)

    def step(self, seconds: float = 0.0) -> None:
        self.now += seconds
        for _ in range(3):
            self.run_until_complete(asyncio.sleep(0))

    def waiting(self, within: float | None) -> tuple[TaskWaiter, asyncio.Task[bool]]:
        waiter = self.run_until_complete(new_waiter())
        task = self.create_task(wait(waiter, within))
        self.step()
        return waiter, task


async def new_waiter() -> TaskWaiter:
    return TaskWaiter()


async def wait(waiter: TaskWaiter, within: float | None) -> bool:
    return await waiter.wait(within)


@pytest.fixture
def loop() -> Iterator[SteppedLoop]:
    loop = SteppedLoop()
    yield loop
    loop.close()


def deliver(address: str, *callbacks: Callable[[], None]) -> None:
    """Lets an I/O thread deliver the callbacks in one step."""
    with stile.Client(address) as locks:
        driver, delivered = locks._drive(), threading.Event()

        def after_this_step() -> None:
            driver.post(lambda machine, now: delivered.set())

        driver.post(lambda machine, now: machine.callbacks.extend([*callbacks, after_this_step]))
        assert delivered.wait(60)


def test_each_loop_is_woken_once_despite_a_closed_loop_and_a_cancelled_task(stile_node: str, loop: SteppedLoop) -> None:
    waiters, tasks = zip(*(loop.waiting(None) for _ in range(3)), strict=True)
    tasks[0].cancel()
    of_closed_loop = asyncio.run(new_waiter())
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as other:
        of_other_loop = other.run(new_waiter())
        deliver(stile_node, of_closed_loop, waiters[0], of_other_loop, *waiters[1:])
        assert other.run(wait(of_other_loop, 60))
    loop.step()
    assert [task.result() for task in tasks[1:]] == [True, True]
    assert loop.wake_ups == 1


def test_a_callback_that_raises_takes_no_wake_up_from_an_earlier_task(stile_node: str, loop: SteppedLoop) -> None:
    waiter, task = loop.waiting(None)

    def interrupted() -> None:
        raise KeyboardInterrupt

    with stile.Client(stile_node) as locks:
        driver, closed = locks._drive(), threading.Event()
        driver.when_closed(closed.set)
    assert closed.wait(60)
    with pytest.raises(KeyboardInterrupt):  # a closed driver delivers in the caller's thread
        driver.post(lambda machine, now: machine.callbacks.extend([waiter, interrupted]))
    loop.step()
    assert task.result()


def test_the_end_of_a_call_does_not_overtake_a_loss(stile_node: str, loop: SteppedLoop) -> None:
    earlier, _ = loop.waiting(None)
    later, task = loop.waiting(None)
    overtaken: list[bool] = []

    def loss() -> None:
        loop.call_soon_threadsafe(lambda: overtaken.append(later.ended.done()))

    deliver(stile_node, earlier, loss, later)
    loop.step()
    assert overtaken == [False]
    assert task.result()


@pytest.mark.parametrize("new_loop", LOOPS)
def test_an_interrupt_in_a_wake_up_leaves_no_task_waiting(new_loop: Any) -> None:
    interrupts = [KeyboardInterrupt]

    class Interrupted(asyncio.Future[bool]):
        def done(self) -> bool:
            if interrupts:
                raise interrupts.pop()
            return super().done()

    with asyncio.Runner(loop_factory=new_loop) as runner:
        loop = runner.get_loop()
        waits = [loop.create_future(), Interrupted(loop=loop), loop.create_future()]
        wake(loop, waits)
        with pytest.raises(KeyboardInterrupt):
            loop.run_forever()
        runner.run(asyncio.sleep(0))
        assert [wait.result() for wait in waits] == [True] * 3


def test_a_shared_timer_outlasts_the_waits_that_end_early(loop: SteppedLoop) -> None:
    waiters, (answered, cancelled, unanswered) = zip(*(loop.waiting(1) for _ in range(3)), strict=True)
    _, longer = loop.waiting(2)
    assert loop.timers == 2
    waiters[0]()
    cancelled.cancel()
    loop.step(0.9999)
    assert answered.result()
    assert not unanswered.done()
    loop.step(0.001)
    assert unanswered.result() is False
    assert not longer.done()
    loop.step(1)
    assert longer.result() is False


@pytest.mark.parametrize("end", ["cancelled", "expired"])
def test_no_wait_shares_a_timer_that_has_ended(loop: SteppedLoop, end: str) -> None:
    waiter, _ = loop.waiting(1)
    kept = _deadlines[id(loop), 1001_000]()  # as a traceback does
    assert kept
    if end == "cancelled":
        waiter()
    loop.step(1 if end == "expired" else 0)
    _, task = loop.waiting(1001 - loop.now)
    loop.step(1)
    assert task.result() is False


def test_no_wait_shares_an_expired_timer_whose_tasks_have_not_run_yet(loop: SteppedLoop) -> None:
    async def wait_twice() -> bool:
        await TaskWaiter().wait(1)
        return await TaskWaiter().wait(0)

    tasks = [loop.create_task(wait_twice()) for _ in range(2)]
    loop.step()
    loop.step(1)
    assert [task.result() for task in tasks] == [False, False]


def test_a_wait_never_expires_early(loop: SteppedLoop) -> None:
    _, task = loop.waiting(0.0014)
    loop.step(0.0013)
    assert not task.done()
    loop.step(0.001)
    assert task.result() is False


def test_an_interrupt_in_an_expiry_does_not_pass_for_an_answer(loop: SteppedLoop) -> None:
    class Interrupted(asyncio.Future[bool]):
        def set_result(self, result: bool) -> None:
            super().set_result(result)
            raise KeyboardInterrupt

    waiter = loop.run_until_complete(new_waiter())
    waiter.ended = Interrupted(loop=loop)
    first = loop.create_task(wait(waiter, 1))
    _, second = loop.waiting(1)
    with pytest.raises(KeyboardInterrupt):
        loop.step(1)
    loop.step()
    assert [first.result(), second.result()] == [False, False]


def test_an_abandoned_loop_lends_no_timer_and_is_collected(loop: SteppedLoop) -> None:
    abandoned = SteppedLoop()
    abandoned.waiting(1)
    _, task = loop.waiting(1)
    loop.step(1)
    assert task.result() is False

    abandoned.close()
    gone = weakref.ref(abandoned)
    del abandoned
    gc.collect()
    assert gone() is None


def test_a_shared_timer_keeps_no_context_variable(loop: SteppedLoop) -> None:
    request: contextvars.ContextVar[threading.Event] = contextvars.ContextVar("request")
    context = contextvars.Context()
    context.run(request.set, threading.Event())
    value = weakref.ref(context[request])
    first = context.run(loop.waiting, 1)[0]
    _, second = loop.waiting(1)
    del context
    first()
    loop.step()
    assert value() is None
    loop.step(1)
    assert second.result() is False


@pytest.mark.parametrize("new_loop", LOOPS)
def test_ended_waits_leave_no_deadline(new_loop: Any) -> None:
    async def main() -> None:
        before = set(_deadlines)
        answered = TaskWaiter()
        answered()
        assert await answered.wait(60)
        assert not await TaskWaiter().wait(0.002)
        await asyncio.sleep(0)
        assert set(_deadlines) <= before

    with asyncio.Runner(loop_factory=new_loop) as runner:
        runner.run(main())
