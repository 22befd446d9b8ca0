"""The warning for a result of lock() that is dropped without a use, and so has taken no lock (SPEC.md 13.33).

It goes to the log, because `-W error` would make an exception of it, and a correct program may drop a result too.
"""

from __future__ import annotations

import functools
import logging
import sys
import weakref
from collections.abc import Sequence
from types import CodeType
from typing import Any, TypeVar

from ._base import _process_log
from ._handle import BaseBlock

B = TypeVar("B", bound=BaseBlock[Any])

_reported: set[tuple[str, int | None]] = set()


def watched(block: B, statement: str) -> B:
    """Is for lock() and lock_all(), whose caller the warning names.

    The first use discards the weak reference. With `__del__`, each used block would run a finalizer, in which Python
    drops the exception of a signal handler.
    """
    try:
        caller = sys._getframe(2)
    except ValueError:  # the caller is not written in Python
        return block
    warn = functools.partial(_warn, caller.f_code, caller.f_lasti, block._keys, statement)  # f_lineno is slow
    block._unused = weakref.ref(block, warn)
    return block


def _warn(code: CodeType, offset: int, keys: Sequence[str | bytes], statement: str, _: object) -> None:
    line = next((line for start, end, line in code.co_lines() if start <= offset < end), None)
    place = (code.co_filename, line)
    if place in _reported:
        return
    _reported.add(place)
    text = "%s:%s: the call has not locked %r, because its result was never used: put it into `%s`, or call acquire"
    _process_log.tell(logging.WARNING, text, *place, keys[0], statement)
