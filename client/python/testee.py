"""The testee of the Python client, for `stile-conformance client`: conformance/TESTEE.md has the contract."""

import asyncio
import contextlib
import gc
import json
import os
import sys
import time
from importlib.metadata import version
from typing import Any

import stile_lock as stile

KINDS = {
    stile.NotGranted: "timeout",
    stile.LeaseLost: "not_held",
    stile.NoConnection: "no_connection",
    stile.NoActive: "no_active",
    stile.Refused: "refused",
    stile.Undelivered: "undelivered",
    stile.Unsupported: "unsupported",
    stile.Closed: "closed",
}


class Testee:
    def __init__(self) -> None:
        self.client: stile.AsyncClient
        self.calls: dict[int, asyncio.Task[None]] = {}
        self.locks: dict[int, stile.AsyncLock] = {}
        self.watchers: set[asyncio.Task[None]] = set()

    def say(self, **line: object) -> None:
        sys.stdout.write(json.dumps(line) + "\n")
        sys.stdout.flush()

    async def carry_out(self, request: dict[str, Any]) -> dict[str, object]:
        lease = request.get("lease_ms", 0) / 1000 or None
        match request["do"]:
            case "dial":
                retry_for = request["retry_for_ms"] / 1000 if "retry_for_ms" in request else None
                self.client = stile.AsyncClient(
                    request["addrs"],
                    secret=request.get("secret"),
                    only_listed=request.get("only_listed", False),
                    retry_for=retry_for,
                )
                return {"ok": True}
            case "acquire":
                wait = {0: None, -1: 0.0}.get(request["wait_ms"], request["wait_ms"] / 1000)
                renew = request.get("renew", False)
                share = request.get("share", 1)
                lock = await self.client.acquire(
                    request["key"], wait=wait, lease=lease, renew=renew, share=share or 1, shared=share == 0
                )
                self.locks[request["id"]] = lock
                self.watchers.add(asyncio.create_task(self.watch(request["id"], lock.lost)))
                return {"ok": True, "token": str(lock.token), "expires_in_ms": left(lock)}
            case "cancel":
                self.calls[request["call"]].cancel()
                return {"ok": True}
            case "close":
                await self.client.close()
                return {"ok": True}
            case "block":
                time.sleep(request["ms"] / 1000)  # noqa: ASYNC251 - that is what it is for
                return {"ok": True}
        if request.get("lock") not in self.locks:
            return {"failed": f"no lock of request {request.get('lock')}"}
        if request["do"] == "forget":
            del self.locks[request["lock"]]
            gc.collect()
            return {"ok": True}
        lock = self.locks[request["lock"]]
        match request["do"]:
            case "fork":
                child = os.fork()
                if child == 0:
                    try:
                        asyncio.run(self.be_child(lock, request["key"]))
                    finally:
                        os._exit(1)
                _, status = await asyncio.to_thread(os.waitpid, child, 0)
                return (
                    {"ok": True} if status == 0 else {"error": "other", "outcome": "maybe", "text": "the child failed"}
                )
            case "release":
                await lock.release()
                return {"ok": True}
            case "keep":
                await lock.keep(lease)
                return {"ok": True, "expires_in_ms": left(lock)}
            case "lock":
                return {"ok": True, "held": lock.held, "expires_in_ms": max(0, left(lock))}
        return {"unsupported": request["do"]}

    async def be_child(self, lock: stile.AsyncLock, key: str) -> None:
        with contextlib.suppress(stile.StileError):
            await lock.release()
        await self.client.acquire(key)
        os._exit(0)

    async def watch(self, number: int, lost: asyncio.Event) -> None:
        await lost.wait()
        self.say(event="lost", lock=number)

    async def reply(self, request: dict[str, Any]) -> None:
        try:
            line = await self.carry_out(request)
        except asyncio.CancelledError:
            line = {"error": "cancelled", "outcome": "maybe"}
        except stile.StileError as error:
            line = {"error": KINDS[type(error)], "text": str(error)}
            line["outcome"] = "maybe" if error.may_have_happened else "no"
            if isinstance(error, stile.Refused):
                line["code"] = error.code
        except ValueError as error:
            line = {"error": "bad_argument", "outcome": "no", "text": str(error)}
        self.say(id=request["id"], **line)

    async def run(self) -> None:
        profiles = ["core", "keep", "ping", "hello", "resume", "share", "secret", "limits", "fork", "block", "forget"]
        self.say(stile_testee=1, client="stile-python", version=version("stile-lock"), profiles=profiles)
        reader = asyncio.StreamReader(limit=1 << 20)
        await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
        while line := await reader.readline():
            request = json.loads(line)
            self.calls[request["id"]] = asyncio.create_task(self.reply(request))


def left(lock: stile.AsyncLock) -> float:
    return (lock.expires - time.monotonic()) * 1000


if __name__ == "__main__":
    asyncio.run(Testee().run())
