"""Runs suites side by side, each exactly once.

CTest cannot do this job: when it is interrupted it does not wait for the tests to delete their containers and mounts,
and it loses the results that it has."""

import contextlib
import math
import os
import pathlib
import signal
import subprocess
import time
from collections.abc import Iterator

from results import FAILED, Result, read_result
from selection import slots_taken
from suites import Suite


def start_order(suite: Suite) -> tuple[bool, bool, bool, bool, float]:
    """Only an emulated host can run beside a suite that blocks sync(), so these two kinds start together.
    Of each kind the longest start first, so that none is left running alone at the end."""
    return suite.runs_alone, suite.level == "long", not suite.blocks_sync, not suite.is_emulated, -suite.seconds


class Execution:
    def __init__(self, logs: pathlib.Path, slots: int, lock: int) -> None:
        """The suites inherit the descriptor `lock`. If this process is killed, they hold it until they have cleaned up."""
        self.logs, self.slots, self.lock = logs, slots, lock
        self.running: dict[int, tuple[Suite, subprocess.Popen[bytes], float]] = {}
        self.signalled: set[int] = set()
        self.is_interrupted = False
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:  # nohup
                signal.signal(number, lambda *_: self._interrupt())

    def log_of(self, suite: Suite) -> pathlib.Path:
        return self.logs / f"{suite.name}.log"

    def run(self, suites: list[Suite], deadline: float = math.inf) -> Iterator[tuple[Suite, Result]]:
        """Yields each suite when it ends. One that would end after `deadline`, a monotonic time, is not started."""
        waiting = sorted(suites, key=start_order)
        try:
            while not self.is_interrupted:
                waiting = [suite for suite in waiting if time.monotonic() + suite.seconds <= deadline]
                if startable := next(filter(self._has_room_for, waiting), None):
                    waiting.remove(startable)
                    self._start(startable)
                elif not self.running:
                    return
                elif ended := self._await_one():
                    yield ended
        finally:
            self._signal_suites()
            for _, process, _ in self.running.values():
                process.wait()

    def _has_room_for(self, suite: Suite) -> bool:
        together = [suite, *(other for other, _, _ in self.running.values())]
        on_this_kernel = [each for each in together if not each.is_emulated]
        if len(on_this_kernel) > 1 and any(each.blocks_sync for each in on_this_kernel):
            return False
        return sum(slots_taken(each, self.slots) for each in together) <= self.slots

    def _reports_of(self, suite: Suite) -> list[pathlib.Path]:
        return sorted(self.logs.glob(f"{suite.name}.asan.*"))

    def _start(self, suite: Suite) -> None:
        for report in self._reports_of(suite):
            report.unlink()
        environment = dict(os.environ, **dict(each.split("=", 1) for each in suite.environment))
        environment.pop("PYTHONOPTIMIZE", None)  # it turns `assert` off
        if "ASAN_OPTIONS" in environment:  # a daemon's report would be deleted with its directory
            environment["ASAN_OPTIONS"] += f":log_path='{self.logs / suite.name}.asan'"
        with self.log_of(suite).open("wb") as log:
            process = subprocess.Popen(["setpriv", "--pdeathsig", "INT", *suite.command], stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                       pass_fds=[self.lock], cwd=self.logs, env=environment, start_new_session=True)
        self.running[process.pid] = (suite, process, time.monotonic())

    def _await_one(self) -> tuple[Suite, Result] | None:
        """None: the suite was interrupted, or the process was no suite."""
        pid, status = os.wait()
        if pid not in self.running:  # inherited from the shell, or an orphan if this is the init of a container
            return None
        suite, process, began = self.running.pop(pid)
        process.returncode = os.waitstatus_to_exitcode(status)
        if self.is_interrupted:
            return None
        seconds = time.monotonic() - began
        reports = [text for report in self._reports_of(suite) if b"ERROR: " in (text := report.read_bytes())]
        if not reports:
            return suite, read_result(process.returncode, self.log_of(suite).read_text(errors="replace"), seconds, suite.uses_unittest)
        with self.log_of(suite).open("ab") as log:
            log.writelines(reports)
        return suite, Result(FAILED, seconds, "sanitizer report")

    def _interrupt(self) -> None:
        self.is_interrupted = True
        self._signal_suites()

    def _signal_suites(self) -> None:
        """Each of them once: a second signal would end its cleanup."""
        for pid in self.running.keys() - self.signalled:
            self.signalled.add(pid)
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGINT)
