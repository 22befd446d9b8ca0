"""A subclass that overrides a method with the signature of an earlier release keeps working."""

from __future__ import annotations

import asyncio
import inspect
from typing import Any

import pytest

import stile_lock as stile

FIRST = "wait lease share shared"
OPTIONS = {  # as in the first release that had the method
    "acquire": f"{FIRST} renew",
    "lock": FIRST,
    "acquire_all": f"{FIRST} value",
    "run_once": "wait lease share zone",
}


def overriding(base: Any, calls: list[str]) -> Any:
    def override(name: str) -> Any:
        def method(self: Any, *arguments: Any, **options: Any) -> Any:
            assert set(options) <= set(OPTIONS[name].split())
            calls.append(name)
            return getattr(base, name)(self, *arguments, **options)

        return method

    return type("Subclass", (base,), {name: override(name) for name in OPTIONS})


@pytest.mark.parametrize("base", [stile.Client, stile.AsyncClient])
def test_an_override_gets_no_option_that_it_lacks(stile_node: str, base: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    async def nothing(*_: object) -> None:
        pass

    async def main() -> None:
        work = nothing if base is stile.AsyncClient else lambda *_: None
        for call in (
            locks.locked("a")(work),
            lambda: locks.try_lock("b"),
            lambda: locks.run_if_free("c", work),
            locks.lock_all(["d", "e"])(work),
            lambda: locks.once("f", 3600, work),
            locks.close,
        ):
            if inspect.isawaitable(result := call()):
                await result

    monkeypatch.setattr("stile_lock._machine.acquire.ANSWER_GRACE", 60.0)  # a busy machine may take more than 200 ms
    calls: list[str] = []
    locks = overriding(base, calls)(stile_node, retry_for=60)
    asyncio.run(main())
    assert calls == ["lock", "acquire", "acquire", "lock", "acquire", "acquire_all", "run_once"]
