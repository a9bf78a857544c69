"""Gives the package the version of the release, by the rule of cmake/version.cmake. All other settings are in pyproject.toml."""

import email
import pathlib
import subprocess

import setuptools

HERE = pathlib.Path(__file__).resolve().parent
SERIES = (HERE / "VERSION").resolve()


def git(*words: str) -> str:
    return subprocess.check_output(["git", *words], cwd=SERIES.parent, text=True).strip()


def release() -> str:
    if (HERE / "PKG-INFO").exists():  # a source distribution
        return str(email.message_from_bytes((HERE / "PKG-INFO").read_bytes())["Version"])
    has_history = (SERIES.parent / ".git").exists()
    patch = git("rev-list", "--count", git("log", "-1", "--format=%H", "--", "VERSION") + "..HEAD") if has_history else "0"
    return f"{SERIES.read_text().strip()}.{patch}"


setuptools.setup(version=release())
