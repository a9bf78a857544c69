"""The abilities of the storage drivers that need no kernel module. tests/host runs the same cases on ZFS and LVM."""

import unittest

from driver_cases import DriverCases, QuotaCases, StreamCases
from troupe_e2e import DaemonTest


class OnDir(DriverCases, DaemonTest):
    driver = "dir"


class OnBtrfs(DriverCases, QuotaCases, StreamCases, DaemonTest):
    driver = "btrfs"


class OnBlockDevices(DriverCases, DaemonTest):
    """The code that lvm and zfs share, on the driver of tests/loops."""

    driver = "loops"
    program = "trouped_with_loops"
    volume_size = "256MiB"
    pool_config = f"{{volume.size: {volume_size}}}"
    # Growing a mounted ext4 needs CAP_SYS_RESOURCE, which build machines may lack.
    test_a_root_disk_shrinks = QuotaCases.test_a_root_disk_shrinks


if __name__ == "__main__":
    unittest.main()
