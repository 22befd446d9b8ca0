"""Redirects the private imports of a release's Python tests to today's modules. Usage: python_moved.py FILE..."""

import re
import sys
from pathlib import Path

FOLDERS = {
    "_machine": "acquire address call conn endpoint further holding lifeline machine once periods pool resume route "
    "script second_try several timers wire",
    "_driver": "dial driver ear fork interrupt loan log runtime settings task_waiter threads",
    "_frameworks": "current reentry span template transaction",
}
MODULES = {f"_{name}": f"{folder}.{name}" for folder, names in FOLDERS.items() for name in names.split()} | {
    "_background": "_driver.queue",
    "_events": "_driver.hook",
    "_frameworks": "_frameworks.registration",
    "_held": "_machine.grant",
    "_holder": "_machine.query",
    "_lengths": "_machine.shortened",
    "_lifeline_socket": "_driver.lifeline",
    "_line": "_machine.order",
    "_repeats": "_machine.warning",
    "_waits": "_machine.long_wait",
}
# These names have left their modules.
NAMES = {
    "_held.Delivery": "_machine.delivery",
    "_held.Finish": "_machine.record",
    "_held.Keep": "_machine.keep",
    "_held.RESEND": "_machine.delivery",
    "_resume.claim_key": "_machine.claim",
}


def home(module: str, name: str) -> str:
    return NAMES.get(f"{module}.{name}") or MODULES.get(module, module)


def import_of_module(clause: str) -> str:
    module, _, alias = clause.partition(" as ")
    if module not in MODULES:
        return f"from stile_lock import {clause}"
    folder, name = MODULES[module].split(".")
    return f"from stile_lock.{folder} import {name} as {alias or module}"


def redirect(match: re.Match[str]) -> str:
    if match["modules"]:
        return "; ".join(map(import_of_module, match["modules"].split(", ")))
    if match["names"]:
        names = match["names"].split(", ")
        return "; ".join(f"from stile_lock.{home(match['source'], name)} import {name}" for name in names)
    return f"{match['package']}.{home(match['module'], match['name'])}"


PRIVATE = re.compile(
    r"from stile_lock import (?P<modules>_[\w, ]*\w)"
    r"|from stile_lock\.(?P<source>_\w+) import (?P<names>[\w, ]*\w)"
    r"|\b(?P<package>stile|stile_lock)\.(?P<module>_\w+)(?=\.?(?P<name>\w*))"
)
# Each client has its own queue, whose thread lives as long as the client. A call returns its warning (SPEC.md 13.34).
GONE = re.compile(
    r"(?<=import Log), lines"
    r"|    lines\.wait\(\)\n"
    r"|    until\(lambda: not background_threads\(\)\)\n"
    r"|    assert call\.awaits_log .*\n"
)

if __name__ == "__main__":
    for path in map(Path, sys.argv[1:]):
        text = GONE.sub("", path.read_text())
        # The driver gives the machine the name of the process, and the lifelines their mutex.
        text = text.replace("1500, self.dial)", "1500, self.dial, __import__('threading').RLock())")
        text = text.replace("world.hold(held)", "world.hold(held); world.machine.default_name = default_name()")
        path.write_text(PRIVATE.sub(redirect, text))
