"""The driver cephfs, and disk sources in Ceph, on one server against a real Ceph."""

import os
import signal
import time
import unittest

import driver_cases
from ceph_e2e import HAS_KERNEL_RBD, PROGRAM, Ceph
from driver_cases import INSTANCES, Api, counting_disk
from troupe_e2e import DaemonTest, eventually, run

POOLS = "/1.0/storage-pools"
POOL = f"{POOLS}/files"
VOLUMES = f"{POOL}/volumes/custom"
ceph = None


def setUpModule():
    global ceph
    ceph = Ceph()
    unittest.addModuleCleanup(ceph.close)
    ceph.start_file_system()


def pool(name, source, **config):
    return {"name": name, "driver": "cephfs", "config": {"source": source, "cephfs.cluster_name": ceph.name, **config}}


class CephfsTest(DaemonTest, Api):
    """Instances are in the pool "default", and custom volumes in "files"."""

    driver = "dir"
    program = PROGRAM

    @classmethod
    def furnish(cls):
        status, error = cls.daemon.outcome("POST", POOLS, pool("files", f"files/pools/{cls.__name__}"))
        assert status == 201, error
        cls.root = cls.daemon.dir / "storage-pools/files/.mount"

    def setUp(self):
        super().setUp()
        self.addCleanup(self.await_tidy)  # after all deletions
        self.addCleanup(setattr, driver_cases, "VOLUMES", driver_cases.VOLUMES)
        driver_cases.VOLUMES = VOLUMES

    def await_tidy(self):
        eventually(lambda: not [*self.root.glob(".volumes/*"), *self.root.glob("custom/*"), *self.root.glob(".members/*/.trash/*")], "an empty pool")

    def attach(self, name, volume, path="/data"):
        self.must("PATCH", f"{INSTANCES}/{name}", {"devices": {path.strip("/"): {"type": "disk", "pool": "files", "source": volume, "path": path}}})

    def shell(self, name, script, **more):
        return self.daemon.exec(name, "sh", "-c", script, **more)


class Volumes(CephfsTest):
    def with_history(self):
        """A volume with "now" in its file and "then" in the snapshot "one", and the running container that has it."""
        volume, name = self.volume(), self.create(start=True)
        self.attach(name, volume)
        self.shell(name, "echo then >/data/file; chown 7:8 /data/file")
        self.must("POST", f"{VOLUMES}/{volume}/snapshots", {"name": "one"})
        self.shell(name, "echo now >/data/file")
        return volume, name

    def assert_volume_history(self, volume, in_pool="files"):
        name = self.create()
        self.must("PATCH", f"{INSTANCES}/{name}", {"devices": {"data": {"type": "disk", "pool": in_pool, "source": volume, "path": "/data"}}})
        for text in ("now", "then"):
            self.daemon.turn("start", name)
            self.assertEqual(self.shell(name, "cat /data/file; stat -c %u:%g /data/file").stdout.split(), [text, "7:8"])
            self.daemon.turn("stop", name, force=True)
            self.must("PUT", f"{POOLS}/{in_pool}/volumes/custom/{volume}", {"restore": "one"})
        self.daemon.delete(name)

    def test_a_volume_is_copied_exported_renamed_and_restored(self):
        copy, renamed = self.volume(None), self.volume(None)
        volume, name = self.with_history()
        self.assertEqual((self.daemon.dir / f"storage-pools/files/custom/default_{volume}/file").read_text(), "now\n")
        self.assertIn("in use", self.refusal("PUT", f"{VOLUMES}/{volume}", {"restore": "one"}))
        self.must("POST", VOLUMES, {"name": copy, "source": {"type": "copy", "pool": "files", "name": volume}})
        imported = self.import_volume(self.export(f"{VOLUMES}/{volume}"))
        self.must("POST", f"{VOLUMES}/{volume}", {"name": renamed})
        self.assertEqual(self.shell(name, "cat /data/file").stdout, "now\n")
        self.assertEqual({each.name for each in self.root.glob("custom/*")}, {f"default_{each}" for each in (copy, imported, renamed)})
        self.daemon.delete(name)
        for each in (copy, imported, renamed):
            self.assert_volume_history(each)

    def test_an_overwritten_and_a_deleted_volume_come_back_from_the_trash(self):
        volume, name = self.with_history()
        self.daemon.delete(name)
        for method, body in (("PUT", {"restore": "one"}), ("DELETE", None)):
            self.must(method, f"{VOLUMES}/{volume}?trash=true", body)
            self.daemon.troupe("trash", "restore", volume)
            self.daemon.troupe("trash", "empty", "--yes")
        self.assert_volume_history(volume)

    def test_a_volume_goes_to_another_pool_and_back(self):
        volume, name = self.with_history()
        self.daemon.delete(name)
        self.must("POST", f"{VOLUMES}/{volume}", {"name": volume, "pool": "default"})
        self.await_tidy()
        self.must("POST", f"{POOLS}/default/volumes/custom/{volume}", {"name": volume, "pool": "files"})
        self.assert_volume_history(volume)

    def test_a_snapshot_copies_nothing_and_the_guest_cannot_touch_it(self):
        volume, name = self.with_history()
        own, = self.root.glob(".volumes/*")
        self.assertEqual(len(os.listdir(own / ".snap")), 1)
        for attempt in ("rmdir /data/.snap/*", "mkdir /data/.snap/mine", "mkdir /data/below && mkdir /data/below/.snap/mine"):
            self.assertNotEqual(self.shell(name, attempt, check=False).returncode, 0, attempt)
        self.daemon.delete(name)
        self.assert_volume_history(volume)

    def test_the_size_is_a_quota_that_the_guest_cannot_lift(self):
        volume, name = self.volume(size="8MiB"), self.create(start=True)
        self.attach(name, volume)
        os.setxattr(self.root / f"custom/default_{volume}", "ceph.quota.max_bytes", b"1000000000")  # as its owner could
        # Ceph counts with a delay of some seconds.
        eventually(lambda: self.shell(name, "dd if=/dev/zero bs=512k count=1 conv=fsync >>/data/filler", check=False).returncode != 0, "the quota")
        self.assertLess(int(self.shell(name, "stat -c %s /data/filler").stdout), 48 << 20)
        eventually(lambda: self.daemon.get(f"{VOLUMES}/{volume}/state")["usage"]["used"] > 4 << 20, "the usage")
        self.must("PATCH", f"{VOLUMES}/{volume}", {"config": {"size": "96MiB"}})
        self.assertTrue(self.fits(name, 32, "/data/more"))

    def test_a_running_container_keeps_its_volume_when_the_daemon_is_killed(self):
        volume, name = self.with_history()
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start()
        self.assertEqual(self.shell(name, "cat /data/file").stdout, "now\n")
        self.must("POST", f"{VOLUMES}/{volume}/snapshots", {"name": "two"})

    def test_killed_at_any_moment_nothing_is_lost_or_leaks(self):
        volume, name = self.with_history()
        self.daemon.delete(name)
        for round in range(18):
            new = self.volume(None)
            url, body = ((f"{VOLUMES}/{volume}/snapshots", {}), (VOLUMES, {"source": {"type": "copy", "pool": "files", "name": volume}}))[round % 2]
            self.assertEqual(self.daemon.request("POST", url, {"name": new, **body})[0], 202)
            time.sleep(0.01 * round)
            self.daemon.stop(signal.SIGKILL)
            self.daemon.start()
            eventually(lambda: "running" not in self.daemon.get("/1.0/operations"), "the recovery")
        self.assert_volume_history(volume)

    def test_a_dead_ceph_holds_up_no_list_and_no_other_pool(self):
        volume, name = self.with_history()
        with ceph.frozen():
            self.assertEqual(self.daemon.request("POST", f"{VOLUMES}/{volume}/snapshots", {"name": "hangs"})[0], 202)
            for url in (f"{INSTANCES}?recursion=2", f"{POOL}/volumes?recursion=1", f"{POOLS}?recursion=1"):
                self.daemon.get(url)
            self.assertEqual(self.daemon.request("GET", "/1.0/metrics")[0], 200)
            self.create(start=True)
            eventually(lambda: self.daemon.get(POOL)["status"] == "Unavailable", "the pool's state")
            self.assertIn("unavailable", self.refusal("POST", VOLUMES, {"name": "refused"}))
        eventually(lambda: self.daemon.get(POOL)["status"] == "Created", "the pool's return")
        eventually(lambda: "running" not in self.daemon.get("/1.0/operations"), "the end of the snapshot")
        self.assertEqual(self.shell(name, "cat /data/file").stdout, "now\n")
        # The first change may only finish the rollback of the interrupted snapshot.
        eventually(lambda: self.daemon.outcome("POST", f"{VOLUMES}/{volume}/snapshots", {"name": "works"})[0] == 200, "a snapshot")

    def test_a_lost_database_is_recovered(self):
        volume, name = self.with_history()
        self.daemon.delete(name)
        eventually(lambda: len([*self.root.glob(".members/*/.labels/custom/*")]) == 2, "its labels")
        self.daemon.stop()
        database = self.daemon.dir / "database"
        database.rename(database.with_name("kept"))
        try:
            config = pool("files", "files/pools/Volumes")
            self.daemon.start()
            self.must("POST", "/internal/recover/import", {"pools": [config]})
            self.assertEqual(self.daemon.get(f"{VOLUMES}/{volume}/snapshots"), [f"{VOLUMES}/{volume}/snapshots/one"])
        finally:
            self.daemon.stop()
            database.rename(database.with_name("recovered"))
            database.with_name("kept").rename(database)
            self.daemon.start()


class Pools(CephfsTest):
    def test_it_holds_only_file_system_volumes(self):
        root = {"root": {"type": "disk", "path": "/", "pool": "files"}}
        for url, body in ((INSTANCES, {"source": {"type": "none"}, "devices": root}), (VOLUMES, {"content_type": "block"}), (f"{POOL}/buckets", {})):
            self.assertIn("only custom file system volumes", self.refusal("POST", url, {"name": "refused", **body}))

    def test_the_source_is_validated(self):
        self.assertEqual(self.daemon.get(POOL)["config"]["cephfs.path"], "files/pools/Pools")
        for saying, body in {"needs a source": pool("refused", ""), "does not exist": pool("refused", "absent"), "is not empty": pool("refused", "files/pools"),
                             "in use by the storage pool files": pool("refused", "files/pools/Pools/"), "without . and ..": pool("refused", "files/../x"),
                             "different directories": pool("refused", "files/a", **{"cephfs.path": "files/b"}),
                             "client.nobody": pool("refused", "files/a", **{"cephfs.user.name": "nobody"})}.items():
            self.assertIn(saying, self.refusal("POST", POOLS, body))
        self.assertEqual(sorted(each.name for each in self.daemon.dir.glob("storage-pools/*")), ["default", "files"])
        self.assertTrue((self.root / ".members").is_dir())

    def test_a_user_that_is_restricted_to_the_directory_and_a_directory_that_is_used_again(self):
        self.must("POST", POOLS, pool("first", "files/again"))
        self.must("DELETE", f"{POOLS}/first")
        with open(ceph.home / "keyring", "a") as keyring:
            keyring.write(ceph.tool("ceph", "fs", "authorize", "files", "client.restricted", "/again", "rwps"))
        self.must("POST", POOLS, pool("second", "files/again", **{"cephfs.user.name": "restricted"}))
        self.must("POST", f"{POOLS}/second/volumes/custom", {"name": "v", "config": {"size": "8MiB"}})
        self.must("POST", f"{POOLS}/second/volumes/custom/v/snapshots", {"name": "one"})
        self.must("DELETE", f"{POOLS}/second/volumes/custom/v")
        self.must("DELETE", f"{POOLS}/second")

    def test_a_missing_file_system_is_created(self):
        ceph.start_standby()
        keys = {"cephfs.create_missing": "true", "cephfs.meta_pool": "new-meta", "cephfs.data_pool": "new-data", "cephfs.osd_pg_num": "4"}
        self.must("POST", POOLS, pool("new", "new", **keys))
        self.must("POST", f"{POOLS}/new/volumes/custom", {"name": "v"})
        self.must("DELETE", f"{POOLS}/new/volumes/custom/v")
        self.must("DELETE", f"{POOLS}/new")
        self.assertIn({"name": "new", "data_pools": ["new-data"]}, [{key: each[key] for key in ("name", "data_pools")} for each in ceph.command("fs", "ls")])


class DiskSources(CephfsTest):
    @classmethod
    def furnish(cls):
        super().furnish()
        ceph.command("osd", "pool", "create", "images", "4")
        ceph.tool("rbd", "pool", "init", "images")

    def setUp(self):
        super().setUp()
        self.addCleanup(lambda: eventually(lambda: not self.attached(), "the release of all sources"))

    def attached(self):
        return [each for each in self.daemon.dir.glob("ceph-disks/*") if each.suffix == ".rbd" or os.path.ismount(each)]

    def disk(self, source, **more):
        return {"type": "disk", "source": source, "ceph.cluster_name": ceph.name, **more}

    def add(self, name, disk):
        return self.daemon.outcome("PATCH", f"{INSTANCES}/{name}", {"devices": {"extra": disk}})

    def image(self, name, file):
        ceph.tool("rbd", "import", file, f"images/{name}")
        self.addCleanup(lambda: eventually(lambda: "none" in ceph.tool("rbd", "status", f"images/{name}"), "the end of its mapping"))
        return f"ceph:images/{name}"

    def test_containers_share_an_rbd_image_across_a_kill_of_the_daemon(self):
        file = self.daemon.home / "image"
        run("mke2fs", "-q", "-t", "ext4", file, "16M")
        disk = self.disk(self.image("ext4", file), path="/data", shift="true")
        first, second = self.create(start=True), self.create()
        self.assertEqual([self.add(name, disk) for name in (first, second)], [(200, "")] * 2)
        self.daemon.turn("start", second)
        self.shell(first, "echo shared >/data/file")
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start().turn("stop", first, force=True)
        self.assertEqual(self.shell(second, "cat /data/file").stdout, "shared\n")
        self.daemon.lxc("config", "device", "remove", second, "extra")
        self.assertNotIn("/data", self.shell(second, "cat /proc/mounts").stdout)
        self.daemon.turn("stop", second, force=True)
        eventually(lambda: not self.attached(), "the unmapping")
        self.daemon.turn("start", first)
        self.assertEqual(self.shell(first, "cat /data/file").stdout, "shared\n")

    def test_a_vm_boots_from_an_rbd_image(self):
        file = self.daemon.home / "disk"
        file.write_bytes(counting_disk(0))
        name = self.create({"type": "none"}, {"size": "8MiB"}, type="virtual-machine")
        self.assertEqual(self.add(name, self.disk(self.image("boot", file), **{"boot.priority": "9"})), (200, ""))
        for boots in (1, 2):
            self.boot_counting_disk(name, boots)
            self.daemon.turn("stop", name, force=True)

    def test_a_container_mounts_a_directory_of_cephfs(self):
        (self.root / "plain").mkdir()
        (self.root / "plain").chmod(0o777)
        self.addCleanup(run, "rm", "-r", self.root / "plain")
        name = self.create(start=True)
        self.assertEqual(self.add(name, self.disk("cephfs:files/pools/DiskSources/plain", path="/data")), (200, ""))
        self.shell(name, "echo seen >/data/file")
        self.assertEqual((self.root / "plain/file").read_text(), "seen\n")
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start()
        self.assertEqual(self.shell(name, "cat /data/file").stdout, "seen\n")
        if HAS_KERNEL_RBD:  # a second FUSE mount is another file system, so the container's mount is not recognized
            self.daemon.lxc("config", "device", "remove", name, "extra")
            self.assertNotIn("/data", self.shell(name, "cat /proc/mounts").stdout)

    def test_a_missing_source_fails_the_start_unless_it_is_optional(self):
        name = self.create()
        for source in ("ceph:images/absent", "cephfs:files/absent"):
            self.add(name, self.disk(source, path="/data"))
            self.assertIn("No such file", self.refusal("PUT", f"{INSTANCES}/{name}/state", {"action": "start"}))
            self.add(name, self.disk(source, path="/data", required="false"))
            self.daemon.turn("start", name)
            self.daemon.turn("stop", name, force=True)

    def test_a_disk_is_opened_as_its_ceph_user(self):
        name = self.create()
        self.add(name, self.disk("cephfs:files", path="/data", **{"ceph.user_name": "unknown"}))
        self.assertIn('Device "extra"', self.refusal("PUT", f"{INSTANCES}/{name}/state", {"action": "start"}))
        self.add(name, self.disk("cephfs:files", path="/data", **{"ceph.user_name": "admin"}))
        self.daemon.turn("start", name)

    def test_a_restricted_project_does_not_get_the_hosts_ceph_user(self):
        self.must("POST", "/1.0/projects", {"name": "tenant", "config": {"restricted": "true"}})
        self.addCleanup(self.must, "DELETE", "/1.0/projects/tenant")
        for rules in ({}, {"restricted.devices.disk": "allow", "restricted.devices.disk.paths": "/srv"}):
            self.must("PATCH", "/1.0/projects/tenant", {"config": rules})
            for disk in (self.disk("ceph:images/x"), self.disk("cephfs:files/", path="/data")):
                self.assertIn("restricted.devices.disk", self.refusal("PATCH", "/1.0/profiles/default?project=tenant", {"devices": {"extra": disk}}))


if __name__ == "__main__":
    unittest.main()
