"""The drivers zfs and lvm on a kernel that has them. storage_test.py runs this inside the emulated host."""

import unittest

from dir_loop_test import DirLoopKernelCases
from driver_cases import DriverCases, QuotaCases, StreamCases
from shifted_cases import AttributeCases, RootCases, VolumeKeyCases
from troupe_e2e import DaemonTest


class OnZfs(DriverCases, QuotaCases, StreamCases, DaemonTest):
    driver = "zfs"


class OnThinLvm(DriverCases, QuotaCases, DaemonTest):
    driver = "lvm"
    volume_size = "256MiB"
    pool_config = f"{{size: 2GiB, volume.size: {volume_size}}}"


class OnThickLvm(OnThinLvm):
    volume_size = "64MiB"
    pool_config = f"{{size: 4GiB, lvm.use_thinpool: 'false', volume.size: {volume_size}}}"


class OnZvols(DriverCases, QuotaCases, DaemonTest):
    driver = "zfs"
    volume_size = "256MiB"
    pool_config = f"{{size: 2GiB, volume.zfs.block_mode: 'true', volume.size: {volume_size}}}"


class OnDirInLoopFile(DirLoopKernelCases, DaemonTest):
    driver = "dir"
    pool_config = "{size: 2GiB}"


class ShiftedOnZfs(RootCases, AttributeCases, VolumeKeyCases, DaemonTest):
    """For ZFS before 2.2."""

    driver = "dir"
    pool = "shifted"

    @classmethod
    def furnish(cls):
        cls.daemon.lxc("storage", "create", cls.pool, "zfs", "size=2GiB")


if __name__ == "__main__":
    unittest.main()
