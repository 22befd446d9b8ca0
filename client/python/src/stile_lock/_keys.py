"""Keys made from any text (SPEC.md 13.19)."""

from __future__ import annotations

import hashlib


def key_of(text: str | bytes) -> str:
    """Returns a valid key for any text, such as a name or a URL. Every Stile client returns the same one.

    Spaces, control characters, % and ? and all that is not ASCII are written as %XX. A result of more than 255 bytes is
    cut, and ends with the SHA-256 of the text. Bytes count as they are, as for `stile key-of`, and need not be UTF-8.
    """
    data = text if isinstance(text, bytes) else _encode(text)
    key = "".join(chr(byte) if 0x20 < byte < 0x7F and byte not in b"%?" else f"%{byte:02X}" for byte in data)
    return key if 0 < len(key) <= 255 else f"{key[:189]}%%{hashlib.sha256(data).hexdigest().upper()}"


def _encode(text: str) -> bytes:
    """As in UTF-16, a pair of surrogates is one character. A lone one becomes "?"."""
    return text.encode("utf-16-le", "surrogatepass").decode("utf-16-le", "surrogatepass").encode("utf-8", "replace")
