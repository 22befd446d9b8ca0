"""Client of Stile, a lock server with fair queues and fencing tokens.

import stile_lock as stile

locks = stile.Client("lock1:5625,lock2:5625")
with locks.lock("orders/42", wait=5) as lock:
    store.write(order, fence=lock.token)
"""

from . import _python_version, fence  # noqa: F401 (the check must come before the imports that would fail)
from ._aio import AsyncClient, AsyncLock, AsyncLockSet
from ._base import Detached
from ._client import Client, Lock, LockSet
from ._errors import (
    AlreadyResumed,
    Closed,
    Forbidden,
    LeaseLost,
    NoActive,
    NoConnection,
    NotGranted,
    NotHeld,
    OverQuota,
    Refused,
    StileError,
    Undelivered,
    Unsupported,
)
from ._events import Event
from ._holder import Holder
from ._keys import key_of
from ._once import OnceResult

__all__ = [
    "AlreadyResumed",
    "AsyncClient",
    "AsyncLock",
    "AsyncLockSet",
    "Client",
    "Closed",
    "Detached",
    "Event",
    "Forbidden",
    "Holder",
    "LeaseLost",
    "Lock",
    "LockSet",
    "NoActive",
    "NoConnection",
    "NotGranted",
    "NotHeld",
    "OnceResult",
    "OverQuota",
    "Refused",
    "StileError",
    "Undelivered",
    "Unsupported",
    "fence",
    "key_of",
]
