"""Work that goes on after the end of a block, and postpones the release of its lock."""

from __future__ import annotations

from collections.abc import Callable


class Span:
    """A future or a transaction."""

    watched = over = False
    is_implicit = False  # the program has not asked for it, so the lock waits for it only for a limited time
    may_wait = True  # for the answer to the release that follows its end

    def is_open(self) -> bool:
        raise NotImplementedError

    def watch(self, check: Callable[[], None], ended: Callable[[], None]) -> None:
        """Has ended called at the end. check raises if the lock is lost: call it before a commit."""
        raise NotImplementedError
