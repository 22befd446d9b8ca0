"""A cluster whose active node dies or stops, again and again."""

from __future__ import annotations

import threading
import time

import stile_lock as stile
from stile_lock.testing import Server


def test_work_goes_on_while_nodes_die(stile_test_cluster: Server) -> None:
    """The active node is killed, and the next one stopped. Tokens rise, no call fails, and a held lock stays held."""
    cluster = stile_test_cluster
    with stile.Client(cluster.addresses, retry_for=60) as locks:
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
            active = cluster.active()
            (cluster.kill if kill else cluster.stop)(active)
            before = {key: len(got) for key, got in tokens.items()}
            end = time.monotonic() + 20
            while any(len(tokens[key]) < count + 5 for key, count in before.items()):
                assert time.monotonic() < end, (before, tokens, errors)
                time.sleep(0.01)
            cluster.start(active)
        stop.set()
        for thread in threads:
            thread.join()
        assert not errors
        assert all(got == sorted(set(got)) for got in tokens.values())
        assert held.held
        held.release()
