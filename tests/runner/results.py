"""What became of each suite: read from its output, stored so that a run can be resumed, and printed."""

import collections
import dataclasses
import json
import os
import pathlib
import re
from collections.abc import Callable

SKIP_STATUS, TIMEOUT_STATUS = 77, 124
PASSED, SKIPPED, FAILED, NOT_RUN = "passed", "skipped", "FAILED", "not run"


@dataclasses.dataclass(frozen=True)
class Result:
    verdict: str
    seconds: float = 0
    note: str = ""


def read_result(status: int, output: str, seconds: float, uses_unittest: bool) -> Result:
    """unittest exits with 0 even if it has skipped every case, or found none. So does a script that does not call it."""
    if status == SKIP_STATUS:
        return Result(SKIPPED, seconds, output.strip().rpartition("\n")[2])
    if status != 0:
        return Result(FAILED, seconds, "timed out" if status == TIMEOUT_STATUS else f"exit status {status}")
    summaries = re.findall(r"^Ran (\d+) tests? in .*\n\nOK(?: \(skipped=(\d+))?", output, re.MULTILINE)  # also those of an emulated host
    if skipped := sum(int(count or 0) for _, count in summaries):
        reasons = "; ".join(dict.fromkeys(re.findall(r"\bskipped ['\"](.*)['\"]$", output, re.MULTILINE)))
        has_passes = re.search(r"(^|\.\.\. )ok$", output, re.MULTILINE)
        return Result(PASSED, seconds, f"{skipped} skipped: {reasons}") if has_passes else Result(SKIPPED, seconds, reasons)
    if needs := dict.fromkeys(re.findall(r"^ +skipped: (.*)$", output, re.MULTILINE)):  # warnings of Catch2
        return Result(PASSED, seconds, "some skipped: " + "; ".join(needs))
    has_reported = bool(summaries) if uses_unittest else bool(output.strip())
    if not has_reported or any(ran == "0" for ran, _ in summaries):
        return Result(FAILED, seconds, "no case ran")
    return Result(PASSED, seconds)


class Journal:
    """The results of an unfinished run."""

    def __init__(self, file: pathlib.Path, fingerprint: str) -> None:
        """`fingerprint`: of all programs and sources."""
        self.file, self.fingerprint = file, fingerprint
        self.results: dict[str, Result] = {}

    def resume(self, still_counts: Callable[[str, Result, bool], bool]) -> None:
        """`still_counts` gets a suite's name, its result, and whether the fingerprint is the same."""
        if not self.file.exists():
            return
        stored = json.loads(self.file.read_text())
        for name, fields in stored["results"].items():
            if still_counts(name, Result(**fields), stored.get("fingerprint") == self.fingerprint):
                self.results[name] = Result(**fields)
        if outdated := len(stored["results"]) - len(self.results):
            print(f"{outdated} suites of the interrupted run start again, because their programs, sources or passes have changed.")
        if self.results:
            print(f"Resuming the interrupted run, which has {len(self.results)} results. --restart discards them.")

    def add(self, name: str, result: Result) -> None:
        self.results[name] = result
        draft = self.file.with_suffix(".draft")
        with draft.open("w") as out:
            json.dump({"fingerprint": self.fingerprint, "results": self.results}, out, default=dataclasses.asdict)
            out.flush()
            os.fsync(out.fileno())
        draft.replace(self.file)

    def discard(self) -> None:
        self.file.unlink(missing_ok=True)


def table_row(name: str, result: Result) -> str:
    return f"{name:44} {result.verdict:8} {result.seconds:7.0f}  {result.note}".rstrip()


def print_table(results: dict[str, Result]) -> None:
    """Failures come last, where a terminal still shows them."""
    order = [PASSED, SKIPPED, NOT_RUN, FAILED]
    print(f"\n{'SUITE':44} {'RESULT':8} SECONDS  NOTE")
    for name in sorted(results, key=lambda name: (order.index(results[name].verdict), name)):
        print(table_row(name, results[name]))
    counts = collections.Counter(result.verdict for result in results.values())
    print("\n" + ", ".join(f"{counts[verdict]} {verdict.lower()}" for verdict in order if counts[verdict] or verdict != NOT_RUN))
