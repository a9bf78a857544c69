"""Instances go to a real LXD with the same driver, and come back. storage_test.py runs this inside the emulated host."""

import unittest

from driver_cases import INSTANCES, POOL, Api, counting_disk, disk_content, members_of
from identities import free_port
from real_lxd import Lxd
from troupe_e2e import DaemonTest, eventually, run
from volume_migration_cases import LxdVolumeExchange


class ExchangeCases(Api):
    @classmethod
    def furnish(cls):
        cls.lxd = Lxd(cls.daemon.home, cls.driver)
        assert cls.lxd.is_ready(), "LXD does not start"
        for name, server in (("lxd", cls.lxd), ("troupe", cls.daemon)):
            address = f"127.0.0.1:{free_port()}"
            server.lxc("config", "set", f"core.https_address={address}", "core.trust_password=open")
            cls.daemon.lxc("remote", "add", name, f"https://{address}", "--accept-certificate", "--password=open")

    @classmethod
    def tearDownClass(cls):
        cls.lxd.close()
        super().tearDownClass()

    def test_a_container_runs_there_and_comes_back(self):
        """The texts differ in length, because LXD skips a file whose size and second of modification it has already."""
        name, back = self.history("one", "later", start=True), self.fresh("back")
        self.daemon.turn("stop", name, force=True)
        self.daemon.lxc("copy", f"troupe:{name}", f"lxd:{name}")
        self.assert_came_as_streams(name, "lxd")
        self.snapshot(name, "two")
        self.write(name, "refreshed")
        self.daemon.lxc("copy", f"troupe:{name}", f"lxd:{name}", "--refresh")
        self.lxd.lxc("start", name)
        shown = self.lxd.lxc("exec", name, "--", "sh", "-c", "cat /root/file; stat -c ' %u' /root/file; echo -n at-lxd >/root/file").stdout
        self.assertEqual(shown.split(), ["refreshed", "0"])
        self.lxd.lxc("stop", "-f", name)
        self.daemon.lxc("copy", f"lxd:{name}", f"troupe:{back}")
        self.assert_came_as_streams(name, "default")
        self.lxd.lxc("snapshot", name, "three")
        self.daemon.lxc("copy", f"lxd:{name}", f"troupe:{back}", "--refresh")
        self.daemon.turn("start", back)
        self.assertEqual(self.daemon.exec(back, "sh", "-c", "cat /root/file; stat -c ' %u' /root/file").stdout.split(), ["at-lxd", "0"])
        self.daemon.turn("stop", back, force=True)
        for snapshot, text in (("one", "one"), ("two", "later"), ("three", "at-lxd")):
            self.restore(back, snapshot)
            self.assertEqual(self.read(back), text)

    def assert_came_as_streams(self, name, pool):
        """Where the driver has any."""

    def test_a_vm_goes_there_and_comes_back(self):
        then, now = disk_content(1), disk_content(2)
        name, back = self.vm_with(now, one=then), self.fresh("back")
        self.daemon.lxc("copy", f"troupe:{name}", f"lxd:{name}")
        self.daemon.lxc("move", f"lxd:{name}", f"troupe:{back}")
        self.assert_disks(f"{INSTANCES}/{back}", now, one=then)

    def test_backups_are_read_by_the_other(self):
        name, file = self.history("one", "now"), self.daemon.home / "backup.tar"
        optimized = self.driver == "zfs"
        file.write_bytes(self.export(f"{INSTANCES}/{name}", optimized_storage=optimized))
        self.lxd.lxc("import", file)
        self.lxd.lxc("export", name, file, "--compression=none", f"--optimized-storage={str(optimized).lower()}")
        self.assertEqual("backup/container.bin" in members_of(file.read_bytes()), optimized)
        self.assert_history(self.import_instance(file.read_bytes()), "one", "now")

    def test_the_backup_of_a_restored_vm_is_read_by_the_other(self):
        disk, file = disk_content(3), self.daemon.home / "vm.tar"
        name = self.vm_with(disk)
        self.snapshot(name, "one")
        self.restore(name, "one")
        file.write_bytes(self.export(f"{INSTANCES}/{name}"))
        self.lxd.lxc("import", file)
        self.lxd.lxc("export", name, file, "--compression=none")
        self.assert_disks(f"{INSTANCES}/{self.import_instance(file.read_bytes())}", disk, one=disk)


class OnZfs(ExchangeCases, DaemonTest):
    driver = "zfs"

    def assert_came_as_streams(self, name, pool, kind="containers", suffix=""):
        """A received snapshot keeps its GUID."""
        rows = [line.split() for line in run("zfs", "list", "-H", "-t", "snapshot", "-o", "name,guid").stdout.splitlines()]
        guid = dict(rows)[f"lxd/{kind}/{name}{suffix}@snapshot-one"]
        self.assertEqual(sum(each[0].startswith("default/") and each[1] == guid for each in rows), 1 if pool == "lxd" else 2)

    def test_a_vm_goes_there_and_comes_back_as_streams(self):
        name, back = self.vm_with(counting_disk(0)), self.fresh("back")
        self.snapshot(name, "one")
        self.boot_counting_disk(name, 1)
        self.daemon.turn("stop", name, force=True)
        self.must("PATCH", f"{INSTANCES}/{name}", {"config": {"boot.mode": ""}})  # LXD 5.0 does not know the key
        self.daemon.lxc("copy", f"troupe:{name}", f"lxd:{name}")
        self.assert_came_as_streams(name, "lxd", "virtual-machines", ".block")
        self.daemon.lxc("copy", f"lxd:{name}", f"troupe:{back}")
        self.assert_came_as_streams(name, "default", "virtual-machines", ".block")
        self.assert_disks(f"{INSTANCES}/{back}", counting_disk(1), one=counting_disk(0))

    def test_the_drivers_keys_of_a_volume_come_from_lxd(self):
        name = self.fresh("keys")
        self.lxd.lxc("init", "--empty", name)
        self.lxd.lxc("config", "device", "override", name, "root", "size=64MiB")
        self.lxd.lxc("storage", "volume", "set", "default", f"container/{name}", "zfs.use_refquota=true")
        self.daemon.lxc("copy", f"lxd:{name}", f"troupe:{name}")
        self.assertEqual(self.daemon.get(f"{POOL}/volumes/container/{name}")["config"]["zfs.use_refquota"], "true")
        limits = lambda: run("zfs", "list", "-H", "-o", "quota,refquota", f"default/containers/{name}", check=False).stdout.split()
        eventually(lambda: limits() == ["none", "64M"], "the limit")


class OnLvm(ExchangeCases, DaemonTest):
    driver = "lvm"
    pool_config = "{size: 2GiB, volume.size: 256MiB}"

    def test_a_vm_moves_there_without_its_generation_id(self):
        disk = disk_content(4)
        name, back = self.vm_with(disk), self.fresh("back")
        self.daemon.troupe("config", "unset", name, "volatile.uuid.generation")
        self.daemon.lxc("move", f"troupe:{name}", f"lxd:{name}")
        self.daemon.lxc("move", f"lxd:{name}", f"troupe:{back}")
        self.assert_disks(f"{INSTANCES}/{back}", disk)


class VolumesOnZfs(LxdVolumeExchange, DaemonTest):
    driver = "zfs"


class VolumesOnLvm(LxdVolumeExchange, DaemonTest):
    driver = "lvm"
    pool_config = OnLvm.pool_config


if __name__ == "__main__":
    unittest.main()
