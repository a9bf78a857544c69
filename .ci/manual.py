#!/usr/bin/env python3
"""Checks the manual (README.md and docs/), or the given pages: links must lead somewhere, the tests of data-safety.md must exist,
and the text must use the field's words and name no commit."""

import pathlib
import re
import sys
from collections.abc import Iterator

from plain_words import refused_words

# Code, link targets and quoted messages of the programs are not checked.
NOT_PROSE = re.compile(r"^```.*?^```|^    [^\n]*|`[^`\n]*`|\]\([^)]*\)|\"[^\"\n]*\"", re.MULTILINE | re.DOTALL)
FENCED = re.compile(r"^```.*?^```", re.MULTILINE | re.DOTALL)
EXAMPLES = re.compile(r"^```.*?^```|^    [^\n]*", re.MULTILINE | re.DOTALL)
# 7 to 40 hexadecimal digits with a letter and a digit, unless they are part of a UUID or an event cursor.
COMMIT_HASH = re.compile(r"(?<![\w@-])(?=[a-f]*\d)(?=\d*[a-f])[0-9a-f]{7,40}(?![\w-])")


def blank(pattern: re.Pattern[str], text: str) -> str:
    """Removes the matches, and keeps the line numbers."""
    return pattern.sub(lambda found: " " + "\n" * found[0].count("\n"), text)


def anchors(page: pathlib.Path) -> set[str]:
    headings = re.findall(r"^#+ (.*)", blank(FENCED, page.read_text()), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def has_case(file: pathlib.Path, case: str) -> bool:
    name = re.escape(case)
    return file.is_file() and bool(re.search(rf'def {name}\(|TEST_CASE\w*\([^"]*"{name}"', file.read_text()))


def missing_tests(page: pathlib.Path) -> Iterator[str]:
    """Each row of the page's table must name existing tests in its last column, as `FILE`: `CASE`, `CASE`."""
    rows = [(number, line) for number, line in enumerate(page.read_text().splitlines(), 1) if line.startswith("|")]
    for number, row in rows[2:]:
        file, cases = pathlib.Path(), []
        for word in re.findall(r"`([^`]+)`", row.rstrip("| ").rpartition("|")[2]):
            if word.endswith((".py", ".cpp")):
                file = pathlib.Path("tests", word.removeprefix("tests/"))
            else:
                cases.append((file, word))
        if not cases:
            yield f"{page}:{number}: the row names no test"
        yield from (f"{page}:{number}: {file} has no test {case}" for file, case in cases if not has_case(file, case))


def problems(page: pathlib.Path) -> Iterator[str]:
    def at(text: str, offset: int) -> str:
        return f"{page}:{text.count(chr(10), 0, offset) + 1}"

    prose = blank(NOT_PROSE, page.read_text())
    for offset, advice in refused_words(prose):
        yield f"{at(prose, offset)}: {advice}"
    text = blank(EXAMPLES, page.read_text())
    for found in COMMIT_HASH.finditer(text):
        yield f'{at(text, found.start())}: "{found[0]}" looks like a commit: name the release by its version'
    text = blank(FENCED, page.read_text())
    for found in re.finditer(r"\]\((?!\w+:)([^)#]*)(?:#([^)]*))?\)", text):
        target = page.parent / found[1] if found[1] else page
        if not target.exists():
            yield f"{at(text, found.start())}: broken link: {found[1]}"
        elif found[2] and found[2] not in anchors(target):
            yield f"{at(text, found.start())}: broken link: {target.name} has no heading {found[2]}"
    if page.name == "data-safety.md":
        yield from missing_tests(page)


def main() -> int:
    pages = [pathlib.Path(name) for name in sys.argv[1:]] or [pathlib.Path("README.md"), *sorted(pathlib.Path("docs").rglob("*.md"))]
    found = [problem for page in pages for problem in problems(page)]
    print("\n".join(found), end="\n" if found else "")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
