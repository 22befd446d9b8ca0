"""Keeps secrets out of error reports that show the variables of each frame, as those of Django and Sentry do."""

from __future__ import annotations

import functools
import sys
import traceback
from collections.abc import Callable


def hide_locals[**P, T](function: Callable[P, T]) -> Callable[P, T]:
    """An error of the function keeps the lines of its traceback, but not the arguments and variables."""

    @functools.wraps(function)
    def call(*args: P.args, **options: P.kwargs) -> T:
        of_caller = sys.exception()  # it becomes the context of our error, and its frames are not ours
        try:
            return function(*args, **options)
        except BaseException as error:
            del args, options  # this frame still runs, so it can't be cleared
            link: BaseException | None = error
            while link is not None and link is not of_caller:
                traceback.clear_frames(link.__traceback__)
                link = link.__context__
            raise

    return call
