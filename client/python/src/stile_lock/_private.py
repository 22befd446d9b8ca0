"""The check for a private part of another library, which the client uses where no public hook exists."""

from __future__ import annotations


def unsupported(library: str, owner: str, part: str) -> RuntimeError:
    return RuntimeError(
        f"stile_lock does not support this version of {library}, whose {owner} lacks {part}: "
        "upgrade stile_lock, or use a version that its README lists"
    )


def require(library: str, owner: object, *names: str) -> None:
    """Raises if this version of the library lacks one of these attributes."""
    for name in names:
        if not hasattr(owner, name):
            raise unsupported(library, getattr(owner, "__name__", type(owner).__name__), name)
