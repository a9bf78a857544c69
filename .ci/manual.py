#!/usr/bin/env python3
"""Checks the manual (README.md and docs/), or the given pages: links must lead somewhere, and the text must use the field's words."""

import pathlib
import re
import sys
from collections.abc import Iterator

# Pattern: what to write instead. Code, link targets and quoted messages of the programs are not checked.
PLAIN_WORDS = {
    r"cards?": "NIC, network interface or GPU",
    r"(?<!virtual )(?<!state )machines?(?! type)": "VM or host",
    r"folders?": "directory",
    r"processors?": "CPU or vCPU",
    r"control groups?": "cgroup",
    r"rights": "permissions or privileges",
    r"doors?": "listener, endpoint or API",
    r"judg(?:e[sd]?|ing|ements?)": "validate or authorize",
    r"lend(?:s|ing)?|lent|borrow(?:s|ed|ing)?|loans?": "mount, acquire or inherit",
    r"news": "event relay, or QEMU event",
    r"wish(?:es)?": "request or options",
    r"things?": "resource, or its own name",
    r"figures": "metrics, usage or measurements",
    r"seats?|sits? down": "attach",
    r"rooms?": "free space, or air-gapped site",
    r"strangers?": "untrusted client",
    r"tells?|told|telling": "report, return, show or notify",
    r"anew": "again, restart, reload or recreate",
    r"lies?|lying": "is stored in, is attached to",
    r"(?:stands?|stood|standing) still": "is paused, or hangs",
    r"pass(?:es|ed)? over": "ignore",
    r"(?:takes?|taken) back": "roll back",
    r"(?:comes?|came) along": "is migrated, is included",
    r"he|his|him|himself": "the client, it",
    r"heirs?": "target member",
    r"performers?": "step handler",
}
NOT_PROSE = re.compile(r"^```.*?^```|^    [^\n]*|`[^`\n]*`|\]\([^)]*\)|\"[^\"\n]*\"", re.MULTILINE | re.DOTALL)
FENCED = re.compile(r"^```.*?^```", re.MULTILINE | re.DOTALL)


def blank(pattern: re.Pattern[str], text: str) -> str:
    """Removes the matches, and keeps the line numbers."""
    return pattern.sub(lambda found: " " + "\n" * found[0].count("\n"), text)


def anchors(page: pathlib.Path) -> set[str]:
    headings = re.findall(r"^#+ (.*)", blank(FENCED, page.read_text()), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def problems(page: pathlib.Path) -> Iterator[str]:
    def at(text: str, found: re.Match[str]) -> str:
        return f"{page}:{text.count(chr(10), 0, found.start()) + 1}"

    prose = blank(NOT_PROSE, page.read_text())
    for pattern, instead in PLAIN_WORDS.items():
        for found in re.finditer(rf"(?<![\w-])(?:{pattern})(?![\w-])", prose, re.IGNORECASE):
            yield f'{at(prose, found)}: "{found[0]}": write {instead}'
    text = blank(FENCED, page.read_text())
    for found in re.finditer(r"\]\((?!\w+:)([^)#]*)(?:#([^)]*))?\)", text):
        target = page.parent / found[1] if found[1] else page
        if not target.exists():
            yield f"{at(text, found)}: broken link: {found[1]}"
        elif found[2] and found[2] not in anchors(target):
            yield f"{at(text, found)}: broken link: {target.name} has no heading {found[2]}"


def main() -> int:
    pages = [pathlib.Path(name) for name in sys.argv[1:]] or [pathlib.Path("README.md"), *sorted(pathlib.Path("docs").rglob("*.md"))]
    found = [problem for page in pages for problem in problems(page)]
    print("\n".join(found), end="\n" if found else "")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
