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
from ._driver.settings import check_name, read_secret_file
from ._driver.url import counts_as_url, parse_url, quote, shown, url_among
from ._driver.url_source import UrlFile, UrlSource, read_start
from ._machine import wire
from ._machine.address import parse_addresses
from ._misspelt import meant_by

UNITS = {"ns": 1e-9, "us": 1e-6, "\u00b5s": 1e-6, "\u03bcs": 1e-6, "ms": 1e-3, "s": 1.0, "m": 60.0, "h": 3600.0}
_PART = re.compile(rf"([0-9]+(?:\.[0-9]*)?|\.[0-9]+)({'|'.join(UNITS)})")
URL_VARIABLES = ("STILE_URL", "STILE_URL_FILE")


def read_environment(variables: Mapping[str, str], given: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the arguments of a client. The variable of an option that is given is not read."""
    read = functools.partial(read_variable, variables)
    options = dict(given)
    if "addresses" in options:
        addresses = options["addresses"]
        addresses = addresses if isinstance(addresses, str) else list(addresses or ())
        url = url_among(addresses)
        source = UrlSource(url) if url else read_url(variables)
        options["addresses"] = [address.text for address in url.addresses] if url else addresses
    else:
        source = read_url(variables)
        options["addresses"] = read_addresses(variables, source)
    warn_of_misspellings(variables)
    if variables.get("STILE_SECRET"):
        advice = "put the secret into a file, and name that in STILE_SECRET_FILE"
        raise ValueError(f"STILE_SECRET: there is no such setting: {advice}")
    for option, name, parse in (
        ("secret", "STILE_SECRET_FILE", secret_file),
        ("name", "STILE_NAME", check_name),
        ("retry_for", "STILE_RETRY_FOR", parse_duration),
    ):
        if option not in options:
            options[option] = read(name, parse)
    if "plaintext" not in options and read("STILE_PLAINTEXT", parse_switch):
        options["plaintext"] = True
    if source and options["secret"] is None:
        options["secret"] = source.secret_for(parse_addresses(options["addresses"]))
    secure_source = source if source and source.first.tls else None
    if secure_source and options.get("tls") is False:  # nothing turns TLS off for stiles://
        del options["tls"]
    if secure_source and options.get("tls") is True:
        options["tls"] = secure_source.tls_context
    if "tls" not in options:
        files = [read(f"STILE_TLS_{part}", readable) for part in ("CA", "CERT", "KEY")]
        if read("STILE_TLS", parse_switch) or any(files) or secure_source:
            options["tls"] = functools.partial(tls_context, secure_source, *files)
            options["tls"]()
    return options


def read_variable(variables: Mapping[str, str], name: str, parse: Callable[[str], Any]) -> Any:
    text = variables.get(name)
    try:
        if text is not None and not text.strip():  # an empty STILE_TLS_CA must not turn TLS off
            raise ValueError("it is set without a value: give one, or unset it")
        return text and parse(text)
    except (ValueError, OSError) as why:
        raise ValueError(f"{name}: {why}") from None


def variable_with_url(variables: Mapping[str, str]) -> str | None:
    names = [name for name in URL_VARIABLES if variables.get(name, "").strip()]
    if counts_as_url(variables.get("STILE_ADDRS", "")):
        names.append("STILE_ADDRS")
    if len(names) > 1:
        raise ValueError(f"{' and '.join(names)} each give a URL: set only one of them")
    return names[0] if names else None


def read_url(variables: Mapping[str, str]) -> UrlSource | None:
    name = variable_with_url(variables)
    if name is None:
        return None
    parse = UrlFile if name == "STILE_URL_FILE" else lambda text: UrlSource(parse_url(text))
    source: UrlSource = read_variable(variables, name, parse)
    return source


def read_addresses(variables: Mapping[str, str], source: UrlSource | None) -> str | list[str]:
    name = variable_with_url(variables)
    listed = None if name == "STILE_ADDRS" else read_variable(variables, "STILE_ADDRS", parse_addresses)
    if source and listed and set(listed) != set(source.first.addresses):
        advice = "give both the same addresses, or unset STILE_ADDRS if no older client needs it"
        raise ValueError(f"{name} and STILE_ADDRS have different addresses: {advice}")
    addresses = source.first.addresses if source else listed
    if addresses:
        return [address.text for address in addresses]
    refuse_default_by_mistake(variables)
    return "127.0.0.1"


def refuse_default_by_mistake(variables: Mapping[str, str]) -> None:
    """With the default address, each machine would lock at its own node (SPEC.md 13.26)."""
    for name in sorted(variables):
        if name in URL_VARIABLES:
            raise ValueError(f"{name}: it is set without a value: give one, or unset it")
        meant = "STILE_ADDRS" if name.upper().startswith("STILE_ADDR") else meant_by(name)
        if meant == "STILE_ADDRS" or meant in URL_VARIABLES:
            raise ValueError(f"{shown(name)}: there is no such setting: the addresses belong in {meant}")


def warn_of_misspellings(names: Iterable[str]) -> None:
    log = Log(logging.getLogger("stile_lock"))
    for name in sorted(names):
        if meant := meant_by(name):
            text = "the environment variable %s is no setting, and is ignored: did you mean %s?"
            log.tell(logging.WARNING, text, quote(name), meant)
    log.repeats.report()


def secret_file(text: str) -> Path:
    if not Path(text).exists():  # the text may be the secret itself, so the error leaves it out
        raise ValueError("there is no such file: give the path of the file that has the secret")
    read_secret_file(Path(text))
    return Path(text).absolute()


def readable(text: str) -> Path:
    if "-----BEGIN" in text:
        raise ValueError("it has the content of a file: give its path")
    read_start(text, 0)
    return Path(text).absolute()


def parse_switch(text: str) -> bool:
    is_on = text.lower() in ("true", "1", "yes", "on")
    if not is_on and text.lower() not in ("false", "0", "no", "off"):
        raise ValueError(f"{quote(text)} is neither true nor false: write true, 1, yes, on, false, 0, no or off")
    return is_on


def parse_duration(text: str) -> float:
    """Returns the seconds of a duration as Go writes it."""
    rest = text.removeprefix("+")
    if rest != "0" and not re.fullmatch(f"(?:{_PART.pattern})+", rest):
        raise ValueError(f"{quote(text)} is not a duration: give a number with a unit, like 500ms, 10s or 1m30s")
    seconds = sum(float(number) * UNITS[unit] for number, unit in _PART.findall(rest))
    if seconds > wire.MAX_MS / 1000:
        raise ValueError(f"{text!r} is too long: it may be 999999999 seconds at most")
    return seconds


def tls_context(source: UrlSource | None, ca: Path | None, cert: Path | None, key: Path | None) -> ssl.SSLContext:
    if bool(cert) != bool(key):
        raise ValueError("STILE_TLS_CERT and STILE_TLS_KEY go together: set both, or neither")
    try:
        context = source.tls_context() if source and not ca else ssl.create_default_context(cafile=ca)
    except OSError as why:
        raise ValueError(
            f"STILE_TLS_CA: {shown(ca)}: {why.strerror}: give a PEM file with BEGIN CERTIFICATE, in UTF-8"
        ) from None
    try:
        if cert:
            context.load_cert_chain(cert, key, password="")  # without one, OpenSSL would ask at the terminal
    except OSError as why:
        advice = "give a certificate and its key as PEM, without a password"
        files = f"STILE_TLS_CERT {shown(cert)}, STILE_TLS_KEY {shown(key)}"
        raise ValueError(f"{files}: {why.strerror}: {advice}") from None
    return context
