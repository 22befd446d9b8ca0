"""The work for the driver, which drains these lists after each input."""

from __future__ import annotations

from collections.abc import Callable

from .conn import Conn
from .endpoint import Endpoint


class Effects:
    def __init__(self) -> None:
        self.lookups: list[tuple[Endpoint, int]] = []  # with the number of the try
        self.dials: list[tuple[Endpoint, int, str, float]] = []  # also with the IP address and the limit in seconds
        self.writes: dict[Conn, None] = {}  # connections with bytes in `out`
        self.resets: list[Conn] = []
        self.callbacks: list[Callable[[], None]] = []  # a call has ended, or a lock is lost
        self.logs: list[tuple[int, str, tuple[object, ...]]] = []

    def log(self, level: int, message: str, *values: object) -> None:
        self.logs.append((level, message, values))
