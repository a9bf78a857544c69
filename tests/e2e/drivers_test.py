"""The abilities of the storage drivers that need no kernel module. tests/host runs the same cases on ZFS and LVM."""

import pathlib
import signal
import unittest

from driver_cases import POOL, DriverCases, QuotaCases, StreamCases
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

    def test_a_copy_keeps_only_the_keys_that_its_driver_has(self):
        self.must("POST", "/1.0/storage-pools", {"name": "plain", "driver": "dir"})
        self.addCleanup(self.must, "DELETE", "/1.0/storage-pools/plain")
        name, config = self.create(), {"block.mount_options": "noatime", "user.note": "kept"}
        self.must("PATCH", f"{POOL}/volumes/container/{name}", {"config": config})
        for pool, expected in (("default", config), ("plain", {"user.note": "kept"})):
            found = self.daemon.get(f"/1.0/storage-pools/{pool}/volumes/container/{self.copy(name, pool=pool)}")["config"]
            self.assertEqual({key: found[key] for key in config if key in found}, expected)

    def test_a_running_container_gets_its_volumes_back_when_the_pool_opens_late(self):
        volume, name = self.volume(), self.create()
        self.attach(name, volume)
        self.daemon.turn("start", name)
        files, pool = pathlib.Path(self.daemon.get(POOL)["config"]["source"]), self.daemon.dir / "storage-pools/default"
        self.daemon.stop(signal.SIGKILL)
        files.joinpath("catalog").rename(files / "away")
        self.daemon.start()
        eventually(lambda: self.daemon.get(POOL)["status"] == "Unavailable", "the missing pool")
        files.joinpath("away").rename(files / "catalog")
        eventually(lambda: self.daemon.get(POOL)["status"] == "Created", "the pool")
        eventually(lambda: (pool / "containers" / name).exists() and (pool / "custom" / f"default_{volume}").exists(), "the mounts")
        self.daemon.exec(name, "sh", "-c", "echo cached >/root/file")
        self.snapshot(name, "one")
        self.assertEqual(self.read(self.copy(f"{name}/one")), "cached\n")

    def test_an_autostart_waits_for_the_pool_of_a_custom_volume(self):
        self.must("POST", "/1.0/storage-pools", {"name": "early", "driver": "dir"})
        self.addCleanup(self.must, "DELETE", "/1.0/storage-pools/early")
        volume, name = self.volume(), self.copy(self.create(), pool="early")
        self.attach(name, volume)
        self.must("PATCH", f"/1.0/instances/{name}", {"config": {"boot.host_shutdown_timeout": "0"}})
        self.daemon.turn("start", name)
        files = pathlib.Path(self.daemon.get(POOL)["config"]["source"])
        self.daemon.stop(signal.SIGPWR)
        run("umount", self.daemon.dir / "storage-pools/default/.catalog")  # as a reboot does
        files.joinpath("catalog").rename(files / "away")
        self.daemon.start()
        try:
            eventually(lambda: any(one["type"] == "Failed to autostart instance" for one in self.daemon.get("/1.0/warnings?recursion=1")), "the warning")
        finally:
            files.joinpath("away").rename(files / "catalog")
        eventually(lambda: self.daemon.status(name) == "Running", "the start")


if __name__ == "__main__":
    unittest.main()
