"""A lock server for tests. In conftest.py:

    pytest_plugins = ["stile_lock.testing"]

Each test that uses the fixture `stile_node` then gets the address of a new server. The program `stiled` must be in the
PATH, or the environment variable STILED must name it.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Self

import pytest

from ._runtime import monotonic

START_WITHIN = 20.0
STOP_WITHIN = 10.0


class Node:
    """One server, which runs while `with` does. options are flags of stiled."""

    def __init__(self, *options: str, listen: str = "127.0.0.1:0") -> None:
        program = os.environ.get("STILED") or shutil.which("stiled")
        if not program:
            raise FileNotFoundError("no stiled in the PATH: install it, or set STILED to its path")
        self._folder = tempfile.TemporaryDirectory(prefix="stile-")
        self._command = [program, "--admin=off", "--log-format=json", "--state-dir", self._folder.name, *options]
        self.address = listen
        self.process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        """Starts the server, also again: then on the same address as before."""
        path = Path(self._folder.name, "log")
        with path.open("wb") as log:
            command = [*self._command, "--listen", self.address]
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=self._environment())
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

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
        self._folder.cleanup()


@pytest.fixture
def stile_node() -> Iterator[str]:
    """The address of a lock server."""
    with Node() as node:
        yield node.address
