""".ci/changes.py and .ci/compile_changed.py in a small repository, with the real git, CMake and g++."""

import os
import pathlib
import subprocess
import tempfile
import unittest

SCRIPTS = pathlib.Path(__file__).resolve().parents[2] / ".ci"
PROJECT = """cmake_minimum_required(VERSION 4.4)
project(small CXX)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
add_compile_options(-Wall)
add_custom_target(generated_sources)
add_library(old old.cpp)
add_library(united a.cpp user.cpp)
set_target_properties(united PROPERTIES UNITY_BUILD ON)
target_precompile_headers(united PRIVATE <cstddef>)
"""
WARNS = "inline void warns() { int unused; }\n"


class ChangesTest(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.call("git", "init")
        self.commit({"CMakeLists.txt": PROJECT, ".gitignore": "build\n", "old.cpp": WARNS, "a.cpp": "", "user.cpp": '#include "used.hpp"\n', "used.hpp": ""})
        self.call("git", "tag", "base")

    def call(self, *command, status=0):
        done = subprocess.run(command, cwd=self.root, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env={**os.environ, "TROUPE_BASE": "base"})
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def commit(self, files):
        for name, text in files.items():
            (self.root / name).write_text(text)
        self.call("git", "add", "-A")
        self.call("git", "-c", "user.name=t", "-c", "user.email=t@example.org", "commit", "-m", "x")

    def test_the_latest_change_comes_first_and_an_undone_one_not_at_all(self):
        self.commit({"a.cpp": "//", "used.hpp": "//"})
        self.commit({"used.hpp": "", "z ü.md": ""})
        (self.root / "old.cpp").unlink()
        (self.root / "new.cpp").touch()
        self.assertEqual(self.call(SCRIPTS / "changes.py").splitlines(), ["new.cpp", "old.cpp", "z ü.md", "a.cpp"])

    def test_a_missing_base_is_an_error(self):
        self.call("git", "tag", "-d", "base")
        self.assertIn("--unshallow", self.call(SCRIPTS / "changes.py", status=1))

    def test_a_warning_or_error_in_changed_code_fails(self):
        self.call("cmake", "-G", "Ninja", "-B", "build/release")
        for files, status, text in (({"a.cpp": "int a;\n"}, 0, "1 objects"), ({"a.cpp": "int;;a\n"}, 1, "a.cpp:1:"), ({"a.cpp": "", "used.hpp": WARNS}, 1, "used.hpp:1:")):
            self.commit(files)
            self.assertIn(text, self.call(SCRIPTS / "compile_changed.py", status=status))


if __name__ == "__main__":
    unittest.main()
