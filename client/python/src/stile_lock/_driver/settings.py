"""A client's settings, its default name, and the rule for secret files."""

from __future__ import annotations

import codecs
import os
import re
import socket
import ssl
import sys
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from .._machine import wire
from .._machine.address import Address
from .url import has_scheme, quote, shown
from .url_source import UrlFile, read_start

MAX_SECRET_FILE = 64 * 1024

Secret = str | os.PathLike[str] | Callable[[], str]


@dataclass(frozen=True)
class Settings:
    addresses: tuple[Address, ...]
    name: bytes | None
    secret: Secret | UrlFile | None = field(repr=False)
    tls: ssl.SSLContext | Callable[[], ssl.SSLContext] | None
    retry_for: float | None
    only_listed: bool
    connect_timeout: float
    free_after_exit_ms: int | None = None
    plaintext: bool = False

    def read_secret(self) -> bytes:
        """Reads the secret for each new connection, so that it can be rotated."""
        secret = self.secret
        if secret is None:
            return b""
        if isinstance(secret, UrlFile):
            return (secret.read().secret or "").encode()
        if isinstance(secret, os.PathLike):
            return read_secret_file(secret)
        if callable(secret):
            secret = secret().strip()
        if not wire.valid_secret(secret.encode()):
            raise ValueError("a secret is 1 to 255 bytes without spaces and control characters")
        return secret.encode()


def read_secret_file(path: os.PathLike[str]) -> bytes:
    content = read_start(path, MAX_SECRET_FILE + 1)
    try:
        return first_secret(content)
    except ValueError as why:
        raise ValueError(f"the secret file {shown(os.fspath(path))}: {why}") from None


def first_secret(content: bytes) -> bytes:
    """Reads a secret file as the server does. The errors never quote it."""
    if len(content) > MAX_SECRET_FILE:
        raise ValueError("it has more than 64 KiB: give the right file")
    secrets = []
    for number, raw in enumerate(content.removeprefix(codecs.BOM_UTF8).split(b"\n"), 1):
        line = raw.strip(b" \t\r")
        if len(line) > 255:
            raise ValueError(f"line {number} has {len(line)} bytes, and a secret has 255 at most")
        if line and not wire.valid_secret(line):
            advice = "remove it, or save the file as UTF-8"
            raise ValueError(f"line {number} has a space or a control character in it: {advice}")
        if line:
            secrets.append(line)
    if not secrets:
        raise ValueError("it is empty")
    if len(secrets) > 2:
        raise ValueError(f"it has {len(secrets)} lines: give one secret, or the new and the old one")
    return secrets[0]


def check_name(name: str) -> str:
    if has_scheme(name):  # the servers would log it
        raise ValueError("the name is a URL: give a URL in the place of the addresses, or in STILE_URL")
    if not wire.valid_name(name.encode()):
        rule = "it is 1 to 64 bytes without spaces and control characters"
        raise ValueError(f"{quote(name)} is not a valid name: {rule}")
    return name


def default_name() -> bytes:
    """Returns program@host:pid. To fit into 64 bytes the host is cut first, then the program (SPEC.md 13.1)."""
    script = Path(next(iter(getattr(sys, "argv", ())), ""))
    program = script.parent.name if script.name == "__main__.py" else script.name
    if not program or program.startswith("-"):
        program = "python"
    program, host = (re.sub(r"[^!-~]", "_", part) for part in (program, socket.gethostname() or "unknown"))
    pid = f":{os.getpid()}"
    room = 64 - len("@") - len(pid)
    program = program[:room]
    return f"{program}@{host[: room - len(program)]}{pid}".encode()
