""".ci/run fails for each kind of failure, and its output ends with the cause."""

import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/runner"))

from results import FAILED, PASSED, Result, table_row

DEV = """#!/bin/bash
case $* in
  *--build-only) {build} ;;
  *--list) seq -f 'due_%g' 400 ;;
  *--restart) echo "The output of the suites is in $PWD/test-logs. They run with random delays." && {tests} ;;
  lint) seq 400 && {lint} ;;
esac
"""


class CiScript(unittest.TestCase):
    def run_ci(self, build="true", tests="true", lint="echo 'lint: fine'"):
        """Each argument is the command with which that step of ./dev ends. Returns the status and the last lines."""
        checkout = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for directory in (".ci", "test-logs"):
            (checkout / directory).mkdir()
        shutil.copy(ROOT / ".ci/run", checkout / ".ci")
        (checkout / "dev").write_text(DEV.format(build=build, tests=tests, lint=lint))
        (checkout / "dev").chmod(0o755)
        for suite in ("good", "bad"):
            (checkout / f"test-logs/{suite}.log").write_text(f"the output of {suite}\n")
        done = subprocess.run(["bash", checkout / ".ci/run"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        return done.returncode, "\n".join(done.stdout.splitlines()[-5:])

    def test_due_suites_are_no_failure(self):
        status, end = self.run_ci()
        self.assertEqual(status, 0)
        self.assertIn("due_400", end)
        self.assertIn("lint: fine", end)

    def test_a_failed_suite_is_named_with_its_output(self):
        table = "\n".join((table_row("good", Result(PASSED)), table_row("bad", Result(FAILED, 3, "exit status 1"))))
        status, end = self.run_ci(tests=f"echo '{table}' && false")
        self.assertEqual(status, 1)
        self.assertRegex(end, r"the output of bad\n.*\nFailed: tests\nFailed: bad$")
        self.assertNotIn("the output of good", end)

    def test_a_finding_of_the_linter_is_shown(self):
        status, end = self.run_ci(lint="echo 'a finding' && false")
        self.assertEqual(status, 1)
        self.assertRegex(end, r"a finding\n.*\nFailed: lint$")

    def test_a_warning_of_the_compiler_fails_the_run(self):
        status, end = self.run_ci(build="echo 'main.cpp:1:2: warning: unused'")
        self.assertEqual(status, 1)
        self.assertRegex(end, "Failed: compiler warnings$")

    def test_a_failed_build_ends_the_run(self):
        self.assertEqual(self.run_ci(build="echo 'an error' && false"), (1, "an error"))


if __name__ == "__main__":
    unittest.main()
