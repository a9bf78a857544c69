"""Random histories on the drivers that need no kernel module. tests/host runs longer ones on ZFS."""

import unittest

from random_history import RandomHistoryCases
from troupe_e2e import DaemonTest


class OnDir(RandomHistoryCases, DaemonTest):
    driver = "dir"


class OnBtrfs(RandomHistoryCases, DaemonTest):
    driver = "btrfs"


if __name__ == "__main__":
    unittest.main()
