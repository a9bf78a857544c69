"""The test suites of a build, as tests/suites.cmake declares them to CTest."""

import dataclasses
import json
import pathlib
import re
import subprocess
from typing import Any


@dataclasses.dataclass(frozen=True)
class Suite:
    name: str
    command: tuple[str, ...] = ()
    environment: tuple[str, ...] = ()  # NAME=VALUE
    level: str = "basic"
    seconds: float = 0  # estimated; 0: unknown
    runs_alone: bool = False
    blocks_sync: bool = False  # while it runs, a sync() on this machine can hang
    is_emulated: bool = False  # its daemons and guests run in an emulated host
    covers: tuple[str, ...] = ()  # the beginnings of source paths
    needs: tuple[str, ...] = ()  # arguments of ./dev provide
    feature: str = ""  # whose main path it tests
    part_of: str = ""  # the suite that contains all its cases

    @property
    def uses_unittest(self) -> bool:
        return any(word.endswith("_test.py") for word in self.command)


def parse_suite(test: dict[str, Any]) -> Suite:
    properties = {each["name"]: each["value"] for each in test.get("properties", [])}
    labels = properties.get("LABELS", [])

    def labelled(key: str) -> tuple[str, ...]:
        return tuple(label.removeprefix(f"{key}=") for label in labels if label.startswith(f"{key}="))

    return Suite(
        name=test["name"],
        command=tuple(test.get("command", ())),
        environment=tuple(filter(None, properties.get("ENVIRONMENT", []))),
        level="".join(labelled("level")) or "basic",
        seconds=properties.get("COST", 0),
        runs_alone=properties.get("RUN_SERIAL", False),
        blocks_sync="blocks_sync" in labels,
        is_emulated="emulated" in labels,
        covers=labelled("covers"),
        needs=labelled("needs"),
        feature="".join(labelled("feature")),
        part_of="".join(labelled("part_of")),
    )


def read_suites(build: pathlib.Path) -> list[Suite]:
    listed = subprocess.run(["ctest", "--show-only=json-v1"], cwd=build, stdout=subprocess.PIPE, check=True)
    return [parse_suite(test) for test in json.loads(listed.stdout)["tests"]]


def read_compiler(build: pathlib.Path) -> str:
    """For example "g++ 16.2.0"."""
    facts = max(build.glob("CMakeFiles/*/CMakeCXXCompiler.cmake"), key=lambda file: file.stat().st_mtime).read_text()
    values = dict(re.findall(r'^set\(CMAKE_CXX_COMPILER_(ID|VERSION) "(.*)"\)', facts, re.MULTILINE))
    return f"{'g++' if values['ID'] == 'GNU' else values['ID'].lower()} {values['VERSION']}"
