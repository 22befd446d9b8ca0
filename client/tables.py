"""Writes the table of certificates into the manual: `make clients-tables`.

It reads the certificates of `make conformance clients`.
"""

import json
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
LANGUAGES = ("Go", "Python", "Python threads", "TypeScript", "Java", "Rust")


def row(*cells: object) -> str:
    return f"| {' | '.join(map(str, cells))} |\n"


def header(*cells: str) -> str:
    return row(*cells) + row(*["---"] * len(cells))


def certificates() -> str:
    table = header("client", "scenarios passed", "not applicable")
    for language in LANGUAGES:
        path = ROOT / f"bin/conformance/client-{language.lower().replace(' ', '-')}.json"
        if not path.exists():
            sys.exit(f"{path} is missing: run `make conformance clients` first")
        certificate = json.loads(path.read_text())
        if failed := [p["name"] for p in certificate["profiles"] if not p["passed"]]:
            sys.exit(f"{path}: {', '.join(failed)} did not pass: see {path.with_suffix('.html')}")
        outcomes = [result["outcome"] for result in certificate["results"]]
        table += row(
            language,
            f"{outcomes.count('passed')} of {len(outcomes)}",
            ", ".join(p for p in ("block", "forget", "fork") if p not in certificate["target"]["profiles"]),
        )
    return table


def write(page: Path, name: str, table: str) -> None:
    begin, end = f"<!-- {name}: written by make clients-tables -->\n", "<!-- end -->"
    before, rest = page.read_text().split(begin)
    page.write_text(before + begin + table + end + rest.partition(end)[2])


if __name__ == "__main__":
    write(ROOT / "docs/conformance.md", "certificates", certificates())
