"""Adds a generated API reference to the site, links it to the manual, and checks it.

Usage: reference.py SITE LANGUAGE DIRECTORY
"""

import os
import re
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

from build import IN_REPOSITORY, NAVIGATION, ON_SITE, Page, problems, site_path

# The anchors of the main calls, by language and page. Javadoc's anchors go on with the types of the parameters.
MAIN_CALLS = {
    "python": {
        "stile_lock.html": "Client.__init__ Client.from_env Client.lock Client.acquire Client.run_if_free Client.lead "
        "Client.run_once Client.close AsyncClient.__init__ AsyncClient.lock Lock.token Lock.release AsyncLock.release",
        "stile_lock/fence.html": "update",
        "stile_lock/testing.html": "Server stile_node",
    },
    "typescript": {
        "modules/stile-lock.html": "connect connectfromenv",
        "interfaces/stile-lock.Client.html": "lock acquire runiffree lead runonce close",
        "interfaces/stile-lock.AcquireOptions.html": "waitms leasems",
        "interfaces/stile-lock.Lock.html": "token release",
    },
    "java": {
        "io/github/stilelock/Stile.html": "connect fromEnv runLocked acquire runIfFree lead runOnce close",
        "io/github/stilelock/StileLock.html": "token release",
        "io/github/stilelock/spring/WithLock.html": "key",
    },
    "rust": {
        "stile_lock/struct.Client.html": "method.connect method.acquire method.close",
        "stile_lock/struct.Acquire.html": "method.run method.run_if_free method.lead method.run_once",
        "stile_lock/struct.Lock.html": "method.token method.release",
        "stile_lock/blocking/struct.Client.html": "method.acquire",
    },
}
# Where the text of a page begins. Only TypeDoc has no <main>.
CONTENT = re.compile(r'<main\b[^>]*>|<div class="col-content">')
LINK = re.compile(r'href="(?P<url>https://[^"#]+)')
HEADING = re.compile(r'<h[23] id="(?P<anchor>[^"]+)"><a [^>]*>(?P<number>\d+(?:\.\d+)?)')
NUMBER = re.compile(r"\d+(?:\.\d+)?")
# For example "SPEC.md 13.6, 13.7 and 13.12". Links and tags are matched too, and left as they are.
CITATION = re.compile(
    rf"<a\b.*?</a>|<[^>]*>|SPEC\.md\s+(?P<numbers>{NUMBER.pattern}(?:(?:,|\s+and|\s+to)\s+\d+\.\d+)*)", re.DOTALL
)


def link_to_manual(text: str, language: str, to_site: str) -> str:
    link = f'<p><a href="{to_site}/client/{language}/index.html">← Stile\'s manual</a></p>'
    return CONTENT.sub(lambda start: start[0] + link, text, count=1)


def keep_links_on_site(text: str, site: Path, to_site: str) -> str:
    """Comments and READMEs link to the manual by its URL, which a local site must not need."""

    def replace(link: re.Match[str]) -> str:
        ours = IN_REPOSITORY.fullmatch(link["url"]) or ON_SITE.fullmatch(link["url"])
        target = ours and site_path(Path(ours[1])).with_suffix(".html")
        return f'href="{to_site}/{target}' if target and (site / target).exists() else link[0]

    return LINK.sub(replace, text)


def link_citations(text: str, anchors: dict[str, str], to_site: str, page: Path) -> str:
    def link(number: re.Match[str]) -> str:
        if number[0] not in anchors:
            sys.exit(f"{page} cites SPEC.md {number[0]}, but there is no such clause. Correct the client's comment.")
        return f'<a href="{to_site}/protocol/SPEC.html#{anchors[number[0]]}">{number[0]}</a>'

    return CITATION.sub(lambda found: NUMBER.sub(link, found[0]) if found["numbers"] else found[0], text)


def missing_calls(reference: Path, language: str) -> Iterator[str]:
    for name, calls in MAIN_CALLS[language].items():
        file = reference / name
        anchors = Page(file).anchors if file.exists() else set()
        shown = {anchor.partition("(")[0] for anchor in anchors}
        yield from (f"{file} lacks the main call {call}." for call in calls.split() if call not in shown)


def missing_entries(site: Path, language: str) -> Iterator[str]:
    """The navigation and llms.txt must each lead to a page of the generated reference."""
    for name in ("toc.html", "llms.txt"):
        targets = re.findall(rf'["(](api/{language}/[^")]+)', (site / name).read_text("utf-8"))
        if not targets:
            yield f"{site / name} has no link to the reference in api/{language}. Add it to {NAVIGATION}."
        for target in targets:
            if not (site / target).exists():
                yield f"{site / name} links to {target}, which does not exist."


def private_names(text: str, page: Path) -> list[str]:
    """TypeDoc reports a private type itself, but pdoc does not."""
    without_tags = re.sub("<[^>]*>", "", text)
    names = set(re.findall(r"stile_lock\._[\w.]+", without_tags))
    return [f"{page} shows the private name {name}." for name in sorted(names)]


def main(site: Path, language: str, generated: Path) -> None:
    reference = site / "api" / language
    shutil.rmtree(reference)
    shutil.copytree(generated, reference)
    specification = (site / "protocol/SPEC.html").read_text("utf-8")
    anchors = {heading["number"]: heading["anchor"] for heading in HEADING.finditer(specification)}
    # rustdoc's copies of the sources stay as they are.
    pages = [page for page in sorted(reference.rglob("*.html")) if not page.is_relative_to(reference / "src")]
    found = [*missing_calls(reference, language), *problems([site / "client" / language / "index.html"])]
    found += missing_entries(site, language)
    for page in pages:
        to_site = os.path.relpath(site, page.parent)
        text = page.read_text("utf-8")
        text = link_to_manual(text, language, to_site)
        text = keep_links_on_site(text, site, to_site)
        text = link_citations(text, anchors, to_site, page)
        page.write_text(text, "utf-8")
        found += private_names(text, page)
    if found:
        sys.exit("\n".join(found))


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve(), sys.argv[2], Path(sys.argv[3]))
