"""What the trash keeps, who reaches it, and when it gives way. driver_cases.py restores data on each driver."""

import json
import os
import re
import shutil
import unittest

from driver_cases import INSTANCES, MIB, VOLUMES, Api
from https_e2e import HttpsTest
from identities import Identity
from troupe_e2e import Daemon, eventually, run


class Trash(Api, HttpsTest):
    driver = "dir"

    def tearDown(self):
        self.daemon.troupe("project", "set", "default", "trash.mode=", "trash.expiry=")
        self.daemon.troupe("trash", "empty", "--all-projects", "--yes")
        super().tearDown()

    def entries(self):
        return self.daemon.get("/1.0/trash?recursion=1&all-projects=true")

    def names(self):
        return [one["name"] for one in self.entries()]

    def error_of(self, *words):
        done = self.daemon.troupe(*words, check=False)
        self.assertNotEqual(done.returncode, 0)
        return done.stderr

    def discard_volume(self, name, project="default", **config):
        self.must("POST", f"{VOLUMES}?project={project}", {"name": name, "content_type": "block", "config": {"size": "8MiB", **config}})
        self.must("DELETE", f"{VOLUMES}/{name}?project={project}&trash=true")

    def await_deletion(self, left, reason):
        eventually(lambda: self.names() == left and "running" not in self.daemon.get("/1.0/operations?all-projects=true"), "the deletion")
        events = [one["metadata"] for one in self.daemon.get("/1.0/events/history?type=lifecycle&all-projects=true")]
        self.assertEqual([one["context"]["reason"] for one in events if one["action"] == "trash-entry-deleted"][-1], reason)

    def test_an_explicit_deletion_is_kept_only_on_request(self):
        self.daemon.lxc("delete", self.create())
        self.assertEqual(self.names(), [])
        self.daemon.troupe("project", "set", "default", "trash.mode=all")
        name = self.history("one", "first")
        self.must("POST", f"{INSTANCES}/{name}/backups", {"name": "b"})
        backup, identity = self.daemon.request("GET", f"{INSTANCES}/{name}/backups/b/export"), self.daemon.troupe("id", name, "-f", "csv", "-c", "i").stdout
        self.daemon.lxc("delete", name)
        self.daemon.lxc("init", "busybox", name)
        self.assertIn("already exists", self.error_of("trash", "restore", name))
        self.daemon.lxc("delete", name)
        self.assertIn("Several entries", self.error_of("trash", "restore", name))
        self.assertIn("not answered", self.error_of("trash", "empty"))
        self.assertIn("is empty", self.error_of("trash", "empty", "", "--yes"))
        back = self.fresh("back")
        self.daemon.troupe("trash", "restore", self.entries()[0]["id"][-8:], back)
        self.assertEqual(self.daemon.request("GET", f"{INSTANCES}/{back}/backups/b/export"), backup)
        self.assertEqual(self.daemon.troupe("id", back, "-f", "csv", "-c", "i").stdout, identity)
        self.assert_history(back, "one", "first")

    def test_nothing_is_deleted_if_the_trash_cannot_take_it(self):
        name = self.history("one", "now", start=True, ephemeral=True)
        self.assertIn("ephemeral", self.error_of("delete", "-f", "--trash", name))
        self.assertIn("Only instances", self.error_of("delete", "--trash", f"{name}/one"))
        self.daemon.troupe("project", "set", "default", "trash.expiry=0d")
        self.assertIn("trash.expiry", self.error_of("restore", "--trash", name, "one"))
        self.assertEqual(self.read(name), "now")

    def test_overwritten_data_follows_its_resource_and_not_the_name(self):
        name, renamed = self.history("orders"), self.fresh("r")
        self.daemon.troupe("rebuild", "busybox", name, "--trash")
        self.write(name, "rebuilt")
        self.must("POST", f"{INSTANCES}/{name}", {"name": renamed})
        self.daemon.lxc("init", "busybox", name)
        self.write(name, "successor")
        self.daemon.troupe("trash", "restore", name)
        beside = self.fresh("b")
        self.daemon.troupe("bus", "call", f"trashEntry({self.entries()[0]['id']}).restore", json.dumps({"name": beside}), "--wait")
        self.assertEqual([self.read(one) for one in (renamed, name, beside)], ["orders", "successor", "rebuilt"])

    def test_an_instance_comes_back_without_what_is_gone(self):
        name, volume = self.history("orders"), self.volume()
        self.must("POST", "/1.0/profiles", {"name": "gone"})
        self.must("PATCH", f"{INSTANCES}/{name}", {"profiles": ["gone"]})
        self.attach(name, volume)
        for url in (f"{INSTANCES}/{name}?trash=true", "/1.0/profiles/gone", f"{VOLUMES}/{volume}"):
            self.must("DELETE", url)
        self.assertIn("gone", self.error_of("trash", "restore", name))
        self.must("POST", VOLUMES, {"name": volume})
        self.assertIn("another volume", self.error_of("trash", "restore", name, "--no-profiles"))
        self.daemon.troupe("trash", "restore", name, "--no-profiles", "--device", "data,type=none")
        self.assertEqual(self.read(name), "orders")

    def test_a_protected_volume_stays(self):
        name = self.volume(**{"security.protection.delete": "true"})
        self.must("POST", "/1.0/apply", {"document": {"name": "shop", "storage_volumes": [{"name": name, "pool": "default"}]}})
        for request in (("DELETE", f"{VOLUMES}/{name}"), ("POST", "/1.0/apply", {"document": {"name": "shop"}, "prune": True})):
            self.assertIn("protected", self.refusal(*request))
        self.daemon.troupe("storage", "volume", "unset", "default", name, "security.protection.delete")

    def test_an_entry_expires(self):
        self.discard_volume("long")
        self.daemon.troupe("project", "set", "default", "trash.expiry=1S")
        self.discard_volume("short")
        self.await_deletion(["long"], "expired")
        self.assertEqual(len(list(self.daemon.dir.glob("storage-pools/default/*/*trash-*/"))), 1)

    def test_it_cannot_be_used_to_pass_a_quota(self):
        self.must("POST", "/1.0/projects", {"name": "small", "config": {"limits.disk": "20MiB"}})
        for name in ("a", "b", "c"):
            self.discard_volume(name, "small")
        self.await_deletion(["b", "c"], "quota")

    def test_it_gives_way_to_a_full_pool(self):
        disk = self.small_pool("small")
        for name in ("old", "new", "live"):
            self.daemon.troupe("storage", "volume", "create", "small", name)
            (disk / f"custom/default_{name}/data").write_bytes(b"x" * 10 * MIB)
        self.addCleanup(self.daemon.troupe, "storage", "volume", "delete", "small", "live")
        self.daemon.troupe("storage", "volume", "delete", "small", "old", "new", "--trash")
        eventually(lambda: [one["size"] // MIB for one in self.entries()] == [10, 10], "the sizes")
        (disk / "custom/default_live/more").write_bytes(b"x" * 7 * MIB)
        self.await_deletion(["new"], "pool full")
        self.assertIn("old", self.warnings("small")["Trash was emptied before its expiry"])
        self.daemon.troupe("trash", "empty", "--yes")
        eventually(lambda: shutil.disk_usage(disk).used < 18 * MIB, "its space")
        (disk / "custom/default_live/more").write_bytes(b"x" * 27 * MIB)
        self.assertIn("too full", self.error_of("storage", "volume", "delete", "small", "live", "--trash"))
        self.must("POST", "/1.0/apply", {"document": {"name": "full", "storage_volumes": [{"name": "live", "pool": "small"}]}})
        self.assertRegex(self.daemon.troupe("apply", "diff", "--prune", "-f", "-", stdin="name: full").stdout, "with its data\nNote: .* nearly full")

    def test_the_metadata_space_of_btrfs_does_not_count_as_free(self):
        self.daemon.troupe("storage", "create", "chunks", "btrfs", "size=256MiB")
        self.addCleanup(self.daemon.outcome, "DELETE", "/1.0/storage-pools/chunks")
        for name in ("old", "live"):
            self.daemon.troupe("storage", "volume", "create", "chunks", name)
        self.addCleanup(self.daemon.troupe, "storage", "volume", "delete", "chunks", "live")
        self.daemon.troupe("storage", "volume", "delete", "chunks", "old", "--trash")
        file = self.daemon.dir / "storage-pools/chunks/custom/default_live/data"
        data = os.urandom(shutil.disk_usage(file.parent).free - 15 * MIB)
        file.write_bytes(data)
        run("sync", "--file-system", file)
        shown = self.daemon.get("/1.0/storage-pools/chunks/resources")["space"]
        self.assertGreater(shown["total"] - shown["used"], shown["total"] // 10)  # as in LXD
        self.assertIn("too full", self.error_of("storage", "volume", "delete", "chunks", "live", "--trash"))
        self.await_deletion([], "pool full")
        self.assertTrue(file.read_bytes() == data)

    def small_pool(self, name):
        disk = self.folder / name
        disk.mkdir()
        run("mount", "-t", "tmpfs", "-o", "size=40m", "tmpfs", disk)
        self.addCleanup(run, "umount", "-l", disk)
        self.must("POST", "/1.0/storage-pools", {"name": name, "driver": "dir", "config": {"source": str(disk)}})
        self.addCleanup(self.daemon.outcome, "DELETE", f"/1.0/storage-pools/{name}")
        return disk

    def test_an_overwrite_that_would_evict_its_own_entry_is_refused(self):
        file, volume = self.small_pool("tight") / "custom/default_live/data", "/1.0/storage-pools/tight/volumes/custom/live"
        for name in ("old", "live"):
            self.daemon.troupe("storage", "volume", "create", "tight", name)
        self.addCleanup(self.must, "DELETE", volume)
        self.daemon.troupe("storage", "volume", "delete", "tight", "old", "--trash")
        file.write_bytes(b"x" * 17 * MIB)  # with its snapshot, it must stay below 90 % of the pool
        self.must("POST", f"{volume}/snapshots", {"name": "one"})
        file.write_bytes(b"y" * 3 * MIB)
        self.assertIn("too full", self.error_of("storage", "volume", "restore", "tight", "live", "one", "--trash"))
        eventually(lambda: shutil.disk_usage(file).used < 21 * MIB, "the space of the refused copy")
        self.daemon.troupe("project", "set", "default", "trash.mode=all")
        self.assertIn("too full", self.refusal("PUT", volume, {"restore": "one"}))
        self.assertEqual((file.read_bytes() == b"y" * 3 * MIB, self.names()), (True, ["old"]))

    def test_a_restore_that_is_refused_for_space_leaves_the_instance_running(self):
        disk = self.small_pool("narrow")
        name = self.fresh("running")
        self.daemon.troupe("launch", "busybox", name, "-s", "narrow")
        self.addCleanup(self.daemon.delete, name)
        self.daemon.exec(name, "sh", "-c", "head -c 10m /dev/urandom >/root/file")
        self.snapshot(name, "one")
        self.daemon.exec(name, "sh", "-c", "echo now >/root/file")
        copied = int(run("du", "-sb", next(disk.glob("snapshots/*"))).stdout.split()[0])
        (disk / "filler").write_bytes(bytes(shutil.disk_usage(disk).free - copied - 2 * MIB))  # the reserve is 4 MiB
        self.addCleanup((disk / "filler").unlink)
        self.assertIn("too full", self.error_of("restore", name, "one", "--trash"))
        self.assertEqual(self.daemon.exec(name, "cat", "/root/file").stdout, "now\n")

    def test_the_deletion_of_a_pool_names_its_entries(self):
        self.small_pool("doomed")
        self.daemon.troupe("storage", "volume", "create", "doomed", "orders")
        self.daemon.troupe("storage", "volume", "delete", "doomed", "orders", "--trash")
        self.assertEqual(self.daemon.get("/1.0/storage-pools/doomed")["used_by"], self.daemon.get("/1.0/trash"))
        self.assertIn("trash", self.daemon.lxc_out("storage", "info", "doomed"))
        self.assertIn("volume default/orders", self.daemon.troupe("storage", "delete", "doomed", "--dry-run").stdout)
        self.assertEqual(self.names(), ["orders"])
        self.assertIn("volume default/orders", self.daemon.troupe("storage", "delete", "doomed").stdout)
        self.assertEqual(self.names(), [])

    def test_a_copy_does_not_write_to_live_data(self):
        share, volume = self.folder / "share", self.volume()
        share.mkdir()
        share.chmod(0o777)
        name, copy, back, second = self.create(), self.fresh("old"), self.fresh("back"), self.fresh("second")
        self.attach(name, volume)
        self.must("PATCH", f"{INSTANCES}/{name}", {"devices": {"share": {"type": "disk", "source": str(share), "path": "/share"}}})
        written = lambda one: self.daemon.exec(one, "sh", "-c", "for d in data share; do touch /$d/file && echo $d; done; true").stdout.split()
        self.snapshot(name, "one")
        self.write(name, "now")
        self.daemon.troupe("restore", name, "one", "--trash")
        self.assertIn("read-only, because they lead to another instance's volumes or host paths: data, share", self.daemon.troupe("trash", "restore", name, copy).stdout)
        self.daemon.turn("start", copy)
        self.assertEqual((written(copy), self.read(copy), list(share.iterdir())), ([], "now", []))
        self.daemon.delete(copy)
        self.daemon.troupe("delete", name, "--trash")
        self.daemon.troupe("trash", "restore", name, back)
        self.daemon.turn("start", back)
        self.assertEqual(written(back), ["data", "share"])
        self.daemon.troupe("delete", "-f", back, "--trash")
        self.attach(self.create(), volume)
        self.assertRegex(self.daemon.troupe("trash", "restore", back, second).stdout, "paths: data$")
        self.daemon.troupe("restore", second, "one")
        self.daemon.turn("start", second)
        self.assertEqual(written(second), ["share"])

    def test_a_restore_repairs_a_lost_volume_and_keeps_its_label(self):
        name, pool = self.volume(), self.daemon.dir / "storage-pools/default"
        data, label = pool / f"custom/default_{name}/data", pool / f".labels/custom/default_{name}"
        data.write_text("orders")
        self.must("POST", f"{VOLUMES}/{name}/snapshots", {"name": "one"})
        eventually(label.exists, "its label")
        shutil.rmtree(data.parent)
        self.assertIn("without the trash", self.refusal("DELETE", f"{VOLUMES}/{name}?trash=true"))
        for _ in range(2):
            self.must("PUT", f"{VOLUMES}/{name}?trash=true", {"restore": "one"})
            self.assertEqual(data.read_text(), "orders")
            eventually(label.exists, "its label")

    def test_an_entry_follows_the_rename_of_its_volume(self):
        name, before, after = self.create(), "before", "after"
        for volume in (before, after):
            self.addCleanup(self.daemon.outcome, "DELETE", f"{VOLUMES}/{volume}")
        for words in (f"storage volume create default {before}", f"storage volume attach default {before} {name} data /data", f"snapshot {name} one",
                      f"delete {name} --trash", f"storage volume rename default {before} {after}", f"storage volume create default {before}",
                      f"trash restore {name}"):
            self.daemon.troupe(*words.split())
        sources = [self.daemon.get(f"{INSTANCES}/{name}{part}")["devices"]["data"]["source"] for part in ("", "/snapshots/one")]
        self.daemon.delete(name)
        self.assertEqual(sources, [after, after])

    def test_an_entry_of_a_restored_database_spares_the_snapshots_of_a_live_instance(self):
        name, database = self.history("one", "now"), self.daemon.dir / "database"
        self.daemon.troupe("delete", name, "--trash")
        self.daemon.stop()
        run("cp", "-a", database, self.folder / "database")
        self.daemon.start()
        self.daemon.troupe("trash", "restore", name)
        labels = self.daemon.dir / "storage-pools/default/.labels"
        eventually(lambda: len(run("grep", "-rlE", f"(of|name): .*{name}", labels, check=False).stdout.split()) == 2, "its labels")
        self.daemon.stop()
        shutil.rmtree(database)
        (self.folder / "database").rename(database)
        self.daemon.start()
        self.daemon.troupe("recover", "--auto")
        self.daemon.troupe("trash", "empty", "--yes")
        self.assert_history(name, "one", "now")

    def test_entries_that_refer_to_deleted_resources_do_not_hold_up_a_recovery(self):
        daemon = Daemon("dir")
        self.addCleanup(lambda: self.assertEqual(daemon.close(), []))
        daemon.start().set_up().add_busybox()
        network = f"gone{os.getpid()}"
        for words in (f"network create {network} ipv4.address=none ipv6.address=none", "profile create extra", "storage volume create default data",
                      "create busybox live", "create busybox former --profile default --profile extra", f"config device add former eth0 nic network={network}",
                      "storage volume attach default data former data /data", "snapshot former one", "file push - former/root/file",
                      "delete former --trash", "profile delete extra", "storage volume delete default data", f"network delete {network}"):
            daemon.troupe(*words.split(), stdin="kept" if words.startswith("file push") else None)
        instance = f"trash-{daemon.get('/1.0/trash?recursion=1')[0]['id']}"
        daemon.stop()
        daemon.start()  # it brings all labels up to date. One without the network is newer than all deletions
        labels = daemon.dir / "storage-pools/default/.labels"
        eventually(lambda: [label.read_text().count(network) for label in labels.rglob(f"*{instance}*")] == [1], "a label without the network's record")
        daemon.stop()
        shutil.rmtree(daemon.dir / "database")
        daemon.start()

        said = daemon.troupe("recover", "--auto").stdout
        self.assertEqual(re.findall(r'(\w+ "\w+") of the container .*deleted resource', said), ['Device "data"', 'Device "eth0"', 'Profile "extra"'])
        self.assertEqual(daemon.get("/1.0/instances"), ["/1.0/instances/live", f"/1.0/instances/{instance}"])
        self.assertEqual(daemon.troupe("file", "pull", f"{instance}/root/file", "-").stdout, "kept")
        self.assertEqual(daemon.get(f"/1.0/instances/{instance}/snapshots"), [f"/1.0/instances/{instance}/snapshots/one"])

    def test_a_recovered_entry_does_not_write_to_the_volume_of_its_instance(self):
        daemon = Daemon("dir")
        self.addCleanup(lambda: self.assertEqual(daemon.close(), []))
        daemon.start().set_up().add_busybox()
        for words in ("storage volume create default data", "create busybox db", "storage volume attach default data db data /data",
                      "snapshot db one", "restore db one --trash"):
            daemon.troupe(*words.split())
        labels = daemon.dir / "storage-pools/default/.labels"
        eventually(lambda: sum("/data" in label.read_text() for label in labels.glob("containers/*")) == 2, "both labels")
        daemon.stop()
        shutil.rmtree(daemon.dir / "database")
        daemon.start()

        self.assertRegex(daemon.troupe("recover", "--auto").stdout, 'write access of the container "trash-.* "data": another instance uses')
        daemon.troupe("snapshot", "db", "two", "--disk-volumes", "all-exclusive")
        self.assertEqual(len(daemon.get("/1.0/storage-pools/default/volumes/custom/data/snapshots")), 1)

    def test_a_tenant_reaches_only_its_own_entries(self):
        self.must("POST", "/1.0/projects", {"name": "shop"})
        self.discard_volume("former", "shop")
        self.must("DELETE", "/1.0/projects/shop")
        self.must("POST", "/1.0/projects", {"name": "shop"})
        self.discard_volume("foreign")
        self.discard_volume("own", "shop")
        who = Identity(self.folder, "tenant")
        self.trust(who, restricted=True, projects=["shop"])
        *others, own = (f"/1.0/trash/{one['id']}" for one in self.entries())
        self.assertEqual(self.call("GET", "/1.0/trash?project=shop", None, who)[1]["metadata"], [own])
        for url in others:
            for method, below, body in (("GET", "", None), ("DELETE", "", None), ("POST", "/restore", {"project": "shop"})):
                self.assertEqual(self.call(method, f"{url}{below}?project=shop", body, who)[0], 404)
        self.assertEqual(self.call("POST", f"{own}/restore?project=shop", {"project": "default"}, who)[0], 403)
        self.assertEqual(self.call("DELETE", f"{own}?project=shop", None, who)[0], 202)
        self.daemon.troupe("trash", "restore", "former", "--all-projects", "--target-project", "default")
        self.must("DELETE", f"{VOLUMES}/former")
        self.await_deletion(["foreign"], "requested")


if __name__ == "__main__":
    unittest.main()
