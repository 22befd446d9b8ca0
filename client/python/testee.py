"""The testee of the Python client, for `stile-conformance client`: conformance/TESTEE.md has the contract."""

import asyncio
import contextlib
import gc
import json
import os
import sys
import time
from datetime import UTC
from importlib.metadata import version
from typing import Any

import stile_lock as stile

KINDS = {
    stile.NotGranted: "timeout",
    stile.NotHeld: "not_held",
    stile.LeaseLost: "not_held",
    stile.AlreadyResumed: "not_held",
    stile.NoConnection: "no_connection",
    stile.NoActive: "no_active",
    stile.Refused: "refused",
    stile.Forbidden: "refused",
    stile.OverQuota: "refused",
    stile.Undelivered: "undelivered",
    stile.Unsupported: "unsupported",
    stile.Closed: "closed",
}


class JobFailed(Exception):
    pass


class Testee:
    name = "stile-python"

    def __init__(self) -> None:
        self.client: stile.AsyncClient
        self.calls: dict[int, asyncio.Task[None]] = {}
        self.locks: dict[int, stile.AsyncLock] = {}
        self.sets: dict[int, stile.AsyncLockSet] = {}
        self.watchers: set[asyncio.Task[None]] = set()
        self.blocks: dict[int, asyncio.Future[dict[str, Any]]] = {}  # each gets the request that leaves it

    def say(self, **line: object) -> None:
        sys.stdout.write(json.dumps(line) + "\n")
        sys.stdout.flush()

    def dial(self, *args: Any, **options: Any) -> stile.AsyncClient:
        return stile.AsyncClient(*args, **options)

    def acquired(self, number: int, lock: stile.AsyncLock) -> dict[str, object]:
        self.locks[number] = lock
        self.watchers.add(asyncio.create_task(self.watch(number, lock.lost)))
        return {"ok": True, "token": str(lock.token), "expires_in_ms": left(lock)}

    def entered(self, number: int, lock: Any) -> None:
        if hasattr(lock, "token"):
            self.say(id=number, ok=True, token=str(lock.token), expires_in_ms=left(lock))
        else:
            self.say(id=number, ok=True)

    async def carry_out(self, request: dict[str, Any]) -> dict[str, object]:
        lease = request.get("lease_ms", 0) / 1000 or None
        wait_ms = request.get("wait_ms", 0)
        wait = {0: None, -1: 0.0}.get(wait_ms, wait_ms / 1000)
        match request["do"]:
            case "dial":
                retry_for = request["retry_for_ms"] / 1000 if "retry_for_ms" in request else None
                self.client = self.dial(
                    request["addrs"],
                    secret=request.get("secret"),
                    only_listed=request.get("only_listed", False),
                    retry_for=retry_for,
                    fast_release=request.get("fast_release", False),
                    free_after_exit=request["free_after_exit_ms"] / 1000 if "free_after_exit_ms" in request else None,
                )
                return {"ok": True}
            case "acquire":
                renew = request.get("renew", False)
                share, value = request.get("share", 1), bytes.fromhex(request.get("value", ""))
                lock = await self.client.acquire(
                    request["key"],
                    wait=wait,
                    lease=lease,
                    renew=renew,
                    share=share or 1,
                    shared=share == 0,
                    value=value,
                )
                return self.acquired(request["id"], lock)
            case "resume":
                lock = await self.client.resume(request["key"], request["token"], lease=lease)
                return self.acquired(request["id"], lock)
            case "enter":
                return await self.block(request, wait, lease)
            case "acquire_all":
                locks = self.sets[request["id"]] = await self.client.acquire_all(
                    request["keys"], wait=wait, lease=lease
                )
                self.watchers.add(asyncio.create_task(self.watch(request["id"], locks.lost)))
                return {"ok": True, "tokens": {key: str(token) for key, token in locks.tokens.items()}}
            case "release" if request["lock"] in self.sets:
                await self.sets[request["lock"]].release()
                return {"ok": True}
            case "release_token":
                await self.client.release(request["key"], request["token"])
                return {"ok": True}
            case "holder":
                return {"ok": True, **tell(await self.client.holder(request["key"]))}
            case "watch":
                seen = []
                async for holder in self.client.watch(request["key"]):
                    seen.append(tell(holder))
                    if len(seen) == request["count"]:
                        return {"ok": True, "seen": seen}
                return {"error": "closed", "outcome": "no"}
            case "once":

                async def work(lock: stile.AsyncLock) -> None:
                    if request.get("fail"):
                        raise JobFailed

                period = request.get("period") or request["period_ms"] / 1000
                zone = UTC if "period" in request else None
                result = await self.client.run_once(request["key"], period, work, zone=zone, wait=wait, lease=lease)
                return {"ok": True, "result": result.status} | ({"by": result.by} if result.by else {})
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
            case "detach":
                lock.detach()
                if request.get("exit"):
                    os._exit(0)
                return {"ok": True}
            case "keep":
                await lock.keep(lease)
                return {"ok": True, "expires_in_ms": left(lock)}
            case "lock":
                return {"ok": True, "held": lock.held, "expires_in_ms": max(0, left(lock))}
        return {"unsupported": request["do"]}

    async def block(self, request: dict[str, Any], wait: float | None, lease: float | None) -> dict[str, object]:
        """Replies from inside the block. From then on it carries out the request that leaves it."""
        number = request["id"]
        leave = self.blocks[number] = asyncio.get_running_loop().create_future()
        entered = False
        try:
            async with block_of(self.client, request, wait, lease) as lock:
                entered = True
                self.entered(number, lock)
                try:
                    await asyncio.shield(leave)
                except asyncio.CancelledError:  # which is how the work learns of the loss
                    self.say(event="lost", lock=number)
                    raise
                finally:
                    await leave  # like work that takes its time to stop, after a loss or close has cancelled it
                if leave.result().get("fail"):
                    raise JobFailed
        finally:
            if entered:
                request.update(await leave)
                if request.get("exit"):
                    os._exit(0)
        if request.get("again"):
            return await self.carry_out(request | {"do": "acquire", "wait_ms": -1, "lease_ms": 30_000, "value": ""})
        return {"ok": True}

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
        except JobFailed:
            line = {"error": "other", "outcome": "no", "text": "the job failed"}
        except ValueError as error:
            line = {"error": "bad_argument", "outcome": "no", "text": str(error)}
        self.say(id=request["id"], **line)

    async def run(self) -> None:
        profiles = ["core", "keep", "ping", "hello", "resume", "share", "value", "secret", "limits"]
        profiles += ["fork", "block", "forget", "fast_release", "exit", "renew", "enter"]
        self.say(stile_testee=1, client=self.name, version=version("stile-lock"), profiles=profiles)
        reader = asyncio.StreamReader(limit=1 << 20)
        await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
        while line := await reader.readline():
            request = json.loads(line)
            if request["do"] != "leave":
                self.calls[request["id"]] = asyncio.create_task(self.reply(request))
            elif leave := self.blocks.pop(request["lock"], None):
                leave.set_result(request)
            else:
                self.say(id=request["id"], failed=f"no block of request {request['lock']}")
        for leave in self.blocks.values():  # or the testee could not exit
            leave.set_result({})


def block_of(client: Any, request: dict[str, Any], wait: float | None, lease: float | None) -> Any:
    share, value = request.get("share", 1), bytes.fromhex(request.get("value", ""))
    enter, keys = (client.lock_all, request["keys"]) if "keys" in request else (client.lock, request.get("key", ""))
    return enter(keys, wait=wait, lease=lease, share=share or 1, shared=share == 0, value=value)


def tell(holder: stile.Holder | None) -> dict[str, object]:
    if holder is None:
        return {"held": False}
    told = {
        "held": True,
        "token": str(holder.token),
        "holders": holder.holders,
        "expires_in_ms": holder.expires_in * 1000,
    }
    return told | ({"value": holder.value.hex()} if holder.value else {})


def left(lock: stile.AsyncLock) -> float:
    return (lock.expires - time.monotonic()) * 1000


if __name__ == "__main__":
    asyncio.run(Testee().run())
