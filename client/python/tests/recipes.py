"""What the tests of the recipes share: the code of the pages, and a stand-in for the reader's work."""

from __future__ import annotations

import ast
import asyncio
import re
import textwrap
from pathlib import Path
from typing import Any

import stile_lock as stile
from stile_lock.testing import Server

ROOT = Path(__file__).parents[3]


def recipe(page: str, phrase: str) -> str:
    """Returns the only block of the page that has the phrase."""
    blocks = re.findall(r"(?ms)^ *```\S+\n(.*?)^ *```$", (ROOT / page).read_text())
    found = [block for block in blocks if phrase in block]
    assert len(found) == 1, f"{page} has {len(found)} blocks with {phrase!r}"
    return textwrap.dedent(found[0])


def execute(code: str, **names: Any) -> dict[str, Any]:
    """Runs a fragment with the names that its page takes for granted, and returns the names that it has at its end."""
    names = {"stile": stile, "stile_lock": stile} | names
    awaited = eval(compile(code, "recipe", "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT), names)
    if awaited:
        asyncio.run(awaited)
    return names


class WorkFailed(Exception):
    pass


class Work:
    """Stands for any function of the reader. It notes whether the key is held at each call, and can have a bad day."""

    def __init__(self, node: Server, key: str, day: str = "good") -> None:
        self.node, self.key, self.day = node, key, day
        self.held: list[bool] = []

    def __call__(self, *_: object, **__: object) -> None:
        self.held.append(self.node.is_held(self.key))
        if self.day == "fails":
            raise WorkFailed
        if self.day == "lost":
            self.node.break_lock(self.key)
