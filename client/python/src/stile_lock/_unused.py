"""The warning for a result of lock() that is dropped without a use, and so has taken no lock (SPEC.md 13.33).

It goes to the log, because `-W error` would make an exception of it, and a correct program may drop a result too.
"""

from __future__ import annotations

import logging
import sys
import weakref
from collections.abc import Sequence

from ._base import _process_log

_reported: set[str] = set()


class Unused(weakref.ref[object]):
    """A block keeps this reference to itself until its first use.

    With `__del__`, each used block would run a finalizer, in which Python drops the exception of a signal handler.
    """

    __slots__ = ("keys",)
    keys: Sequence[str | bytes]

    def warn(self) -> None:
        """Is the callback. It names the line that drops the block, because noting each call's line would be slow."""
        frame = sys._getframe().f_back
        place = f"{frame.f_code.co_filename}:{frame.f_lineno}" if frame else "the end of a thread or of the program"
        if place in _reported or not hasattr(self, "keys"):  # an interrupt may come before the block has set them
            return
        _reported.add(place)
        keys = ", ".join(map(repr, self.keys[:3]))
        text = "the result of lock(%s) is dropped at %s, and has taken no lock: use `with`, `async with` or acquire"
        _process_log.tell(logging.WARNING, text, keys, place)
