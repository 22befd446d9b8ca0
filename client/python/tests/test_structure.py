"""How the modules depend on each other."""

from __future__ import annotations

import ast
import graphlib
import importlib.util
import re
from pathlib import Path

import stile_lock

ROOT = Path(stile_lock.__file__).parent
FILES = {".".join(path.relative_to(ROOT.parent).with_suffix("").parts): path for path in ROOT.rglob("*.py")}


def imports_of(module: str) -> set[str]:
    found: set[str] = set()
    for node in ast.walk(ast.parse(FILES[module].read_text())):
        if isinstance(node, ast.Import):
            found.update(alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            source = importlib.util.resolve_name("." * node.level + (node.module or ""), module.rpartition(".")[0])
            names = (f"{source}.{alias.name}" for alias in node.names)
            found.update(name if name in FILES else source for name in names)
    return found


def test_no_modules_import_each_other_in_a_circle() -> None:
    order = list(graphlib.TopologicalSorter({module: imports_of(module) for module in FILES}).static_order())
    layers = ["_machine.conn", "_machine.grant", "_machine.machine", "_driver.driver"]
    assert sorted(layers, key=lambda name: order.index(f"stile_lock.{name}")) == layers


VALUES = {f"stile_lock.{name}" for name in ("_errors", "_events", "_holder", "_once", "_private")}
PURE = "__future__ bisect collections collections.abc contextlib copy dataclasses datetime functools heapq ipaddress "
PURE += "itertools logging math random re secrets typing"


def folder(name: str) -> set[str]:
    modules = {module for module in FILES if module.startswith(f"stile_lock.{name}.")}
    assert modules
    return modules


def test_the_machine_has_no_sockets_threads_or_clock() -> None:
    pure = folder("_machine") | VALUES
    for module in pure:
        assert imports_of(module) - pure <= set(PURE.split()), module
        assert not re.search(r"\.(now|utcnow|today)\(|\b(open|print)\(|logging\.[a-z]", FILES[module].read_text()), (
            module
        )


def test_the_driver_does_not_import_the_api() -> None:
    below = folder("_driver") | folder("_machine") | VALUES
    for module in folder("_driver"):
        assert imports_of(module) & FILES.keys() <= below, module
