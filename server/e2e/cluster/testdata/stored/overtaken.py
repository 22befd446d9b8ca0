"""Has an old release write a log in which changes have overtaken the rows of a snapshot.

Usage, in the root of the repository: overtaken.py COMMIT

It is a race. So the script tries again until 7eae1296, which trusts each row, reads each kind of
key wrongly. It hits more often if TMPDIR names a directory in memory, such as /dev/shm.
"""

import collections
import contextlib
import itertools
import json
import random
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
import zipfile
from collections.abc import Iterable, Iterator
from datetime import datetime
from pathlib import Path
from typing import Any

KINDS = ["passed", "released", "renewed", "finished", "permit", "granted", "cancelled"]
KEYS = 1400
HOUR, YEAR = 3600, 365 * 24 * 3600
FILLER = "filler".ljust(255, "x")
VALUE = "=" + "v" * 255
LISTEN, ADMIN = ("127.0.0.1", 25701), "127.0.0.1:25702"
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def get(path: str) -> Any:
    with OPENER.open(f"http://{ADMIN}{path}", timeout=10) as response:
        return json.load(response)


def writes_snapshot() -> bool:
    return bool(get("/status")["cluster"].get("compacting"))


@contextlib.contextmanager
def node(commit: str, state: Path) -> Iterator[None]:
    release = subprocess.check_output([".ci/released", commit], text=True).strip()
    flags = [f"--listen={LISTEN[0]}:{LISTEN[1]}", f"--admin={ADMIN}", f"--state-dir={state}"]
    flags += ["--replication=quorum", "--max-lease=8760h", "--reattach-grace=1h"]
    process = subprocess.Popen([f"{release}/bin/stiled", *flags], stderr=subprocess.DEVNULL)
    try:
        for _ in range(100):
            time.sleep(0.1)
            with contextlib.suppress(OSError):
                OPENER.open(f"http://{ADMIN}/readyz", timeout=10).close()
                break
        yield
    finally:
        process.kill()
        process.wait()


class Connection:
    def __init__(self) -> None:
        self.socket = socket.create_connection(LISTEN, 120)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.lines = self.socket.makefile()

    def send(self, requests: Iterable[str]) -> None:
        self.socket.sendall("".join(f"{request}\n" for request in requests).encode())

    def ask(self, *requests: str) -> list[str]:
        """Returns the tokens in the answers."""
        tokens = []
        for start in range(0, len(requests), 500):
            part = requests[start : start + 500]
            self.send(part)
            tokens += [self.lines.readline().split()[2] for _ in part]
        return tokens

    def ignore_answers(self) -> None:
        threading.Thread(target=self.lines.read, daemon=True).start()


def prepare(holder: Connection, waiter: Connection, key: str) -> list[str]:
    """Takes the key. Returns the requests that change it, after which each lease is a year long."""
    kind = key.split("/")[0]
    lease = HOUR if kind in ("renewed", "finished") else YEAR
    terms = f"/2 {VALUE}" if kind == "permit" else VALUE
    (token,) = holder.ask(f"A {key} -1 {lease} first {terms}")
    if kind == "permit":
        (token,) = holder.ask(f"A {key} -1 {YEAR} second {terms}")
    if kind in ("granted", "cancelled"):
        waiter.send([f"A {key} 0 {YEAR} waiter {VALUE}"])
    return {
        "passed": [f"R {key} {token}", f"A {key} -1 {YEAR} next {terms}"],
        "permit": [f"R {key} {token}", f"A {key} -1 {YEAR} next {terms}"],
        "released": [f"R {key} {token}"],
        "granted": [f"R {key} {token}"],
        "renewed": [f"K {key} {token} {YEAR}"],
        "finished": [f"F {key} {token} {YEAR} =done"],
        "cancelled": [f"C {key} waiter"],
    }[kind]


def table() -> tuple[dict[str, str], set[str]]:
    """Returns the table as stored_test.go describes it, and the keys with a short lease."""
    described, short = {}, set()
    for held in get("/keys?limit=10000")["keys"]:
        words = []
        for grant in [held, *held.get("others", [])]:
            words.append(str(grant["token"]))
            words += [f"/{grant['share']}"] if "share" in grant else []
            words += [f"={grant['value']}"] if "value" in grant else []
            words += ["record"] if grant.get("record") else []
            if datetime.fromisoformat(grant["until"]).timestamp() < time.time() + 2 * HOUR:
                short.add(held["key"])
        waiting = f", {held['waiting']} wait" if held.get("waiting") else ""
        described[held["key"]] = " ".join(words) + waiting
    return described, short


def begin_snapshot(holder: Connection) -> None:
    """Lets the log grow until a snapshot begins."""
    (token,) = holder.ask(f"A {FILLER} -1 {YEAR} filler")
    while not writes_snapshot():
        holder.ask(*[f"K {FILLER} {token} {YEAR}"] * 200)


def write_snapshot(holder: Connection) -> None:
    begin_snapshot(holder)
    while writes_snapshot():
        time.sleep(0.1)


def keys_of_one_shard(holder: Connection, state: Path) -> list[str]:
    """Returns neighbours in a snapshot. A shard needs many rows, and the log should have few."""
    kinds = itertools.islice(itertools.cycle(KINDS), 64 * KEYS)
    keys = [f"{kind}/{number}/".ljust(255, "x") for number, kind in enumerate(kinds)]
    tokens = holder.ask(*[f"A {key} -1 {HOUR}" for key in keys])
    write_snapshot(holder)
    log = b"".join(file.read_bytes() for file in sorted(state.glob("wal/*.wal")))
    rows = re.findall(rb"/(\d+)/x{200}", log)
    holder.ask(*[f"R {key} {token}" for key, token in zip(keys, tokens, strict=True)])
    return [keys[int(number)] for number in rows[-KEYS:]]


def write_log(state: Path) -> None:
    holder, waiter = Connection(), Connection()
    waiter.ignore_answers()
    changes = [prepare(holder, waiter, key) for key in keys_of_one_shard(holder, state)]
    random.shuffle(changes)
    write_snapshot(holder)  # so that the next one removes the file with all the other keys
    begin_snapshot(holder)
    holder.ignore_answers()
    file = max(state.glob("wal/*.wal"))
    size = file.stat().st_size
    while file.stat().st_size < size + 64 * 1024:  # the other shards have no rows
        time.sleep(0.001)
    for start in range(0, KEYS, 70):
        holder.send(itertools.chain(*changes[start : start + 70]))
        time.sleep(0.002)
    time.sleep(1)


def attempt(commit: str, work: Path) -> bool:
    with node(commit, work / "state"):
        write_log(work / "state")
        want, _ = table()
    shutil.copytree(work / "state", work / "copy")
    with node("7eae1296", work / "copy"):
        got, short = table()
    wrong = short | {key for key in want | got if want.get(key) != got.get(key)}
    kinds = collections.Counter(key.split("/")[0] for key in wrong)
    print("keys that 7eae1296 reads wrongly:", dict(kinds), flush=True)
    if any(kinds[kind] == 0 for kind in KINDS):
        return False
    (work / "state" / "lock").unlink(missing_ok=True)
    path = Path(__file__).with_name(f"{commit}-overtaken.zip")
    with zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED, compresslevel=9) as archive:
        archive.writestr("table.json", json.dumps(want, indent=0))
        for file in sorted((work / "state").rglob("*")):
            archive.write(file, file.relative_to(work))
    return True


for _ in range(20):
    with tempfile.TemporaryDirectory() as directory:
        if attempt(sys.argv[1], Path(directory)):
            sys.exit(0)
sys.exit("no attempt had stale rows of each kind")
