"""Tools that are too old are refused by name, and cmake/compiler.cmake sets up the C++ library."""

import pathlib
import shutil
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROJECT = f"""cmake_minimum_required(VERSION 4.4)
project(small CXX)
include({ROOT}/cmake/compiler.cmake)
add_executable(waits waits.cpp)
"""
WAITS = """#include <condition_variable>
int main() {
  std::mutex mutex;
  std::unique_lock lock{mutex};
  std::condition_variable{}.wait_for(lock, std::chrono::seconds{1});
}
"""
# `micromamba create -q -y -p PREFIX ... PACKAGE`, which installs a Node.js of the version in $INSTALLS.
MICROMAMBA = """prefix=$5; shift 8; mkdir -p "$prefix/bin"; echo "$1" >"$prefix/asked"
printf '#!/bin/sh\\necho v%s\\n' "$INSTALLS" >"$prefix/bin/node"; chmod +x "$prefix/bin/node"
"""


class ToolchainTest(unittest.TestCase):
    def setUp(self):
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.installed, self.host = self.top / "installed", self.top / "host"
        self.host.mkdir()
        for name in ("bash", "chmod", "grep", "ln", "mkdir", "rm", "sort"):
            (self.host / name).symlink_to(shutil.which(name))

    def program(self, name, script):
        (self.host / name).write_text(f"#!/bin/sh\n{script}\n")
        (self.host / name).chmod(0o755)

    def check(self, tool, **variables):
        done = subprocess.run([ROOT / "packaging/toolchain", self.installed, tool], env={"PATH": f"{self.installed}/bin:{self.host}", **variables},
                              capture_output=True, text=True)
        return done.returncode, done.stderr

    def test_only_a_tool_that_is_new_enough_is_accepted(self):
        for tool, needed, old, new in (("g++", "16", "15.2.0", "16.1.0"), ("aarch64-linux-gnu-g++", "14", "12.2.0", "14.2.0"),
                                       ("cmake", "4.4", "4.3.9", "4.10.0"), ("node", "26", "8.17.0", "26.0.0")):
            with self.subTest(tool):
                self.assertIn(f"needs {tool} {needed} or later, and PATH has none", self.check(tool)[1])
                self.program(tool, f"echo {old}")
                status, said = self.check(tool)
                self.assertEqual(status, 1)
                self.assertIn(f"needs {tool} {needed} or later, and PATH has {old}", said)
                self.program(tool, f"echo {new}")
                self.assertEqual(self.check(tool), (0, ""))
        self.assertFalse(self.installed.exists())

    def test_an_old_tool_is_installed_once_and_then_checked(self):
        self.program("node", "echo v18.19.0")
        self.program("micromamba", MICROMAMBA)
        status, said = self.check("node", INSTALLS="20.0.0")
        self.assertEqual(status, 1)
        self.assertIn("the installed node does not run", said)
        self.assertEqual(self.check("node", INSTALLS="26.1.0")[0], 0)
        self.assertEqual((self.installed / "node/asked").read_text(), "nodejs>=26\n")
        self.assertEqual(self.check("node"), (0, ""))

    def configure(self, compiler):
        (self.top / "CMakeLists.txt").write_text(PROJECT)
        (self.top / "waits.cpp").write_text(WAITS)
        return subprocess.run(["cmake", "-G", "Ninja", "-B", "build", f"-DCMAKE_CXX_COMPILER={compiler}"], cwd=self.top, capture_output=True, text=True)

    def test_cmake_refuses_an_older_gcc(self):
        self.program("g++", f'exec {shutil.which("g++")} -U__GNUC__ -D__GNUC__=15 "$@"')
        done = self.configure(self.host / "g++")
        self.assertEqual(done.returncode, 1)
        self.assertIn("Troupe needs GCC 16", done.stderr)

    def test_timeouts_do_not_follow_the_wall_clock(self):
        self.assertEqual(self.configure("g++").returncode, 0)
        subprocess.run(["ninja", "--quiet", "-C", self.top / "build"], check=True)
        called = subprocess.check_output(["nm", "--undefined-only", self.top / "build/waits"], text=True)
        self.assertIn("pthread_cond_clockwait", called)
        self.assertNotIn("pthread_cond_timedwait", called)


if __name__ == "__main__":
    unittest.main()
