"""Seeds of the explorer on the drivers zfs and lvm. exploration_test.py runs this inside the emulated host, which has one slow CPU."""

import unittest

from explorer_test import STORAGE_FEATURES, explore


class Seeds(unittest.TestCase):
    def explore(self, seeds, pools):
        self.assertEqual(explore.main([seeds, f"--pools={pools}", f"--features={STORAGE_FEATURES}", "--jobs=1", "--shrink=0"]), 0)

    def test_on_lvm(self):
        self.explore("1-2", "lvm,dir")

    def test_on_zfs(self):
        self.explore("2-3", "zfs,lvm")


if __name__ == "__main__":
    unittest.main(buffer=True)  # or the explorer's lines would separate a case from its verdict
