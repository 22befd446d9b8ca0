#!/usr/bin/env python3
"""Checks each line of runs.txt with SPIN.

usage: check.py [NAME...]

With names, which may have wildcards, it checks only those runs and prints their counterexamples.
"""

import fnmatch
import os
import re
import shutil
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
DEFAULTS = {"clients": "1", "calls": "1", "lease": "2", "tokens": "3", "skew": "0"}
HOLDS = "holds"


@dataclass
class Run:
    """A line of runs.txt."""

    name: str
    model: str
    features: list[str]
    removed: list[str]
    settings: dict[str, str]
    expected: str
    test: str


@dataclass
class Result:
    """What the checker has found."""

    verdict: str
    states: int
    counterexample: str = ""


def read_runs() -> list[Run]:
    """Returns the lines of runs.txt."""
    runs = []
    for line in (HERE / "runs.txt").read_text(encoding="utf-8-sig").splitlines():
        if not line.strip() or line.startswith("#"):
            continue
        columns = re.fullmatch(r"(\S+) +(\w+)((?: +(?:[+-]\w+|\w+=\d+))*) *\| *(\w+) *(?:\| *(\S+) *)?", line)
        if not columns:
            sys.exit(f"runs.txt: this line is not of the form that the file's head describes: {line}")
        words = columns[3].split()
        features = [word[1:] for word in words if word.startswith("+")]
        removed = [word[1:] for word in words if word.startswith("-")]
        settings = dict(word.split("=") for word in words if "=" in word)
        if len(removed) > 1 or not settings.keys() <= DEFAULTS.keys():
            sys.exit(f"runs.txt: a run may remove one rule, and set {', '.join(DEFAULTS)}: {line}")
        runs.append(Run(columns[1], columns[2], features, removed, settings, columns[4], columns[5] or ""))
    return runs


def source(model: str) -> str:
    """Returns the text of a model's main file."""
    return (HERE / f"{model}.pml").read_text(encoding="utf-8")


def numbers(model: str, prefix: str) -> dict[str, int]:
    """Returns the features (F), the rules (R) or the invariants (I) of a model."""
    return {name: int(number) for name, number in re.findall(rf"#define {prefix}_(\w+) +(\d+)", source(model))}


def number(run: Run, prefix: str, name: str) -> int:
    """Returns the number of a feature or a rule."""
    known = numbers(run.model, prefix)
    if name not in known:
        sys.exit(f"runs.txt: {run.name} names {name}, but {run.model}.pml defines no {prefix}_{name}")
    return known[name]


def exists(test: str) -> bool:
    """Reports whether a scenario or a Go test has this name."""
    if test.startswith("Test"):
        files, text = [*ROOT.glob("server/**/*_test.go"), *ROOT.glob("client/*_test.go")], f"func {test}("
    else:
        files, text = [*ROOT.glob("features/**/*.feature")], f"@{test} "
    return any(text in file.read_text(encoding="utf-8") for file in files)


def gaps(runs: list[Run]) -> list[str]:
    """Returns the rules that no run removes, and the counterexamples that no test stands for."""
    found = []
    for model in sorted({run.model for run in runs}):
        removed = {rule for run in runs if run.model == model for rule in run.removed}
        found += [f"no run removes the rule {rule} of {model}.pml" for rule in numbers(model, "R").keys() - removed]
    for run in runs:
        needs_test = run.removed and run.expected != HOLDS
        if needs_test and not (run.test and exists(run.test)):
            found.append(f"the last column of {run.name} names no scenario or test that exists")
    return found


def build(model: str, directory: Path) -> None:
    """Compiles the checker for a model. It searches breadth first, so a counterexample is a shortest one."""
    shutil.copytree(HERE, directory)
    subprocess.run(["spin", "-o2", "-a", f"{model}.pml"], cwd=directory, check=True)
    flags = ["-O1", "-w", "-DBFS", "-DSAFETY", "-DNOREDUCE", "-DNOBOUNDCHECK", "-DMEMLIM=2048"]
    subprocess.run(["cc", *flags, "-o", "pan", "pan.c"], cwd=directory, check=True)


def environment(run: Run) -> dict[str, str]:
    """Returns the settings that common.pml reads. A counterexample must break the expected invariant."""
    invariants = numbers("common", "I")
    checked = [bit for name, bit in invariants.items() if run.expected in (HOLDS, name)]
    switches = {
        "features": sum(1 << number(run, "F", feature) for feature in run.features),
        "removed_rule": sum(number(run, "R", rule) for rule in run.removed),
        "invariants": sum(1 << bit for bit in checked),
    }
    return {**os.environ, **DEFAULTS, **run.settings, **{name: str(value) for name, value in switches.items()}}


def readable(model: str, replay: str) -> str:
    """Returns the steps that a replay has printed, with names for the numbers of the mtype."""
    declared = source(model).partition("mtype = {")[2].partition("}")[0]
    names = re.findall(r"\w+", declared)
    steps = replay.partition("pan:")[0].rstrip()
    return re.sub(r"@(\d+)", lambda found: names[-int(found[1])], steps)


def check(run: Run, directory: Path) -> Result:
    """Searches all states of a run, or until an invariant is broken."""
    settings = environment(run)

    def pan(*flags: str) -> str:
        command = ["./pan", *flags]
        done = subprocess.run(command, cwd=directory, env=settings, capture_output=True, text=True, check=False)
        return done.stdout + done.stderr

    output = pan("-E", "-n", "-m100000", "-w21")
    stored = re.search(r"(\S+) states, stored", output)
    states = int(float(stored[1])) if stored else 0
    if "assertion violated" in output:
        verdict = "a counterexample" if run.expected == HOLDS else run.expected
        return Result(verdict, states, readable(run.model, pan("-S")))
    if "errors: 0" not in output or "Search not completed" in output or "too small" in output:
        return Result("no complete search", states, output)
    return Result(HOLDS, states)


def main(patterns: list[str]) -> int:
    """Returns the exit status."""
    if not shutil.which("spin") or not shutil.which("cc"):
        sys.exit("The model needs the programs spin and cc. Run: make test-deps")
    runs = read_runs()
    failures = gaps(runs)
    if patterns:
        runs = [run for run in runs if any(fnmatch.fnmatch(run.name, pattern) for pattern in patterns)]
    if not runs:
        sys.exit("No run of runs.txt has such a name.")
    with tempfile.TemporaryDirectory(prefix="stile-model-") as builds:
        for run in runs:
            directory = Path(builds, run.model)
            if not directory.exists():
                build(run.model, directory)
            result = check(run, directory)
            print(f"{run.name:20} {result.states:>10,} states  {result.verdict}", flush=True)
            if result.verdict != run.expected:
                failures.append(f"{run.name}: expected {run.expected}, found {result.verdict}")
            if result.counterexample and (patterns or result.verdict != run.expected):
                print(result.counterexample, end="\n\n")
    for failure in failures:
        print("FAIL", failure)
    print(f"The model has {len(runs)} runs and {len(failures)} failures.")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
