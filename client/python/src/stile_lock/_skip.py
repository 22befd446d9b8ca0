"""A block that is skipped if its key is busy (SPEC.md 13.25)."""

from __future__ import annotations

from ._errors import NotGranted


class SkipIfBusy:
    """Encloses the block of a lock, and swallows the error that says that others hold the key."""

    granted = False  # the block sets it, since the same error from the work is no reason to skip

    def __enter__(self) -> SkipIfBusy:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> bool:
        return not self.granted and isinstance(error, NotGranted) and not error.unserved
