"""The thread whose connections of Django a caller uses. All callers with the same home share its transactions."""

from __future__ import annotations

import asyncio
import sys
import threading
import weakref
from typing import Any

from .._driver.runtime import running_loop
from .._private import require


class Home:
    def __init__(self) -> None:
        self.transactions: weakref.WeakSet[Any] = weakref.WeakSet()  # those for whose commit locks wait
        self.acquisitions: weakref.WeakSet[Any] = weakref.WeakSet()  # those that may be waiting for a server
        self.turns: weakref.WeakValueDictionary[tuple[object, bytes], asyncio.Lock] = weakref.WeakValueDictionary()


_homes: weakref.WeakKeyDictionary[object, Home] = weakref.WeakKeyDictionary()


def home_of_caller(is_async: bool) -> Home:
    owner = _thread_of_sync_to_async() if is_async else _thread_or_task()
    return _homes.get(owner) or _homes.setdefault(owner, Home())


def _thread_or_task() -> object:
    loop = running_loop()
    task = asyncio.current_task(loop) if loop else None
    return task or threading.current_thread()


def _thread_of_sync_to_async() -> object:
    """Returns that thread if it has called async_to_sync. Otherwise it returns what asgiref chooses the thread by."""
    asgiref = sys.modules.get("asgiref.sync")
    if asgiref is None or "django.db" not in sys.modules:
        return _thread_or_task()
    if executor := getattr(asgiref.AsyncToSync.executors, "current", None):
        require("asgiref", executor, "_work_thread")
        return executor._work_thread
    return asgiref.SyncToAsync.thread_sensitive_context.get(None) or asgiref.SyncToAsync
