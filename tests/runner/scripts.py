"""The files that the script of an end-to-end suite uses."""

import functools
import pathlib
import re

from suites import Suite

DIRECTORIES = ("e2e", "fault", "host", "support")
MODULE = re.compile(r'^(?:from|import) (\w+)|(\w+_cases)|run_inside\("\w+/(\w+)|\("e2e/(\w+)', re.MULTILINE)
TEST_METHOD = re.compile(r"^    def (test_\w+)\(.*\n(?:(?: {8}.*)?\n)*", re.MULTILINE)
PAGE = re.compile(r'"((?:README|docs/[a-z/-]+)\.md)')


def script_and_cases(suite: Suite) -> tuple[pathlib.Path, tuple[str, ...]] | None:
    """None: it is no end-to-end suite. No cases stand for all."""
    if "--verbose" not in suite.command:
        return None
    at = suite.command.index("--verbose")
    return pathlib.Path(suite.command[at - 1]), suite.command[at + 1:]


def without_other_methods(text: str, cases: tuple[str, ...]) -> str:
    """Leaves out the test methods that do not run, if each case names a method."""
    methods = {case.partition(".")[2] for case in cases}
    if not methods or "" in methods:
        return text
    return TEST_METHOD.sub(lambda method: method[0] if method[1] in methods else "", text)


@functools.cache
def modules_named_in(file: pathlib.Path, cases: tuple[str, ...]) -> list[pathlib.Path]:
    names = ("".join(groups) for groups in MODULE.findall(without_other_methods(file.read_text(), cases)))
    candidates = (file.parents[1] / directory / f"{name}.py" for name in names for directory in DIRECTORIES)
    return [candidate for candidate in candidates if candidate.exists()]


def files_used_by(script: pathlib.Path, cases: tuple[str, ...]) -> tuple[str, ...]:
    """The script, what it imports or these cases run in an emulated host, also indirectly, and the manual's pages that it names."""
    found, unread = set(), [script]
    while unread:
        file = unread.pop()
        if file not in found:
            found.add(file)
            unread += modules_named_in(file, cases if file == script else ())
    return *(str(file.relative_to(script.parents[2])) for file in found), *PAGE.findall(script.read_text())
