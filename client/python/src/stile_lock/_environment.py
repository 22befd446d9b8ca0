"""A client's settings from the variables that the program stile reads."""

from __future__ import annotations

import functools
import logging
import re
import ssl
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any

from ._driver.log import Log
from ._driver.settings import read_secret_file
from ._machine import wire
from ._machine.address import parse_addresses
from ._misspelt import meant_by

UNITS = {"ns": 1e-9, "us": 1e-6, "\u00b5s": 1e-6, "\u03bcs": 1e-6, "ms": 1e-3, "s": 1.0, "m": 60.0, "h": 3600.0}
_PART = re.compile(rf"([0-9]+(?:\.[0-9]*)?|\.[0-9]+)({'|'.join(UNITS)})")


def read_environment(variables: Mapping[str, str], given: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the arguments of a client. The variable of an option that is given is not read."""

    def read(name: str, parse: Callable[[str], Any] = str) -> Any:
        text = variables.get(name)
        try:
            if text is not None and not text.strip():  # an empty STILE_TLS_CA must not turn TLS off
                raise ValueError("it is set without a value: give one, or unset it")
            return text and parse(text)
        except (ValueError, OSError) as why:
            raise ValueError(f"{name}: {why}") from None

    options = dict(given)
    if "addresses" not in options and "STILE_ADDRS" in variables:
        options["addresses"] = read("STILE_ADDRS", lambda text: [address.text for address in parse_addresses(text)])
    elif "addresses" not in options:
        refuse_misspelt_addresses(variables)
        options["addresses"] = "127.0.0.1"
    warn_of_misspellings(variables)
    if variables.get("STILE_SECRET"):
        advice = "put the secret into a file, and name that in STILE_SECRET_FILE"
        raise ValueError(f"STILE_SECRET: there is no such setting: {advice}")
    for option, name, parse in (
        ("secret", "STILE_SECRET_FILE", secret_file),
        ("name", "STILE_NAME", client_name),
        ("retry_for", "STILE_RETRY_FOR", parse_duration),
    ):
        if option not in options:
            options[option] = read(name, parse)
    if "plaintext" not in options and read("STILE_PLAINTEXT", parse_switch):
        options["plaintext"] = True
    if "tls" not in options:
        files = [read(f"STILE_TLS_{part}", readable) for part in ("CA", "CERT", "KEY")]
        if read("STILE_TLS", parse_switch) or any(files):
            options["tls"] = functools.partial(tls_context, *files)
            options["tls"]()
    return options


def refuse_misspelt_addresses(names: Iterable[str]) -> None:
    """With the default address, each machine would lock at its own node (SPEC.md 13.26)."""
    for name in sorted(names):
        if meant_by(name) == "STILE_ADDRS" or name.upper().startswith("STILE_ADDR"):
            raise ValueError(f"{name}: there is no such setting: the addresses belong in STILE_ADDRS")


def warn_of_misspellings(names: Iterable[str]) -> None:
    log = Log(logging.getLogger("stile_lock"))
    for name in sorted(names):
        if meant := meant_by(name):
            text = "the environment variable %r is no setting, and is ignored: did you mean %s?"
            log.tell(logging.WARNING, text, name, meant)
    log.repeats.report()


def secret_file(text: str) -> Path:
    if not Path(text).exists():  # the text may be the secret itself, so the error leaves it out
        raise ValueError("there is no such file: give the path of the file that has the secret")
    read_secret_file(Path(text))
    return Path(text).absolute()


def readable(text: str) -> Path:
    if "-----BEGIN" in text:
        raise ValueError("it has the content of a file: give its path")
    with Path(text).open("rb"):
        return Path(text).absolute()


def client_name(text: str) -> str:
    if not wire.valid_name(text.encode()):
        raise ValueError(f"{text!r} is not a valid name: it is 1 to 64 bytes without spaces and control characters")
    return text


def parse_switch(text: str) -> bool:
    is_on = text.lower() in ("true", "1", "yes", "on")
    if not is_on and text.lower() not in ("false", "0", "no", "off"):
        raise ValueError(f"{text!r} is neither true nor false: write true, 1, yes, on, false, 0, no or off")
    return is_on


def parse_duration(text: str) -> float:
    """Returns the seconds of a duration as Go writes it."""
    rest = text.removeprefix("+")
    if rest != "0" and not re.fullmatch(f"(?:{_PART.pattern})+", rest):
        raise ValueError(f"{text!r} is not a duration: give a number with a unit, like 500ms, 10s or 1m30s")
    seconds = sum(float(number) * UNITS[unit] for number, unit in _PART.findall(rest))
    if seconds > wire.MAX_MS / 1000:
        raise ValueError(f"{text!r} is too long: it may be 999999999 seconds at most")
    return seconds


def tls_context(ca: Path | None, cert: Path | None, key: Path | None) -> ssl.SSLContext:
    if bool(cert) != bool(key):
        raise ValueError("STILE_TLS_CERT and STILE_TLS_KEY go together: set both, or neither")
    try:
        context = ssl.create_default_context(cafile=ca)
    except OSError as why:
        raise ValueError(
            f"STILE_TLS_CA: {ca}: {why.strerror}: give a PEM file with BEGIN CERTIFICATE, in UTF-8"
        ) from None
    try:
        if cert:
            context.load_cert_chain(cert, key, password="")  # without one, OpenSSL would ask at the terminal
    except OSError as why:
        advice = "give a certificate and its key as PEM, without a password"
        raise ValueError(f"STILE_TLS_CERT {cert}, STILE_TLS_KEY {key}: {why.strerror}: {advice}") from None
    return context
