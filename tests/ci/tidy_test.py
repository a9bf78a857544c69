""".ci/tidy.py in a small repository of its own, with the real clang-tidy."""

import json
import os
import pathlib
import subprocess
import tempfile
import unittest

SCRIPT = pathlib.Path(__file__).resolve().parents[2] / ".ci/tidy.py"
GOOD, BAD = "inline int* {}() {{ return nullptr; }}\n", "inline int* {}() {{ return 0; }}\n"
SOURCES = ("old.cpp", "a.cpp", "b.cpp", "user.cpp")


class TidyTest(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.write(".clang-tidy", "Checks: -*,modernize-use-nullptr\nWarningsAsErrors: '*'\nHeaderFilterRegex: '.*'\n")
        self.write("build/lint/compile_commands.json", json.dumps([{"file": str(self.root / name), "command": f"c++ -I{self.root} -o x -c {name}"} for name in SOURCES]))
        for name, text in {"old.cpp": BAD.format("old"), "a.cpp": "", "b.cpp": "", "user.cpp": '#include "used.hpp"\n', "used.hpp": ""}.items():
            self.write(name, text)
        self.git("init")
        self.commit()
        self.write(".ci/base", self.git("rev-parse", "HEAD"))

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def git(self, *words):
        return subprocess.run(["git", "-c", "user.name=t", "-c", "user.email=t@example.org", *words], cwd=self.root, capture_output=True, text=True, check=True).stdout

    def commit(self):
        self.git("add", "-A")
        self.git("commit", "-m", "x")

    def expect(self, status, text, *options):
        done = subprocess.run([SCRIPT, *options], cwd=self.root, capture_output=True, text=True, env={**os.environ, "CI": "", "TROUPE_BASE": "", "XDG_CACHE_HOME": str(self.root / "cache")})
        self.assertIn(text, done.stdout, done.stderr)
        self.assertEqual(done.returncode, status)

    def test_new_code_is_checked_and_old_code_on_request(self):
        self.expect(0, "0 files")
        self.expect(1, "old.cpp:1:", "--all")
        self.write("a.cpp", GOOD.format("a"))
        self.write("b.cpp", BAD.format("b"))
        self.commit()
        self.expect(1, "b.cpp:1:")
        self.expect(1, "2 files, of which 1 have passed")

    def test_a_pass_counts_until_an_included_header_changes(self):
        self.write("used.hpp", GOOD.format("used"))
        self.expect(0, "1 files, of which 0 have passed")
        self.expect(0, "1 files, of which 1 have passed")
        self.write("used.hpp", BAD.format("used"))
        self.expect(1, "used.hpp:1:")

    def test_a_file_does_not_pass_by_the_includes_of_another(self):
        self.write("a.cpp", "#include <cstddef>\n")
        self.write("b.cpp", "std::size_t size;\n")
        self.expect(1, "b.cpp:1:")

    def test_files_with_equal_private_names_pass(self):
        for name in ("a.cpp", "b.cpp"):
            self.write(name, "static int same() { return 1; }\n")
        self.expect(0, "2 files")


if __name__ == "__main__":
    unittest.main(verbosity=2)
