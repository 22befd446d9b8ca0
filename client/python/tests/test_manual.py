"""The Python fragments of the manual and the README, as they stand there, on a good day and on bad days."""

import asyncio
import contextlib
import http.server
import re
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from unittest import mock

import pytest
import requests
from recipes import ROOT, Work, WorkFailed, execute, recipe
from test_direct import until
from test_hosts import ENVIRONMENT

import stile_lock
from stile_lock._server import find_stiled
from stile_lock.testing import Server

SKIP = recipe("docs/patterns.md", "run_if_free")
WAIT = recipe("docs/clients.md", "retry_later")
LEASE = recipe("docs/clients.md", "import_batch")
MARGIN = recipe("docs/fencing.md", "print_page")
INVOICES = recipe("docs/cron-jobs.md", "send_invoice(")
METHODS = recipe("client/python/README.md", "crawl()")
IN_THREAD = recipe("client/python/README.md", "build_report")

# Each of these does one piece of work under its key.
FRAGMENTS = {
    "connect": ("orders/42", recipe("docs/clients.md", "lock1,lock2,lock3").replace("import stile_lock as stile", "")),
    "wait": ("orders/42", WAIT),
    "lease": ("import", LEASE),
    "skip": ("cleanup", SKIP),
    "several": ("accounts/2", recipe("docs/patterns.md", "lock_all")),
    "pass on": ("exports/7", recipe("docs/patterns.md", "# in the second process")),
    "idempotency key": ("orders/42", recipe("docs/fencing.md", "Idempotency-Key")),
    "margin": ("printer", MARGIN),
    "max hold": ("report", recipe("docs/stuck-locks.md", "write_report")),
    "from Redis": ("orders/42", recipe("docs/choosing.md", "blocking_timeout")),
    "asyncio": ("orders/42", recipe("client/python/README.md", "await ship(")),
    "in a thread": ("report", "async with stile.AsyncClient.from_env() as locks:\n" + re.sub("(?m)^", " ", IN_THREAD)),
}
fragments = pytest.mark.parametrize(("key", "code"), FRAGMENTS.values(), ids=FRAGMENTS)


@pytest.fixture(scope="module")
def shared_node() -> Iterator[Server]:
    with Server() as node:
        yield node


def run(code: str, addresses: str, work: Work, retry_for: float = 60, **names: object) -> dict[str, Any]:
    """Runs a fragment. All its clients connect to the addresses, and all functions of its reader are the work."""

    def connect(_: object = None, **options: Any) -> stile_lock.Client:
        return clients.enter_context(stile_lock.Client(addresses, retry_for=retry_for, **options))

    def post(*_: object, **__: object) -> mock.Mock:
        return mock.Mock(raise_for_status=work)

    async def ship(*_: object, **__: object) -> None:
        work()

    module = mock.Mock(Client=connect, key_of=stile_lock.key_of)
    module.AsyncClient.from_env = lambda: stile_lock.AsyncClient(addresses, retry_for=retry_for)
    given: dict[str, object] = {"asyncio": asyncio, "contextlib": contextlib, "time": time}
    given |= {"stile": module, "stile_lock": module, "r": mock.MagicMock(), "requests": mock.Mock(post=post)}
    given |= dict.fromkeys("addresses order order_id payment url".split(), 42)
    given |= dict.fromkeys("build_report cleanup export import_batch print_page transfer write_report".split(), work)
    given |= {"ship": ship if "await" in code else work, "pages": [1], "unimported_batches": lambda: [1]}
    with contextlib.ExitStack() as clients:
        return execute(code, **given | {"locks": connect()} | names)


@fragments
@pytest.mark.parametrize(("day", "error"), [("good", None), ("fails", WorkFailed), ("lost", stile_lock.LeaseLost)])
def test_a_fragment_reports_its_end_and_frees_its_key(
    shared_node: Server, key: str, code: str, day: str, error: type[Exception] | None
) -> None:
    work = Work(shared_node, key, day)
    with pytest.raises(error) if error else contextlib.nullcontext():
        run(code, shared_node.addresses, work)
    assert work.held == [True]
    until(lambda: not shared_node.is_held(key))


@fragments
def test_a_fragment_does_no_work_beside_the_holder(shared_node: Server, key: str, code: str) -> None:
    def waits() -> bool:
        holder = rival.holder(key)
        return holder is not None and holder.waiting == 1

    work = Work(shared_node, key)
    with ThreadPoolExecutor() as pool, stile_lock.Client(shared_node.addresses, retry_for=60) as rival:
        with rival.lock(key):
            running = pool.submit(run, code.replace("wait=5", "wait=60"), shared_node.addresses, work)
            until(lambda: running.done() or waits())
            assert not work.held
        running.result()
    assert work.held == ([] if code == SKIP else [True])


@fragments
def test_a_fragment_reports_an_outage(shared_node: Server, outage: str, key: str, code: str) -> None:
    work = Work(shared_node, key)
    # The wait ends first, so the error is NotGranted, as for a busy key.
    hurried = code.replace("wait=5", "wait=0.02")
    with pytest.raises((stile_lock.NotGranted, stile_lock.NoActive, stile_lock.NoConnection)):
        run(hurried, outage, work, retry_for=0.1 if hurried == code else 60, retry_later=mock.Mock())
    assert not work.held


def test_an_order_whose_key_stays_busy_is_retried_later(node: Server) -> None:
    retried: list[object] = []
    work = Work(node, "orders/42")
    with stile_lock.Client(node.addresses, retry_for=60) as rival, rival.lock("orders/42"):
        run(WAIT.replace("wait=5", "wait=1"), node.addresses, work, retry_later=retried.append)
    assert (work.held, retried) == ([], [42])


def test_a_batch_that_has_failed_is_imported_by_the_next_run(node: Server) -> None:
    def import_batch(batch: int) -> None:
        if batch in damaged:
            raise WorkFailed(damaged.pop())
        waiting.remove(batch)

    waiting, damaged = [1, 2, 3], [2]
    names = {"import_batch": import_batch, "unimported_batches": waiting.copy}
    with stile_lock.Client(node.addresses, retry_for=60) as locks:
        with pytest.raises(WorkFailed):
            execute(LEASE, locks=locks, **names)
        assert waiting == [2, 3]
        execute(LEASE, locks=locks, **names)
    assert not waiting


@pytest.mark.parametrize(("key", "code"), [("import", LEASE), ("printer", MARGIN), ("invoices", INVOICES)])
def test_a_loop_stops_when_its_lock_is_lost(node: Server, key: str, code: str) -> None:
    def step(*_: object, **__: object) -> None:
        work()
        holder = locks.holder(key)
        assert holder, "a step has begun after the loss"
        locks.release(key, holder.token)  # unlike a break, this tells the holder at once

    work = Work(node, key)
    names: dict[str, object] = dict.fromkeys(["import_batch", "print_page", "send_invoice"], step)
    names |= {"pages": [1, 2], "unimported_batches": lambda: [1, 2], "customers_without_invoice": lambda: [1, 2]}
    with stile_lock.Client(node.addresses, retry_for=60) as locks, pytest.raises((RuntimeError, stile_lock.LeaseLost)):
        execute(code, locks=locks, time=time, **names)
    assert work.held == [True]
    assert not node.is_held(key)


def test_each_customer_gets_one_invoice(node: Server, outage: str, capsys: pytest.CaptureFixture[str]) -> None:
    def send_invoice(customer: str, fence: int) -> None:
        if customer in refused:
            raise WorkFailed(refused.pop())
        sent[fence] = sent.get(fence, "") + customer

    def without_invoice() -> list[str]:
        return [customer for customer in customers if customer not in "".join(sent.values())]

    def send_all(addresses: str, retry_for: float) -> Any:
        with stile_lock.Client(addresses, name="ann", retry_for=retry_for) as locks:
            names = execute(INVOICES, locks=locks, send_invoice=send_invoice, customers_without_invoice=without_invoice)
        return names["result"].status

    customers, refused = "abcd", ["c"]
    sent: dict[int, str] = {}
    with pytest.raises((stile_lock.NoActive, stile_lock.NoConnection)):
        send_all(outage, 0.1)
    with pytest.raises(WorkFailed):
        send_all(node.addresses, 60)
    statuses = [send_all(node.addresses, 60) for _ in range(3)]
    assert list(sent.values()) == ["ab", "cd"]
    assert statuses[0] == "ran"
    assert statuses.count("ran") <= 2  # midnight may pass between two runs
    assert capsys.readouterr().out.count("done by ann at ") == 3 - statuses.count("ran")


@pytest.mark.parametrize(("read", "write", "edits"), [(200, 200, 1), (200, 412, 1), (503, 200, 0)])
def test_a_conditional_write_reports_each_refusal(node: Server, read: int, write: int, edits: int) -> None:
    class Store(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.answer(read)

        def do_PUT(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            conditions.append(self.headers["If-Match"])
            self.answer(write)

        def answer(self, status: int) -> None:
            self.send_response_only(status)
            self.send_header("ETag", '"1"')
            self.end_headers()

    conditions: list[str] = []
    succeeds = read == write
    with (
        http.server.HTTPServer(("127.0.0.1", 0), Store) as store,
        stile_lock.Client(node.addresses, retry_for=60) as locks,
    ):
        threading.Thread(target=store.serve_forever, args=[0.01]).start()
        names = {"locks": locks, "requests": requests, "url": f"http://127.0.0.1:{store.server_port}"}
        try:
            with contextlib.nullcontext() if succeeds else pytest.raises(requests.HTTPError):
                execute(recipe("docs/fencing.md", "If-Match"), edit=lambda text: text + "new", **names)
        finally:
            store.shutdown()
    assert conditions == ['"1"'] * edits
    assert not node.is_held("settings")


def test_the_tokens_of_the_fragments(node: Server) -> None:
    store = mock.Mock()
    tokens: dict[str, int] = {}
    exported: list[int] = []
    crawl = Work(node, "api")
    with stile_lock.Client(node.addresses, retry_for=60) as locks:
        execute(METHODS, locks=locks, crawl=crawl, transfer=tokens.update, store=store)["ship"](7)
        assert crawl.held == [True]
        assert tokens["accounts/1"] < tokens["accounts/2"] < store.write.call_args.kwargs["fence"]
        names = execute(FRAGMENTS["pass on"][1], locks=locks, export=exported.append)
        assert exported == [names["token"]]


def test_the_options_of_the_fragments(node: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("STILE_URL", f"stile://open-sesame@{node.addresses}")
    with execute(recipe("client/python/README.md", "STILE_URL=stiles"))["locks"] as locks, locks.lock("door"):
        assert node.is_held("door")
    code = recipe("docs/stuck-locks.md", "free_after_exit")
    local = re.sub(r'"10\.0\.0\.1,.*?"', repr(node.addresses), code)
    assert local != code
    execute(local)["locks"].close()


def test_the_tests_of_the_guide(stile_test_server: Server, stile_test_cluster: Server) -> None:
    tests = execute(recipe("docs/testing.md", "def test_"))
    tests["test_a_lost_lock_is_reported"](stile_test_server)
    tests["test_a_lock_survives_a_failover"](stile_test_cluster)


APPLICATION = """
import stile_lock
locks = stile_lock.Client.from_env()

@locks.locked("order/{id}")
def ship(id, look):
    return look(f"order/{id}")
"""

TESTS_OF_THE_APPLICATION = """
import app, pytest

@pytest.mark.parametrize("turn", range(2))
def test_the_job_runs(turn):
    assert app.locks.run_once("invoices", "day", lambda lock: None).status == "ran"

def test_the_order_is_locked(stile_server):
    assert app.ship(7, stile_server.is_held)
"""


def test_the_tests_of_an_application_reach_only_their_own_node(shared_node: Server, tmp_path: Path) -> None:
    (tmp_path / "conftest.py").write_text(recipe("docs/testing.md", "# conftest.py"))
    (tmp_path / "app.py").write_text(APPLICATION)
    (tmp_path / "test_app.py").write_text(TESTS_OF_THE_APPLICATION)
    environment = {name: value for name, value in ENVIRONMENT.items() if not name.startswith("PYTEST_")}
    environment.update(STILE_ADDRS=shared_node.addresses, STILE_TLS="true", STILE_SECRET_FILE=str(tmp_path / "missing"))
    environment.update(STILE_URL=f"stiles://sesame@{shared_node.addresses}", STILE_URL_FILE=str(tmp_path / "missing"))
    subprocess.run([sys.executable, "-m", "pytest"], cwd=tmp_path, env=environment, check=True, timeout=100)
    assert not shared_node.is_held("invoices")


@pytest.mark.parametrize("joint", ["&&", "|"])
@pytest.mark.parametrize("status", [0, 3])
def test_the_cure_for_two_commands_locks_both_and_reports_a_failed_dump(
    shared_node: Server, tmp_path: Path, joint: str, status: int
) -> None:
    (cure,) = re.findall(r"`(stile lock db [^`]*-c [^`]*)`", (ROOT / "docs/clients.md").read_text())
    for name, end in [("dump", status), ("upload", 0)]:
        (tmp_path / name).write_text(f"#!/bin/sh\nstile holder db >/dev/null && touch {name}-was-locked\nexit {end}\n")
        (tmp_path / name).chmod(0o755)
    path = f"{Path(find_stiled()).parent}:{ENVIRONMENT['PATH']}"
    environment = ENVIRONMENT | {"STILE_ADDRS": shared_node.addresses, "PATH": path, "SHELL": "/bin/sh"}
    assert subprocess.call(cure.replace("&&", joint), shell=True, cwd=tmp_path, env=environment, timeout=60) == status
    assert (tmp_path / "dump-was-locked").exists()
    assert (tmp_path / "upload-was-locked").exists() == (status == 0 or joint == "|")


class Routed(Exception):
    pass


def test_a_leader_goes_on_after_bad_days(node: Server, caplog: pytest.LogCaptureFixture) -> None:
    def run_due_tasks(token: int) -> None:
        terms.append(token)
        if len(terms) == 1:
            raise WorkFailed("the first term fails")
        if len(terms) == 2:
            locks.release("scheduler", token)

    def route_to(address: str | None) -> None:
        if address:
            raise Routed(address)

    terms: list[int] = []
    node.kill()
    with ThreadPoolExecutor() as pool, stile_lock.Client(node.addresses) as locks:
        # test_readme.py runs it as a process with a real signal. Here it gets this test's client.
        modules = {"signal": mock.Mock(), "stile_lock": mock.Mock(**{"Client.from_env.return_value": locks})}
        code = recipe("docs/leader-election.md", "locks.lead(")
        leading = pool.submit(execute, code, run_due_tasks=run_due_tasks, **modules)
        until(lambda: "cannot lead" in caplog.text)
        assert not terms
        node.start()
        until(lambda: len(terms) >= 3)
        with pytest.raises(Routed, match=r"^10\.0\.0\.7:8080$"):
            execute(recipe("docs/patterns.md", "locks.watch("), locks=locks, route_to=route_to)
    leading.result()
    assert terms[0] < terms[1] < terms[2]
    assert "the first term fails" in caplog.text


def test_back_end(stile_node: str, outage: str) -> None:
    def back_end(locks: stile_lock.Client) -> tuple[Any, Any]:
        names = execute(recipe("docs/patterns.md", "def acquire("), locks=locks)
        return names["acquire"], names["release"]

    def patiently(acquire: Any, *arguments: object) -> Any:
        """On a busy machine, a node may miss the 200 ms of a try."""
        for _ in range(100):
            try:
                return acquire(*arguments)
            except stile_lock.NotGranted:
                time.sleep(0.1)
        return acquire(*arguments)

    def extend(locks: stile_lock.Client, key: str, ttl: float) -> None:
        (call,) = re.findall(r"`(locks\.resume.*?)`", (ROOT / "docs/patterns.md").read_text())
        before, began = locks.holder(key), time.monotonic()
        time.sleep(0.1)
        exec(call, {"locks": locks, "key": key, "holder": before, "ttl": ttl})
        after = locks.holder(key)
        assert after
        assert after.expires_in > ttl - (time.monotonic() - began) + 0.05

    with stile_lock.Client(stile_node) as first, stile_lock.Client(stile_node) as second:
        acquire, _ = back_end(first)
        _, release = back_end(second)
        assert patiently(acquire, "user josé", "ann", 600) is True
        assert patiently(acquire, "user josé", "bob", 600) is False
        assert not release("user josé", "bob")
        extend(second, "user%20jos%C3%A9", 600)
        assert release("user josé", "ann")
        assert not release("user josé", "ann")

        assert patiently(acquire, "user josé", "bob", 1) is True
        with second.lock("user%20jos%C3%A9", wait=60, value="cid"):  # the TTL has ended bob's lock
            assert not release("user josé", "bob")

    for addresses in ["127.0.0.1:1", outage]:
        with stile_lock.Client(addresses) as unserved, pytest.raises(stile_lock.StileError):
            back_end(unserved)[0]("user josé", "ann", 600)
