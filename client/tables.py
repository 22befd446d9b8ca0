"""Writes the tables of certificates and of speed into the manual: `make clients-tables`.

It reads the certificates of `make conformance clients`. Measuring needs redis-server and an idle machine for 4 minutes.
"""

import contextlib
import json
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
ROUNDS = 5
OURS = "stile-lock"

# Each command takes the addresses of Stile and Redis. It prints one JSON object per line, with the fields "with",
# "callers", "pairs_per_s", "median_ms", and perhaps "style".
SPEED = {
    "Python": ["bin/python/bin/python", "client/python/speed.py"],
    "TypeScript": ["node", "client/typescript/build/speed.js"],
    "Java": [
        "java",
        "-cp",
        "client/java/tools/target/stile-tools.jar:client/java/tools/target/dependency/*",
        "io.github.stilelock.tools.Speed",
    ],
    "Rust": ["client/rust/target/release/speed"],
}


def row(*cells: object) -> str:
    return f"| {' | '.join(map(str, cells))} |\n"


def header(*cells: str) -> str:
    return row(*cells) + row(*["---"] * len(cells))


def certificates() -> str:
    table = header("client", "scenarios passed", "not applicable")
    for language in ("Go", *SPEED):
        path = ROOT / f"bin/conformance/client-{language.lower()}.json"
        if not path.exists():
            sys.exit(f"{path} is missing: run `make conformance clients` first")
        certificate = json.loads(path.read_text())
        if failed := [p["name"] for p in certificate["profiles"] if not p["passed"]]:
            sys.exit(f"{path}: {', '.join(failed)} did not pass: see {path.with_suffix('.html')}")
        outcomes = [result["outcome"] for result in certificate["results"]]
        table += row(
            language,
            f"{outcomes.count('passed')} of {len(outcomes)}",
            ", ".join(certificate.get("not_tried", {})),
        )
    return table


@contextlib.contextmanager
def server(command: str) -> Iterator[str]:
    """Runs a server on a free port and yields its address."""
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    with tempfile.TemporaryDirectory() as folder:
        arguments = [word.format(port=port, folder=folder) for word in command.split()]
        with subprocess.Popen(arguments, cwd=ROOT, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
            try:
                wait_for(port, arguments[0])
                yield f"127.0.0.1:{port}"
            finally:
                process.terminate()


def wait_for(port: int, program: str) -> None:
    for _ in range(200):
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)):
            return
        time.sleep(0.05)
    sys.exit(f"{program} does not listen on port {port} after 10 s")


def measure(language: str) -> dict[tuple[str, int, str], tuple[float, ...]]:
    """Maps (client, callers, library) to the median rate and the median latency of all rounds."""
    rounds = defaultdict(list)
    with (
        server("bin/stiled --listen 127.0.0.1:{port} --admin=off --state-dir {folder}") as stile,
        server("redis-server --bind 127.0.0.1 --port {port} --dir {folder} --save 86400 1") as redis,
    ):
        for _ in range(ROUNDS):
            output = subprocess.check_output([*SPEED[language], stile, redis], cwd=ROOT, text=True)
            for line in map(json.loads, output.splitlines()):
                client = f"{language}, {line['style']}" if "style" in line else language
                rounds[client, line["callers"], line["with"]].append((line["pairs_per_s"], line["median_ms"]))
    return {key: tuple(map(statistics.median, zip(*values, strict=True))) for key, values in rounds.items()}


def speed() -> str:
    table = header("client", "callers", "pairs/s", "median", "compared with", "pairs/s", "median", "ratio")
    for language in SPEED:
        results = measure(language)
        for (client, callers, library), (their_rate, their_ms) in sorted(results.items()):
            if library != OURS:
                rate, ms = results[client, callers, OURS]
                ours, theirs = (f"{rate:,.0f}", f"{ms:.2f} ms"), (f"{their_rate:,.0f}", f"{their_ms:.2f} ms")
                table += row(client, callers, *ours, library, *theirs, f"{rate / their_rate:.1f}")
    load = os.getloadavg()[0]
    return f"{table}\nMedians. Rounds: {ROUNDS}; cores: {os.cpu_count()}; load average: {load:.0f}.\n"


def write(page: Path, name: str, table: str) -> None:
    begin, end = f"<!-- {name}: written by make clients-tables -->\n", "<!-- end -->"
    before, rest = page.read_text().split(begin)
    page.write_text(before + begin + table + end + rest.partition(end)[2])


if __name__ == "__main__":
    write(ROOT / "docs/conformance.md", "certificates", certificates())
    write(ROOT / "docs/performance.md", "speed", speed())
