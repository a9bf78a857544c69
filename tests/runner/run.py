"""Runs the tests of a build for `./dev test`, and ends with a table of the results. A failed suite is never repeated."""

import argparse
import dataclasses
import fcntl
import hashlib
import os
import pathlib
import re
import subprocess
import sys
import textwrap

import selection
from execution import Execution
from results import FAILED, NOT_RUN, PASSED, SKIPPED, Journal, Result, print_table, table_row
from suites import Suite, read_suites

SOURCES = pathlib.Path(__file__).resolve().parents[2]
INTERRUPTED_STATUS = 130


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("--levels", default="basic", help="separated by commas")
    parser.add_argument("--match", action="append", help="regular expression for the names; can be repeated")
    parser.add_argument("--changed", type=pathlib.Path, help="choose as CI does, for the paths in this file")
    parser.add_argument("--slots", type=int, default=1, help="suites that run at once")
    for flag in ("--jitter", "--list", "--restart"):
        parser.add_argument(flag, action="store_true")
    return parser.parse_args()


def digest(facts: object) -> str:
    return hashlib.sha256(repr(facts).encode()).hexdigest()[:16]


def fingerprint(build: pathlib.Path) -> str:
    """Tests also read the manual, sample data and scripts, so every source file counts."""
    listed = subprocess.run(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=SOURCES, stdout=subprocess.PIPE, text=True, check=True)
    files = [*build.glob("bin/*"), *(SOURCES / path for path in listed.stdout.split("\0"))]
    return digest([(file, file.stat().st_mtime_ns) for file in sorted(files) if file.is_file()])


def open_journal(options: argparse.Namespace, chosen: list[Suite]) -> Journal:
    """Each choice of suites and variables has its own, so that a short run leaves that of an interrupted long one alone."""
    variables = sorted(each for each in os.environ.items() if each[0].startswith(("TROUPE_", "SCENE")) and each[0] != "TROUPE_JOBS")
    journal = Journal(options.build / "test-logs" / f"run-{digest(([suite.name for suite in chosen], variables))}.json", fingerprint(options.build))
    if options.restart:
        journal.discard()
    journal.resume()
    return journal


def matching(suites: list[Suite], levels: list[str], pattern: str) -> list[Suite]:
    try:
        found = [suite for suite in suites if suite.level in levels and re.search(pattern, suite.name)]
    except re.error as problem:
        sys.exit(f"Error: {pattern!r} is not a regular expression: {problem}")
    return found or sys.exit(f"Error: no {' or '.join(levels)} suite matches {pattern!r}; see ./dev test --all --list")


def choose(options: argparse.Namespace) -> tuple[list[Suite], dict[str, list[Suite]]]:
    suites = read_suites(options.build)
    if options.changed:
        return selection.for_ci(suites, options.changed.read_text().splitlines())
    chosen = (suite for pattern in options.match or [""] for suite in matching(suites, options.levels.split(","), pattern))
    return selection.without_parts(list(dict.fromkeys(chosen))), {}


def print_left_out(left_out: dict[str, list[Suite]]) -> None:
    for reason, suites in left_out.items():
        if suites:
            print(f"\n{len(suites)} suites do not run, because {reason}:")
            print(textwrap.indent(textwrap.fill(" ".join(sorted(suite.name for suite in suites)), 118), "  "))


def run(options: argparse.Namespace, chosen: list[Suite], journal: Journal, execution: Execution) -> None:
    for suite, result in execution.run([suite for suite in chosen if suite.name not in journal.results]):
        if options.changed and suite.feature and result.verdict == SKIPPED:
            result = dataclasses.replace(result, verdict=FAILED, note=f"CI must test {suite.feature}: {result.note}")
        journal.add(suite.name, result)
        print(f"{len(journal.results):3}/{len(chosen)} {table_row(suite.name, result)}", flush=True)
        if result.verdict == FAILED:
            print(execution.log_of(suite).read_text(errors="replace"), flush=True)


def lock_logs(logs: pathlib.Path) -> int:
    logs.mkdir(exist_ok=True)
    lock = os.open(logs, os.O_RDONLY)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        sys.exit(f"Error: tests of {logs.parent} are running already, or still cleaning up")
    return lock


def main() -> int:
    options = parse_arguments()
    chosen, left_out = choose(options)
    if options.list:
        for suite in chosen:
            print(f"{suite.name:36} {suite.level:9} {suite.feature and 'main path: ' + suite.feature}".rstrip())
        print_left_out(left_out)
        return 0
    if options.jitter:
        os.environ["TROUPE_JITTER"] = "1"
    logs = options.build / "test-logs"
    execution = Execution(logs, options.slots, lock_logs(logs))
    journal = open_journal(options, chosen)
    print(f"{len(chosen)} suites{', with random delays' if options.jitter else ''}. Their output is in {logs}.", flush=True)
    run(options, chosen, journal, execution)
    print_left_out(left_out)
    print_table({suite.name: journal.results.get(suite.name, Result(NOT_RUN)) for suite in chosen})
    if len(journal.results) < len(chosen):
        print("Interrupted. The same command resumes the run.")
        return INTERRUPTED_STATUS
    journal.discard()
    verdicts = {result.verdict for result in journal.results.values()}
    return int(FAILED in verdicts or PASSED not in verdicts)


if __name__ == "__main__":
    sys.exit(main())
