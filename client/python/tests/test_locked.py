"""The decorator that makes the key from the arguments."""

from __future__ import annotations

import asyncio
import contextvars
import functools
import gc
import inspect
import itertools
import random
import subprocess
import sys
import warnings
import weakref
from types import SimpleNamespace
from typing import Any

import celery
import click
import huey
import pytest
from test_wrappers import decorators, logged

import stile_lock as stile
from stile_lock._frameworks.template import Template
from stile_lock.testing import Server


def ship(order: Any, part: Any = 1) -> None: ...


def test_a_function_sees_its_lock(node: Server) -> None:
    with stile.Client(node.addresses) as locks:

        @locks.locked("order/{id}", wait=20)
        def pay(id: int, *, then: int = 0) -> list[tuple[object, int]]:
            """Pays."""
            inner = pay(then) if then else []
            assert node.is_held(f"order/{id}")
            return [(locks.current_lock().key, locks.current_lock().token), *inner]

        (outer, first), (inner, second) = pay(7, then=8)
        assert (outer, inner) == ("order/7", "order/8")
        assert first < second
        assert not node.is_held("order/7")
        assert (pay.__doc__, list(inspect.signature(pay).parameters)) == ("Pays.", ["id", "then"])
        with pytest.raises(RuntimeError, match="locked"):
            locks.current_lock()


def test_each_task_sees_its_own_lock(stile_node: str) -> None:
    async def main() -> None:
        async with stile.AsyncClient(stile_node) as locks:
            both = asyncio.Barrier(2)

            class Shop:
                name = "north"

                @locks.locked("{self.name}/{id}")
                async def pay(self, id: int) -> object:
                    await both.wait()
                    return locks.current_lock().key

            assert list(await asyncio.gather(Shop().pay(1), Shop().pay(id=2))) == ["north/1", "north/2"]
            with pytest.raises(TypeError, match="not a coroutine function"):
                locks.locked("{order}")(ship)  # type: ignore[type-var]

    asyncio.run(main())


def test_a_task_that_starts_its_next_run_keeps_no_earlier_locks(stile_node: str) -> None:
    async def main() -> None:
        async with stile.AsyncClient(stile_node, retry_for=60) as locks, asyncio.TaskGroup() as runs:

            @locks.locked("refresh")
            async def refresh() -> None:
                alive.add(locks.current_lock())
                if next(remaining):
                    runs.create_task(refresh())
                else:
                    gc.collect()
                    assert len(alive) <= 3

            runs.create_task(refresh())

    alive: weakref.WeakSet[stile.AsyncLock] = weakref.WeakSet()
    remaining = reversed(range(20))
    asyncio.run(main())


def test_a_job_that_passes_its_context_on_keeps_only_the_locks_that_are_held(stile_node: str) -> None:
    alive: weakref.WeakSet[stile.Lock] = weakref.WeakSet()
    with stile.Client(stile_node, retry_for=60) as locks, stile.Client(stile_node, retry_for=60) as other:

        @locks.locked("refresh")
        def refresh() -> contextvars.Context:
            assert other.current_lock().key == "service"
            alive.add(locks.current_lock())
            return contextvars.copy_context()  # as a scheduler or a new thread does

        @other.locked("service")
        def serve() -> None:
            context = refresh()
            for _ in range(20):
                context = context.run(refresh)
            gc.collect()
            assert len(alive) == 1

        serve()


@pytest.mark.parametrize(
    ("text", "order", "key"),
    [
        ("o/{order}/{part:03}", 7, "o/7/001"),
        ("o/{order.id}", SimpleNamespace(id=7), "o/7"),
        ("o/{order[id]}", {"id": b"7"}, "o/7"),
        ("o/{order}", b"\xc3\xa9\xff", "o/%C3%A9\\xff"),  # unlike key_of, a field decodes its bytes
        ("o/{order}", "Acme Ltd\n", "o/Acme%20Ltd%0A"),
        ("o/{order}", "Acme%20Ltd%0A", "o/Acme%2520Ltd%250A"),
        ("o/{order}", "x" * 300, stile.key_of("o/" + "x" * 300)),
        ("{order}", "", stile.key_of("")),
        ("{{{order}}}", "{part}", "{{part}}"),
    ],
)
def test_keys(text: str, order: object, key: str) -> None:
    assert Template(text, ship).key([order], {}) == key


def test_only_a_partial_of_a_bound_method_loses_its_disguise() -> None:
    class Shop:
        def ship(self, order: int) -> None: ...

    method = functools.wraps(Shop.ship)(functools.partial(Shop().ship))
    assert Template("o/{order}", method).key([7], {}) == "o/7"
    assert Template("o/{order}", logged(method)).key([7], {}) == "o/7"
    assert Template("o/{part}", functools.partial(ship, 7)).key([2], {}) == "o/2"
    assert Template("o/{part}", functools.wraps(ship)(functools.partial(ship, part=3))).key([7], {}) == "o/1"


def test_a_released_lock_stays_current_inside_a_function_of_another_client(stile_node: str) -> None:
    with stile.Client(stile_node, retry_for=60) as locks, stile.Client(stile_node, retry_for=60) as other:

        @other.locked("inner")
        def inner() -> object:
            return locks.current_lock()

        @locks.locked("outer")
        def outer() -> None:
            lock = locks.current_lock()
            lock.release()
            assert inner() is lock

        outer()


def test_an_object_without_a_text_is_refused() -> None:
    with pytest.raises(TypeError, match="differs in each process"):
        Template("o/{order}", ship).key([object()], {})


def test_none_is_refused() -> None:
    with pytest.raises(TypeError, match="a field is None"):
        Template("o/{order}", ship).key([None], {})


def test_mistakes_fail_at_the_decoration() -> None:
    async def coroutine(order: int) -> None: ...

    with stile.Client("127.0.0.1:1") as locks:
        for text in "|o/{id}|o/{}|o/{0}|o/{order|o {order}|{order}{part}|{order!x}|{order.}|{order:{part}}".split("|"):
            with pytest.raises(ValueError, match="of ship"):
                locks.locked(text)(ship)
        with pytest.raises(ValueError, match="lease"):
            locks.locked("{order}", lease=0)
        with pytest.raises(TypeError, match="must be a str"):
            locks.locked(ship)  # type: ignore[call-overload]
        with pytest.raises(TypeError, match="AsyncClient"):
            locks.locked("{order}")(coroutine)


def test_random_templates_give_a_key_or_fail_at_once() -> None:
    rng, pieces = random.Random(1), ["{", "}", "{order}", "{part!r}", "order", "/", " ", "!", "\u00e9", "\n"]
    for _ in range(3000):
        try:
            template = Template("".join(rng.choices(pieces, k=rng.randrange(6))), ship)
        except ValueError:
            continue
        assert stile._machine.wire.valid_key(template.key(["a b"], {}).encode())


def test_lock_warns_of_a_key_that_looks_like_a_template(node: Server) -> None:
    with stile.Client(node.addresses) as locks:
        with pytest.warns(UserWarning, match="use locked") as caught:

            @locks.lock("order/{id}")
            def is_held(id: int) -> bool:
                return node.is_held("order/{id}")

        assert caught[0].filename == __file__
        assert is_held(7)
        with warnings.catch_warnings(action="error"):
            locks.lock("{tag}/order")(ship)


@pytest.mark.parametrize("name", ["jos\u00e9", "page?id=1", "a%20b"])
def test_a_valid_key_that_is_rewritten_is_reported_once_for_each_function(
    stile_node: str, caplog: pytest.LogCaptureFixture, name: str
) -> None:
    def update(name: str) -> object:
        return locks.current_lock().key

    async def update_async(name: str) -> None: ...

    async def main() -> None:
        async with stile.AsyncClient(stile_node, retry_for=60) as tasks:
            call = tasks.locked("user/{name}", skip_if_busy=True, wait=30)(update_async)
            await call(name)
            assert len(rewrites()) == 2
            await call(name)

    def rewrites() -> list[str]:
        return [message.rpartition("<locals>.")[2] for message in caplog.messages if "takes the key" in message]

    with stile.Client(stile_node, retry_for=60) as locks:
        call = locks.locked("user/{name}")(update)
        for unchanged_or_invalid in ("ann", "ann lee", "x" * 300, "\ud800"):
            call(unchanged_or_invalid)
        assert rewrites() == []
        key = call(name)
        call(name + "2")
    asyncio.run(main())
    assert key == stile.key_of(f"user/{name}")
    assert rewrites() == [
        f"{function} takes the key {key!r} and not 'user/{name}': a direct call, such as lock(), must pass its text "
        "through stile_lock.key_of to take the same lock"
        for function in ("update", "update_async")
    ]


UNDEFINED_TYPES = """
def pay(id: int, order: Order, part: Annotated[int, f"up to {MOST}"] = 1, *, step: sys.Missing = 2) -> None: ...
async def pay_async(id: int, order: Order) -> None: ...
class Payment:
    def __call__(self, id: int, order: Order) -> None: ...
"""


def test_annotations_may_name_undefined_types() -> None:
    names: dict[str, Any] = {"sys": sys}
    exec(compile(UNDEFINED_TYPES, "shop.py", "exec", dont_inherit=True), names)
    pay, payment = names["pay"], names["Payment"]()
    threads, tasks = stile.Client("127.0.0.1:1"), stile.AsyncClient("127.0.0.1:1")
    assert Template("{id}/{part}/{step}", logged(pay)).key([7, None], {}) == "7/1/2"
    cases: list[Any] = [(threads, func) for func in (pay, payment, functools.partial(payment), payment.__call__)]
    for locks, func in [*cases, (tasks, names["pay_async"])]:
        assert Template("o/{id}", func).key([7, None], {}) == "o/7"
        assert callable(locks.locked("o/{id}")(func))
        with pytest.warns(UserWarning, match="use locked"):
            locks.lock("o/{id}")(func)
    threads.close()
    asyncio.run(tasks.close())


def test_a_lock_above_a_task_of_celery_is_refused() -> None:
    app = celery.Celery(set_as_current=False)
    lazy = app.task(ship)
    ready = celery.Celery(set_as_current=False).task(lazy=False)(ship)
    threads, tasks = stile.Client("127.0.0.1:1"), stile.AsyncClient("127.0.0.1:1")
    for decorate in (*decorators(threads), *decorators(tasks)):
        for task in (lazy, ready, logged(ready), celery.shared_task(ship)):
            with pytest.raises(TypeError, match=r"write @app\.task or @shared_task first"):
                decorate(task)
    assert not lazy.__evaluated__()
    assert app.task(threads.locked("order/{order}")(ship)).name.endswith("ship")
    threads.close()
    asyncio.run(tasks.close())


def test_a_lock_above_a_task_of_huey_is_refused(stile_node: str) -> None:
    queue = huey.MemoryHuey()
    task, periodic = queue.task()(ship), queue.periodic_task(huey.crontab(), name="periodic")(ship)
    with stile.Client(stile_node, retry_for=30) as locks:
        for func, decorate in itertools.product((task, logged(task), periodic), decorators(locks)):
            with pytest.raises(TypeError, match="above the decorator of huey"):
                decorate(func)

        @locks.locked("report")
        def is_held() -> bool:
            return locks.holder("report") is not None

        queue.task()(is_held)()
        assert queue.execute(queue.dequeue()) is True


HUEY_IN_DJANGO = """
import django.conf, pytest, stile_lock
django.conf.settings.configure(HUEY={"name": "shop", "huey_class": "huey.MemoryHuey"})
from huey.contrib import djhuey
with stile_lock.Client("127.0.0.1:1") as locks:
    for register in (djhuey.db_task, djhuey.on_commit_task):
        with pytest.raises(TypeError, match="above the decorator of huey"):
            locks.locked("report")(register(name=register.__name__)(lambda: None))
    locks.locked("report")(djhuey.close_db(lambda: None))
"""


def test_a_lock_above_a_task_of_huey_in_django_is_refused() -> None:
    subprocess.run([sys.executable, "-c", HUEY_IN_DJANGO], check=True, timeout=60)  # Django's settings are set once


def test_a_lock_above_another_decorator_that_registers_the_function_is_reported() -> None:
    command = click.command("ship")(lambda: None)
    with stile.Client("127.0.0.1:1") as locks:
        for func, decorate in itertools.product((command, logged(command)), decorators(locks)):
            with pytest.warns(UserWarning, match="put the decorator of click first") as caught:
                decorate(func)
            assert [warning.filename for warning in caught] == [__file__]


@pytest.mark.parametrize("module", ["airflow.decorators.base", "airflow.sdk.bases.decorator"], ids=["2", "3"])
def test_a_lock_above_a_task_of_airflow_is_reported(module: str) -> None:
    task = type("_TaskDecorator", (), {"__module__": module, "__call__": ship})()
    with stile.Client("127.0.0.1:1") as locks:
        for decorate in decorators(locks):
            with pytest.warns(UserWarning, match="put the decorator of airflow first"):
                decorate(task)


@pytest.mark.filterwarnings("error")
def test_ordinary_wrappers_are_not_reported() -> None:
    class Retry:
        def __init__(self) -> None:
            functools.update_wrapper(self, ship)

        def __call__(self) -> None: ...
        def delay(self) -> None: ...

    with stile.Client("127.0.0.1:1") as locks:
        for func in (functools.partial(ship), functools.lru_cache(ship), logged(ship), Retry(), Retry().delay):
            assert all(callable(decorate(func)) for decorate in decorators(locks))
