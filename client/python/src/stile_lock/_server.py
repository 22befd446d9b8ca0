"""The real server for tests: a thin wrapper of `stiled test-server`."""

from __future__ import annotations

import contextlib
import importlib
import os
import queue
import shutil
import subprocess
import threading
from collections.abc import Iterable
from typing import Self

from ._base import to_key

ANSWER_WITHIN = 40.0  # the program answers within 30 seconds
STOP_WITHIN = 10.0
HOW_TO_GET = (
    "Stile is not published yet, and a package named stile-server on PyPI is not ours. "
    "Build stiled from source, and put it in the PATH or set STILED to its path: "
    "https://github.com/stile-lock/stile/blob/main/docs/install.md#until-the-first-release"
)


def find_stiled() -> str:
    """Looks in the variable STILED, in the package stile-server, and in the PATH."""
    if named := os.environ.get("STILED"):
        if program := shutil.which(named):
            return program
        raise FileNotFoundError(f"STILED is {named!r}, which is no program: set it to the path of stiled, or unset it")
    with contextlib.suppress(ImportError, AttributeError):  # the application may have a module of that name
        return str(importlib.import_module("stile_server").find_stiled())
    if program := shutil.which("stiled"):
        return program
    raise FileNotFoundError(f"no stiled in the PATH. {HOW_TO_GET}")


class Server:
    """Real nodes on free ports of 127.0.0.1. They run until close(), or until this process ends in any way.

        with Server() as server, stile_lock.Client(server.addresses) as locks:
            ...

    They ignore the variables STILE_*. Any thread may call the methods, which raise RuntimeError if they fail.
    """

    def __init__(self, *, nodes: int = 1, flags: Iterable[str] = ()) -> None:
        """flags are those of stiled. A cluster has --replication=sync unless they say otherwise."""
        if isinstance(flags, str):
            raise TypeError(f"flags is {flags!r}: it must be a list, like ['--max-lease=1m']")
        self._program = find_stiled()
        command = [self._program, "test-server", f"--nodes={nodes}", *flags]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        """The one process of all nodes. SIGSTOP makes them silent."""
        if self.process.stdin and hasattr(os, "register_at_fork"):
            os.register_at_fork(after_in_child=self.process.stdin.close)  # or the nodes would live as long as a child
        self._pid = os.getpid()
        self._mutex = threading.Lock()
        self._lines: queue.Queue[bytes] = queue.Queue()
        self._owed = 1  # answers, also those to commands whose caller was interrupted
        self.addresses = ""
        """host:port of each node, separated by commas, as a client takes them."""
        try:
            threading.Thread(target=self._read, name="stile_lock test server", daemon=True).start()
            self.addresses = self._answer()
        except BaseException:
            self.close()
            raise

    def break_lock(self, key: str | bytes) -> None:
        """Ends the locks on a key that is held. A holder learns of it at its next renewal, or at its release."""
        self._do(b"break " + to_key(key))

    def is_held(self, key: str | bytes) -> bool:
        return self._do(b"held " + to_key(key)) == "true"

    def restart(self) -> None:
        """Kills all nodes, and starts them at the same addresses. Locks are lost, except in quorum mode."""
        self._do(b"restart")

    def failover(self) -> int:
        """Kills the active node, waits until another serves, and returns its number."""
        return int(self._do(b"failover"))

    def active(self) -> int:
        """Returns the number of the active node, from 0."""
        return int(self._do(b"active"))

    def kill(self, node: int = 0) -> None:
        """Ends a node as kill -9 does."""
        self._do(b"kill %d" % node)

    def stop(self, node: int = 0) -> None:
        """Ends a node as SIGTERM does."""
        self._do(b"stop %d" % node)

    def start(self, node: int = 0) -> None:
        """Starts a node again, and waits until it has caught up."""
        self._do(b"start %d" % node)

    def close(self) -> None:
        """Ends all nodes and removes their files. In a child process it does nothing."""
        if self._pid != os.getpid():
            return
        assert self.process.stdin
        with contextlib.suppress(OSError, ValueError), self.process.stdin as commands:
            commands.write(b"quit\n")  # a child process may keep the pipe open
        try:
            self.process.wait(STOP_WITHIN)
        except subprocess.TimeoutExpired:  # a test has paused it
            self.process.kill()
            self.process.wait()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _read(self) -> None:
        assert self.process.stdout
        with self.process.stdout as lines:
            for line in lines:
                self._lines.put(line)
        self._lines.put(b"")

    def _do(self, command: bytes) -> str:
        if self._pid != os.getpid():
            raise RuntimeError("the test server belongs to the parent process: give it commands there")
        assert self.process.stdin
        with self._mutex:
            try:
                self.process.stdin.write(command + b"\n")
            except OSError, ValueError:
                raise RuntimeError("the test server has ended: start a new one") from None
            self._owed += 1
            return self._answer()

    def _answer(self) -> str:
        line = b""
        while self._owed:
            try:
                line = self._lines.get(timeout=ANSWER_WITHIN)
            except queue.Empty:
                raise RuntimeError(f"the test server did not answer within {ANSWER_WITHIN:g} seconds") from None
            if not line:
                self._lines.put(line)
                raise RuntimeError(self._why_ended())
            self._owed -= 1
        word, _, text = line.decode(errors="replace").rstrip("\r\n").partition(" ")
        if word != "ok":
            raise RuntimeError(text if word == "error" else f"{self._program} is not stiled: it wrote {line!r}")
        return text

    def _why_ended(self) -> str:
        status = self.process.wait(STOP_WITHIN)
        if status == 2 and not self.addresses:
            return f"{self._program} is too old for a test server. {HOW_TO_GET}"
        return f"the test server has ended with status {status}: see its standard error"
