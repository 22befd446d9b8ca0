"""Whether one scope has changed existing rows in one transaction or savepoint of SQLAlchemy."""

from __future__ import annotations

from typing import Any

from .scope import Scope

_MAX_ATTRIBUTES = 1000  # a change refers to their objects until it has compared them
_UNLOADED = object()


class Change:
    is_certain = False

    def __init__(self, scope: Scope, transaction: Any) -> None:
        self.scope, self.transaction = scope, transaction
        self._before: dict[tuple[Any, Any], tuple[Any, object]] = {}  # the first value, and the object

    def attribute_set(self, state: Any, attr: Any, previous: object) -> None:
        """SQLAlchemy tells of a change before it makes that."""
        if len(self._before) >= _MAX_ATTRIBUTES:
            self.compare()
        if self.is_certain or (state, attr) in self._before:
            return
        if attr.collection:
            self._before[state, attr] = _members(state, attr) or [], state.obj()
        elif not attr.uses_objects or _is_foreign_key(attr):
            self._before[state, attr] = previous, state.obj()

    def compare(self) -> None:
        before, self._before = self._before, {}
        if any(_differs(state, attr, value) for (state, attr), (value, _) in list(before.items())):
            self.is_certain = True


def _is_foreign_key(attr: Any) -> bool:
    """Any other relationship is in the rows at its other end."""
    direction = getattr(attr.parent_token, "direction", None)
    return direction is not None and direction.name == "MANYTOONE"


def _members(state: Any, attr: Any) -> list[object] | None:
    collection = state.dict.get(attr.key)
    return None if collection is None else list(attr.copy(collection))


def _differs(state: Any, attr: Any, before: Any) -> bool:
    """Of a collection only the removals count, because an addition may be a new row."""
    if attr.collection:
        members = _members(state, attr)
        return members is not None and not set(map(id, before)) <= set(map(id, members))
    now = state.dict.get(attr.key, _UNLOADED)
    if now is _UNLOADED or attr.uses_objects:
        return now is not before
    return attr.is_equal(now, before) is not True
