"""Runs seeds of the explorer on the drivers zfs and lvm, in emulated Debian hosts."""

import shutil
import unittest

from real_host import ROOT, RealHostTest
from troupe_e2e import BIN


class WithExplorer(RealHostTest):
    cpus = 1
    slow_clock = True  # the explorer's timeouts and its guests' pace are those of real hardware

    @classmethod
    def prepare(cls, daemon, work, payload):
        shutil.copytree(ROOT / "tests/explorer", payload / "tests/explorer")
        (payload / "build/bin").mkdir(parents=True)
        shutil.copy(BIN / "explorer_guest", payload / "build/bin")

    def explore(self, case, modules):
        """The explorer's hosts have no udev, and the outer one would activate their volumes."""
        self.host.run(f"modprobe -a loop dm_thin_pool {modules}; systemctl stop 'systemd-udevd*'")
        self.run_inside("host/exploration_cases.py", f"Seeds.{case}")


class LvmHost(WithExplorer):
    variant = "lvm"

    def test_seeds(self):
        self.explore("test_on_lvm", "")


class ZfsHost(WithExplorer):
    variant = "zfs"

    def test_seeds(self):
        self.explore("test_on_zfs", "zfs")


if __name__ == "__main__":
    unittest.main(verbosity=2)
