"""Runs the tests of a build for `./dev test`, and ends with a table of the results. A failed suite is never repeated."""

import argparse
import fcntl
import math
import os
import pathlib
import re
import signal
import sys

import selection
from execution import Execution
from history import History
from results import FAILED, NOT_RUN, PASSED, Journal, Result, print_table
from runner import Runner, print_progress
from sources import Sources, digest
from suites import Suite, read_suites

INTERRUPTED_STATUS = 130
HARMLESS_VARIABLES = ("TROUPE_BASE", "TROUPE_DIR", "TROUPE_JOBS")


def parse_arguments() -> argparse.Namespace:
    def path(text: str) -> pathlib.Path:
        return pathlib.Path(os.path.abspath(text))  # as CMake spells it, also if `build` is a link

    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("sources", type=path)
    parser.add_argument("build", type=path)
    parser.add_argument("--gcc", type=int, required=True, metavar="MAJOR", help="the version that builds releases; passes with another are due")
    parser.add_argument("--levels", default="basic", help="separated by commas")
    parser.add_argument("--match", action="append", help="regular expression for the names; can be repeated")
    parser.add_argument("--ci", type=int, metavar="RELEASE", help="add CI's choice after the release with this number")
    parser.add_argument("--also", action="append", default=[], metavar="NAME", help="add this suite")
    parser.add_argument("--due", type=float, metavar="MINUTES", help="the due suites and then the oldest, for this time")
    parser.add_argument("--record", type=path, metavar="CHECKOUT", help="write the results into its table of passes")
    parser.add_argument("--slots", type=int, default=1, help="two for each CPU")
    for flag in ("--jitter", "--list", "--restart"):
        parser.add_argument(flag, action="store_true")
    return parser.parse_args()


def test_variables() -> dict[str, str]:
    """The variables that change what the suites do."""
    names = (name for name in os.environ if name.startswith(("TROUPE_", "SCENE")) and name not in HARMLESS_VARIABLES)
    return {name: os.environ[name] for name in sorted(names)}


def matching(suites: list[Suite], levels: list[str], pattern: str) -> list[Suite]:
    try:
        found = [suite for suite in suites if suite.level in levels and re.search(pattern, suite.name)]
    except re.error as problem:
        sys.exit(f"Error: {pattern!r} is not a regular expression: {problem}")
    return found or sys.exit(f"Error: no {' or '.join(levels)} suite matches {pattern!r}; see ./dev test --all --list")


def choose(options: argparse.Namespace, suites: list[Suite]) -> list[Suite]:
    chosen = [suite for pattern in options.match or [""] for suite in matching(suites, options.levels.split(","), pattern)]
    chosen += [suite for suite in suites if suite.name in options.also]
    if options.ci is not None:
        chosen += selection.for_ci(suites, options.ci)
    return selection.without_parts(list(dict.fromkeys(chosen)))


def lock_logs(logs: pathlib.Path) -> int:
    logs.mkdir(exist_ok=True)
    lock = os.open(logs, os.O_RDONLY)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        sys.exit(f"Error: tests of {logs.parent} are running already, or still cleaning up")
    return lock


def open_journal(options: argparse.Namespace, runner: Runner, chosen: list[Suite]) -> Journal:
    """Each choice of suites and variables has its own, so that a short run leaves that of an interrupted long one alone.

    A result ends with the next change of a program or source file, or when the table of passes contradicts it.
    Only a recorded pass of an extended or long suite outlasts such a change, because these say which files they cover."""
    levels = {suite.name: suite.level for suite in chosen}
    due = runner.history.due_among(chosen) if runner.history else None

    def still_counts(name: str, result: Result, is_unchanged: bool) -> bool:
        if due is None:
            return is_unchanged
        if result.verdict != PASSED:
            return is_unchanged and name in due
        return name not in due and (is_unchanged or levels[name] != "basic")

    programs = [(file, file.stat().st_mtime_ns) for file in sorted(options.build.glob("bin/*"))]
    file = options.build / "test-logs" / f"run-{digest((list(levels), test_variables()))}.json"
    journal = Journal(file, digest((programs, runner.sources.hashes)))
    if options.restart:
        journal.discard()
    journal.resume(still_counts)
    return journal


def exit_status(results: dict[str, Result]) -> int:
    """A run that has tested nothing is no success."""
    verdicts = {result.verdict for result in results.values()}
    return int(FAILED in verdicts or PASSED not in verdicts)


def run_all(runner: Runner, chosen: list[Suite], journal: Journal) -> int:
    for suite, result in runner.run([suite for suite in chosen if suite.name not in journal.results]):
        journal.add(suite.name, result)
        print_progress(len(journal.results), len(chosen), suite, result)
    print_table({suite.name: journal.results.get(suite.name, Result(NOT_RUN)) for suite in chosen})
    if len(journal.results) < len(chosen):
        print("Interrupted. The same command resumes the run.")
        return INTERRUPTED_STATUS
    journal.discard()
    return exit_status(journal.results)


def run_due(runner: Runner, chosen: list[Suite], history: History, seconds: float) -> int:
    """Plans again with the time that a plan has left. No suite that is up to date takes time that a due one could use."""
    due = history.due_among(chosen)
    waiting = selection.by_urgency(chosen, due, history.passes())
    results: dict[str, Result] = {}
    while not runner.execution.is_interrupted:
        left, slots = seconds - runner.seconds_spent, runner.execution.slots
        planned = selection.that_fit([suite for suite in waiting if suite.name in due], left, slots) or selection.that_fit(waiting, left, slots)
        if not planned:
            break
        waiting = [suite for suite in waiting if suite not in planned]
        total = len(results) + len(planned)
        for suite, result in runner.run(planned, left):
            results[suite.name] = result
            print_progress(len(results), total, suite, result)
    still_due = {suite.name: Result(NOT_RUN, note=f"still due; needs {math.ceil(suite.seconds / 60)} min") for suite in chosen if suite.name in due}
    print_table(still_due | results)
    return INTERRUPTED_STATUS if runner.execution.is_interrupted else exit_status(results)


def print_list(options: argparse.Namespace, history: History, chosen: list[Suite]) -> None:
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # for `| head`
    if options.due is not None:
        sys.stdout.writelines(f"{name}\n" for name in sorted(history.due_among(chosen)))
        return
    for suite in chosen:
        print(f"{suite.name:44} {suite.level:9} {suite.feature and 'main path: ' + suite.feature}".rstrip())


def main() -> int:
    options = parse_arguments()
    if options.jitter:
        os.environ["TROUPE_JITTER"] = "1"
    sources, suites = Sources(options.sources), read_suites(options.build)
    history = History(options.record or options.sources, sources, options.build, selection.without_parts(suites), options.gcc)
    chosen = choose(options, suites)
    if options.list:
        print_list(options, history, chosen)
        return 0
    is_recorded = bool(options.record) and not test_variables()
    if options.record and not is_recorded:
        print(f"The results are not recorded, because this is set: {', '.join(test_variables())}")
    if is_recorded:
        history.page()  # finds mistakes before the first suite has run
    if options.ci is not None:
        print("Of the extended suites, this run has:", *(suite.name for suite in chosen if suite.level == "extended" and not suite.feature))
    logs = options.build / "test-logs"
    runner = Runner(sources, Execution(logs, options.slots, lock_logs(logs)), history if is_recorded else None, options.ci is not None)
    if options.record:
        chosen = selection.with_measured_seconds(chosen, history.passes())
    print(f"The output of the suites is in {logs}.{' They run with random delays.' if options.jitter else ''}", flush=True)
    if options.due is not None:
        return run_due(runner, chosen, history, options.due * 60)
    return run_all(runner, chosen, open_journal(options, runner, chosen))


if __name__ == "__main__":
    sys.exit(main())
