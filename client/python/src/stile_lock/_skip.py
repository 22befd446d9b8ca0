"""A block that is skipped if its key is busy (SPEC.md 13.25)."""

from __future__ import annotations

from ._base import Seconds, wait_to_ms
from ._errors import NotGranted
from ._machine.wire import NO_QUEUE


class _Zero(float):
    """A 0 with an identity of its own."""


UNTIL_SERVED: float = _Zero()
"""The wait of a try that waits for a node (SPEC.md 13.7). As a number, it passes through the methods of a subclass."""


def skipping_wait(wait: Seconds | None) -> Seconds | None:
    """Returns the wait of a block that is skipped if its key is busy."""
    return UNTIL_SERVED if wait_to_ms(wait) == NO_QUEUE else wait


class SkipIfBusy:
    """Encloses the block of a lock, and swallows the error that says that others hold the key."""

    granted = False  # the block sets it, since the same error from the work is no reason to skip

    def __enter__(self) -> SkipIfBusy:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> bool:
        return not self.granted and isinstance(error, NotGranted) and not error.unserved
