"""The Python fragments of the patterns and the guides in docs/, as they stand there."""

import re
import threading
import time
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

import stile_lock

DOCS = Path(__file__).parents[3] / "docs"


def examples(page: str) -> list[str]:
    return re.findall(r"```python\n(.*?)```", (DOCS / page).read_text(), re.DOTALL)


class Routed(Exception):
    pass


def test_patterns(stile_node: str, capsys: pytest.CaptureFixture[str]) -> None:
    skip, several, watch, pass_on, _ = examples("patterns.md")
    (lead,) = examples("leader-election.md")
    (once,) = examples("cron-jobs.md")
    led = threading.Event()
    seen: list[object] = []

    def route_to(address: str | None) -> None:
        if address:
            raise Routed(address)

    with stile_lock.Client(stile_node, name="ann") as locks:
        names: dict[str, object] = {"locks": locks, "route_to": route_to, "run_due_tasks": lambda token: led.set()}
        names["export"] = seen.append

        cleaned: list[object] = []
        with locks.lock("cleanup"):
            exec(skip, names | {"cleanup": cleaned.append})
        assert not cleaned
        exec(skip, names | {"cleanup": cleaned.append})
        assert len(cleaned) == 1

        tokens: dict[str, int] = {}
        exec(several, names | {"transfer": tokens.update})
        assert tokens["accounts/1"] < tokens["accounts/2"]

        # test_readme.py runs it as a process with a real signal. Here it gets this test's client.
        modules = {"signal": mock.Mock(), "stile_lock": mock.Mock(**{"Client.from_env.return_value": locks})}
        leader = threading.Thread(target=exec, args=[lead, names | modules])
        leader.start()
        with pytest.raises(Routed, match=r"^10\.0\.0\.7:8080$"):
            exec(watch, dict(names))
        assert led.wait(60)

        exec(pass_on, names)
        assert seen.pop() == names["token"]
        assert locks.holder("exports/7") is None

        names |= {"customers": ["acme"], "send_invoice": lambda customer, fence: seen.append(fence)}
        for _ in range(3):  # midnight may pass between two of them
            exec(once, names)
        skipped = capsys.readouterr().out.count("done by ann at ")
        assert (len(seen), skipped) in [(1, 2), (2, 1)]
        record = locks.holder("invoices")
        assert record
        assert seen[-1] == record.token
    leader.join()


def test_back_end(stile_node: str) -> None:
    def back_end(locks: stile_lock.Client) -> tuple[Any, Any]:
        names: dict[str, Any] = {"locks": locks, "stile_lock": stile_lock}
        exec(examples("patterns.md")[-1], names)
        return names["acquire"], names["release"]

    def patiently(acquire: Any, *arguments: object) -> Any:
        """On a busy machine, a node may miss the 200 ms of a try."""
        for _ in range(100):
            try:
                return acquire(*arguments)
            except stile_lock.NotGranted:
                time.sleep(0.1)
        return acquire(*arguments)

    def extend(locks: stile_lock.Client, key: str, ttl: float) -> None:
        (call,) = re.findall(r"`(locks\.resume.*?)`", (DOCS / "patterns.md").read_text())
        before, began = locks.holder(key), time.monotonic()
        time.sleep(0.1)
        exec(call, {"locks": locks, "key": key, "holder": before, "ttl": ttl})
        after = locks.holder(key)
        assert after
        assert after.expires_in > ttl - (time.monotonic() - began) + 0.05

    with stile_lock.Client(stile_node) as first, stile_lock.Client(stile_node) as second:
        acquire, _ = back_end(first)
        _, release = back_end(second)
        assert patiently(acquire, "user josé", "ann", 600) is True
        assert patiently(acquire, "user josé", "bob", 600) is False
        assert not release("user josé", "bob")
        extend(second, "user%20jos%C3%A9", 600)
        assert release("user josé", "ann")
        assert not release("user josé", "ann")

        assert patiently(acquire, "user josé", "bob", 1) is True
        with second.lock("user%20jos%C3%A9", wait=60, value="cid"):  # the TTL has ended bob's lock
            assert not release("user josé", "bob")

    with stile_lock.Client("127.0.0.1:1") as unreachable, pytest.raises(stile_lock.StileError):
        back_end(unreachable)[0]("user josé", "ann", 600)
