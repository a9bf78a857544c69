"""The client libraries as a stranger installs them: examples built outside the tree, the Python package by pip."""

import importlib.util
import os
import pathlib
import shutil
import tempfile
import unittest

from troupe_e2e import BIN, run

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD_SECONDS = 900
HAS_PIP = all(importlib.util.find_spec(name) for name in ("pip", "setuptools", "wheel", "venv"))


class InstallTest(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(tempfile.mkdtemp(dir="/var/tmp"))
        self.addCleanup(shutil.rmtree, self.folder)

    def test_the_examples_build_against_the_installed_library(self):
        prefix, build = self.folder / "prefix", self.folder / "build"
        # From a build folder that nothing can be written to.
        run("unshare", "-m", "bash", "-ec", 'mount --bind "$1" "$1"; mount -o remount,ro,bind "$1"; cmake --install "$1/cli/libtroupe" --prefix "$2" --component client',
            "install", BIN.parent, prefix)
        # Nobody runs them: the compiler may be quick, and what it has compiled before it need not compile again.
        launcher = ["-DCMAKE_CXX_COMPILER_LAUNCHER=ccache"] if shutil.which("ccache") else []
        run("cmake", "-G", "Ninja", "-S", ROOT / "examples", "-B", build, f"-DCMAKE_PREFIX_PATH={prefix}", *launcher)
        run("cmake", "--build", build, "-j", "2", timeout=BUILD_SECONDS, env={**os.environ, "CCACHE_BASEDIR": str(self.folder), "CCACHE_NOHASHDIR": "1"})
        programs = [p for p in build.glob("example_*") if os.access(p, os.X_OK) and p.is_file()]
        self.assertEqual(len(programs), len(list((ROOT / "examples").glob("*.cpp"))))

    @unittest.skipUnless(HAS_PIP, "needs Debian's packages python3-pip and python3-venv")
    def test_pip_installs_the_python_package(self):
        source, place = self.folder / "source", self.folder / "venv"
        run("git", "clone", "--quiet", "--shared", "--no-checkout", ROOT, source)  # pip writes into the sources, and the version counts commits
        shutil.copy(ROOT / "VERSION", source)
        for part in ("cli/python", "messages"):
            shutil.copytree(ROOT / part, source / part, symlinks=True, ignore=shutil.ignore_patterns("__pycache__", ".mypy_cache", "build", "*.egg-info"))
        run("/usr/bin/python3", "-m", "venv", "--system-site-packages", place)
        run(place / "bin" / "pip", "install", "--no-index", "--no-build-isolation", "--disable-pip-version-check", source / "cli/python")
        run("env", "-C", source, "cmake", "-P", ROOT / "cmake/version.cmake")
        release = (source / "messages/version.hpp").read_text().split('"')[1]
        site, = place.glob("lib/python*/site-packages")
        self.assertRegex((site / f"troupe-{release}.dist-info/METADATA").read_text(), "Requires-Dist: pycapnp.*extra == .bus.")
        for part in ("schemas/*.capnp", "bus/*.py"):
            self.assertCountEqual(*([path.name for path in root.glob(f"troupe/{part}")] for root in (site, ROOT / "cli/python")))
        script = shutil.copy(ROOT / "examples" / "python" / "subscribe.py", self.folder)  # away from the tree
        self.assertIn("--durable", run(place / "bin" / "python", script, "--help", env={**os.environ, "PYTHONPATH": ""}).stdout)


if __name__ == "__main__":
    unittest.main()
