"""The test suites of a build, as tests/suites.cmake declares them to CTest."""

import dataclasses
import json
import pathlib
import subprocess
from typing import Any


@dataclasses.dataclass(frozen=True)
class Suite:
    name: str
    command: tuple[str, ...] = ()
    environment: tuple[str, ...] = ()  # NAME=VALUE
    level: str = "basic"
    seconds: float = 0  # estimated; 0: short if it is basic, and otherwise unknown
    runs_alone: bool = False
    covers: tuple[str, ...] = ()  # the beginnings of source paths
    feature: str = ""  # whose main path it tests
    part_of: str = ""  # the suite that contains all its cases


def parse_suite(test: dict[str, Any]) -> Suite:
    properties = {each["name"]: each["value"] for each in test.get("properties", [])}

    def labelled(key: str) -> tuple[str, ...]:
        return tuple(label.removeprefix(f"{key}=") for label in properties.get("LABELS", []) if label.startswith(f"{key}="))

    return Suite(test["name"], tuple(test.get("command", ())), tuple(filter(None, properties.get("ENVIRONMENT", []))), "".join(labelled("level")) or "basic",
                 properties.get("COST", 0), properties.get("RUN_SERIAL", False), labelled("covers"), "".join(labelled("feature")), "".join(labelled("part_of")))


def read_suites(build: pathlib.Path) -> list[Suite]:
    listed = subprocess.run(["ctest", "--show-only=json-v1"], cwd=build, stdout=subprocess.PIPE, check=True)
    return [parse_suite(test) for test in json.loads(listed.stdout)["tests"]]
