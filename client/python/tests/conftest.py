from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from stile_lock.testing import Server

pytest_plugins = ["stile_lock.testing"]

# The shell of a user may have the variables of a real installation.
for variable in [name for name in os.environ if name.startswith("STILE_")]:
    del os.environ[variable]

built = Path(__file__).parents[3] / "bin" / "stiled"
if built.exists():
    os.environ.setdefault("STILED", str(built))


@pytest.fixture
def node(stile_test_server: Server) -> Server:
    """A server that a test may stop, pause and start."""
    return stile_test_server


@pytest.fixture
def stile_node(stile_test_server: Server) -> str:
    return stile_test_server.addresses


@pytest.fixture(autouse=True)
def patient_callers(monkeypatch: pytest.MonkeyPatch) -> None:
    """A busy machine must not end the wait for the last log lines and events."""
    monkeypatch.setattr("stile_lock._driver.queue.WAIT", 60.0)
