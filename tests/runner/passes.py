"""The committed table of each suite's last pass on the release build."""

import dataclasses
import pathlib
import sys

HEADING = "# Each suite's last pass. Only the runner writes this file: see \"The table of passes\" in README.md.\n"
NOTHING = "-"


@dataclasses.dataclass(frozen=True)
class Pass:
    date: str
    commit: str
    compiler: str
    seconds: int
    digest: str  # see Sources.digest_for
    failed_at: str = NOTHING  # the commit of a later run that has failed
    skipped: str = NOTHING  # why some of its cases did not run

    @property
    def has_failed_since(self) -> bool:
        return self.failed_at != NOTHING

    @property
    def skip_reasons(self) -> list[str]:
        return [] if self.skipped == NOTHING else self.skipped.partition("skipped: ")[2].split("; ")


def parse_row(line: str, file: pathlib.Path) -> tuple[str, Pass]:
    try:
        name, date, commit, compiler, seconds, digest, failed_at, skipped = line.split("\t")
        return name, Pass(date, commit, compiler, int(seconds), digest, failed_at, skipped)
    except ValueError:
        sys.exit(f"Error: delete this line of {file}, which is not a row of the table: {line}")


def read_passes(file: pathlib.Path) -> dict[str, Pass]:
    """A merge keeps the rows of both branches. Of these, a failure counts first, and then the later date."""
    lines = file.read_text().splitlines()[2:] if file.exists() else []
    rows = [parse_row(line, file) for line in lines if line.strip()]
    return dict(sorted(rows, key=lambda row: (row[1].has_failed_since, row[1].date)))


def write_passes(file: pathlib.Path, passes: dict[str, Pass]) -> None:
    columns = ("suite", *(field.name for field in dataclasses.fields(Pass)))
    rows = [columns, *((name, *dataclasses.astuple(passes[name])) for name in sorted(passes))]
    lines = ("\t".join(" ".join(str(cell).split()) for cell in row) + "\n" for row in rows)
    replace_text(file, HEADING + "".join(lines))


def replace_text(file: pathlib.Path, text: str) -> None:
    """A concurrent reader gets the old text or the new one."""
    draft = file.with_suffix(".draft")
    draft.write_text(text)
    draft.replace(file)
