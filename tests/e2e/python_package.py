"""Support for the tests of the Python package: its installed files, and a Python that has pycapnp."""

import asyncio
import ctypes
import functools
import importlib.util
import os
import pathlib
import sys
import unittest

from troupe_e2e import COMMAND_SECONDS, run

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUS_PYTHON = ROOT / "build/pycapnp/bin/python"
HAS_BUS = importlib.util.find_spec("capnp") is not None

sys.path.insert(0, str(ROOT / "cli/python"))
troupe = importlib.import_module("troupe")
if HAS_BUS:
    importlib.import_module("troupe.bus")
if not hasattr(os, "pidfd_open"):  # conda-forge builds its Python for kernels that lack it
    os.pidfd_open = lambda pid: ctypes.CDLL(None).pidfd_open(pid, 0)

needs_bus = unittest.skipUnless(HAS_BUS, "needs pycapnp, which ./dev test installs if micromamba exists")


def main():
    """unittest.main(), in the Python with pycapnp if ./dev test has installed it."""
    if not HAS_BUS and BUS_PYTHON.exists() and not BUS_PYTHON.samefile(sys.executable):
        os.execv(BUS_PYTHON, [BUS_PYTHON, "-B", *sys.argv])
    unittest.main()


def install(root):
    """Installs the files of python3-troupe below a directory. Returns an environment in which Python finds them."""
    run(ROOT / "packaging/python_files", root, "1.0.0")
    return {**os.environ, "PYTHONPATH": str(root / "usr/lib/python3/dist-packages")}


def with_client(test):
    """Runs an async test, and passes it the client of `self.connect()`."""
    async def go(self):
        async with asyncio.timeout(COMMAND_SECONDS), self.connect() as client:
            await test(self, client)

    @functools.wraps(test)
    def run_test(self):
        asyncio.run(go(self))
    return run_test


def issue_token(daemon, name="program", permission=("server", "/1.0", "admin")):
    """Creates a bearer identity with one permission, and returns its token."""
    status, error = daemon.outcome("POST", "/1.0/auth/groups", {"name": name, "permissions": [dict(zip(("entity_type", "url", "entitlement"), permission))]})
    assert status < 300, error
    daemon.troupe("auth", "identity", "create", f"bearer/{name}", "--groups", name)
    return daemon.troupe("auth", "identity", "token", "issue", f"bearer/{name}").stdout.split()[-1]
