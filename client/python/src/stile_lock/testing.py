"""A real lock server for tests: the class Server, and fixtures that pytest finds by itself.

Stile is not published yet, and a package named stile-server on PyPI is not ours. Build the server from source:
https://github.com/stile-lock/stile/blob/main/docs/install.md#until-the-first-release

The program `stiled` comes from the environment variable STILED, from the package stile-server, or from the PATH.
"""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Self

from ._driver.runtime import monotonic
from ._server import Server as Server
from ._server import find_stiled

START_WITHIN = 20.0
STOP_WITHIN = 10.0

# Its input ends when the test's process does, however that happens.
_GUARD = """
import os, sys
os.read(0, 1)
import shutil, signal
try:
    os.kill(int(sys.argv[1]), getattr(signal, "SIGKILL", signal.SIGTERM))
finally:
    shutil.rmtree(sys.argv[2], ignore_errors=True)
"""


class Node:
    """One stiled, which runs while `with` does. It gets options as flags, and its STILE_ variables."""

    def __init__(self, *options: str, listen: str = "127.0.0.1:0") -> None:
        program = find_stiled()
        self._folder = tempfile.TemporaryDirectory(prefix="stile-")
        self._command = [program, "--admin=off", "--log-format=json", "--state-dir", self._folder.name, *options]
        self.address = listen
        self.process: subprocess.Popen[bytes] | None = None
        self._guard: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        """Starts the server, also again: then on the same address as before."""
        path = Path(self._folder.name, "log")
        with path.open("wb") as log:
            command = [*self._command, "--listen", self.address]
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=self._environment())
        self._end_guard()
        guard = [sys.executable, "-ISc", _GUARD, str(self.process.pid), self._folder.name]
        self._guard = subprocess.Popen(guard, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL)
        end = monotonic() + START_WITHIN
        while self.process.poll() is None and monotonic() < end:
            for line in path.read_text().splitlines():
                if '"listen":' in line:
                    self.address = str(json.loads(line)["listen"])
                    return
            time.sleep(0.01)
        self.stop()
        raise RuntimeError(f"stiled did not start: {path.read_text()}")

    def _environment(self) -> dict[str, str]:
        """Leaves out the application's own STILE_ variables, which stiled would refuse as misspelled settings."""
        foreign = {name for name in os.environ if name.startswith("STILE_")}
        if foreign:
            flags = re.findall(r"--([a-z-]+)", subprocess.check_output([self._command[0], "--help"], text=True))
            foreign -= {"STILE_" + flag.upper().replace("-", "_") for flag in flags}
        return {name: value for name, value in os.environ.items() if name not in foreign}

    def stop(self) -> None:
        """Stops the server. Its clients lose their locks."""
        if self.process:
            self.process.terminate()
            try:
                self.process.wait(STOP_WITHIN)
            except subprocess.TimeoutExpired:  # a test has paused it
                self.process.kill()
                self.process.wait()
        self._end_guard()

    def _end_guard(self) -> None:
        guard, self._guard = self._guard, None
        if guard:
            guard.kill()
            guard.communicate()

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
        self._folder.cleanup()


try:
    import pytest
except ImportError:
    pass  # the classes work without it
else:

    @pytest.fixture
    def stile_node() -> Iterator[str]:
        """The address of a lock server."""
        with Server() as server:
            yield server.addresses

    @pytest.fixture
    def stile_test_server() -> Iterator[Server]:
        """A new lock server: a stile_lock.testing.Server."""
        with Server() as server:
            yield server

    @pytest.fixture
    def stile_test_cluster() -> Iterator[Server]:
        """A new cluster of three nodes: a stile_lock.testing.Server."""
        with Server(nodes=3) as cluster:
            yield cluster
