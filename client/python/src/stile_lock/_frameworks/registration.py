"""The warning for a decorator that stands above one that registers the function, such as Celery's @app.task.

The result of such a decorator has the shape of an ordinary wrapper, such as a cache. So only the package of its class
tells. A decorator that returns the function itself, as those of Flask and FastAPI do, leaves nothing to recognize.
"""

from __future__ import annotations

import contextlib
import inspect
import warnings
from collections.abc import Callable

# Their decorators register the function that they get, and return an object in its place.
_PACKAGES = frozenset(["airflow", "celery", "click", "dramatiq", "huey", "procrastinate", "taskiq"])


def warn_of_order(func: Callable[..., object]) -> None:
    package = _package_of(func)
    if package is None:
        with contextlib.suppress(ValueError):  # the wrappers form a circle
            package = _package_of(inspect.unwrap(func, stop=_package_of))
    if package:
        text = (
            f"the lock stands above the decorator of {package}, so only a direct call takes the lock, and a worker or "
            f"a group of commands does not: put the decorator of {package} first, and the lock's decorator below it"
        )
        warnings.warn(text, stacklevel=3)


def _package_of(func: object) -> str | None:
    """Looks only at the type, because any attribute of Celery's lazy proxy would set up the application."""
    packages = (str(kind.__module__).partition(".")[0] for kind in type(func).__mro__)
    return next((package for package in packages if package in _PACKAGES), None)
