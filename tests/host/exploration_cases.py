"""Seeds of the explorer on the drivers zfs and lvm. exploration_test.py runs this inside the emulated host, which has one slow CPU."""

import pathlib
import tempfile
import unittest

from explorer_test import STORAGE_FEATURES, explore

# The daemon compares a restored database with the pools' labels, which each of these drivers stores in its own way.
RESTORED_DATABASE = """setting one-server dir dir
    troupe create guest web
    troupe snapshot web monday
    world copy-database a
    troupe rename web db
    troupe snapshot db tuesday
    world restore-database a"""


class Seeds(unittest.TestCase):
    def explore(self, seeds, pools):
        script = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "restored-database.sh")
        script.write_text(RESTORED_DATABASE)
        options = [f"--pools={pools}", f"--features={STORAGE_FEATURES}", "--jobs=1", "--shrink=0"]
        self.assertEqual(explore.main([seeds, str(script), *options]), 0)

    def test_on_lvm(self):
        self.explore("1-2", "lvm,dir")

    def test_on_zfs(self):
        self.explore("2-3", "zfs,lvm")


if __name__ == "__main__":
    unittest.main(buffer=True)  # or the explorer's lines would separate a case from its verdict
