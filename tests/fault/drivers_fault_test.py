"""Kills and power cuts on the code that lvm and zfs share, with the driver of tests/loops. tests/host runs the same cases on ZFS and LVM."""

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from driver_kill_cases import DriverKillCases  # noqa: E402
from driver_power_cases import DriverPowerCases  # noqa: E402


class OnBlockDevices(DriverKillCases, DriverPowerCases, unittest.TestCase):
    driver = "loops"
    program = "trouped_with_loops"
    new_sizes = ("8MiB",)  # growing a mounted ext4 needs CAP_SYS_RESOURCE, which build machines may lack

    def parts(self):
        return [each.name for each in (self.daemon.dir / "disks" / self.pool).iterdir() if each.name != "catalog"]

    def has_store(self):
        return (self.daemon.dir / "disks" / self.pool).exists()

    def kill_steps_of(self, kind):
        # Undoing a shrink grows the file system, which btrfs can do without that capability.
        if kind is not self.disks:
            self.pool_config = {"volume.size": "288MiB", "volume.block.filesystem": "btrfs"}
            self.new_sizes = ("320MiB", "256MiB")
        super().kill_steps_of(kind)


class OnBtrfs(DriverPowerCases, unittest.TestCase):
    """The cuts come before the pool's checkpoint, so the next daemon replays the redo log."""

    driver = "btrfs"
    pool_config = {"size": "1GiB", "volume.size": "16MiB"}
    test_cuts_after_starts_that_shift_ids = None

    def parts(self):
        pool = self.daemon.dir / "storage-pools" / self.pool
        return [str(each) for each in pool.glob("*/*") if each.parent.name != ".labels"]

    def has_store(self):
        return False  # all of it is in the loop file


if __name__ == "__main__":
    unittest.main()
