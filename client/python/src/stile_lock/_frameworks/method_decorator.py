"""Django's method_decorator, which applies a decorator to a dummy function, and then again at each call."""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable


def is_dummy(func: Callable[..., object]) -> bool:
    """Django never calls its dummy, which has neither the method's parameters nor its kind."""
    return inspect.isfunction(func) and (func.__module__, func.__name__) == ("django.utils.decorators", "dummy")


def with_true_signature(func: Callable[..., object]) -> Callable[..., object]:
    """Returns a function with the parameters that func takes.

    At each call, Django decorates a partial object that functools.wraps has disguised as the unbound method. Python
    then reports the parameters of that method, including `self`, which the partial object has already filled.
    """
    inner = inspect.unwrap(func, stop=_has_own_signature)
    # Any other partial object keeps its reported parameters, because the keys of running programs are made from them.
    if not isinstance(inner, functools.partial) or inner.args or inner.keywords:
        return func
    is_disguised = inspect.ismethod(inner.func) and inner.func.__func__ is getattr(inner, "__wrapped__", None)
    return inner.func if is_disguised else func


def _has_own_signature(func: Callable[..., object]) -> bool:
    return isinstance(func, functools.partial) or inspect.ismethod(func) or hasattr(func, "__signature__")
