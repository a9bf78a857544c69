"""Runs the tests of a build for `./dev test`, and ends with a table of the results. A failed suite is never repeated."""

import argparse
import dataclasses
import fcntl
import hashlib
import os
import pathlib
import re
import sys
import textwrap

import selection
from execution import Execution
from results import FAILED, NOT_RUN, SKIPPED, Journal, Result, print_table, table_row
from suites import Suite, read_suites

SOURCES = pathlib.Path(__file__).resolve().parents[2]
INTERRUPTED_STATUS = 130


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("--levels", default="basic", help="separated by commas")
    parser.add_argument("--match", default="", help="regular expression for the names")
    parser.add_argument("--changed", type=pathlib.Path, help="choose as CI does, for the paths in this file")
    parser.add_argument("--slots", type=int, default=1, help="suites that run at once")
    for flag in ("--jitter", "--list", "--restart"):
        parser.add_argument(flag, action="store_true")
    return parser.parse_args()


def digest(facts: object) -> str:
    return hashlib.sha256(repr(facts).encode()).hexdigest()[:16]


def fingerprint(build: pathlib.Path) -> str:
    files = [*build.glob("bin/*"), *build.glob("ui/index.html"), *SOURCES.glob("tests/*/*.py"), *SOURCES.glob("ui/tests/*"), *SOURCES.glob("cli/python/*/*.py"),
             *SOURCES.glob("packaging/*")]
    return digest([(file, file.stat().st_mtime_ns) for file in sorted(files)])


def open_journal(options: argparse.Namespace, chosen: list[Suite]) -> Journal:
    """Each choice of suites and variables has its own, so that a short run leaves that of an interrupted long one alone."""
    variables = sorted(each for each in os.environ.items() if each[0].startswith(("TROUPE_", "SCENE")) and each[0] != "TROUPE_JOBS")
    journal = Journal(options.build / "test-logs" / f"run-{digest(([suite.name for suite in chosen], variables))}.json", fingerprint(options.build))
    if options.restart:
        journal.discard()
    journal.resume()
    return journal


def choose(options: argparse.Namespace) -> tuple[list[Suite], dict[str, list[Suite]]]:
    suites = read_suites(options.build)
    if options.changed:
        return selection.for_ci(suites, options.changed.read_text().splitlines())
    try:
        chosen = selection.by_level(suites, set(options.levels.split(",")), options.match)
    except re.error as problem:
        sys.exit(f"Error: {options.match!r} is not a regular expression: {problem}")
    if not chosen:
        sys.exit(f"Error: no {options.levels.replace(',', ' or ')} suite matches {options.match!r}; see ./dev test --all --list")
    return chosen, {}


def print_left_out(left_out: dict[str, list[Suite]]) -> None:
    for reason, suites in left_out.items():
        if suites:
            print(f"\n{len(suites)} suites do not run, because {reason}:")
            print(textwrap.indent(textwrap.fill(" ".join(sorted(suite.name for suite in suites)), 118), "  "))


def run(options: argparse.Namespace, chosen: list[Suite], journal: Journal) -> None:
    execution = Execution(journal.file.parent, options.slots)
    for suite, result in execution.run([suite for suite in chosen if suite.name not in journal.results]):
        if options.changed and suite.feature and result.verdict == SKIPPED:
            result = dataclasses.replace(result, verdict=FAILED, note=f"CI must test {suite.feature}: {result.note}")
        journal.add(suite.name, result)
        print(f"{len(journal.results):3}/{len(chosen)} {table_row(suite.name, result)}", flush=True)
        if result.verdict == FAILED:
            print(execution.log_of(suite).read_text(errors="replace"), flush=True)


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
    logs.mkdir(exist_ok=True)
    try:
        fcntl.flock(os.open(logs, os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        sys.exit(f"Error: the tests of {options.build} are running already")
    journal = open_journal(options, chosen)
    print(f"{len(chosen)} suites{', with random delays' if options.jitter else ''}. Their output is in {logs}.", flush=True)
    run(options, chosen, journal)
    print_left_out(left_out)
    print_table({suite.name: journal.results.get(suite.name, Result(NOT_RUN)) for suite in chosen})
    if len(journal.results) < len(chosen):
        print("Interrupted. The same command resumes the run.")
        return INTERRUPTED_STATUS
    journal.discard()
    return int(any(result.verdict == FAILED for result in journal.results.values()))


if __name__ == "__main__":
    sys.exit(main())
