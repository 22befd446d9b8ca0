"""The lines of Stile's protocol, version 1: SPEC.md 2 to 5. Durations are whole milliseconds."""

from __future__ import annotations

import functools
import ipaddress
import math
import re

MAX_LINE = 1024
MAX_MS = 999_999_999_999
MAX_SHARE = 9999
MAX_VALUE = 255
NO_QUEUE = -1

# The codes that say that a request changed nothing. Any other, also an unknown one, may have had an effect.
NO_EFFECT = frozenset(
    (
        "bad-request bad-key unknown-op not-held spent queue-full limit unauthorized version no-active stopping no-room"
        " forbidden over-quota"
    ).split()
)

_CR = ord("\r")
_BYTE = rb"[\x21-\x7e\x80-\xff]"
_FIELD = re.compile(_BYTE + rb"+\Z")
_FIELDS = re.compile(_BYTE + rb"+(?: " + _BYTE + rb"+)*\Z")
_KEY = re.compile(_BYTE + rb"{1,255}\Z")
_NAME = re.compile(_BYTE + rb"{1,64}\Z")
_NONCE = re.compile(rb"[A-Za-z0-9_-]{1,32}\Z")
# An answer about a grant: op, key, token, the field that may be a lease, and later fields.
# An empty alternative is faster than ? or * after a group.
_WITH_TOKEN = re.compile(rb"([AKRFW]) (%b{1,255}) ([1-9][0-9]{0,19})(?:| (%b+)(|(?: %b+)+))\Z" % (_BYTE, _BYTE, _BYTE))
# The usual grant with its LF, for a caller that leaves all other lines to parse_answer: key, token and lease.
match_grant = re.compile(rb"A ([^ ]+) ([1-9][0-9]{0,18}) ([0-9.]{1,13})\n").fullmatch
_HOLDERS = re.compile(rb" ([1-9][0-9]{0,8})(?: =((?:[^ ~]|~[>-`]){1,255})(?: .+)?| [^=].*)?\Z")
_SECONDS = re.compile(rb"(0|[1-9][0-9]{0,8})(?:\.([0-9]{1,3}))?\Z")
_PORT = re.compile(rb"(?:0|[1-9][0-9]{0,4})\Z")


def valid_key(key: bytes) -> bool:
    return key != b"?" and _KEY.match(key) is not None


def valid_name(name: bytes) -> bool:
    return _NAME.match(name) is not None


def valid_secret(secret: bytes) -> bool:
    return _KEY.match(secret) is not None


def valid_address(address: bytes) -> bool:
    if len(address) > 261:
        return False
    if address.startswith(b"["):
        host, colon, port = address[1:].partition(b"]:")
        try:
            ipaddress.IPv6Address(host.decode("ascii"))
        except ValueError:
            return False
        if b"%" in host:
            return False
    else:
        host, colon, port = address.partition(b":")
        if not _FIELD.match(host) or b"[" in host or b"]" in host:
            return False
    return bool(colon) and _PORT.match(port) is not None and int(port) < 65536


def show(field: bytes) -> str:
    """Quotes a field for a message."""
    return repr(field.decode("utf-8", "backslashreplace"))


def milliseconds(seconds: float) -> int:
    """Rounds up. 0.07 * 1000 is a little more than 70, and must not become 71."""
    return math.ceil(round(seconds * 1000, 6))


@functools.lru_cache
def format_ms(ms: int) -> bytes:
    whole, rest = divmod(ms, 1000)
    return b"%d" % whole if not rest else (b"%d.%03d" % (whole, rest)).rstrip(b"0")


@functools.lru_cache
def parse_ms(field: bytes) -> int | None:
    match = _SECONDS.match(field)
    if match is None:
        return None
    return int(match[1]) * 1000 + int((match[2] or b"0").ljust(3, b"0"))


def acquire(key: bytes, wait_ms: int, lease_ms: int, nonce: bytes, share: int = 1, value: bytes = b"") -> bytes:
    """nonce is empty for a server without the profile "resume". share is how many may hold the key; 0: any number."""
    wait = b"-1" if wait_ms == NO_QUEUE else format_ms(wait_ms)
    options = b" " + nonce if nonce else b""
    if share != 1:
        options += b" /%d" % share
    if value:
        options += b" =" + escape(value)
    return b"A %b %b %b%b\n" % (key, wait, format_ms(lease_ms), options)


def escape(value: bytes) -> bytes:
    return re.sub(rb"[\x00-\x20~\x7f]", lambda match: b"~%c" % (match[0][0] ^ 0x40), value)


def who(key: bytes, token: int, wait_ms: int) -> bytes:
    if wait_ms == NO_QUEUE:
        return b"W %b %d -1\n" % (key, token) if token else b"W %b\n" % key
    return b"W %b %d %b\n" % (key, token, format_ms(wait_ms))


def finish(key: bytes, token: int, lease_ms: int, value: bytes) -> bytes:
    return b"F %b %d %b =%b\n" % (key, token, format_ms(lease_ms), escape(value))


def release(key: bytes, token: int) -> bytes:
    return b"R %b %d\n" % (key, token)


def keep(key: bytes, token: int, lease_ms: int) -> bytes:
    return b"K %b %d %b\n" % (key, token, format_ms(lease_ms))


def cancel(key: bytes, nonce: bytes) -> bytes:
    return b"C %b %b\n" % (key, nonce)


def ping(word: bytes) -> bytes:
    return b"P %b\n" % word


def hello(name: bytes, secret: bytes) -> bytes:
    return b"H 1 %b %b\n" % (name, secret) if secret else b"H 1 %b\n" % name


class Lines:
    """Splits a stream into lines, and buffers an incomplete last line."""

    def __init__(self) -> None:
        self.pending = b""
        self.too_long = False

    def feed(self, data: bytes) -> list[bytes]:
        """Returns the lines that are complete now, without the empty ones."""
        if self.too_long:
            return []
        data = self.pending + data
        lines = data.split(b"\n")
        self.pending = lines.pop()
        if len(data) >= MAX_LINE:
            for i, line in enumerate([*lines, self.pending]):
                if len(line) >= MAX_LINE:
                    self.too_long, self.pending = True, b""
                    del lines[i:]
                    break
        if _CR in data or b"" in lines:
            return [line.removesuffix(b"\r") for line in lines if line not in (b"", b"\r")]
        return lines


class Answer:
    """One line from a server. Fields that its op does not have keep their defaults."""

    holders = 0
    value = b""
    nonce = b""
    address = b""
    code = ""
    text = ""
    line = b""  # of T and W, whose further fields may describe the holder

    def __init__(self, op: bytes, request: bytes, key: bytes, token: int = 0, lease_ms: int = 0) -> None:
        self.op = op
        self.request = request  # the op that it answers; b"?" if the server could not tell
        self.key = key  # b"?" if the server could not tell
        self.token, self.lease_ms = token, lease_ms
        self.profiles: list[bytes] = []


def _is_op(field: bytes) -> bool:
    return len(field) == 1 and b"A" <= field <= b"Z"


def parse_answer(line: bytes) -> Answer | None:
    """Returns None for a malformed line."""
    if match := _WITH_TOKEN.match(line):
        op, key, token, lease, rest = match.groups(b"")
        lease_ms = 0 if op == b"R" else parse_ms(lease)
        if lease_ms is None or key == b"?":
            return None
        answer = Answer(op, op, key, int(token), lease_ms)
        if op == b"W":
            if not (match := _HOLDERS.match(rest)):
                return None
            answer.holders, answer.line = int(match[1]), line
            answer.value = re.sub(rb"~(.)", lambda escaped: b"%c" % (escaped[1][0] ^ 0x40), match[2] or b"")
        return answer if answer.token < 1 << 64 else None
    return _parse_rare(line)


def _parse_rare(line: bytes) -> Answer | None:
    if line.startswith(b"E "):
        return _parse_error(line)
    if not _FIELDS.match(line):
        return None
    op, *fields = line.split(b" ")
    if op == b"M":
        if len(fields) < 3 or not _is_op(fields[0]) or not valid_key(fields[1]) or not valid_address(fields[2]):
            return None
        answer = Answer(op, fields[0], fields[1])
        answer.address = fields[2]
        return answer
    if not fields or not valid_key(fields[0]):
        return None
    answer = Answer(op, b"A" if op == b"T" else op, fields[0])
    if op in (b"T", b"P"):
        answer.line = line
        return answer
    if len(fields) < 2:
        return None
    if op == b"C" and _NONCE.match(fields[1]):
        answer.nonce = fields[1]
        return answer
    if op == b"H" and fields[0] == b"1" and len(fields) > 2 and valid_address(fields[1]):
        answer.address = fields[1]
        answer.profiles = [] if fields[2] == b"-" else fields[2].split(b",")
        return answer if all(answer.profiles) else None
    return None


def _parse_error(line: bytes) -> Answer | None:
    fields = line.split(b" ", 4)
    if len(fields) < 4 or not _FIELD.match(fields[3]):
        return None
    _, request, key, code = fields[:4]
    if not (_is_op(request) or request == b"?"):
        return None
    if key != b"?" and (request == b"?" or not valid_key(key)):
        return None
    answer = Answer(b"E", request, key)
    answer.code = code.decode("utf-8", "backslashreplace")
    answer.text = fields[4].decode("utf-8", "backslashreplace") if len(fields) > 4 else ""
    return answer
