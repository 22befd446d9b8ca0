"""Where a URL comes from: a text, or the file of STILE_URL_FILE (SPEC.md 13.36)."""

from __future__ import annotations

import os
import ssl
from collections.abc import Iterable
from pathlib import Path

from .._machine.address import Address
from .url import MAX_LENGTH, Url, parse_url, shown


class UrlSource:
    """A URL that stays as it is."""

    def __init__(self, first: Url) -> None:
        self.first = first

    def read(self) -> Url:
        """Returns the URL for a new connection."""
        return self.first

    def secret_for(self, addresses: Iterable[Address]) -> str | UrlFile | None:
        """Other addresses may belong to another cluster, which must not learn the secret."""
        return self._secret() if set(addresses) <= set(self.first.addresses) else None

    def _secret(self) -> str | UrlFile | None:
        return self.first.secret

    def tls_context(self) -> ssl.SSLContext:
        return ssl.create_default_context(cadata=b"".join(self.read().cas) or None)


class UrlFile(UrlSource):
    """A URL that is read for each new connection, so that its secret and its CAs can be replaced."""

    def __init__(self, path: str) -> None:
        super().__init__(_read_url(path))
        self._path = Path(path).absolute()

    def read(self) -> Url:
        try:
            url = _read_url(self._path)
        except (ValueError, OSError) as why:
            raise ValueError(f"STILE_URL_FILE: {why}") from None
        if url.tls != self.first.tls:
            raise ValueError("STILE_URL_FILE: the URL's scheme has changed: change it back, or restart the program")
        return url

    def _secret(self) -> UrlFile:
        return self


def _read_url(path: str | Path) -> Url:
    content = read_start(path, MAX_LENGTH + 1)
    if len(content) > MAX_LENGTH:
        raise ValueError("the file has more than 64 KiB: give the right file")
    return parse_url(content.decode("utf-8-sig", "surrogateescape"))


def read_start(path: str | os.PathLike[str], size: int) -> bytes:
    """Reads a file that a setting names. The error leaves out a path that may be a URL."""
    try:
        with Path(path).open("rb") as file:
            return file.read(size)
    except OSError as why:
        why.filename = shown(os.fspath(path))
        raise
