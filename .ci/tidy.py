#!/usr/bin/env python3
"""Runs clang-tidy on all C++ code that is new since the commit in .ci/base, or with --all on all of it.

A pass is cached under a hash of the source, the project's headers that it includes, its flags, and clang-tidy's version and configuration."""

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

from changes import changed_files

BUILD = pathlib.Path("build/lint")
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME", pathlib.Path.home() / ".cache")) / "troupe" / "clang-tidy"
TIDY = "clang-tidy-22"
COMPILER = "clang++-22"
BATCH_FILES = 12
CHECKS_ALONE = not os.environ.get("CI")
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
    places = (os.path.normpath(os.path.join(directory, name)) for name in names for directory in (".", str(BUILD), os.path.dirname(file)))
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
    changed = set(changed_files())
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
    return re.findall(r"version \S+", output(TIDY, "--version")), digest(".clang-tidy")


def cache_entry(source: str, flags: Flags) -> pathlib.Path:
    facts = (tool(), CHECKS_ALONE, " ".join(flags).replace(os.getcwd(), "."), source, [(file, digest(file)) for file in sorted(inputs(source))])
    return CACHE / hashlib.sha256(repr(facts).encode()).hexdigest()


def findings(source: str, flags: Flags) -> str:
    command = [TIDY, "-quiet", "--config-file=.clang-tidy", source, "--", *flags, "-ferror-limit=0", "-fno-caret-diagnostics"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return "" if done.returncode == 0 else done.stdout or f"{source}: clang-tidy ended with status {done.returncode}\n{done.stderr}"


def findings_together(sources: list[str], flags: Flags) -> str:
    """Checks the sources as one file, which reads the libraries' headers once. The findings name the original places."""
    texts = {source: pathlib.Path(source).read_text().splitlines() for source in sources}
    places = [f"{source}:{line + 1}" for source, lines in texts.items() for line in range(len(lines))]
    flags += tuple(f"-iquote{os.path.abspath(os.path.dirname(source))}" for source in sources)
    with tempfile.NamedTemporaryFile("w", suffix=".cpp", dir=BUILD) as joined:
        joined.writelines(line + "\n" for lines in texts.values() for line in lines)
        joined.flush()
        return re.sub(rf"^\S*{re.escape(os.path.basename(joined.name))}:(\d+)", lambda at: places[int(at[1]) - 1], findings(joined.name, flags), flags=re.MULTILINE)


def errors_alone(source: str, flags: Flags) -> str:
    """A batch hides a missing include, until another run has other batches. CI has no time for this."""
    if not CHECKS_ALONE:
        return ""
    done = subprocess.run([COMPILER, *flags, "-w", "-fsyntax-only", "-fno-caret-diagnostics", source], capture_output=True, text=True, check=False)
    return done.stderr if done.returncode else ""


def check(sources: list[str], flags: Flags) -> bool:
    """Sources that do not compile together, because their private names collide, are checked in two parts."""
    entries = {source: cache_entry(source, flags) for source in sources}
    found = findings_together(sources, flags)
    faulty = {os.path.relpath(file) for file in re.findall(r"^(\S+?):\d+:\d+: error: ", found, re.MULTILINE)}
    if "[clang-diagnostic-error]" in found and len(sources) > 1:
        first = [source for source in sources[1:] if source in faulty] or sources[len(sources) // 2:]
        return all([check(part, flags) for part in (first, [source for source in sources if source not in first])])
    alone = {source: errors_alone(source, flags) for source in sources[1:]}
    print(found, *alone.values(), sep="", end="", flush=True)
    for source, entry in entries.items():
        if (not found or faulty and faulty.isdisjoint(inputs(source))) and not alone.get(source):
            entry.touch()
    return not found and not any(alone.values())


def private_names(source: str) -> set[str]:
    """Roughly, what the source declares in unnamed namespaces."""
    blocks = re.findall(r"^namespace \{$(.*?)^\} // namespace$", pathlib.Path(source).read_text(), re.MULTILINE | re.DOTALL)
    return {name for block in blocks for name in re.findall(r"^[a-z][^\n(={]*?\b(\w+)(?:\(|\[| =| ?\{| :| final)", block, re.MULTILINE)}


def batches(sources: list[str], flags: dict[str, Flags]) -> list[list[str]]:
    """Groups of sources with the same flags and different private names, the largest first."""
    groups: list[tuple[list[str], set[str]]] = []
    for source in sources:
        names = private_names(source)
        fitting = (group for group in groups if len(group[0]) < BATCH_FILES and flags[group[0][0]] == flags[source] and names.isdisjoint(group[1]))
        if (group := next(fitting, None)) is None:
            groups.append(([source], names))
        else:
            group[0].append(source)
            group[1].update(names)
    return sorted((members for members, _ in groups), key=len, reverse=True)


def main() -> int:
    flags = compile_flags()
    chosen = list(flags) if "--all" in sys.argv else new_sources(flags)
    left = sorted(source for source in chosen if not cache_entry(source, flags[source]).exists())
    print(f"clang-tidy: {len(chosen)} files, of which {len(chosen) - len(left)} have passed before", flush=True)
    CACHE.mkdir(parents=True, exist_ok=True)
    with concurrent.futures.ThreadPoolExecutor(int(os.environ.get("TROUPE_JOBS", len(os.sched_getaffinity(0))))) as pool:
        return 0 if all(list(pool.map(lambda batch: check(batch, flags[batch[0]]), batches(left, flags)))) else 1


if __name__ == "__main__":
    sys.exit(main())
