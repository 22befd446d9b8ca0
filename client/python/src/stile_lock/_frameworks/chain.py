"""A list of open scopes, the innermost first, whose tail several contexts can share."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Protocol

_TIDY_AFTER = 16


class Closable(Protocol):
    @property
    def is_open(self) -> bool: ...


class Link[S: Closable]:
    __slots__ = ("outer", "scope", "told", "until_tidy")

    def __init__(self, scope: S, head: Link[S] | None) -> None:
        self.scope = scope
        self.told: object = None  # the last thing that a walk has told this link, and all outer ones
        self.outer = outer = first_open(head)
        self.until_tidy: int = _TIDY_AFTER if outer is None else outer.tidy() - 1

    def tidy(self) -> int:
        """Walks the chain now and then, which unlinks the scopes that have closed in its middle."""
        if self.until_tidy == 0:
            self.until_tidy = _TIDY_AFTER + sum(1 for _ in links_from(self))
        return self.until_tidy


def first_open[S: Closable](head: Link[S] | None) -> Link[S] | None:
    if head is None or head.scope.is_open:
        return head
    link = head.outer
    while link and not link.scope.is_open:
        link = link.outer
    head.outer = link
    return link


def links_from[S: Closable](head: Link[S] | None) -> Iterator[Link[S]]:
    link = first_open(head)
    while link:
        yield link
        link.outer = first_open(link.outer)
        link = link.outer
