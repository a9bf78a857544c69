"""Kills and power cuts on the drivers zfs and lvm. Runs inside the emulated host, like storage_cases.py.

That host is slow, so each operation is killed at two points only. With TROUPE_EXHAUSTIVE=1 it is killed at all."""

import os
import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "fault"))

from driver_kill_cases import DriverKillCases  # noqa: E402
from driver_power_cases import DriverPowerCases  # noqa: E402
from troupe_e2e import run  # noqa: E402


class SlowHost:
    """The zpool or volume group has the name of the pool, which is unique to the test."""

    exhaustive = bool(os.environ.get("TROUPE_EXHAUSTIVE"))
    pool_config = {"size": "1GiB", "volume.size": "16MiB"}


class OnZfs(SlowHost, DriverKillCases, DriverPowerCases, unittest.TestCase):
    driver = "zfs"
    OWN = {"", "troupe", "deleted", "deleted/views",
           *(prefix + kind for prefix in ("", "deleted/") for kind in ("containers", "virtual-machines", "images", "custom"))}

    def parts(self):
        names = run("zfs", "list", "-H", "-r", "-t", "all", "-o", "name", self.pool).stdout.split()
        return [name for name in names if name.removeprefix(self.pool).removeprefix("/") not in self.OWN]

    def has_store(self):
        return self.pool in run("zpool", "list", "-H", "-o", "name").stdout.split()

    def release_pools(self):
        run("zpool", "export", "-f", self.pool, check=False)


class OnLvm(SlowHost):
    driver = "lvm"

    def parts(self):
        rows = run("lvs", "--devicesfile", "", "--noheadings", "-o", "lv_name,lv_tags", self.pool).stdout.splitlines()
        return [row.strip() for row in rows if "troupe.pool=" not in row]

    def has_store(self):
        is_mapped = f"{self.pool}-" in run("dmsetup", "ls").stdout
        return is_mapped or self.pool in run("vgs", "--devicesfile", "", "--noheadings", "-o", "vg_name").stdout.split()

    def release_pools(self):
        run("vgchange", "--devicesfile", "", "--yes", "--activate", "n", self.pool, check=False)


class ThinLvmKills(OnLvm, DriverKillCases, unittest.TestCase):
    pass


class ThinLvmPowerCuts(OnLvm, DriverPowerCases, unittest.TestCase):
    def test_the_group_survives_a_cut_after_a_change_of_its_metadata(self):
        """LVM flushes nothing. The many tags carry the new text into a part of the metadata area that it has never written."""
        self.start_on_disk()
        self.perform(self.pool_creation())
        self.perform(next(self.steps_of(self.disks)))
        self.daemon.stop()
        run("fallocate", "--dig-holes", self.daemon.dir / f"disks/{self.pool}.img")  # as an earlier release has left the file
        self.daemon.start()
        self.assert_state(self.disks, self.state, self.state, "before the cut")
        run("vgchange", "--devicesfile", "", *(f"--addtag={number:01000}" for number in range(300)), self.pool)
        self.boot_from(self.cut_power("cut"))
        self.assert_state(self.disks, self.state, self.state, "after the cut")


class ThickLvmKills(ThinLvmKills):
    pool_config = {**SlowHost.pool_config, "lvm.use_thinpool": "false"}


class ThickLvmPowerCuts(ThinLvmPowerCuts):
    pool_config = ThickLvmKills.pool_config


if __name__ == "__main__":
    unittest.main()
