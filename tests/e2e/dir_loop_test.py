"""A dir pool in a loop file. tests/host runs DirLoopKernelCases, which need ext4 quotas and CAP_SYS_RESOURCE."""

import os
import unittest

from driver_cases import MIB, POOL, Api, DriverCases, QuotaCases
from troupe_e2e import DaemonTest, eventually, run

POOLS = "/1.0/storage-pools"


class DirLoopKernelCases(QuotaCases):
    def test_the_pool_grows_while_it_is_in_use(self):
        name = self.create(start=True)
        total = lambda: self.daemon.get(f"{POOL}/resources")["space"]["total"]
        before, size = total(), (self.daemon.dir / "disks/default.img").stat().st_size
        self.must("PATCH", POOL, {"config": {"size": str(size + 512 * MIB)}})
        self.assertGreater(total(), before + 400 * MIB)
        self.daemon.exec(name, "touch", "/root/file")


class DirLoopCases(Api):
    def pool(self, name):
        """A second pool with the volume "data". Returns its file and its directory."""
        self.must("POST", POOLS, {"name": name, "driver": "dir", "config": {"size": "256MiB"}})
        self.addCleanup(self.daemon.outcome, "DELETE", f"{POOLS}/{name}")
        self.must("POST", f"{POOLS}/{name}/volumes/custom", {"name": "data"})
        self.addCleanup(self.daemon.outcome, "DELETE", f"{POOLS}/{name}/volumes/custom/data")
        directory = self.daemon.dir / "storage-pools" / name
        (directory / "custom/default_data/file").write_text("kept")
        return self.daemon.dir / "disks" / f"{name}.img", directory

    def stop_and_unmount(self, directory):
        self.daemon.stop()
        if os.path.ismount(directory):
            run("umount", directory)

    def test_a_failed_resize_warns_and_does_not_block_the_pool(self):
        file, directory = self.pool("stuck")
        run("mount", "--bind", "-o", "ro", file, file)
        self.addCleanup(run, "umount", file)
        self.refusal("PATCH", f"{POOLS}/stuck", {"config": {"size": "512MiB"}})
        self.assertIn("try again", self.refusal("PATCH", f"{POOLS}/stuck", {"description": "new"}))
        self.must("PATCH", f"{POOLS}/stuck", {"description": "new"})
        self.assertIn("smaller than its size", str(self.daemon.get("/1.0/warnings?recursion=1")))
        self.assertEqual((directory / "custom/default_data/file").read_text(), "kept")

    def test_the_pool_is_an_ext4_that_is_deleted_with_it(self):
        file, directory = self.pool("own")
        self.assertEqual((file.stat().st_size, run("findmnt", "-no", "FSTYPE", directory).stdout), (256 * MIB, "ext4\n"))
        self.assertEqual(self.daemon.get(f"{POOLS}/own")["config"]["source"], str(file))
        self.assertIn("can only grow", self.refusal("PATCH", f"{POOLS}/own", {"config": {"size": "128MiB"}}))
        self.must("DELETE", f"{POOLS}/own/volumes/custom/data")
        self.must("DELETE", f"{POOLS}/own")
        self.assertEqual((file.exists(), directory.exists()), (False, False))

    def test_only_a_loop_file_has_a_size(self):
        source = self.daemon.home / "source"
        source.mkdir()
        self.assertIn("loop file", self.refusal("POST", POOLS, {"name": "p", "driver": "dir", "config": {"size": "1GiB", "source": str(source)}}))
        self.must("POST", POOLS, {"name": "plain", "driver": "dir"})
        self.addCleanup(self.must, "DELETE", f"{POOLS}/plain")
        self.assertFalse((self.daemon.dir / "disks/plain.img").exists())
        self.assertIn("no size of its own", self.refusal("PATCH", f"{POOLS}/plain", {"config": {"size": "1GiB"}}))

    def test_an_existing_file_is_not_overwritten(self):
        file = self.daemon.dir / "disks/lost.img"
        file.write_text("data")
        self.addCleanup(file.unlink)
        self.assertIn("exists", self.refusal("POST", POOLS, {"name": "lost", "driver": "dir", "config": {"size": "256MiB"}}))
        self.assertEqual(file.read_text(), "data")

    def test_a_pool_is_unavailable_until_its_file_is_back(self):
        file, directory = self.pool("late")
        self.stop_and_unmount(directory)
        away = file.rename(file.with_suffix(".away"))
        self.daemon.start()
        create = lambda: self.daemon.outcome("POST", f"{POOLS}/late/volumes/custom", {"name": "more"})
        self.assertIn("is unavailable", create()[1])
        eventually(lambda: any("is missing" in each["last_message"] for each in self.daemon.get("/1.0/warnings?recursion=1")), "the warning")
        self.assertEqual((file.exists(), list(directory.iterdir())), (False, []))
        away.rename(file)
        eventually(lambda: create()[0] < 400, "the pool")
        self.must("DELETE", f"{POOLS}/late/volumes/custom/more")
        self.assertEqual((directory / "custom/default_data/file").read_text(), "kept")

    def test_an_unmounted_pool_is_recovered(self):
        _, directory = self.pool("found")
        config = self.daemon.get(f"{POOLS}/found")["config"]
        eventually(lambda: any("data" in each.name for each in (directory / ".labels").rglob("*")), "its labels")
        self.stop_and_unmount(directory)
        database = self.daemon.dir / "database"
        kept = database.rename(database.with_name("before"))
        try:
            self.daemon.start().troupe("recover", "--auto")
            self.assertEqual(self.daemon.get(f"{POOLS}/found")["config"], config)
            self.assertEqual(self.daemon.get(f"{POOLS}/found/volumes/custom/data")["name"], "data")
        finally:
            self.daemon.stop()
            run("rm", "-r", database)
            kept.rename(database)
            self.daemon.start()


class OnDirInLoopFile(DirLoopCases, DriverCases, DaemonTest):
    driver = "dir"
    pool_config = "{size: 2GiB}"


if __name__ == "__main__":
    unittest.main()
