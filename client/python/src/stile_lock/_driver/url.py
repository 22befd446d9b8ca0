"""One URL for the addresses, the secret and the CAs (SPEC.md 13.36). No error quotes any part of it."""

from __future__ import annotations

import base64
import re
import ssl
from collections.abc import Sequence
from dataclasses import dataclass, field
from urllib.parse import unquote_to_bytes

from .._machine import wire
from .._machine.address import DEFAULT_PORT, Address

MAX_LENGTH = 64 * 1024
MAX_ADDRESSES = 64
MAX_CAS = 2
HIDDEN = "<not shown, as it may be a URL with a secret>"

_SPACES = " \t\r\n"
_SCHEME = re.compile(r"(stiles?)://", re.IGNORECASE | re.ASCII)
_ADDRESS = re.compile(r"([A-Za-z0-9._-]{1,255}|\[[0-9A-Fa-f:.]{2,45}\])(?::([1-9][0-9]{0,4}))?")
_LONE_PERCENT = re.compile(r"%(?![0-9A-Fa-f]{2})")
_BASE64URL = re.compile(r"(?:[\w-]{4})*+(?:[\w-]{2}(?:==)?|[\w-]{3}=?)?", re.ASCII)


@dataclass(frozen=True)
class Url:
    tls: bool
    addresses: tuple[Address, ...]
    secret: str | None = field(repr=False)
    cas: tuple[bytes, ...] = field(repr=False)  # in DER


def has_scheme(text: str) -> bool:
    return _SCHEME.match(text.lstrip()) is not None


def counts_as_url(text: str) -> bool:
    return "@" in text or any(has_scheme(entry) for entry in text.split(","))


def quote(value: object) -> str:
    """Is repr for a setting in an error, where a URL may stand by mistake."""
    return HIDDEN if counts_as_url(str(value)) else repr(value)


def shown(value: object) -> str:
    """Is str for a path or a name in an error."""
    return HIDDEN if counts_as_url(str(value)) else str(value)


def url_among(addresses: str | Sequence[str]) -> Url | None:
    """Returns the URL that stands in the place of addresses, or None if there is none."""
    entries = [addresses] if isinstance(addresses, str) else addresses
    if not any(counts_as_url(entry) for entry in entries):
        return None
    if len(entries) > 1:
        raise ValueError("a URL is one of several entries: give the URL alone, with all addresses in it")
    return parse_url(entries[0])


def parse_url(text: str) -> Url:
    text = text.strip(_SPACES)
    if len(text) > MAX_LENGTH:
        raise ValueError("the URL has more than 64 KiB: give only the URL")
    scheme = _SCHEME.match(text)
    if not scheme:
        raise ValueError("the URL must begin with stiles:// or stile://, like stiles://SECRET@lock1,lock2,lock3")
    tls = scheme[1].lower() == "stiles"
    secrets, at, rest = text[scheme.end() :].rpartition("@")
    addresses, question_mark, query = rest.partition("?")
    return Url(
        tls=tls,
        addresses=_parse_addresses(addresses.removesuffix("/")),
        secret=_parse_secrets(secrets) if at else None,
        cas=_parse_query(query, tls) if question_mark else (),
    )


def _parse_secrets(text: str) -> str:
    """Returns the first secret. The second is for the admin port, which a client does not use."""
    secrets = text.split(":")
    if len(secrets) > 2:
        raise ValueError("the URL has more than two secrets: write a colon in a secret as %3A")
    decoded = [_decode_secret(secret) for secret in secrets]
    return decoded[0]


def _decode_secret(text: str) -> str:
    if _LONE_PERCENT.search(text):
        raise ValueError("a secret in the URL has a % without two hex digits: write a percent sign as %25")
    data = unquote_to_bytes(text.encode(errors="surrogatepass"))
    secret = data.decode(errors="replace")  # a UnicodeDecodeError would carry the secret
    if secret.encode() != data or not wire.valid_secret(data):
        rule = "a secret is 1 to 255 bytes of UTF-8 without spaces and control characters"
        raise ValueError(f"a secret in the URL is not valid: {rule}")
    return secret


def _parse_addresses(text: str) -> tuple[Address, ...]:
    entries = text.split(",")
    if len(entries) > MAX_ADDRESSES:
        raise ValueError(f"the URL has more than {MAX_ADDRESSES} addresses: list only the nodes of one cluster")
    return tuple(dict.fromkeys(_parse_address(entry, number) for number, entry in enumerate(entries, 1)))


def _parse_address(text: str, number: int) -> Address:
    found = _ADDRESS.fullmatch(text)
    if found and not found[1].isdigit():
        address = f"{found[1]}:{found[2] or DEFAULT_PORT}"
        if wire.valid_address(address.encode()):
            return Address(address)
    advice = "write host, host:port or [v6]:port, with commas between them, and the secret before an @"
    raise ValueError(f"address {number} of the URL is not valid: {advice}")


def _parse_query(text: str, tls: bool) -> tuple[bytes, ...]:
    if not text.startswith("ca="):
        raise ValueError("the URL has an unknown parameter: only ?ca= may follow the addresses")
    if not tls:
        raise ValueError("the URL has a CA, but no TLS: begin it with stiles://")
    entries = text.removeprefix("ca=").split(",")
    if len(entries) > MAX_CAS:
        raise ValueError("the URL has more than two CAs: give one, or the new and the old one")
    return tuple(_parse_ca(entry, number) for number, entry in enumerate(entries, 1))


def _parse_ca(text: str, number: int) -> bytes:
    der = base64.urlsafe_b64decode(text + "==") if _BASE64URL.fullmatch(text) else b""
    if not _is_certificate(der):
        advice = "copy the whole URL, in which a CA is a certificate in DER, as base64url"
        raise ValueError(f"CA {number} of the URL is not valid: {advice}")
    return der


def _is_certificate(der: bytes) -> bool:
    if len(der) < 2:
        return False
    # OpenSSL would read on behind the first certificate. The second byte says how many bytes its length has.
    header = 2 + (der[1] & 0x7F)
    if len(der) != header + int.from_bytes(der[2:header]):
        return False
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=der)
    except ssl.SSLError:
        return False
    return True
