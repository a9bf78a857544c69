"""The files of a checkout as they are now, committed or not. As a program, it mirrors them: sources.py FROM TO."""

import hashlib
import os
import pathlib
import shutil
import subprocess
import sys

from scripts import files_used_by, script_and_cases
from suites import Suite

PASSES, TESTED_PAGE = "tests/passes.tsv", "docs/reference/tested.md"  # the runner writes these, so they make no suite due


def git(root: pathlib.Path, *words: str) -> str:
    return subprocess.run(["git", *words], cwd=root, stdout=subprocess.PIPE, text=True, check=True).stdout


def digest(facts: object) -> str:
    return hashlib.sha256(repr(facts).encode()).hexdigest()[:16]


def list_files(root: pathlib.Path) -> list[str]:
    paths = git(root, "ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0")
    return sorted({path for path in paths if (root / path).is_file() or (root / path).is_symlink()})


def content(file: pathlib.Path) -> bytes:
    return b"-> " + bytes(file.readlink()) if file.is_symlink() else file.read_bytes()


class Sources:
    """Read once, when it is created."""

    def __init__(self, root: pathlib.Path) -> None:
        self.root = root
        self.hashes = {path: hashlib.sha256(content(root / path)).digest() for path in list_files(root) if path not in (PASSES, TESTED_PAGE)}

    def commit(self) -> str:
        """It ends with "+" if there are uncommitted changes."""
        changes = git(self.root, "status", "--porcelain", "--", ".", f":!{PASSES}", f":!{TESTED_PAGE}")
        return git(self.root, "rev-parse", "--short=8", "HEAD").strip() + ("+" if changes else "")

    def digest_for(self, suite: Suite, build: pathlib.Path) -> str:
        """Of the suite's cases and variables and of the files that it covers. It is the same in each checkout and build."""
        words = [word.replace(str(build), "").replace(str(self.root), "") for word in (*suite.command, *suite.environment)]
        if "/tests/support/deadline.py" in words:  # another time limit does not outdate a pass
            del words[words.index("/tests/support/deadline.py") + 1]
        script = script_and_cases(suite)
        covered = suite.covers + (files_used_by(*script) if script else ())
        return digest((words, [entry for entry in self.hashes.items() if entry[0].startswith(covered)]))


def mirror_file(source: pathlib.Path, target: pathlib.Path) -> None:
    if target.is_dir() and not target.is_symlink():  # it has only files that git ignores
        shutil.rmtree(target)
    if os.path.lexists(target) and content(source) == content(target) and source.lstat().st_mode == target.lstat().st_mode:
        return
    target.parent.mkdir(parents=True, exist_ok=True)
    target.unlink(missing_ok=True)
    shutil.copy(source, target, follow_symlinks=False)


def refuse_edits(root: pathlib.Path, copy: pathlib.Path, since_ns: int) -> None:
    """Error messages name the files of the copy, so an editor can end up there."""
    for path in list_files(root):
        file = copy / path
        if file.is_file() and file.lstat().st_mtime_ns > since_ns and content(file) != content(root / path):
            sys.exit(f"Error: {file} was edited, but it is only a copy. Move the change to {root / path}, or delete the file")


def mirror(root: pathlib.Path, copy: pathlib.Path) -> None:
    """Makes `copy` a checkout with the same commit and files. It writes only those that differ, so that little is built again."""
    copy.mkdir(parents=True, exist_ok=True)
    git(copy, "init", "--quiet")
    completed = copy / ".git/mirrored"
    if completed.exists():
        refuse_edits(root, copy, completed.stat().st_mtime_ns)
        completed.unlink()
    wanted = list_files(root)
    for path in set(list_files(copy)) - set(wanted):
        (copy / path).unlink()
    git(copy, "fetch", "--quiet", "--update-shallow", str(root), "HEAD")
    git(copy, "reset", "--quiet", "FETCH_HEAD")
    for path in wanted:
        mirror_file(root / path, copy / path)
    for path in set(wanted) - set(list_files(copy)):  # staged, although git ignores it
        git(copy, "add", "--force", "--", path)
    completed.touch()


if __name__ == "__main__":
    mirror(*(pathlib.Path(argument).resolve() for argument in sys.argv[1:]))
