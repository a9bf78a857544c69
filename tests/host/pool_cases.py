"""Pools of the drivers zfs and lvm, seen with the drivers' own tools. storage_test.py runs this inside the emulated host."""

import concurrent.futures
import os
import pathlib
import unittest

from driver_cases import INSTANCES, MIB, POOL, VOLUMES, Api, members_of, with_members
from troupe_e2e import DaemonTest, eventually, run

POOLS = "/1.0/storage-pools"


class Pools(Api):
    def disk(self, mib=256):
        file = self.daemon.home / f"disk{len(list(self.daemon.home.glob('disk*')))}"
        run("truncate", "-s", f"{mib}M", file)
        device = run("losetup", "--find", "--show", file).stdout.strip()
        self.addCleanup(run, "losetup", "-d", device)
        return device

    def new_pool(self, name, **config):
        self.must("POST", POOLS, {"name": name, "driver": self.driver, "config": config})
        self.addCleanup(self.daemon.outcome, "DELETE", f"{POOLS}/{name}")
        return f"{POOLS}/{name}"

    def new_volume(self, pool, name, **config):
        self.must("POST", f"{pool}/volumes/custom", {"name": name, "config": {"size": "16MiB", **config}})
        self.addCleanup(self.daemon.outcome, "DELETE", f"{pool}/volumes/custom/{name}")
        return f"{pool}/volumes/custom/{name}"

    def await_status(self, pool, status):
        eventually(lambda: self.daemon.get(pool)["status"] == status, f"the status {status}")

    def events(self, pool):
        found = self.daemon.get("/1.0/events/history?type=lifecycle&filter=*.storage-pool.*.*&limit=1000")
        return [each["metadata"]["action"] for each in found if each["metadata"]["source"] == pool]


class PoolCases(Pools):
    """A subclass says how its tools list (`stored`), add and remove what is in a zpool or a volume group."""

    def test_parts_have_the_names_that_lxd_gives_them(self):
        name, disk = self.history("one", "now"), self.volume("block", size="8MiB")
        vm = self.create({"type": "none"}, {"size": "8MiB"}, type="virtual-machine")
        renamed = self.fresh("re-named")
        self.must("POST", f"{INSTANCES}/{name}", {"name": renamed})
        self.restore(renamed, "one")
        expected = self.lxd_names(renamed, vm, disk, self.daemon.get("/1.0/images/aliases/busybox")["target"])
        eventually(lambda: expected <= self.stored("default"), expected)

    def test_a_disk_with_data_is_used_only_if_it_may_be_wiped(self):
        device = self.disk()
        run("mkfs.ext4", "-q", device)
        self.assertIn("source.wipe", self.refusal("POST", POOLS, {"name": "ondisk", "driver": self.driver, "config": {"source": device}}))
        self.assertIn('TYPE="ext4"', run("blkid", "-p", device).stdout)
        pool = self.new_pool("ondisk", **{"source": device, "source.wipe": "true"})
        self.must("DELETE", self.new_volume(pool, "data"))
        self.must("DELETE", pool)
        self.assertIsNone(self.stored("ondisk"))

    def test_what_others_have_in_a_pool_stays(self):
        config = self.foreign_pool("theirs", self.disk())
        before = self.stored("theirs")
        self.assertIn("not empty", self.refusal("POST", POOLS, {"name": "guest", "driver": self.driver, "config": {"source": "theirs"}}))
        pool = self.new_pool("guest", **config)
        self.must("DELETE", self.new_volume(pool, "data"))
        self.must("DELETE", pool)
        self.assertEqual(self.stored("theirs"), before)

    def test_a_busy_volume_is_deleted_at_once_and_freed_later(self):
        before = self.settled()
        name = self.create(start=True)
        holder = os.open(f"/proc/{self.daemon.get(f'{INSTANCES}/{name}/state')['pid']}/root/etc", os.O_RDONLY)
        try:
            self.daemon.delete(name)
            said = eventually(lambda: self.warnings().get("Deleted storage volume is not freed"), "the warning")
            self.assertIn("is held by", said)
            self.must("POST", INSTANCES, {"name": name, "source": {"type": "image", "alias": "busybox"}})
            self.daemon.delete(name)
        finally:
            os.close(holder)
        eventually(lambda: self.stored("default") == before and not self.warnings(), "the end of the volume")

    def settled(self):
        """What the pool holds with the image and without any trash."""
        self.daemon.delete(self.create())
        eventually(lambda: not list(self.daemon.dir.glob("storage-pools/default/.catalog/trash/[!.]*")), "an empty trash")
        image = self.image_name(self.daemon.get("/1.0/images/aliases/busybox")["target"])
        eventually(lambda: image in self.stored("default"), "the image's final name")
        return self.stored("default")

    def test_a_late_pool_is_reported_and_returns(self):
        pool = self.new_pool("late", size="256MiB")
        volume = self.new_volume(pool, "data")
        file = self.daemon.dir / "disks/late.img"
        self.daemon.stop()
        run("umount", self.daemon.dir / "storage-pools/late/.catalog")
        self.take_down("late")
        file.rename(file.with_suffix(".away"))
        self.daemon.start()
        try:
            self.assertIn("missing", eventually(lambda: self.warnings("late").get("Storage pool unavailable"), "the warning"))
            self.assertEqual(self.daemon.get(pool)["status"], "Unavailable")
            self.assertIn("unavailable", self.refusal("POST", f"{pool}/volumes/custom", {"name": "more"}))
            self.assertFalse(file.exists())
        finally:
            file.with_suffix(".away").rename(file)
        eventually(lambda: self.daemon.get(pool)["status"] == "Created" and not self.warnings("late"), "the pool's return")
        self.assertIn("backup/index.yaml", members_of(self.export(volume)))
        self.assertEqual(self.events(pool), ["storage-pool-created", "storage-pool-unavailable", "storage-pool-available"] + ["storage-pool-repaired"] * (self.driver == "zfs"))

    def test_a_loop_file_grows(self):
        pool = self.new_pool("small", size="256MiB")
        total = lambda: self.daemon.get(f"{pool}/resources")["space"]["total"]
        self.assertLess(total(), 256 * MIB)
        self.must("PATCH", pool, {"config": {"size": "1GiB"}})
        eventually(lambda: total() > 700 * MIB, "the new space")

    def test_other_file_systems_are_cloned_and_grow(self):
        for file_system, magic, mib in (("xfs", "58465342", 320), ("btrfs", "9123683e", 128)):
            with self.subTest(file_system):
                options = {f"initial.{key}": value for key, value in {**self.block_mode, "block.filesystem": file_system}.items()}
                name = self.create(root={"size": f"{mib}MiB", **options}, start=True)
                self.write(name, "then")
                self.snapshot(name, "one")
                copy = self.copy(f"{name}/one")
                self.daemon.turn("start", copy)
                self.assertEqual(self.set_root(copy, size="512MiB"), (200, ""))
                kind, blocks, block = self.daemon.exec(copy, "stat", "-f", "-c", "%t %b %S", "/").stdout.split()
                self.assertEqual((kind, self.read(copy)), (magic, "then"))
                self.assertGreater(int(blocks) * int(block), 400 * MIB)

    def test_the_host_does_not_scan_a_guests_disk(self):
        device = self.disk(16)
        run("vgcreate", "inner", device)
        run("lvcreate", "-L4m", "-an", "-Zn", "-n", "root", "inner")
        content = pathlib.Path(device).read_bytes()
        # The host may activate the group on this device, which is not the guest's disk yet.
        eventually(lambda: run("sh", "-c", f"vgchange -an inner; wipefs -a {device}", check=False).returncode == 0, "the wiped device")
        empty = self.volume("block", size="16MiB")
        disk = self.import_volume(with_members(self.export(f"{VOLUMES}/{empty}"), {"backup/volume.img": content}))
        self.assert_disks(f"{VOLUMES}/{disk}", content)
        run("udevadm", "trigger", "--settle", "--subsystem-match=block")
        self.assertNotIn("inner", run("dmsetup", "ls").stdout)
        eventually(lambda: "inner" not in run("vgs").stdout, "a disk that LVM does not see")


class ZfsPools(PoolCases, DaemonTest):
    driver = "zfs"
    block_mode = {"zfs.block_mode": "true"}

    def stored(self, zpool):
        listed = run("zfs", "list", "-H", "-r", "-t", "all", "-o", "name", zpool, check=False)
        return {line.removeprefix(zpool + "/") for line in listed.stdout.split()} if listed.returncode == 0 else None

    def lxd_names(self, container, vm, disk, image):
        return {f"containers/{container}", f"containers/{container}@snapshot-one", f"virtual-machines/{vm}", f"virtual-machines/{vm}.block",
                f"custom/default_{disk}", self.image_name(image)}

    def image_name(self, fingerprint):
        return f"images/{fingerprint}@readonly"

    def foreign_pool(self, name, device):
        run("zpool", "create", "-m", "none", name, device)
        self.addCleanup(run, "zpool", "destroy", name)
        run("zfs", "create", f"{name}/home")
        return {"source": f"{name}/troupe"}

    def take_down(self, zpool):
        run("zpool", "export", zpool)

    def test_a_copy_with_snapshots_copies_no_data(self):
        name = self.create()
        self.write(name, os.urandom(8 * MIB), "/root/large")
        self.snapshot(name, "one")
        self.snapshot(name, "two")
        used = lambda: (run("zpool", "sync"), self.daemon.get(f"{POOL}/resources")["space"]["used"])[1]
        before = used()
        copy = self.copy(name)
        self.assertLess(used() - before, 2 * MIB)
        self.assertEqual(len(self.daemon.get(f"{INSTANCES}/{copy}/snapshots")), 2)

    def test_a_read_only_zpool_is_reported_and_returns(self):
        pool = self.new_pool("frozen", size="256MiB")
        self.new_volume(pool, "data")
        name = self.create(root={"pool": "frozen"})
        self.write(name, "to rescue")
        for options in (("-o", "readonly=on"), ()):
            self.daemon.stop()
            run("umount", self.daemon.dir / "storage-pools/frozen/.catalog")
            self.take_down("frozen")
            run("zpool", "import", "-N", *options, "-d", self.daemon.dir / "disks", "frozen")
            self.daemon.start()
            eventually(lambda: list(self.warnings("frozen")) == ["Storage pool is read-only"] * bool(options), "the state of the pool")
            self.assertEqual(self.read(name), "to rescue")
            self.assertGreater(self.daemon.get(f"{pool}/resources")["space"]["total"], 0)
            self.assertGreater(self.daemon.get(f"{pool}/volumes/custom/data/state")["usage"]["used"], 0)
            self.assertEqual(self.daemon.outcome("POST", f"{pool}/volumes/custom/data/snapshots", {"name": "one"})[0] == 200, not options)

    def test_a_zpool_is_found_among_others_of_its_name(self):
        other = self.disk()
        run("zpool", "create", "-m", "none", "twin", other)
        run("zpool", "export", "twin")
        pool = self.new_pool("twin", source=self.disk())
        volume = self.new_volume(pool, "data")
        self.daemon.stop()
        run("umount", self.daemon.dir / "storage-pools/twin/.catalog")
        self.take_down("twin")
        self.daemon.start()
        self.assertIn("backup/index.yaml", members_of(self.export(volume)))

    def test_the_keys_of_a_volume_are_its_properties(self):
        volume = self.volume(**{"size": "32MiB", "zfs.blocksize": "16KiB", "zfs.use_refquota": "true", "zfs.reserve_space": "true"})
        dataset = f"custom/default_{volume}"
        eventually(lambda: dataset in self.stored("default"), dataset)
        values = lambda: run("zfs", "list", "-H", "-o", "recordsize,quota,refquota,refreservation", f"default/{dataset}").stdout.split()
        self.assertEqual(values(), ["16K", "none", "32M", "32M"])
        self.must("PATCH", f"{VOLUMES}/{volume}", {"config": {"zfs.use_refquota": "false", "zfs.reserve_space": "false"}})
        self.assertEqual(values(), ["16K", "32M", "none", "none"])

    def test_the_keys_of_an_instances_volume_can_be_changed(self):
        name = self.create(root={"size": "64MiB", "initial.zfs.blocksize": "16KiB"})
        self.snapshot(name, "one")
        values = lambda: run("zfs", "list", "-H", "-o", "recordsize,quota,refquota", f"default/containers/{name}", check=False).stdout.split()
        self.must("PATCH", f"{POOL}/volumes/container/{name}", {"config": {"zfs.use_refquota": "true"}})
        eventually(lambda: values() == ["16K", "none", "64M"], "the new limit")
        self.assertIn("cannot be changed", self.refusal("PATCH", f"{POOL}/volumes/container/{name}", {"config": {"zfs.block_mode": "true"}}))
        self.must("PUT", f"{POOL}/volumes/container/{name}", {"config": {}})
        self.assertEqual(values(), ["16K", "64M", "none"])

    def test_the_keys_of_an_instances_volume_follow_imports_and_moves(self):
        name = self.create(root={"size": "64MiB"})
        self.must("PATCH", f"{POOL}/volumes/container/{name}", {"config": {"zfs.use_refquota": "true"}})
        self.must("POST", "/1.0/storage-pools", {"name": "second", "driver": "zfs", "config": {"size": "256MiB"}})
        self.addCleanup(self.must, "DELETE", "/1.0/storage-pools/second")
        imported = [self.import_instance(self.export(f"{INSTANCES}/{name}", optimized_storage=each)) for each in (False, True)]
        self.must("POST", f"{INSTANCES}/{imported[0]}", {"pool": "second", "migration": True})
        for pool, each in zip(("second", "default"), imported):
            limits = lambda: run("zfs", "list", "-H", "-o", "quota,refquota", f"{pool}/containers/{each}", check=False).stdout.split()
            eventually(lambda: limits() == ["none", "64M"], f"the limit in {pool}")
            self.assertEqual(self.daemon.get(f"/1.0/storage-pools/{pool}/volumes/container/{each}")["config"]["zfs.use_refquota"], "true")


class LvmPools(PoolCases, DaemonTest):
    driver = "lvm"
    pool_config = "{size: 2GiB, volume.size: 256MiB}"
    block_mode = {}

    def stored(self, group):
        listed = run("lvs", "--noheadings", "-o", "lv_name", group, check=False)
        return set(listed.stdout.split()) if listed.returncode == 0 else None

    def lxd_names(self, container, vm, disk, image):
        container, vm = (name.replace("-", "--") for name in (container, vm))
        return {"LXDThinPool", f"containers_{container}", f"containers_{container}-one", f"virtual-machines_{vm}", f"virtual-machines_{vm}.block",
                f"custom_default_{disk}.block", self.image_name(image)}

    def image_name(self, fingerprint):
        return f"images_{fingerprint}"

    def foreign_pool(self, name, device):
        run("vgcreate", name, device)
        self.addCleanup(run, "vgremove", "-f", name)
        run("lvcreate", "-L8m", "-n", "home", name)
        return {"source": name, "lvm.vg.force_reuse": "true"}

    def take_down(self, group):
        run("vgchange", "-an", group)

    def test_a_thick_disk_grows_onto_cleared_extents(self):
        pool = self.new_pool("thick", **{"size": "256MiB", "lvm.use_thinpool": "false"})
        self.must("POST", f"{pool}/volumes/custom", {"name": "disk", "content_type": "block", "config": {"size": "4MiB"}})
        disk = f"{pool}/volumes/custom/disk"
        self.addCleanup(self.daemon.outcome, "DELETE", disk)
        self.must("POST", f"{disk}/snapshots", {"name": "one"})
        run("lvcreate", "-L64m", "-n", "secret", "thick")
        pathlib.Path("/dev/thick/secret").write_bytes(b"x" * 64 * MIB)
        run("lvremove", "-y", "thick/secret")
        self.must("PATCH", disk, {"config": {"size": "12MiB"}})
        self.assert_disks(disk, bytes(12 * MIB), one=bytes(4 * MIB))

        run("lvcreate", "-s", "-L4m", "-n", "theirs", "thick/custom_default_disk.block")
        self.must("DELETE", disk)
        eventually(lambda: not any(name.startswith("custom_") for name in self.stored("thick")), "a hidden origin")
        self.assertIn("foreign snapshots", self.refusal("DELETE", pool))
        self.assertEqual(self.daemon.get(pool)["status"], "Created")
        run("lvremove", "-y", "thick/theirs")
        self.must("DELETE", pool)
        self.assertIsNone(self.stored("thick"))

    def test_a_thin_pool_fills_up_and_grows(self):
        pool = self.new_pool("thin", **{"size": "256MiB", "volume.size": "128MiB"})
        names = [self.create(root={"pool": "thin"}, start=True) for _ in range(10)]
        self.addCleanup(lambda: [self.daemon.delete(name) for name in names])
        data = os.urandom(MIB)
        fill = "for i in $(seq 24); do cat /root/seed; done | dd of=/root/large bs=1M conv=fsync"
        for name in names:
            self.write(name, data, "/root/seed")
        with concurrent.futures.ThreadPoolExecutor(len(names)) as threads:
            writers = [threads.submit(self.daemon.exec, name, "sh", "-c", fill, timeout=900) for name in names]
            eventually(lambda: "Thin pool is full" in self.warnings("thin"), "the warning", 600)
            self.assertIn("is full", self.refusal("POST", f"{pool}/volumes/custom", {"name": "more"}))
            self.must("PATCH", pool, {"config": {"size": "1GiB"}})
            for writer in writers:
                writer.result()
        eventually(lambda: not self.warnings("thin"), "the end of the warnings")
        self.assertLessEqual({"storage-pool-grown", "storage-pool-full"}, set(self.events(pool)))
        for name in names:
            self.daemon.turn("stop", name, force=True)
            self.assertTrue(self.daemon.request("GET", f"{INSTANCES}/{name}/files?path=/root/large")[1] == data * 24, name)
        self.daemon.stop()
        self.addCleanup(self.daemon.start)
        for name in names:
            run("e2fsck", "-fn", "/dev/thin/containers_" + name.replace("-", "--"))


if __name__ == "__main__":
    unittest.main()
