"""Volume groups that an administrator changes too, and tight ones. storage_test.py runs this inside the emulated host."""

import os
import unittest

from driver_cases import MIB
from pool_cases import Pools
from server_restore_cases import ServerRestoreCases
from troupe_e2e import DaemonTest, eventually, run

THICK = {"lvm.use_thinpool": "false"}


def field(command, name, *of):
    return run(command, "--noheadings", "--units", "m", "--nosuffix", "-o", name, *of).stdout.split()


def fill(volume, mib):
    """Writes as a guest would, and returns the data."""
    data = os.urandom(mib * MIB)
    run("lvchange", "-ay", "-K", "--yes", volume)
    with open(f"/dev/{volume}", "r+b") as device:
        device.write(data)
        os.fsync(device.fileno())
    return data


class SharedGroups(Pools, DaemonTest):
    driver = "lvm"
    bare = True

    def new_group(self, name, *disks, **config):
        run("vgcreate", name, *disks)
        self.addCleanup(run, "vgremove", "-ff", name)
        run("lvcreate", "-L8m", "-n", "home", name)
        return self.new_pool(name, **{"source": name, "lvm.vg.force_reuse": "true", **config})

    def new_disk(self, pool, name, mib):
        self.must("POST", f"{pool}/volumes/custom", {"name": name, "content_type": "block", "config": {"size": f"{mib}MiB"}})
        self.addCleanup(self.daemon.outcome, "DELETE", f"{pool}/volumes/custom/{name}")
        return f"{pool}/volumes/custom/{name}"

    def await_removal(self, group):
        eventually(lambda: not any("troupe.part" in tags for tags in field("lvs", "lv_tags", group)), "the removal of the volume")

    def test_an_added_disk_is_never_marked_as_missing(self):
        first, second, third = self.disk(), self.disk(), self.disk()
        pool = self.new_group("grown", first)
        volume = self.new_disk(pool, "old", 8)
        run("vgextend", "grown", second)
        run("lvextend", "-L+8m", "grown/home", second)
        data = fill("grown/home", 16)
        self.must("DELETE", volume)
        self.await_removal("grown")
        run("vgextend", "grown", third)
        run("lvextend", "-L+8m", "grown/home", third)
        self.new_disk(pool, "new", 8)
        self.assertEqual(field("vgs", "vg_missing_pv_count", "grown"), ["0"])
        for state in "ny":
            run("lvchange", "-a", state, "grown/home")
        with open("/dev/grown/home", "rb") as device:
            self.assertTrue(device.read(len(data)) == data)

    def test_a_replaced_disk_is_followed(self):
        old, new = self.disk(), self.disk()
        volume = self.new_disk(self.new_group("moved", old, **THICK), "data", 8)
        data = fill("moved/custom_default_data.block", 8)
        for command in (("vgextend", "moved", new), ("pvmove", "-i1", old), ("vgreduce", "moved", old)):
            run(*command)
        self.assert_disks(volume, data)
        self.must("DELETE", volume)
        self.await_removal("moved")

    def test_a_group_with_a_missing_disk_is_not_written(self):
        first, second = self.disk(), self.disk()
        volume = self.new_disk(self.new_group("partial", first, **THICK), "data", 8)
        run("vgextend", "partial", second)
        run("lvextend", "-L+8m", "partial/home", second)
        run("lvchange", "--devices", first, "--addtag", "damage", "partial/home")  # as release 1.0.39 did
        before = field("vgs", "vg_seqno", "partial")
        self.must("DELETE", volume)
        eventually(lambda: "vgextend --restoremissing" in str(self.warnings("partial")), "the warning")
        self.assertEqual(field("vgs", "vg_seqno", "partial"), before)
        run("vgextend", "--restoremissing", "partial", second)
        self.daemon.stop()
        self.daemon.start()
        self.await_removal("partial")

    def test_a_mirrored_pool_works_without_one_disk(self):
        first, second, spare = self.disk(), self.disk(), self.disk()
        pool = self.new_group("mirror", first, **THICK)
        volume = self.new_disk(pool, "data", 8)
        data = fill("mirror/custom_default_data.block", 8)
        run("vgextend", "mirror", second)
        mirrored = [f"mirror/{name}" for name in field("lvs", "lv_name", "mirror") if name != "home"]
        for name in mirrored:
            run("lvconvert", "--yes", "--type", "raid1", "-m1", name)
        eventually(lambda: set(field("lvs", "sync_percent", *mirrored)) == {"100.00"}, "the mirrors")
        self.must("PATCH", pool, {"config": {"maintenance": "true"}})
        self.assertIn("in maintenance", self.refusal("POST", f"{pool}/volumes/custom", {"name": "early"}))
        run("vgchange", "-an", "mirror")
        run("wipefs", "-a", second)
        self.must("PATCH", pool, {"config": {"maintenance": "false"}})
        self.assertIn("is missing", eventually(lambda: self.warnings("mirror").get("Storage pool is degraded"), "the warning"))
        self.assertIn("is missing", self.refusal("POST", f"{pool}/volumes/custom", {"name": "more", "config": {"size": "8MiB"}}))
        self.must("POST", "/1.0/storage-pools", {"name": "rescue", "driver": "dir"})
        self.addCleanup(self.must, "DELETE", "/1.0/storage-pools/rescue")
        self.daemon.troupe("storage", "volume", "copy", "mirror/data", "rescue/data")
        self.addCleanup(self.daemon.troupe, "storage", "volume", "delete", "rescue", "data")
        self.assert_disks("/1.0/storage-pools/rescue/volumes/custom/data", data)
        run("vgextend", "mirror", spare)
        for name in mirrored:
            run("lvconvert", "--yes", "--repair", name)
        run("vgreduce", "--removemissing", "mirror")
        eventually(lambda: "Storage pool is degraded" not in self.warnings("mirror"), "the end of the warning")
        self.assert_disks(volume, data)

    def test_sizes_follow_the_group(self):
        run("vgcreate", "--physicalextentsize", "32m", "large", self.disk(256 << 10))
        self.addCleanup(run, "vgremove", "-ff", "large")
        volume = self.new_disk(self.new_pool("large", source="large"), "data", 8)
        self.must("PATCH", volume, {"config": {"size": "12MiB"}})
        self.assertEqual(field("lvs", "chunk_size", "large/LXDThinPool"), ["0.06"])

    def test_a_thick_snapshot_gets_its_full_size_or_is_refused(self):
        volume = self.new_disk(self.new_group("tight", self.disk(), **THICK), "data", 16)
        device = "tight/custom_default_data.block"
        data = fill(device, 16)
        run("lvcreate", "-L180m", "-n", "other", "tight")
        self.assertIn("free space", self.refusal("POST", f"{volume}/snapshots", {"name": "one"}))
        run("lvreduce", "-f", "-L160m", "tight/other")
        self.must("POST", f"{volume}/snapshots", {"name": "one"})
        self.assertIn("its thick snapshots needs", self.refusal("PATCH", volume, {"config": {"size": "32MiB"}}))
        run("lvremove", "-f", "tight/other")
        self.must("PATCH", volume, {"config": {"size": "32MiB"}})
        self.assertEqual(field("lvs", "lv_size", "tight/custom_default_data-one.block"), ["36.00"])
        self.assert_disks(volume, fill(device, 32), one=data)

    def test_a_small_snapshot_is_enlarged_and_a_lost_one_is_reported(self):
        volume = self.new_disk(self.new_group("small", self.disk(), **THICK), "data", 16)
        device, snapshot = "small/custom_default_data.block", "small/custom_default_data-one.block"
        self.must("POST", f"{volume}/snapshots", {"name": "one"})
        eventually(lambda: run("lvs", snapshot, check=False).returncode == 0, "the name of the snapshot")

        def shrink():
            tags, = field("lvs", "lv_tags", snapshot)
            run("lvremove", "-f", snapshot)
            run("lvcreate", "-s", "-K", "-L4m", "-n", snapshot, *(f"--addtag={tag}" for tag in tags.split(",")), device)
        self.daemon.stop()
        shrink()
        self.daemon.start()
        eventually(lambda: field("lvs", "lv_size", snapshot) == ["20.00"], "the full size")
        shrink()
        eventually(lambda: "can overflow" in str(self.warnings("small")), "the first warning")
        fill(device, 16)
        eventually(lambda: "has overflowed" in str(self.warnings("small")), "the second warning")

    def test_a_loop_file_with_a_renamed_group_stays(self):
        pool = self.new_pool("looped", size="256MiB", **THICK)
        run("lvcreate", "-L8m", "-n", "home", "looped")
        run("vgrename", "looped", "renamed")
        self.refusal("DELETE", pool)
        self.assertTrue((self.daemon.dir / "disks/looped.img").exists())
        run("vgrename", "renamed", "looped")
        run("lvremove", "-f", "looped/home")


class ServerRestore(ServerRestoreCases, DaemonTest):
    driver = "lvm"
    pool_config = "{size: 1GiB, volume.size: 128MiB}"


if __name__ == "__main__":
    unittest.main()
