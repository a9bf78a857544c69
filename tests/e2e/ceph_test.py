"""The driver ceph on one server, against a real Ceph."""

import contextlib
import json
import pathlib
import signal
import time
import unittest

from ceph_e2e import HAS_KERNEL_RBD, PROGRAM, Ceph
from driver_cases import INSTANCES, POOL, VOLUMES, Api, DriverCases, QuotaCases
from troupe_e2e import DaemonTest, eventually, run

POOLS = "/1.0/storage-pools"
ceph = None


def setUpModule():
    global ceph
    ceph = Ceph()
    unittest.addModuleCleanup(ceph.close)


class CephTest(DaemonTest):
    driver = "ceph"
    program = PROGRAM
    volume_size = "256MiB"

    @classmethod
    def prepare(cls):
        cls.osd_pool = cls.__name__
        cls.pool_config = json.dumps({"source": cls.osd_pool, "ceph.cluster_name": ceph.name, "ceph.osd.pg_num": "4", "volume.size": cls.volume_size})

    @classmethod
    def tearDownClass(cls):
        super().tearDownClass()
        assert cls.osd_pool not in ceph.command("osd", "pool", "ls"), f"the OSD pool was left with {ceph.images(cls.osd_pool)} {ceph.catalog(cls.osd_pool)}"

    def await_tidy(self):
        eventually(lambda: not [key for key in ceph.catalog(self.osd_pool, "volume/") if "/trash/" in key], "an empty trash")

    def await_labels(self, snapshot):
        eventually(lambda: any(snapshot["created_at"][:19] in ceph.value(self.osd_pool, "troupe.labels", key)
                               for key in ceph.catalog(self.osd_pool, name="troupe.labels") if "/snapshots/" in key), "its labels")


class Conformance(CephTest, DriverCases):
    test_a_root_disk_shrinks = QuotaCases.test_a_root_disk_shrinks


@unittest.skipUnless(HAS_KERNEL_RBD, "only the kernel's devices grow while they are mapped")
class Quotas(CephTest, QuotaCases):
    pass


class Images(CephTest, Api):
    def volume_images(self):
        return {name for name in ceph.images(self.osd_pool) if not name.startswith(("image_", "lxd_"))}

    def await_images(self, *names):
        try:
            eventually(lambda: self.volume_images() == set(names), "the names", 600 if HAS_KERNEL_RBD else 120)  # an emulated host is slow
        finally:
            self.assertEqual(self.volume_images(), set(names))

    def count_parents(self, image):
        def parent_of(*address):  # after a restore, the name passes to the new image in the background
            info = ("rbd", "--conf", ceph.conf, "info", "--format", "json", "--pool", self.osd_pool, *address)
            return json.loads(eventually(lambda: run(*info, check=False).stdout, "the image", 120)).get("parent")

        count, parent = 0, parent_of("--image", image)
        while parent:
            count, parent = count + 1, parent_of("--image-id", parent["id"])
        return count

    def setUp(self):
        super().setUp()
        self.addCleanup(self.await_images)  # after all deletions: nothing leaks

    def test_images_have_the_names_of_lxd(self):
        name, files, disk = self.history("one", "now"), self.volume(), self.volume("block", size="8MiB")
        vm = self.create({"type": "none"}, {"size": "8MiB"}, type="virtual-machine")
        others = (f"custom_default_{files}", f"custom_default_{disk}.block", f"virtual-machine_{vm}", f"virtual-machine_{vm}.block")
        self.await_images(f"container_{name}", f"container_{name}@snapshot_one", *others)
        renamed = self.fresh("renamed")
        self.must("POST", f"{INSTANCES}/{name}", {"name": renamed})
        self.must("POST", f"{INSTANCES}/{renamed}/snapshots/one", {"name": "first"})
        self.await_images(f"container_{renamed}", f"container_{renamed}@snapshot_first", *others)
        fingerprint = self.daemon.get("/1.0/images/aliases/busybox")["target"]
        self.assertLessEqual({f"image_{fingerprint}@readonly", f"lxd_{self.osd_pool}"}, ceph.images(self.osd_pool))

    def test_more_restores_than_the_kernel_maps_parents(self):
        name = self.create()
        for number in range(18):
            self.write(name, f"text {number}")
            self.snapshot(name, f"s{number}")
            self.restore(name, f"s{number}")
        self.assertEqual(self.read(name), "text 17")
        self.assertIn(self.count_parents(f"container_{name}"), range(1, 16))  # only the kernel would refuse more
        self.restore(name, "s3")
        self.assertEqual(self.read(name), "text 3")

    @unittest.skipUnless(HAS_KERNEL_RBD, "they are options of the kernel's driver")
    def test_cephs_map_options_reach_the_kernel(self):
        name = self.create()
        self.await_images(f"container_{name}")
        ceph.tool("rbd", "config", "image", "set", f"{self.osd_pool}/container_{name}", "rbd_default_map_options", "ms_mode=secure,noudev")
        self.daemon.turn("start", name)
        used = [file.read_text().split() for file in pathlib.Path("/sys/bus/rbd/devices").glob("*/config_info")]
        self.assertEqual({words[1].split(",")[0] for words in used if words[2] == self.osd_pool}, {"ms_mode=secure"})
        eventually(lambda: " troupe-" not in pathlib.Path("/proc/keys").read_text(), "the removal of the key from the kernel's keyring")

    def test_an_administrators_snapshot_is_kept(self):
        volume = self.volume("block", size="8MiB")
        self.await_images(f"custom_default_{volume}.block")
        ceph.tool("rbd", "snap", "create", f"{self.osd_pool}/custom_default_{volume}.block@mine")
        self.must("DELETE", f"{VOLUMES}/{volume}")
        self.await_tidy()
        kept, = [name for name in self.volume_images() if "@" in name]
        self.assertRegex(kept, "^zombie_.*@mine$")
        ceph.tool("rbd", "snap", "remove", f"{self.osd_pool}/{kept}")
        self.daemon.stop()
        self.daemon.start()

    def test_a_full_ceph_can_be_emptied(self):
        name, disk, trashed = self.history("one", "two", "now"), self.volume("block", size="8MiB"), self.volume("block", size="8MiB")
        self.must("DELETE", f"{VOLUMES}/{trashed}?trash=true")
        self.addCleanup(self.daemon.troupe, "trash", "empty", "--yes")
        entry, = self.daemon.get("/1.0/trash")
        root = f"container_{name}"
        others = f"custom_default_{disk}.block", f"custom_default_trash-{entry.split('/')[-1]}.block"
        self.await_images(root, f"{root}@snapshot_one", f"{root}@snapshot_two", *others)

        def set_full(ratio, wanted):
            for level in ("nearfull", "backfillfull", "full"):
                ceph.command("osd", f"set-{level}-ratio", ratio)
            flags = lambda: [one["flags_names"].split(",") for one in ceph.command("osd", "dump")["pools"] if one["pool_name"] == self.osd_pool][0]
            eventually(lambda: ("full" in flags()) == wanted, "the pool's flag", 60)

        self.addCleanup(set_full, "0.9", False)
        set_full("0.0001", True)
        self.assertIn("No space", self.refusal("POST", VOLUMES, {"name": "more", "content_type": "block"}))
        self.assertIn("No space", self.refusal("POST", f"{VOLUMES}/{disk}/snapshots", {"name": "unusable"}))
        self.daemon.troupe("delete", f"{name}/one")
        self.await_images(root, f"{root}@snapshot_two", *others)
        self.daemon.troupe("delete", name)
        self.daemon.lxc("storage", "volume", "delete", "default", disk)
        self.daemon.troupe("trash", "empty", "--yes")
        self.await_images()
        self.await_tidy()
        self.assertEqual(ceph.tool("rbd", "trash", "list", "--all", self.osd_pool), "")

    def test_a_device_of_a_killed_daemon_is_unmapped_without_a_blocklist_entry(self):
        name, before = self.create(start=True), ceph.blocklist()
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start().turn("stop", name, force=True)
        eventually(lambda: not ceph.catalog(self.osd_pool, "map/"), "the end of its mapping")
        self.assertEqual(ceph.blocklist(), before)

    def test_a_device_on_another_host_is_blocklisted_only_when_the_volume_is_used(self):
        name, before = self.create(start=True), ceph.blocklist()
        key, = ceph.catalog(self.osd_pool, "map/")
        record = {**json.loads(ceph.value(self.osd_pool, "troupe.catalog", key)), "client": "127.0.0.9:0/4711"}
        self.daemon.turn("stop", name, force=True)
        eventually(lambda: not ceph.catalog(self.osd_pool, "map/"), "the end of its mapping")
        self.daemon.stop()
        ceph.tool("rados", "--pool", self.osd_pool, "setomapval", "troupe.catalog", key, json.dumps(record))
        self.daemon.start()
        self.must("DELETE", f"{VOLUMES}/{self.volume('block', size='8MiB')}")
        self.await_tidy()
        self.daemon.stop()  # which tidies up too
        self.assertEqual(ceph.blocklist(), before)
        self.daemon.start().turn("start", name)
        self.assertEqual(set(ceph.blocklist()) - set(before), {record["client"]})

    def test_a_dead_ceph_holds_up_no_list_and_no_other_pool(self):
        name = self.history("kept")
        self.must("POST", POOLS, {"name": "plain", "driver": "dir"})
        self.addCleanup(self.must, "DELETE", f"{POOLS}/plain")
        with ceph.frozen():
            self.assertEqual(self.daemon.request("POST", f"{INSTANCES}/{name}/snapshots", {"name": "hangs"})[0], 202)
            self.daemon.get(f"{INSTANCES}?recursion=2")
            self.daemon.get(f"{POOL}/volumes?recursion=1")
            self.create(root={"pool": "plain"}, start=True)
            self.assertIn("running", self.daemon.get("/1.0/operations"), "the lists have waited for the snapshot")
            eventually(lambda: self.daemon.get(POOL)["status"] == "Unavailable", "the pool's state", 120)
            self.assertIn("unavailable", self.refusal("POST", VOLUMES, {"name": "refused"}))
        eventually(lambda: self.daemon.get(POOL)["status"] == "Created", "the pool's return", 120)
        eventually(lambda: "running" not in self.daemon.get("/1.0/operations"), "the end of the snapshot", 120)
        self.assertEqual(self.read(name), "kept")

    def test_killed_at_any_moment_nothing_is_lost_or_leaks(self):
        name = self.history("one", "now")
        requests = [("POST", f"{INSTANCES}/{name}/snapshots", {}), ("POST", INSTANCES, {"source": {"type": "copy", "source": name}}),
                    ("POST", INSTANCES, {"source": {"type": "image", "alias": "busybox"}})]
        for round in range(24):
            method, url, body = requests[round % len(requests)]
            self.daemon.request(method, url, {"name": self.fresh("k"), **body})
            time.sleep(0.015 * round)
            self.daemon.stop(signal.SIGKILL)
            self.daemon.start()
            eventually(lambda: "running" not in self.daemon.get("/1.0/operations"), "the recovery")
        self.assertEqual(self.read(name), "now")
        self.restore(name, "one")
        self.assertEqual(self.read(name), "one")


def start_manager():
    if ("mgr", "a") not in ceph.daemons:
        ceph.start_manager()


class Pools(CephTest, Api):
    def pool(self, name, **config):
        return {"name": name, "driver": "ceph", "config": {"ceph.cluster_name": ceph.name, "ceph.osd.pg_num": "4", **config}}

    def existing(self, name):
        ceph.command("osd", "pool", "create", name, "4")
        ceph.tool("rbd", "pool", "init", name)

    def test_the_config_is_completed_and_validated(self):
        config = self.daemon.get(POOL)["config"]
        self.assertEqual([config[key] for key in ("source", "ceph.osd.pool_name", "ceph.user.name")], ["Pools", "Pools", "admin"])
        self.assertIn("cannot be changed", self.refusal("PATCH", POOL, {"config": {"ceph.osd.pool_name": "other"}}))
        for saying, config in {"different OSD pools": {"source": "a", "ceph.osd.pool_name": "b"}, "/etc/ceph/absent.conf": {"ceph.cluster_name": "absent"},
                               "client.nobody": {"ceph.user.name": "nobody"}, "ceph.rbd.features": {"ceph.rbd.features": "object-map"},
                               "in use by the storage pool default": {"source": "Pools"}}.items():
            error = self.refusal("POST", POOLS, self.pool("refused", **config))
            self.assertIn(saying, error)
        self.assertEqual(self.daemon.get(POOLS), [POOL])

    def test_the_space_is_that_of_the_osd_pool(self):
        start_manager()
        total = lambda: (self.daemon.request("GET", f"{POOL}/resources")[1]["metadata"] or {}).get("space", {}).get("total", 0)
        eventually(lambda: 6 << 30 < total() <= 8 << 30, "the statistics", 600)

    def test_an_existing_osd_pool_keeps_what_others_have_in_it(self):
        self.existing("theirs")
        ceph.tool("rbd", "create", "--size", "1", "theirs/custom_default_data")
        self.must("POST", POOLS, self.pool("theirs", **{"ceph.user.name": "volumes", "ceph.rbd.features": "layering"}))
        self.must("POST", f"{POOLS}/theirs/volumes/custom", {"name": "data", "config": {"size": "32MiB"}})
        self.must("POST", f"{POOLS}/theirs/volumes/custom/data/snapshots", {"name": "one"})
        self.must("DELETE", f"{POOLS}/theirs/volumes/custom/data")
        self.must("DELETE", f"{POOLS}/theirs")
        self.assertEqual(ceph.images("theirs"), {"custom_default_data"})
        self.assertNotIn("troupe", ceph.tool("rados", "--pool", "theirs", "ls"))

    def test_a_pool_is_deleted_while_another_member_removes_one_of_its_images(self):
        self.must("POST", POOLS, self.pool("stays"))
        self.must("POST", POOLS, self.pool("goes", source="stays", **{"ceph.osd.force_reuse": "true"}))
        self.must("POST", f"{POOLS}/goes/volumes/custom", {"name": "v", "config": {"size": "32MiB"}})
        eventually(lambda: "custom_default_v" in ceph.images("stays"), "its name")
        claim = "removal/zombie_troupe_" + json.loads(ceph.tool("rbd", "info", "--format", "json", "stays/custom_default_v"))["id"]
        ceph.tool("rados", "--pool", "stays", "setomapval", "troupe.catalog", claim, f"another {int(time.time()) + 3600}")
        self.must("DELETE", f"{POOLS}/goes/volumes/custom/v")
        self.must("DELETE", f"{POOLS}/goes")
        self.assertIn(claim.removeprefix("removal/"), ceph.images("stays"))
        ceph.tool("rados", "--pool", "stays", "rmomapkey", "troupe.catalog", claim)
        self.must("DELETE", f"{POOLS}/stays")
        self.assertNotIn("stays", ceph.command("osd", "pool", "ls"))

    def test_a_pool_of_lxd_needs_force_reuse(self):
        self.existing("lxds")
        ceph.tool("rbd", "create", "--size", "0", "lxds/lxd_lxds")
        self.assertIn("in use by LXD", self.refusal("POST", POOLS, self.pool("lxds")))
        self.must("POST", POOLS, self.pool("lxds", **{"ceph.osd.force_reuse": "true"}))
        self.must("DELETE", f"{POOLS}/lxds")
        self.assertEqual(ceph.images("lxds"), {"lxd_lxds"})

    def test_the_data_goes_to_the_data_pool(self):
        self.existing("data")
        self.must("POST", POOLS, self.pool("split", **{"ceph.osd.data_pool_name": "data"}))
        self.addCleanup(self.must, "DELETE", f"{POOLS}/split")
        self.must("POST", f"{POOLS}/split/volumes/custom", {"name": "v", "config": {"size": "32MiB"}})
        self.addCleanup(self.must, "DELETE", f"{POOLS}/split/volumes/custom/v")
        self.assertEqual(["rbd_data." in ceph.tool("rados", "--pool", pool, "ls") for pool in ("split", "data")], [False, True])


class PoolsWithoutOsds(CephTest, Api):
    """These need BlueStore, so they do not run in an emulated host. With its store in memory, such a pool looks empty."""

    @contextlib.contextmanager
    def assert_trash_is_kept(self):
        """Yields a function that waits until the pool has no capacity, and the trash has seen that."""
        start_manager()
        trashed = self.volume()
        self.daemon.troupe("storage", "volume", "file", "push", "-", "default", f"{trashed}/note", stdin="kept")
        self.must("DELETE", f"{VOLUMES}/{trashed}?trash=true")
        space = lambda: self.daemon.request("GET", f"{POOL}/resources")[1]
        eventually(lambda: (space()["metadata"] or {}).get("space", {}).get("used"), "its data in the statistics", 600)
        eventually(lambda: not ceph.catalog(self.osd_pool, "map/"), "the end of its mapping")

        def await_no_capacity():
            eventually(lambda: "its OSDs may be out" in space()["error"], "the refusal to call it full")
            time.sleep(5)  # the trash checks the space every two seconds

        yield await_no_capacity
        eventually(lambda: not space()["error"], "its capacity")
        eventually(lambda: self.daemon.troupe("trash", "restore", trashed, check=False).returncode == 0, "the restore")
        self.assertEqual(self.daemon.troupe("storage", "volume", "file", "pull", "default", f"{trashed}/note", "-").stdout, "kept")

    def test_the_trash_stays_while_the_osds_are_out(self):
        with self.assert_trash_is_kept() as await_no_capacity, contextlib.ExitStack() as undo:
            ceph.command("osd", "out", "0")
            undo.callback(ceph.command, "osd", "in", "0")
            await_no_capacity()

    def test_the_trash_stays_while_the_pool_has_no_osds_and_another_osd_is_nearly_full(self):
        rule = ceph.command("osd", "pool", "get", self.osd_pool, "crush_rule")["crush_rule"]
        ceph.command("osd", "crush", "add-bucket", "empty", "root")
        ceph.command("osd", "crush", "rule", "create-replicated", "nowhere", "empty", "osd")
        with self.assert_trash_is_kept() as await_no_capacity, contextlib.ExitStack() as undo:
            ceph.command("osd", "pool", "set", self.osd_pool, "crush_rule", "nowhere")
            undo.callback(ceph.command, "osd", "pool", "set", self.osd_pool, "crush_rule", rule)
            ceph.command("osd", "set-nearfull-ratio", "0.0001")
            undo.callback(ceph.command, "osd", "set-nearfull-ratio", "0.85")
            eventually(lambda: "OSD_NEARFULL" in ceph.command("health")["checks"], "Ceph's warning")
            await_no_capacity()


if __name__ == "__main__":
    unittest.main()
