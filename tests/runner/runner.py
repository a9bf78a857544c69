"""One run of the tests: builds what its suites need, executes them, and prints and records their results."""

import dataclasses
import math
import subprocess
import time
from collections.abc import Iterator

from execution import Execution
from history import History
from results import FAILED, PASSED, SKIPPED, Result, table_row
from selection import LONGEST_SECONDS
from sources import Sources
from suites import Suite


def needs_in_order(suites: list[Suite]) -> list[str]:
    """The emulated hosts come last. Another need can link the programs again, which outdates the packages for the hosts."""
    return sorted((need for suite in suites for need in suite.needs), key=lambda need: need.startswith("host-"))


class Runner:
    def __init__(self, sources: Sources, execution: Execution, history: History | None, is_ci: bool) -> None:
        """`history`: where the results are recorded, if they are."""
        self.sources, self.execution, self.history, self.is_ci = sources, execution, history, is_ci
        self.provided: dict[str, bool] = {}
        self.seconds_spent = 0.0  # in suites, not in building what they need

    def run(self, suites: list[Suite], seconds: float = math.inf) -> Iterator[tuple[Suite, Result]]:
        """Leaves out the suites that turn out not to fit into that time."""
        for need in needs_in_order(suites):
            self._provide(need)
            if self.execution.is_interrupted:
                return
        ready = []
        for suite in suites:
            if missing := [need for need in suite.needs if not self.provided[need]]:
                yield suite, Result(FAILED, note=f"./dev provide {missing[0]} has failed")
            else:
                ready.append(suite)
        began = time.monotonic()
        for suite, result in self.execution.run(ready, began + seconds):
            yield suite, self._conclude(suite, result)
        self.seconds_spent += time.monotonic() - began

    def _provide(self, need: str) -> None:
        if need not in self.provided:
            command = [str(self.sources.root / "dev"), "provide", str(self.execution.logs.parent), need]
            self.provided[need] = subprocess.run(command, stdin=subprocess.DEVNULL, check=False).returncode == 0

    def _conclude(self, suite: Suite, result: Result) -> Result:
        if self.is_ci and suite.feature and result.verdict == SKIPPED:
            result = dataclasses.replace(result, verdict=FAILED, note=f"CI must test {suite.feature}: {result.note}")
        if self.history:
            self.history.record(suite, result)
        if result.verdict == FAILED:
            print(self.execution.log_of(suite).read_text(errors="replace"), flush=True)
        if self.history and result.verdict == PASSED and result.seconds > LONGEST_SECONDS:
            print(f"{suite.name} has taken more than {LONGEST_SECONDS // 60} minutes: split it.", flush=True)
        return result


def print_progress(done: int, total: int, suite: Suite, result: Result) -> None:
    print(f"{done:3}/{total} {table_row(suite.name, result)}", flush=True)
