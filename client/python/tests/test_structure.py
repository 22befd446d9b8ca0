"""How the modules depend on each other."""

from __future__ import annotations

import graphlib
import re
from pathlib import Path

import stile_lock


def test_no_modules_import_each_other_in_a_circle() -> None:
    imports = {
        path.stem: set(re.findall(r"^ *from \.(?: import )?(\w+)", path.read_text(), re.MULTILINE))
        for path in Path(stile_lock.__file__).parent.glob("*.py")
    }
    order = list(graphlib.TopologicalSorter(imports).static_order())
    assert order.index("_conn") < order.index("_held") < order.index("_machine") < order.index("_driver")
