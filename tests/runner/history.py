"""Says which suites are due, and records the results of a run in the table of passes."""

import dataclasses
import datetime
import pathlib

from passes import NOTHING, Pass, read_passes, replace_text, write_passes
from results import FAILED, PASSED, Result
from sources import PASSES, TESTED_PAGE, Sources
from suites import Suite, read_compiler
from tested_page import CLAIMS, render_page


class History:
    def __init__(self, checkout: pathlib.Path, sources: Sources, build: pathlib.Path, suites: list[Suite], gcc: int) -> None:
        """`checkout` has the table. `sources` are what `build` is made of: that checkout, or a copy of it. `suites`: all."""
        self.checkout, self.sources, self.build, self.suites = checkout, sources, build, suites
        self.compiler_series = f"g++ {gcc}."

    def passes(self) -> dict[str, Pass]:
        """Read again each time: git can change the file while a run lasts."""
        return read_passes(self.checkout / PASSES)

    def due_among(self, suites: list[Suite]) -> set[str]:
        """The names of those that have never passed with this major version of GCC, have failed since, or cover a file that has changed since."""
        passes = self.passes()

        def is_current(suite: Suite) -> bool:
            last = passes.get(suite.name)
            if last is None or last.has_failed_since or not last.compiler.startswith(self.compiler_series):
                return False
            return last.digest == self.sources.digest_for(suite, self.build)

        return {suite.name for suite in suites if not is_current(suite)}

    def page(self) -> str:
        """Exits if the table or the claims have a mistake."""
        return render_page(self.sources.root, [suite.name for suite in self.suites], self.passes())

    def record(self, suite: Suite, result: Result) -> None:
        """A suite that was skipped as a whole changes nothing, and a part of another suite has no row."""
        if suite.part_of:
            return
        passes = self.passes()
        if result.verdict == PASSED:
            today = datetime.datetime.now(datetime.UTC).date().isoformat()
            passes[suite.name] = Pass(today, self.sources.commit(), read_compiler(self.build), max(1, round(result.seconds)),
                                      self.sources.digest_for(suite, self.build), skipped=result.note or NOTHING)
        elif result.verdict == FAILED and suite.name in passes:
            passes[suite.name] = dataclasses.replace(passes[suite.name], failed_at=self.sources.commit())
        self._write(passes)

    def _write(self, passes: dict[str, Pass]) -> None:
        """Drops the rows of suites that no longer exist. Rows and claims that came after the copy was made are not its to change."""
        obsolete = read_passes(self.sources.root / PASSES).keys() - {suite.name for suite in self.suites}
        write_passes(self.checkout / PASSES, {name: last for name, last in passes.items() if name not in obsolete})
        if (self.checkout / CLAIMS).read_text() == (self.sources.root / CLAIMS).read_text():
            replace_text(self.checkout / TESTED_PAGE, self.page())
        else:
            print(f"{TESTED_PAGE} is not rewritten, because {CLAIMS} has changed during this run.", flush=True)
