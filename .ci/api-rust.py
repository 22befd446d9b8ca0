"""Reads what a failed run of cargo-semver-checks has said, and prints its findings as lines "NAME: CHANGE".

The tool has no format for programs. Output without a finding is an error, so no failure of the tool passes.
"""

import re
import sys

# Each failed rule has a heading, and lists its findings after "Failed in:".
FAILURE = re.compile(r"^--- failure (\w+):.*?^Failed in:\n((?:  [^\n]+\n)+)", re.MULTILINE | re.DOTALL)


def name_in(finding: str) -> str:
    """Returns the item's path. If the tool words a finding in another way, the whole finding is the name."""
    text = re.sub(r",? (previously )?in (file )?\S+:\d+.*", "", finding.strip())
    text = re.sub(r"^(?:field|method) (\w+) of (?:struct|variant|trait) (\S+)", r"\2::\1", text)
    text = re.sub(r"^(?:field|variant) (\w+)[.:](\w+)$", r"\1::\2", text)
    path = re.search(r"\w+(::\w+)+", text)
    return "stile_lock::" + (path[0] if path else text).removeprefix("stile_lock::")


def main(said: str) -> None:
    failures = FAILURE.findall(said)
    if not failures or len(failures) != said.count("--- failure "):
        sys.exit(f"{said}\ncargo-semver-checks has failed, and its findings can't be read.")
    for rule, findings in failures:
        for finding in findings.splitlines():
            print(f"{name_in(finding)}: {rule}")


if __name__ == "__main__":
    main(sys.stdin.read())
