"""A small checkout for tests/runner, with a build directory whose suites are shell commands."""

import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time
import unittest

RUNNER = pathlib.Path(__file__).resolve().parents[1] / "runner"
sys.path.insert(0, str(RUNNER))
COMPILER = 'set(CMAKE_CXX_COMPILER_ID "GNU")\nset(CMAKE_CXX_COMPILER_VERSION "16.2.0")\n'
PRINT_SUMMARY = 'print("Ran 1 test in 0.1s\\n\\nOK")\n'


class RunnerCase(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.build = self.root / "build"
        (self.build / "bin").mkdir(parents=True)
        self.write({".gitignore": "/build/\n", "tests/claims.toml": "", "docs/reference/tested.md": "", "build/CMakeFiles/3/CMakeCXXCompiler.cmake": COMPILER})
        self.git("init")
        self.commit()

    def write(self, files):
        for name, text in files.items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(text)

    def git(self, *words):
        return subprocess.run(["git", "-c", "user.name=t", "-c", "user.email=t@example.org", *words], cwd=self.root, capture_output=True, text=True, check=True).stdout.strip()

    def commit(self):
        self.git("add", "-A")
        self.git("commit", "-m", "x")
        return self.git("rev-parse", "--short=8", "HEAD")

    def add(self, name, script, properties="COST 1"):
        with (self.build / "CTestTestfile.cmake").open("a") as out:
            out.write(f"add_test({name} /bin/sh -c [=[cd {self.build}; echo {name} | tee -a started; {script}]=])\nset_tests_properties({name} PROPERTIES {properties})\n")

    def begin(self, *options, **variables):
        return subprocess.Popen([sys.executable, "-B", RUNNER / "run.py", self.root, self.build, "--gcc", "16", *options], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                                env={"PATH": os.environ["PATH"], **variables})

    def finish(self, process):
        """The exit status, and the verdicts of the table."""
        self.output = process.communicate(timeout=120)[0]
        return process.returncode, dict(re.findall(r"^([a-z]+) +(passed|skipped|FAILED|not run) ", self.output, re.MULTILINE))

    def started(self):
        """The suites that have started since the last call."""
        file = self.build / "started"
        names = file.read_text().split() if file.exists() else []
        file.unlink(missing_ok=True)
        return names

    def await_suite(self, process):
        while not (self.build / "waits").exists():
            self.assertIsNone(process.poll())
            time.sleep(0.02)
