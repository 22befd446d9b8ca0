"""Finds the commands of the console blocks in a built page. copy.js gives them to the copy button."""

import html
import os
import re
import subprocess
from collections.abc import Iterator

PROMPT = "$ "
BLOCK = re.compile(r'<code class="language-console"(?P<rest>>(?P<text>.*?)</code>)', re.DOTALL)


class IncompleteCommandError(Exception):
    """Bash can't parse a command, even with all further lines of its block."""


def is_complete(command: str) -> bool:
    if command.endswith("\\"):
        return False
    # With -n, bash runs nothing. About a here-document without an end it only warns.
    english = os.environ | {"LC_ALL": "C"}
    check = subprocess.run(["bash", "-n"], input=command.encode(), env=english, capture_output=True, check=False)
    return check.returncode == 0 and b"here-document" not in check.stderr


def commands(block: str) -> Iterator[str]:
    """Yields each command without its prompt. A command goes on until it is complete. Other lines are output."""
    lines = iter(block.splitlines())
    for line in lines:
        if not line.startswith(PROMPT):
            continue
        command = line.removeprefix(PROMPT)
        while not is_complete(command):
            continuation = next(lines, None)
            if continuation is None:
                raise IncompleteCommandError(line)
            command += "\n" + continuation
        yield command


def mark_commands(page: str) -> str:
    """Returns the page with the attribute data-commands on each console block."""

    def mark(block: re.Match[str]) -> str:
        found = "\n".join(commands(html.unescape(block["text"])))
        return f'<code class="language-console" data-commands="{html.escape(found)}"{block["rest"]}'

    return BLOCK.sub(mark, page)
