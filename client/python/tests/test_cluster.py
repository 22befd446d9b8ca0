"""A cluster whose active node dies or stops, again and again."""

from __future__ import annotations

import socket
import threading
import time
from collections.abc import Iterator

import pytest

import stile_lock as stile
from stile_lock.testing import Node


@pytest.fixture
def nodes() -> Iterator[list[Node]]:
    probes = [socket.create_server(("127.0.0.1", 0)) for _ in range(3)]
    addresses = [f"127.0.0.1:{probe.getsockname()[1]}" for probe in probes]
    for probe in probes:
        probe.close()
    nodes = [Node("--replication=sync", "--peers", ",".join(addresses), listen=address) for address in addresses]
    try:
        for node in nodes:
            node.start()
        yield nodes
    finally:
        for node in nodes:
            node.stop()


def test_work_goes_on_while_nodes_die(nodes: list[Node]) -> None:
    """The first node is killed, and later stopped. Tokens rise, no call fails, and a lock that is held stays held."""
    with stile.Client([node.address for node in nodes], retry_for=60) as locks:
        held = locks.acquire("cluster-held", lease=60)
        stop = threading.Event()
        tokens: dict[str, list[int]] = {f"cluster{i}": [] for i in range(4)}
        errors: list[stile.StileError] = []

        def work(key: str) -> None:
            while not stop.is_set():
                try:
                    with locks.lock(key, lease=5) as lock:
                        tokens[key].append(lock.token)
                except stile.LeaseLost:
                    pass  # a node that has just joined may lack the last grants
                except stile.StileError as error:
                    errors.append(error)
                time.sleep(0.002)

        threads = [threading.Thread(target=work, args=(key,), daemon=True) for key in tokens]
        for thread in threads:
            thread.start()
        for kill in (True, False):
            time.sleep(0.5)
            assert nodes[0].process
            if kill:
                nodes[0].process.kill()
            nodes[0].stop()
            before = {key: len(got) for key, got in tokens.items()}
            end = time.monotonic() + 20
            while any(len(tokens[key]) < count + 5 for key, count in before.items()):
                assert time.monotonic() < end, (before, tokens, errors)
                time.sleep(0.01)
            nodes[0].start()
        stop.set()
        for thread in threads:
            thread.join()
        assert not errors
        assert all(got == sorted(set(got)) for got in tokens.values())
        assert held.held
        held.release()
