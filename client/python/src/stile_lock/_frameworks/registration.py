"""The check for a decorator that stands above one that registers the function, such as Celery's @app.task.

The result of such a decorator has the shape of an ordinary wrapper, such as a cache. So only the package of its class
tells. A decorator that returns the function itself, as those of Flask and FastAPI do, leaves nothing to recognize.
"""

from __future__ import annotations

import contextlib
import inspect
import warnings
from collections.abc import Callable
from types import FunctionType

# Their decorators register the function that they get, and return an object in its place.
_PACKAGES = frozenset(["airflow", "celery", "click", "dramatiq", "procrastinate", "taskiq"])
_CELERY_TASKS = frozenset(["celery.app.task", "celery.local"])  # the modules of a task, and of its lazy proxy


def check_order(func: Callable[..., object]) -> None:
    """Refuses a task of Celery or huey, and warns of the results of the other packages."""
    with contextlib.suppress(ValueError):  # the wrappers form a circle
        func = func if _is_registered(func) else inspect.unwrap(func, stop=_is_registered)
    if not _CELERY_TASKS.isdisjoint(_modules_of(func)):
        raise TypeError(
            "the lock stands above the decorator of Celery, so a worker would run the task without the lock: write "
            "@app.task or @shared_task first, and the lock's decorator, such as @locks.locked(...), below it"
        )
    if _is_task_of_huey(func):
        raise TypeError(
            "the lock stands above the decorator of huey, so a worker would run the task without the lock: write "
            "huey's decorator, such as @huey.task(), first, and the lock's, such as @locks.locked(...), below it"
        )
    if package := _package_of(func):
        text = (
            f"the lock stands above the decorator of {package}, so only a direct call takes the lock, and a worker or "
            f"a group of commands does not: put the decorator of {package} first, and the lock's decorator below it"
        )
        warnings.warn(text, stacklevel=3)


def _is_registered(func: object) -> bool:
    return _package_of(func) is not None or _is_task_of_huey(func)


def _is_task_of_huey(func: object) -> bool:
    """A call of such a task only puts it into the queue. The task of on_commit_task for Django is a plain function."""
    if type(func) is FunctionType:
        return func.__globals__.get("__name__") == "huey.contrib.djhuey" and "call_local" in vars(func)
    return "huey.api" in _modules_of(func)


def _package_of(func: object) -> str | None:
    packages = (module.partition(".")[0] for module in _modules_of(func))
    return next((package for package in packages if package in _PACKAGES), None)


def _modules_of(func: object) -> list[str]:
    """Looks only at the type, because any attribute of Celery's lazy proxy would set up the application."""
    return [str(kind.__module__) for kind in type(func).__mro__]
