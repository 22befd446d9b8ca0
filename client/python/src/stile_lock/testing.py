"""A real lock server for tests: the class Server, and fixtures that pytest finds by itself.

Stile is not published yet, and a package named stile-server on PyPI is not ours. Build the server from source:
https://github.com/stile-lock/stile/blob/main/docs/install.md#until-the-first-release

The program `stiled` comes from the environment variable STILED, from the package stile-server, or from the PATH.
"""

from __future__ import annotations

from collections.abc import Iterator

from ._server import Server as Server

try:
    import pytest
except ImportError:
    pass  # the class works without it
else:

    @pytest.fixture
    def stile_node() -> Iterator[str]:
        """The address of a lock server."""
        with Server() as server:
            yield server.addresses

    @pytest.fixture
    def stile_test_server() -> Iterator[Server]:
        """A new lock server: a stile_lock.testing.Server."""
        with Server() as server:
            yield server

    @pytest.fixture
    def stile_test_cluster() -> Iterator[Server]:
        """A new cluster of three nodes: a stile_lock.testing.Server."""
        with Server(nodes=3) as cluster:
            yield cluster
