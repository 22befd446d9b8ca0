"""Keys that are made from the arguments of a function, and the lock that such a function holds."""

from __future__ import annotations

import contextlib
import contextvars
import inspect
import re
import string
import warnings
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

from ._keys import key_of

_held: contextvars.ContextVar[tuple[Any, ...]] = contextvars.ContextVar("stile_lock.held", default=())
"""The locks of the decorated functions that are running, the innermost first."""

_FIELD = re.compile(r"(\w+)(?:\.[^\W\d]\w*|\[[^\]]+\])*")
_ADDRESS = re.compile(r"<.* at 0x[0-9A-Fa-f]+>")


class Template(string.Formatter):
    """A format string whose fields name the parameters of a function."""

    def __init__(self, text: str, func: Callable[..., object]) -> None:
        self._text, self._signature = text, inspect.signature(func)
        try:
            self._check()
        except ValueError as why:
            raise ValueError(f"the key {text!r} of {getattr(func, '__qualname__', func)}: {why}") from None

    def _check(self) -> None:
        if not self._text:
            raise ValueError("it is empty")
        after_field = False
        for literal, field, spec, conversion in self.parse(self._text):
            if any(key_of(character) != character for character in literal):
                raise ValueError("outside its fields it must be ASCII without spaces, % and ?")
            if field is None:
                after_field = False
                continue
            match = _FIELD.fullmatch(field)
            if not match or match[1] not in self._signature.parameters:
                raise ValueError(f"{{{field}}} names none of the parameters: {', '.join(self._signature.parameters)}")
            if conversion not in (None, "s", "r", "a") or "{" in (spec or ""):
                raise ValueError(f"after {field} it may have !s, !r or !a, and a format without fields")
            if after_field and not literal:
                raise ValueError("put a separator between its fields, or 1 and 23 would be the same as 12 and 3")
            after_field = True

    def key(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> str:
        arguments = self._signature.bind(*args, **kwargs)
        arguments.apply_defaults()
        return key_of(self.vformat(self._text, (), arguments.arguments))

    def format_field(self, value: Any, format_spec: str) -> str:
        if value is None:
            raise TypeError(f"the key {self._text!r}: a field is None, and all such calls would share one lock")
        if isinstance(value, (bytes, bytearray)):
            value = value.decode(errors="backslashreplace")
        text = format(value, format_spec)
        if not isinstance(value, str) and _ADDRESS.search(text):
            why = "differs in each process, so nobody would be locked out: name an attribute, like {order.id}"
            raise TypeError(f"the key {self._text!r}: the text of a {type(value).__name__} {why}")
        return text


def check_template(text: object) -> None:
    if not isinstance(text, str):
        raise TypeError(f'the key is {text!r}: it must be a str, as in @locks.locked("order/{{id}}")')


def warn_of_fields(keys: Iterable[str | bytes], func: Callable[..., object]) -> None:
    """Warns a user who took the key of lock() for a template."""
    for key in keys:
        if isinstance(key, str) and (names := re.findall(r"\{(\w+)[^{}]*\}", key)):
            try:
                parameters = inspect.signature(func).parameters
            except (TypeError, ValueError):
                return
            if any(name in parameters for name in names):
                text = f"all calls lock the literal key {key!r}: use locked({key!r}) to fill in the arguments"
                warnings.warn(text, stacklevel=3)


@contextlib.contextmanager
def holding(lock: object) -> Iterator[None]:
    before = _held.set((lock, *_held.get()))
    try:
        yield
    finally:
        with contextlib.suppress(ValueError):  # the garbage collector closes a coroutine in another context
            _held.reset(before)


def current(client: object) -> Any:
    for lock in _held.get():
        if lock._client is client:
            return lock
    raise RuntimeError("current_lock() is for a function that locked() of the same client decorates")
