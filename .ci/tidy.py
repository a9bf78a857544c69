#!/usr/bin/env python3
"""Runs clang-tidy on all C++ code that is new since the commit in .ci/tidy_base, or with --all on all of it.

A pass is cached under a hash of the source, the project's headers that it includes, its flags, and clang-tidy's version and configuration."""

import collections
import concurrent.futures
import functools
import hashlib
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Iterable

BUILD = pathlib.Path("build/lint")
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME", pathlib.Path.home() / ".cache")) / "troupe" / "clang-tidy"
BATCH_FILES = 8
Flags = tuple[str, ...]


def output(*command: str) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout


def compile_flags() -> dict[str, Flags]:
    """Of each source that the build compiles."""
    found = {}
    for entry in json.loads((BUILD / "compile_commands.json").read_text()):
        words = shlex.split(entry["command"])
        source = os.path.relpath(entry["file"])
        if source.endswith(".cpp"):
            found[source] = tuple(words[1:words.index("-o")])
    return found


@functools.cache
def included(file: str) -> list[str]:
    names = re.findall(r'^\s*#\s*include "([^"]+)"', pathlib.Path(file).read_text(), re.MULTILINE)
    places = (os.path.normpath(os.path.join(directory, name)) for name in names for directory in (".", BUILD, os.path.dirname(file)))
    return [place for place in places if os.path.isfile(place)]


@functools.cache
def inputs(source: str) -> frozenset[str]:
    """The source, and the project's headers that it includes directly or not."""
    seen, left = {source}, [source]
    while left:
        new = set(included(left.pop())) - seen
        seen |= new
        left += new
    return frozenset(seen)


def new_sources(sources: Iterable[str]) -> list[str]:
    """Those that have changed, and for each changed header that none of them includes, the smallest that does."""
    base = pathlib.Path(".ci/tidy_base").read_text().split()[-1]
    changed = {*output("git", "diff", "--name-only", base).splitlines(), *output("git", "ls-files", "--others", "--exclude-standard").splitlines()}
    by_size = sorted(sources, key=lambda source: (len(inputs(source)), source))
    chosen = [source for source in by_size if source in changed]
    for header in sorted(file for file in changed if file.endswith(".hpp")):
        if not any(header in inputs(source) for source in chosen):
            chosen += [source for source in by_size if header in inputs(source)][:1]
    return chosen


@functools.cache
def digest(file: str) -> str:
    return hashlib.sha256(pathlib.Path(file).read_bytes()).hexdigest()


@functools.cache
def tool() -> tuple[list[str], str]:
    return re.findall(r"version \S+", output("clang-tidy", "--version")), digest(".clang-tidy")


def cache_entry(source: str, flags: Flags) -> pathlib.Path:
    facts = (tool(), " ".join(flags).replace(os.getcwd(), "."), source, [(file, digest(file)) for file in sorted(inputs(source))])
    return CACHE / hashlib.sha256(repr(facts).encode()).hexdigest()


def findings(source: str, flags: Flags) -> str:
    done = subprocess.run(["nice", "clang-tidy", "-quiet", "--config-file=.clang-tidy", source, "--", *flags], capture_output=True, text=True, check=False)
    return "" if done.returncode == 0 else done.stdout or f"{source}: clang-tidy ended with status {done.returncode}\n{done.stderr}"


def passes_together(sources: list[str], flags: Flags) -> bool:
    """Most of the time goes into the libraries' headers, which are read once this way."""
    with tempfile.NamedTemporaryFile("w", suffix=".cpp", dir=BUILD) as joined:
        joined.write("\n".join(pathlib.Path(source).read_text() for source in sources))
        joined.flush()
        return not findings(joined.name, flags)


def check(sources: list[str], flags: Flags) -> bool:
    """Files that fail together, perhaps only because their private names collide, are checked one by one."""
    entries = {source: cache_entry(source, flags) for source in sources}
    together = len(sources) > 1 and passes_together(sources, flags)
    for source, entry in entries.items():
        if found := "" if together else findings(source, flags):
            print(found, end="", flush=True)
        else:
            entry.touch()
    return all(entry.exists() for entry in entries.values())


def main() -> int:
    flags = compile_flags()
    chosen = list(flags) if "--all" in sys.argv else new_sources(flags)
    left = sorted(source for source in chosen if not cache_entry(source, flags[source]).exists())
    print(f"clang-tidy: {len(chosen)} files, of which {len(chosen) - len(left)} have passed before", flush=True)
    alike = collections.defaultdict(list)
    for source in left:
        alike[os.path.dirname(source), flags[source]].append(source)
    batches = [(sources[at:at + BATCH_FILES], same) for (_, same), sources in alike.items() for at in range(0, len(sources), BATCH_FILES)]
    CACHE.mkdir(parents=True, exist_ok=True)
    with concurrent.futures.ThreadPoolExecutor(int(os.environ.get("TROUPE_JOBS", len(os.sched_getaffinity(0))))) as pool:
        return 0 if all(list(pool.map(lambda batch: check(*batch), batches))) else 1


if __name__ == "__main__":
    sys.exit(main())
