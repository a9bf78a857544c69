#!/usr/bin/env python3
"""Compiles the changed C++ code with g++ as a release does, because the tests run on clang's development build.

A warning is a failure. The objects with the latest changes are compiled in full. To bound the time, any further ones
are only checked with -fsyntax-only, which finds all errors but not the optimizer's warnings."""

import concurrent.futures
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile

from changes import changed_files
from tidy import inputs

BUILD = pathlib.Path("build/release")
LAUNCHER = pathlib.Path(__file__).resolve().parents[1] / "cmake/cached_compile.sh"
COMPILED_IN_FULL_MAX = 16
Command = tuple[str, ...]


def commands_by_source() -> dict[str, Command]:
    """The sources of a unity group have the same command."""
    found = {}
    for entry in json.loads((BUILD / "compile_commands.json").read_text()):
        file = pathlib.Path(entry["file"])
        sources = re.findall(r'^#include "(.*)"', file.read_text(), re.MULTILINE) if file.parent.name == "Unity" else [str(file)]
        found.update({os.path.relpath(source): tuple(shlex.split(entry["command"])) for source in sources if source.endswith(".cpp")})
    return found


def changed_commands() -> list[Command]:
    """A changed header needs one source that includes it."""
    commands, changed = commands_by_source(), changed_files()
    candidates = sorted(commands, key=lambda source: (source not in changed, len(inputs(source)), source))
    users = (next((source for source in candidates if path in inputs(source)), None) for path in changed if path.endswith((".cpp", ".hpp")))
    return list(dict.fromkeys(commands[source] for source in users if source))


def build_prerequisites(commands: list[Command]) -> None:
    headers = {os.path.relpath(word, BUILD) + ".gch" for command in commands for word in command if word.endswith("cmake_pch.hxx")}
    direct = {header for header in headers if "test_backends" in header}  # before this one, ninja would build all helpers
    subprocess.run(["flock", "--close", BUILD, "ninja", "--quiet", "-C", BUILD, "generated_sources", *sorted(headers - direct)], check=True)
    for header in direct:
        command = subprocess.check_output(["ninja", "-t", "commands", "-s", header], cwd=BUILD, text=True)
        subprocess.run(["flock", "--close", ".", "sh", "-c", command], cwd=BUILD, check=True)


def compiles_cleanly(command: Command, in_full: bool) -> bool:
    """Not with -Werror: with other flags than the release build, it would not share that build's cache."""
    words = list(command if in_full else (*command, "-fsyntax-only"))
    with tempfile.TemporaryDirectory() as scratch:
        words[words.index("-o") + 1] = f"{scratch}/object.o"
        done = subprocess.run([LAUNCHER, *words], cwd=BUILD, stderr=subprocess.PIPE, text=True, env={**os.environ, "LANGUAGE": "C"}, check=False)
    print(done.stderr, end="", flush=True)
    return done.returncode == 0 and "warning: " not in done.stderr


def main() -> int:
    build_prerequisites([])
    commands = changed_commands()
    in_full = [index < COMPILED_IN_FULL_MAX for index in range(len(commands))]
    print(f"g++: {sum(in_full)} objects with changed code are compiled, and {in_full.count(False)} more are only checked", flush=True)
    build_prerequisites(commands)
    with concurrent.futures.ThreadPoolExecutor(int(os.environ.get("TROUPE_JOBS", len(os.sched_getaffinity(0))))) as pool:
        return 0 if all(list(pool.map(compiles_cleanly, commands, in_full))) else 1


if __name__ == "__main__":
    sys.exit(main())
