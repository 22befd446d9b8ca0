"""A block that is skipped if its key is busy (SPEC.md 13.25)."""

from __future__ import annotations

from datetime import timedelta

from ._base import Seconds, wait_to_ms
from ._errors import NotGranted
from ._machine.wire import NO_QUEUE


class SkippingWait:
    """Marks the wait of a call that waits for its answer (SPEC.md 13.7).

    The mark is a part of the value, so that it passes through the methods of a subclass.
    """


class _Seconds(float, SkippingWait):
    pass


class _Duration(timedelta, SkippingWait):
    pass


def skipping_wait(wait: Seconds | None) -> Seconds | None:
    """Returns the wait of a block that is skipped if its key is busy."""
    if wait is None:
        return None
    if wait_to_ms(wait) == NO_QUEUE:
        return _Seconds(0)
    if isinstance(wait, timedelta):
        return _Duration(wait.days, wait.seconds, wait.microseconds)
    return _Seconds(wait)


class SkipIfBusy:
    """Encloses the block of a lock, and swallows the error that says that others hold the key."""

    granted = False  # the block sets it, since the same error from the work is no reason to skip

    def __enter__(self) -> SkipIfBusy:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> bool:
        return not self.granted and isinstance(error, NotGranted) and not error.unserved
