"""Writes the API reference of the Python client with pdoc.

Usage, with the client in PYTHONPATH: python_reference.py OUTPUT
"""

import inspect
import sys
from pathlib import Path

import pdoc  # type: ignore[import-not-found]
import stile_lock
from stile_lock import testing

CLIENTS = ["Client", "AsyncClient"]
LOCKS = ["Lock", "LockSet", "AsyncLock", "AsyncLockSet"]


def choose_names() -> None:
    """pdoc shows the names in __all__, in that order."""
    stile_lock.__all__ = list(dict.fromkeys([*CLIENTS, *LOCKS, *stile_lock.__all__, "testing"]))
    fixtures = {name: inspect.unwrap(value) for name, value in vars(testing).items() if name.startswith("stile_")}
    vars(testing).update(fixtures, __all__=["Server", *fixtures])


def replace_private_results() -> None:
    """lock and lock_all return a private class, so the reference names the standard type that it implements."""
    for client, standard in (
        (stile_lock.Client, "contextlib.AbstractContextManager"),
        (stile_lock.AsyncClient, "contextlib.AbstractAsyncContextManager"),
    ):
        for call in (client.lock, client.lock_all):
            private, _, _ = call.__annotations__["return"].partition("[")
            call.__annotations__["return"] = call.__annotations__["return"].replace(private, standard)


def adopt_inherited_members(cls: pdoc.doc.Class) -> None:
    """pdoc leaves out what a class inherits from a private base, such as the constructor of Client."""
    cls.bases = []
    members = [member for member in cls.members.values() if member.name != "__init__"]
    # Only a client creates a lock.
    cls.own_members = [cls.members["__init__"], *members] if cls.name in CLIENTS else members


def main(output: Path) -> None:
    choose_names()
    replace_private_results()
    module = pdoc.doc.Module.from_name("stile_lock")
    for name in CLIENTS + LOCKS:
        adopt_inherited_members(module.members[name])
    pdoc.render.configure(docformat="google", show_source=False)
    pdoc.pdoc("stile_lock", output_directory=output)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
