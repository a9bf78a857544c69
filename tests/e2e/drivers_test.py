"""The abilities of the storage drivers that need no kernel module. tests/host runs the same cases on ZFS and LVM."""

import pathlib
import unittest

from driver_cases import DriverCases, QuotaCases, StreamCases
from troupe_e2e import DaemonTest, eventually, run


class OnDir(DriverCases, DaemonTest):
    driver = "dir"

    def test_the_daemon_holds_an_overlay_so_that_the_stop_does_not_sync(self):
        def held():
            descriptors = pathlib.Path(f"/proc/{self.daemon.process.pid}/fd").iterdir()
            return run("stat", "-f", "-c", "%T", *descriptors, check=False).stdout.split().count("overlayfs")
        eventually(lambda: held() == 0, "the end of earlier containers")
        name = self.create(start=True)
        self.assertEqual(held(), 1)
        self.daemon.turn("stop", name, force=True)
        eventually(lambda: held() == 0, "its release")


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
