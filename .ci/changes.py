#!/usr/bin/env python3
"""Prints the files that have changed since the commit in .ci/base, or in $TROUPE_BASE. The latest change comes first."""

import os
import pathlib
import subprocess
import sys


def git_paths(verb: str, *words: str) -> list[str]:
    listed = subprocess.run(["git", verb, "-z", *words], stdout=subprocess.PIPE, text=True, check=True)
    return [path for path in listed.stdout.split("\0") if path]


def changed_files() -> list[str]:
    base = os.environ.get("TROUPE_BASE") or pathlib.Path(".ci/base").read_text().strip()
    if subprocess.run(["git", "cat-file", "-e", f"{base}^{{commit}}"], stderr=subprocess.DEVNULL, check=False).returncode != 0:
        sys.exit(f"Error: the base commit {base} is not in this repository. A shallow clone needs: git fetch --unshallow")
    names = ("--name-only", "--no-renames")
    differing = dict.fromkeys(git_paths("diff", *names, base, "--"))
    by_age = [*git_paths("diff", *names, "HEAD", "--"), *git_paths("log", *names, "--format=", f"{base}..HEAD", "--"), *differing]
    return [*git_paths("ls-files", "--others", "--exclude-standard"), *(path for path in dict.fromkeys(by_age) if path in differing)]


if __name__ == "__main__":
    sys.stdout.writelines(f"{path}\n" for path in changed_files())
