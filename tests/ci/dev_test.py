"""./dev refuses a directory whose files it would delete."""

import os
import pathlib
import subprocess
import tempfile
import unittest

DEV = pathlib.Path(__file__).resolve().parents[2] / "dev"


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


if __name__ == "__main__":
    unittest.main()
