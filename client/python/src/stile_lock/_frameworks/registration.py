"""The check for a decorator that stands above one that registers the function, such as Celery's @app.task.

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
_CELERY_TASKS = frozenset(["celery.app.task", "celery.local"])  # the modules of a task, and of its lazy proxy


def check_order(func: Callable[..., object]) -> None:
    """Refuses a task of Celery, and warns of the results of the other packages."""
    with contextlib.suppress(ValueError):  # the wrappers form a circle
        func = func if _package_of(func) else inspect.unwrap(func, stop=_package_of)
    if not _CELERY_TASKS.isdisjoint(_modules_of(func)):
        raise TypeError(
            "the lock stands above the decorator of Celery, so a worker would run the task without the lock: write "
            "@app.task or @shared_task first, and the lock's decorator, such as @locks.locked(...), below it"
        )
    if package := _package_of(func):
        text = (
            f"the lock stands above the decorator of {package}, so only a direct call takes the lock, and a worker or "
            f"a group of commands does not: put the decorator of {package} first, and the lock's decorator below it"
        )
        warnings.warn(text, stacklevel=3)


def _package_of(func: object) -> str | None:
    packages = (module.partition(".")[0] for module in _modules_of(func))
    return next((package for package in packages if package in _PACKAGES), None)


def _modules_of(func: object) -> list[str]:
    """Looks only at the type, because any attribute of Celery's lazy proxy would set up the application."""
    return [str(kind.__module__) for kind in type(func).__mro__]
