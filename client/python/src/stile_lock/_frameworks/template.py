"""Keys that are made from the arguments of a function."""

from __future__ import annotations

import annotationlib
import inspect
import logging
import re
import string
import threading
import warnings
from collections.abc import Callable, Iterable, Mapping, Sequence
from types import FunctionType
from typing import Any

from .._driver.log import Log
from .._keys import key_of
from .._machine import wire
from .._work import name_of
from .method_decorator import is_dummy, with_true_signature

_FIELD = re.compile(r"(\w+)(?:\.[^\W\d]\w*|\[[^\]]+\])*")
_ADDRESS = re.compile(r"<.* at 0x[0-9A-Fa-f]+>")


def signature_of(func: Callable[..., object]) -> inspect.Signature:
    """An annotation may name a type that is defined later, or only for the type checker."""
    func = _without_annotations(with_true_signature(func))
    return inspect.signature(func, annotation_format=annotationlib.Format.FORWARDREF)


def _without_annotations(func: Callable[..., object]) -> Callable[..., object]:
    """Copies a plain function. Even as forward references, annotations can raise an error or start a lazy import."""
    inner = inspect.unwrap(func, stop=lambda outer: inspect.ismethod(outer) or hasattr(outer, "__signature__"))
    if type(inner) is not FunctionType:
        return func
    copy = FunctionType(inner.__code__, {}, argdefs=inner.__defaults__, closure=inner.__closure__)
    copy.__kwdefaults__ = inner.__kwdefaults__
    vars(copy).update(vars(inner))
    return copy


class Template(string.Formatter):
    """A format string whose fields name the parameters of a function."""

    def __init__(self, text: str, func: Callable[..., object], log: Log | None = None) -> None:
        self._text, self._signature = text, signature_of(func)
        self._func, self._log = func, log
        self._warned = threading.Lock()  # a flag that is taken once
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
            if not match or not self._may_name(match[1]):
                raise ValueError(f"{{{field}}} names none of the parameters: {', '.join(self._signature.parameters)}")
            if conversion not in (None, "s", "r", "a") or "{" in (spec or ""):
                raise ValueError(f"after {field} it may have !s, !r or !a, and a format without fields")
            if after_field and not literal:
                raise ValueError("put a separator between its fields, or 1 and 23 would be the same as 12 and 3")
            after_field = True

    def _may_name(self, parameter: str) -> bool:
        return parameter in self._signature.parameters or is_dummy(self._func)

    def key(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> str:
        arguments = self._signature.bind(*args, **kwargs)
        arguments.apply_defaults()
        text = self.vformat(self._text, (), arguments.arguments)
        key = key_of(text)
        if key != text:
            self._warn_of_rewrite(text, key)
        return key

    def _warn_of_rewrite(self, text: str, key: str) -> None:
        """A direct call refuses an invalid key, but would take a valid one beside this function (SPEC.md 13.33)."""
        try:
            is_valid = wire.valid_key(text.encode())
        except UnicodeEncodeError:
            return
        if is_valid and self._log and self._warned.acquire(False):
            self._log.tell(
                logging.WARNING,
                "%s takes the key %r and not %r: a direct call, such as lock(), must pass its text through "
                "stile_lock.key_of to take the same lock",
                name_of(self._func),
                key,
                text,
            )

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
                parameters = signature_of(func).parameters
            except TypeError, ValueError:
                return
            if any(name in parameters for name in names):
                text = f"all calls lock the literal key {key!r}: use locked({key!r}) to fill in the arguments"
                warnings.warn(text, stacklevel=3)
