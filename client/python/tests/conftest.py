from __future__ import annotations

import gc
import os
from collections.abc import Iterator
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


@pytest.fixture(scope="session")
def outage() -> Iterator[str]:
    """The addresses of a cluster of which one node answers, and none is active."""
    # pytest must be the first to import its plugin.
    from stile_lock import Client, NoActive
    from stile_lock.testing import Server

    with Server(nodes=3, flags=["--replication=quorum"]) as cluster:
        cluster.kill(1)
        cluster.kill(0)
        # At first the last node holds requests back, because it expects an election.
        with Client(cluster.addresses, retry_for=2) as locks, pytest.raises(NoActive):
            locks.acquire("door")
        yield cluster.addresses


@pytest.fixture
def no_collector() -> Iterator[None]:
    """Is for a test that injects an error by tracing.

    The cycle collector can run the finalizers of earlier clients in the traced thread, and Python drops an error there.
    """
    gc.disable()
    yield
    gc.enable()


@pytest.fixture(autouse=True)
def patient_callers(monkeypatch: pytest.MonkeyPatch) -> None:
    """A busy machine must not end the wait for the last log lines and events."""
    monkeypatch.setattr("stile_lock._driver.queue.WAIT", 60.0)
