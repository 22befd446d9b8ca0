"""The decorator that makes the key from the arguments."""

from __future__ import annotations

import asyncio
import inspect
import random
import warnings
from types import SimpleNamespace
from typing import Any

import pytest

import stile_lock as stile
from stile_lock._template import Template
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


@pytest.mark.parametrize(
    ("text", "order", "key"),
    [
        ("o/{order}/{part:03}", 7, "o/7/001"),
        ("o/{order.id}", SimpleNamespace(id=7), "o/7"),
        ("o/{order[id]}", {"id": b"7"}, "o/7"),
        ("o/{order}", "Acme Ltd\n", "o/Acme%20Ltd%0A"),
        ("o/{order}", "Acme%20Ltd%0A", "o/Acme%2520Ltd%250A"),
        ("o/{order}", "x" * 300, stile.key_of("o/" + "x" * 300)),
        ("{order}", "", stile.key_of("")),
        ("{{{order}}}", "{part}", "{{part}}"),
    ],
)
def test_keys(text: str, order: object, key: str) -> None:
    assert Template(text, ship).key([order], {}) == key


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
        assert stile._wire.valid_key(template.key(["a b"], {}).encode())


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
