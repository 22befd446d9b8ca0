"""Client of Stile, a lock server with fair queues and fencing tokens.

import stile_lock as stile

locks = stile.Client("lock1:5625,lock2:5625")
with locks.lock("orders/42", wait=5) as lock:
    store.write(order, fence=lock.token)
"""

from . import fence
from ._aio import AsyncClient, AsyncLock
from ._client import Client, Lock
from ._errors import (
    Closed,
    LeaseLost,
    NoActive,
    NoConnection,
    NotGranted,
    NotHeld,
    Refused,
    StileError,
    Undelivered,
    Unsupported,
)
from ._keys import key_of

__all__ = [
    "AsyncClient",
    "AsyncLock",
    "Client",
    "Closed",
    "LeaseLost",
    "Lock",
    "NoActive",
    "NoConnection",
    "NotGranted",
    "NotHeld",
    "Refused",
    "StileError",
    "Undelivered",
    "Unsupported",
    "fence",
    "key_of",
]
