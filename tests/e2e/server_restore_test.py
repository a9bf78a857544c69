"""The manual's restore of a whole server with a btrfs pool in a loop file. tests/host runs the same cases on ZFS and LVM."""

import unittest

from server_restore_cases import ServerRestoreCases
from troupe_e2e import DaemonTest


class OnBtrfs(ServerRestoreCases, DaemonTest):
    driver = "btrfs"
    pool_config = "{size: 256MiB}"


if __name__ == "__main__":
    unittest.main()
