"""./dev leaves alone what is not its own: a directory with other files, the caller's repository, another checkout."""

import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

DEV = pathlib.Path(__file__).resolve().parents[2] / "dev"
PROJECT = """cmake_minimum_required(VERSION 4.4)
project(small NONE)
add_custom_target(where COMMAND echo sources in ${CMAKE_SOURCE_DIR})
"""


class ForeignDirectory(unittest.TestCase):
    def test_up_and_purge_leave_it_alone(self):
        for name in ("notes.txt", "logs/web.log", "lock", "storage-pools/data"):
            with self.subTest(name), tempfile.TemporaryDirectory() as directory:
                file = pathlib.Path(directory, name)
                file.parent.mkdir(exist_ok=True)
                file.write_text("mine")
                for command, refusal in ((["up"], "has other files"), (["down", "--purge"], "is not a state directory")):
                    done = subprocess.run([DEV, *command], env={**os.environ, "TROUPE_DIR": directory}, capture_output=True, text=True)
                    self.assertIn(refusal, done.stderr)
                    self.assertEqual(done.returncode, 1)
                self.assertEqual({one: one.read_text() for one in pathlib.Path(directory).rglob("*") if one.is_file()}, {file: "mine"})


class OtherCheckouts(unittest.TestCase):
    def test_the_variables_of_a_git_hook_reach_no_command(self):
        hook = {"GIT_DIR": "/repository/.git/worktrees/one", "GIT_INDEX_FILE": "/repository/.git/worktrees/one/index"}
        done = subprocess.run([DEV, "enter", "env"], env=os.environ | hook, stdout=subprocess.PIPE, text=True, check=True)
        self.assertIn("PATH=", done.stdout)
        self.assertNotIn("/repository/", done.stdout)

    def test_a_copied_checkout_does_not_build_the_sources_of_its_original(self):
        top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        original, copy = top / "original", top / "copy"
        (original / "packaging").mkdir(parents=True)
        for name in ("dev", "CMakePresets.json", "packaging/programs", "packaging/toolchain"):
            shutil.copy(DEV.parent / name, original / name)
        (original / "CMakeLists.txt").write_text(PROJECT)
        subprocess.run([original / "dev", "build", "where"], capture_output=True, check=True)
        subprocess.run(["cp", "-a", original, copy], check=True)
        done = subprocess.run([copy / "dev", "build", "where"], capture_output=True, text=True, check=True)
        self.assertIn(f"sources in {copy}\n", done.stderr)


if __name__ == "__main__":
    unittest.main()
