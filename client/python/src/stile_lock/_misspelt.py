"""Environment variables that look like a misspelt setting (SPEC.md 13.26)."""

from __future__ import annotations

VARIABLES = (
    "STILE_ADDRS",
    "STILE_SECRET_FILE",
    "STILE_TLS",
    "STILE_TLS_CA",
    "STILE_TLS_CERT",
    "STILE_TLS_KEY",
    "STILE_NAME",
    "STILE_RETRY_FOR",
    "STILE_PLAINTEXT",
    "STILE_URL",
    "STILE_URL_FILE",
)
MAX_LENGTH = 64
MAX_DISTANCE = 2

_PREFIXES = tuple(name for name in VARIABLES if name != "STILE_TLS")  # a server has more that begin with STILE_TLS


def meant_by(name: str) -> str | None:
    """Returns the variable of which name looks like a misspelling, or None."""
    known = name in VARIABLES or name == "STILE_TLS_CRL"
    if known or len(name) > MAX_LENGTH or not name.startswith("STILE_"):
        return None
    upper = name.upper()
    # STILE_ULR is as near to STILE_TLS as to STILE_URL. The same characters decide, or it would lead to the local node.
    nearest = min(VARIABLES, key=lambda variable: (distance(upper, variable), sorted(upper) != sorted(variable)))
    similar = distance(upper, nearest) <= MAX_DISTANCE or upper.startswith(_PREFIXES)
    return nearest if similar else None


def distance(one: str, other: str) -> int:
    """Returns the number of characters to insert, delete or replace."""
    above = list(range(len(other) + 1))
    for count, character in enumerate(one, 1):
        row = [count]
        for place, wanted in enumerate(other):
            row.append(min(row[place] + 1, above[place + 1] + 1, above[place] + (character != wanted)))
        above = row
    return above[-1]
