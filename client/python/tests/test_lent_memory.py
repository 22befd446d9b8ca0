"""After a call has returned, the client depends on no object that its caller can change."""

from __future__ import annotations

from typing import Any

import pytest

import stile_lock as stile
from stile_lock.testing import Server


def test_a_set_of_locks_has_its_own_lists(node: Server) -> None:
    addresses, keys = [node.addresses], ["a", "b"]
    with stile.Client(addresses, retry_for=60) as locks:
        block = locks.lock_all(keys)
        addresses.clear()
        keys[:] = ["other"]
        with block as held:
            held.tokens.clear()
            assert list(held.tokens) == ["a", "b"]
            assert node.is_held("a")
        locks.acquire_all(["a", "b"], wait=20).release()


def test_a_buffer_is_neither_a_key_nor_a_value(stile_node: str) -> None:
    buffers: list[Any] = [bytearray(b"door"), memoryview(b"door")]
    with stile.Client(stile_node, retry_for=60) as locks:
        for buffer in buffers:
            with pytest.raises(TypeError, match="str or bytes"):
                locks.acquire(buffer)
            with pytest.raises(TypeError, match="str or bytes"):
                locks.acquire("door", value=buffer)
