"""An ASGI application: every replica serves requests, and one of them, the leader, also runs a background job.

    STILE_ADDRS=127.0.0.1:5625 uvicorn leader:app --workers 3

With FastAPI or Starlette, pass `lifespan=lifespan` to the application instead of using `app` below.
"""

import asyncio
import contextlib
import logging
from collections.abc import AsyncIterator
from typing import Any

import stile_lock as stile

term: int | None = None


async def make_reports(lock: stile.AsyncLock) -> None:
    """Runs on the leader. It is cancelled before another replica can lead."""
    global term
    term = lock.token
    try:
        while True:
            print(f"report of term {term}", flush=True)
            await asyncio.sleep(60)
    finally:
        term = None


async def lead(locks: stile.AsyncClient) -> None:
    try:
        await locks.lead("leader/reports", make_reports)
    except Exception:  # nobody awaits this task until the application stops
        logging.exception("this replica can no longer lead")


@contextlib.asynccontextmanager
async def lifespan(_app: object) -> AsyncIterator[None]:
    async with stile.AsyncClient.from_env() as locks:
        leading = asyncio.create_task(lead(locks))
        try:
            yield
        finally:
            # Stop the work before the client closes. lead() then releases the lock, and the next replica takes over.
            leading.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await leading


async def app(scope: dict[str, Any], receive: Any, send: Any) -> None:
    if scope["type"] == "lifespan":
        await receive()
        async with lifespan(app):
            await send({"type": "lifespan.startup.complete"})
            await receive()
        await send({"type": "lifespan.shutdown.complete"})
    else:
        await send({"type": "http.response.start", "status": 200})
        await send({"type": "http.response.body", "body": b"leader\n" if term else b"follower\n"})
