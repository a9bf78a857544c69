"""The disks of zfs and lvm pools are copied, replaced and moved, and have namesakes. storage_test.py runs this inside the emulated host."""

import contextlib
import pathlib
import unittest
import unittest.mock

from pool_cases import POOLS, Pools
from troupe_e2e import Daemon, DaemonTest, eventually, run

WHOLE_DISK = "/dev/vdc"  # ZFS partitions it, unlike a loop device


class PoolDisks(Pools):
    """A subclass says how its tools deactivate a pool, and move it to another disk."""

    bare = True

    def filled_pool(self, name, **config):
        pool = self.new_pool(name, **config)
        self.new_volume(pool, "data")
        self.write_note(name, "kept")
        return pool

    def write_note(self, pool, text):
        self.daemon.troupe("storage", "volume", "file", "push", "-", pool, "data/note", stdin=text)

    def assert_note(self, pool, text="kept"):
        self.await_status(f"{POOLS}/{pool}", "Created")
        self.assertEqual(self.daemon.troupe("storage", "volume", "file", "pull", pool, "data/note", "-").stdout, text)

    def loop_file(self, pool):
        return self.daemon.dir / f"disks/{pool}.img"

    @contextlib.contextmanager
    def reboot(self, pool, *options):
        """Meanwhile the daemon is stopped and the pool is not active."""
        self.daemon.stop()
        try:
            mounts = [line.split()[1] for line in pathlib.Path("/proc/mounts").read_text().splitlines() if f"/storage-pools/{pool}/" in line]
            run("umount", *mounts)
            self.deactivate(pool, *options)
            yield
        finally:
            self.daemon.start()

    def recover_elsewhere(self, source):
        """What a server without a database would find."""
        other = Daemon("dir").start()
        try:
            done = other.troupe("recover", "--dry-run", "--pool", f"old,{self.driver},{source}", check=False)
        finally:
            self.assertEqual(other.close(), [])
        return done.stdout + done.stderr

    def test_a_pool_moves_from_its_loop_file_to_a_disk(self):
        disk = self.disk(300)
        pool = self.filled_pool("moved", size="256MiB")
        self.move("moved", disk)
        with self.reboot("moved"):
            pass
        self.assert_note("moved")
        with self.reboot("moved"):
            self.loop_file("moved").unlink()
        self.assert_note("moved")
        self.must("DELETE", f"{pool}/volumes/custom/data")
        self.must("DELETE", pool)

    def test_a_pool_that_has_left_its_loop_file_does_not_grow_with_it(self):
        disk = self.disk(300)
        pool = self.new_pool("left", size="256MiB")
        self.move("left", disk)
        self.assertRegex(self.refusal("PATCH", pool, {"config": {"size": "512MiB"}}), "no longer in its loop file|device .*in pool")
        eventually(lambda: self.daemon.outcome("DELETE", pool)[0] == 200, "the deletion, after one more attempt to grow")


class OnZfs(PoolDisks, DaemonTest):
    driver = "zfs"

    def deactivate(self, pool):
        run("zpool", "export", pool)

    def move(self, pool, disk):
        run("zpool", "replace", "-w", pool, self.loop_file(pool), disk)
        eventually(lambda: ".img" not in run("zpool", "status", pool).stdout, "the end of the replacement")

    def imported(self):
        return run("zpool", "list", "-H", "-o", "name").stdout.split()

    def foreign_zpool(self, name):
        run("zpool", "create", "-m", "none", name, self.disk())

    def test_a_disk_is_added_to_a_loop_file(self):
        disk = self.disk()
        self.filled_pool("wide", size="256MiB")
        run("zpool", "add", "-f", "wide", disk)
        with self.reboot("wide"):
            pass
        self.assert_note("wide")

    def test_a_loop_file_with_a_renamed_zpool_stays(self):
        pool, file = self.new_pool("looped", size="256MiB"), self.loop_file("looped")
        run("zfs", "create", "looped/mine")
        self.daemon.stop()
        with unittest.mock.patch.dict(self.daemon.process_env, TROUPE_FAULTS="pool.delete/committed=kill"):
            self.daemon.start()
        self.assertRaises(OSError, self.daemon.outcome, "DELETE", pool)
        self.daemon.process.wait()
        with self.reboot("looped"):
            run("zpool", "import", "-N", "-d", file, "looped", "renamed")
        eventually(lambda: "holds the zpool renamed" in self.daemon.log_tail(), "the refusal to delete the file")
        run("zpool", "export", "renamed")
        run("zpool", "import", "-N", "-d", file, "renamed", "looped")
        run("zfs", "destroy", "looped/mine")
        self.daemon.stop()
        self.daemon.start()
        eventually(lambda: not file.exists(), "the end of the deletion")

    def test_a_failed_creation_does_not_import_a_namesake(self):
        self.foreign_zpool("theirs")
        run("zpool", "export", "theirs")
        self.assertIn("less than the minimum size", self.refusal("POST", POOLS, {"name": "theirs", "driver": "zfs", "config": {"source": self.disk(32)}}))
        self.assertNotIn("theirs", self.imported())
        self.assertFalse((self.daemon.dir / "storage-pools/theirs").exists())

    def test_a_pool_is_recovered_from_its_whole_disk_beside_a_namesake(self):
        self.filled_pool("twin", **{"source": WHOLE_DISK, "source.wipe": "true"})
        guid = run("zpool", "list", "-H", "-o", "guid", "twin").stdout.strip()
        with self.reboot("twin"):
            self.foreign_zpool("twin")
            self.assertIn(f"zpool import -N {guid} NAME", self.recover_elsewhere(WHOLE_DISK))
            run("zpool", "export", "twin")
            self.assertRegex(self.recover_elsewhere(WHOLE_DISK), r"\bdata\b")
        self.assert_note("twin")


class OnLvm(PoolDisks, DaemonTest):
    driver = "lvm"

    def deactivate(self, pool, *options):
        run("vgchange", *options, "-an", pool)

    def move(self, pool, disk):
        loop = run("losetup", "-n", "-O", "NAME", "-j", self.loop_file(pool)).stdout.strip()
        for command in (("vgextend", pool, disk), ("pvmove", "-i1", loop), ("vgreduce", pool, loop)):
            run(*command)

    def copy_disk(self, source, target):
        run("dd", f"if={source}", f"of={target}", "bs=1M", "conv=sparse,fsync")

    def test_a_pool_is_not_opened_on_an_old_copy_of_its_disk(self):
        copy, disk = self.disk(), self.disk()
        self.filled_pool("cloned", source=disk)
        self.daemon.stop()
        self.copy_disk(disk, copy)
        self.daemon.start()
        self.assert_note("cloned")
        self.write_note("cloned", "newer")
        with self.reboot("cloned", "--devices", disk):
            pass
        said = eventually(lambda: self.warnings("cloned").get("Storage pool unavailable"), "the warning")
        self.assertRegex(said, f"({copy} and {disk}|{disk} and {copy}) .* are copies of each other")
        self.assertNotIn("cloned-", run("dmsetup", "ls").stdout)
        run("wipefs", "--all", copy)
        self.assert_note("cloned", "newer")

    def test_a_loop_file_is_preferred_to_an_attached_copy(self):
        copy = self.disk()
        self.filled_pool("filed", size="256MiB")
        self.addCleanup(run, "wipefs", "--all", copy)
        with self.reboot("filed"):
            self.copy_disk(self.loop_file("filed"), copy)
        before = run("sha256sum", copy).stdout
        self.write_note("filed", "newer")
        self.assert_note("filed", "newer")
        run("sync")
        self.assertEqual(run("sha256sum", copy).stdout, before)

    def test_a_pool_is_found_among_groups_of_its_name(self):
        other, disk = self.disk(), self.disk()
        self.filled_pool("twin", source=disk)
        self.addCleanup(run, "wipefs", "--all", other)
        with self.reboot("twin"):
            run("vgcreate", "--devices", other, "twin", other)
            self.assertIn("vgrename UUID NAME", self.recover_elsewhere(disk))
        self.assert_note("twin")


if __name__ == "__main__":
    unittest.main()
