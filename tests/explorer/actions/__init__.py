"""The commands that the explorer gives, by feature. docs/internals/explorer.md shows how to add one."""

import importlib
import pathlib


def load():
    for file in sorted(pathlib.Path(__file__).parent.glob("[a-z]*.py")):
        importlib.import_module(f"actions.{file.stem}")
