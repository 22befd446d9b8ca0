"""The examples of docs/patterns.md, as they stand there."""

import re
import threading
from pathlib import Path

import pytest

import stile_lock

PAGE = Path(__file__).parents[3] / "docs" / "patterns.md"


class Routed(Exception):
    pass


def test_patterns(stile_node: str, capsys: pytest.CaptureFixture[str]) -> None:
    skip, several, lead, watch, pass_on, once = re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL)
    seen: list[object] = []

    def route_to(address: str | None) -> None:
        if address:
            raise Routed(address)

    with stile_lock.Client(stile_node, name="ann") as locks:
        names: dict[str, object] = {"locks": locks, "route_to": route_to, "schedule": lambda lock: lock.lost.wait()}
        names |= dict.fromkeys(["export", "job"], seen.append)

        cleaned: list[object] = []
        with locks.lock("cleanup"):
            exec(skip, names | {"cleanup": cleaned.append})
        assert not cleaned
        exec(skip, names | {"cleanup": cleaned.append})
        assert len(cleaned) == 1

        tokens: dict[str, int] = {}
        exec(several, names | {"transfer": tokens.update})
        assert tokens["accounts/1"] < tokens["accounts/2"]

        leader = threading.Thread(target=exec, args=[lead, dict(names)])
        leader.start()
        with pytest.raises(Routed, match=r"^10\.0\.0\.7:8080$"):
            exec(watch, dict(names))

        exec(pass_on, names)
        assert seen.pop() == names["token"]
        assert locks.holder("exports/7") is None

        for _ in range(3):  # midnight may pass between two of them
            exec(once, names)
        skipped = capsys.readouterr().out.count("done by ann at ")
        assert (len(seen), skipped) in [(1, 2), (2, 1)]
    leader.join()
