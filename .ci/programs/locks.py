"""README.md says what this program does."""

import sys
import time
from concurrent.futures import ThreadPoolExecutor

import stile_lock

address, key = sys.argv[1:]
locks = stile_lock.Client(address)


def take(wait: float = 20, lease: float | None = None, share: int = 1) -> stile_lock.Lock:
    lock = locks.acquire(key, wait=wait, lease=lease, share=share)
    print(lock.token)
    return lock


def busy(wait: float, share: int = 1) -> None:
    try:
        take(wait=wait, share=share)
    except stile_lock.NotGranted:
        return
    sys.exit("a held key was granted")


first = take(lease=3)
busy(3.5)
with ThreadPoolExecutor() as threads:
    waiter = threads.submit(take)
    time.sleep(0.2)
    first.release()
    waiter.result().release()

a, b = take(share=2), take(share=2)
busy(1, share=2)
a.release()
b.release()
take().release()
locks.close()
