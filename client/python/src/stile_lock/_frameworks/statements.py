"""What a string of SQL does, as far as its text tells."""

from __future__ import annotations

import re

# The literals, names and comments that all databases read alike. From any other on, the text stays as it is.
_QUOTED = re.compile(
    r"""'[^'\\]*+' | "[^"\\]*+" | `[^`\\]*+`
    | --(?:[ \t][^\r\n]*+|[\w ]*+)(?=\r?\n|\Z)
    | /\*(?!M?!)(?:[^*/]|\*(?!/)|/(?!\*))*+\*/
    | ((?:['"`$\#\[]|--|/\*).*)""",
    re.DOTALL | re.VERBOSE,
)
_FIRST_WORD = re.compile(r"[\s(]*+(\w*)")
_ROW_LOCK = re.compile(r"\bFOR\s++(?:NO\s++KEY\s++)?UPDATE\b")
_INTO = re.compile(r"\bINTO\b")
_WRITE = re.compile(r"\b(?:INTO|UPDATE|DELETE|MERGE|CREATE|EXECUTE|REFRESH|(?:INSERT|REPLACE)\b(?!\s*+\())\b")
_CHANGE = re.compile(r"\b(?:(?<!\bON )(?:UPDATE|DELETE)|MERGE|TRUNCATE|REPLACE\s++INTO)\b")

# The first word of each kind of read, and what makes it a write after all.
_READS: dict[str, re.Pattern[str] | None] = {
    **dict.fromkeys(["SELECT", "VALUES", "TABLE"], _INTO),
    **dict.fromkeys(["WITH", "EXPLAIN"], _WRITE),
    **dict.fromkeys(["SHOW", "RESET", "FETCH", "CLOSE", "SAVEPOINT", "RELEASE", "ROLLBACK"]),
    "SET": re.compile(r"\bSTATEMENT\b"),
    "PRAGMA": re.compile(r"[=(]"),
}

_CONTROL = re.compile(
    r"""\s*+(?: SAVEPOINT\s++(?P<savepoint>[^\s;]++)
    | ROLLBACK\s++(?:(?:WORK|TRANSACTION)\s++)?TO\s++(?:SAVEPOINT\s++)?(?P<back_to>[^\s;]++)
    | (?:(?P<commit>COMMIT|END)|(?P<rollback>ROLLBACK))(?:\s++(?:WORK|TRANSACTION))?
    )[\s;]*+""",
    re.IGNORECASE | re.VERBOSE,
)


def _words(sql: str) -> str:
    bare = _QUOTED.sub(r" \1", sql).upper()
    return _ROW_LOCK.sub(" ", bare)


def _is_read(statement: str) -> bool:
    match = _FIRST_WORD.match(statement)
    if match is None or match[1] not in _READS:
        return False
    write = _READS[match[1]]
    return write is None or write.search(statement) is None


def is_write(sql: object) -> bool:
    """What is not certainly a read counts as a write, because a lock that ends too early loses an update in silence."""
    if not isinstance(sql, str):
        return True
    statements = filter(str.strip, _words(sql).split(";"))
    return not all(map(_is_read, statements))


def changes_rows(sql: str) -> bool:
    """Whether it updates or deletes existing rows."""
    return bool(_CHANGE.search(sql.upper()) and _CHANGE.search(_words(sql)))  # the first is much quicker


def control(sql: object) -> tuple[str | None, str]:
    """Returns savepoint or back_to with the savepoint's name, commit or rollback, or None for any other statement."""
    match = _CONTROL.fullmatch(sql) if isinstance(sql, str) else None
    if match is None or match.lastgroup is None:
        return None, ""
    return match.lastgroup, match[match.lastgroup]
