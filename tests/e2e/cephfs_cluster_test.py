"""The driver cephfs in a cluster: instances on several members mount one volume, and fail over with it."""

import concurrent.futures
import http.client
import os
import signal
import unittest

from ceph_e2e import PROGRAM, Ceph
from cluster_e2e import SUBNET, ClusterTest
from troupe_e2e import eventually, run

VOLUMES = "/1.0/storage-pools/files/volumes/custom"
DISK = {"data": {"type": "disk", "pool": "files", "source": "data", "path": "/data"}}


class OnCephfs(ClusterTest):
    program = PROGRAM

    @classmethod
    def furnish(cls):
        cls.cluster.switch.ip(f"address add {SUBNET}.250/24 dev whole")
        cls.ceph = Ceph(f"{SUBNET}.250", cls.cluster.switch.enter)
        cls.addClassCleanup(cls.ceph.close)
        cls.ceph.start_file_system()
        cls.cluster.add_shared_pool()
        cls.cluster.add_pool("files", "cephfs", "files/troupe", {"cephfs.cluster_name": cls.ceph.name})
        cls.cluster[0].lxc("config", "set", "cluster.offline_threshold", "3")

    @classmethod
    def tearDownClass(cls):
        try:
            cls.cluster[0].must("DELETE", "/1.0/storage-pools/files")
            eventually(lambda: not cls.ceph.catalog("files-data", name="troupe.members"), "the end of the pool on all members", 120)
        finally:
            super().tearDownClass()

    def setUp(self):
        super().setUp()
        self.first, self.second, self.third = self.cluster
        self.first.must("POST", f"{VOLUMES}?target={self.first.member}", {"name": "data"})

    def tearDown(self):
        for one in self.cluster:
            one.process.send_signal(signal.SIGCONT) if one.process else one.start()
        self.cluster.await_online()
        self.second.must("PATCH", "/1.0", {"config": {"cluster.healing_threshold": ""}})
        eventually(lambda: all(one.get(f"/1.0/storage-pools/files?target={one.member}")["status"] == "Created" for one in self.cluster), "the pools", 120)
        for name in self.second.locations():
            self.second.delete(name)
        self.second.must("DELETE", f"{VOLUMES}/data")
        eventually(lambda: not self.second.volumes(".mount/.volumes", "files"), "an empty pool", 120)

    def launch(self, at, **more):
        name = self.first.name(f"on{at.member}-{os.urandom(2).hex()}")
        self.second.create(name, at.member, start=True, profiles=["shared"], devices=DISK, **more)
        return name

    def shell(self, name, script):
        return self.second.exec(name, "sh", "-c", script).stdout

    def read(self, name, path):
        """BusyBox's cat uses sendfile, which repeats the last line on Linux 6.1; see docs/reference/storage-drivers.md."""
        return self.shell(name, f"dd status=none <{path}")

    def test_instances_on_all_members_share_a_new_volume(self):
        with concurrent.futures.ThreadPoolExecutor() as threads:
            names = list(threads.map(self.launch, self.cluster.members))
        for name in names:
            self.shell(name, "hostname >>/data/names")
        self.assertEqual(self.read(names[0], "/data/names").split(), names)
        self.assertEqual(self.shell(names[0], "stat -c %u /data/names"), "0\n")
        self.third.must("POST", f"{VOLUMES}/data/snapshots", {"name": "one"})
        self.second.must("POST", f"{VOLUMES}/data?target={self.third.member}", {"name": "data", "migration": True, "source": {"location": self.first.member}})
        self.second.lxc("stop", "--force", names[0])
        self.second.lxc("move", names[0], "--target", self.third.member)
        self.second.lxc("start", names[0])
        self.assertEqual(self.read(names[0], "/data/names").split(), names)

    def test_a_user_on_another_member_prevents_a_restore_a_rename_and_another_id_map(self):
        name = self.launch(self.third)
        self.shell(name, "echo then >/data/file")
        self.first.must("POST", f"{VOLUMES}/data/snapshots", {"name": "one"})
        self.shell(name, "echo now >/data/file")
        for method, body in (("PUT", {"restore": "one"}), ("POST", {"name": "other"}), ("POST", {"name": "data", "pool": "default"})):
            self.assertIn("in use", self.first.outcome(method, f"{VOLUMES}/data", body)[1])
        with self.assertRaisesRegex(AssertionError, "different ID map"):
            self.launch(self.second, config={"security.privileged": "true"})
        self.assertEqual((self.read(name, "/data/file"), self.shell(name, "stat -c %u /data/file")), ("now\n", "0\n"))
        self.second.turn("stop", name, force=True)
        eventually(lambda: self.first.outcome("PUT", f"{VOLUMES}/data", {"restore": "one"})[0] == 200, "the restore")
        self.second.turn("start", name)
        self.assertEqual(self.read(name, "/data/file"), "then\n")

    def test_no_instance_starts_elsewhere_on_content_that_a_restore_replaces(self):
        name = self.launch(self.third)
        self.first.must("POST", f"{VOLUMES}/data/snapshots", {"name": "one"})
        self.second.turn("stop", name, force=True)
        eventually(lambda: self.first.outcome("PUT", f"{VOLUMES}/data", {"restore": "one"})[0] == 200, "a restore")
        self.first.must("POST", "/internal/faults", {"arm": "volume.restore/committed=kill"})
        with self.assertRaises((OSError, http.client.HTTPException)):
            self.first.outcome("PUT", f"{VOLUMES}/data", {"restore": "one"})
        self.first.process.wait()
        self.assertIn("restoring", self.second.outcome("PUT", f"/1.0/instances/{name}/state", {"action": "start"})[1])
        self.first.start()
        eventually(lambda: self.second.outcome("PUT", f"/1.0/instances/{name}/state", {"action": "start"})[0] == 200, "the start")

    def test_an_instance_fails_over_and_the_lost_members_client_is_evicted(self):
        lost, stays = self.launch(self.first), self.launch(self.third)
        self.shell(lost, "echo kept >/data/file; dd if=/dev/null of=/data/file conv=notrunc,fsync")
        self.second.must("PATCH", "/1.0", {"config": {"cluster.healing_threshold": "10"}})
        until = self.first.dir / "fence/until"
        deadline = eventually(lambda: until.is_symlink() and os.readlink(until), "a fence")
        eventually(lambda: os.readlink(until) != deadline, "a lease")
        self.shell(lost, "echo never written >/data/unsynced")
        self.cluster.cut(self.first)
        try:
            eventually(lambda: self.second.locations()[lost] != self.first.member and self.second.status(lost) == "Running", "the failover", 120)
            self.assertEqual([address.split(":")[0] for address in self.ceph.blocklist()], [self.first.ip])
            self.assertEqual(self.read(lost, "/data/file"), "kept\n")
            eventually(lambda: self.second.outcome("POST", f"{VOLUMES}/data/snapshots", {"name": "one"})[0] == 200, "the volume's takeover", 120)
        finally:
            self.cluster.heal()
        self.cluster.await_online()
        back = self.first.name("back")
        self.second.create(back, self.first.member, source={"type": "image", "alias": "busybox"}, devices=DISK)
        eventually(lambda: self.second.outcome("PUT", f"/1.0/instances/{back}/state", {"action": "start"})[0] == 200, "a start on the returned member", 120)
        self.shell(back, "echo more >>/data/file")
        eventually(lambda: run("ls", "-l", f"/proc/{self.first.process.pid}/fd", check=False).stdout.count("/user.") == 1, "the release of the lost instance's claim")
        self.assertEqual(self.read(stays, "/data/file"), "kept\nmore\n")
        self.first.must("POST", f"{VOLUMES}?target={self.first.member}", {"name": "after-the-eviction"})
        self.first.must("POST", f"{VOLUMES}/after-the-eviction/snapshots", {"name": "one"})
        self.first.must("DELETE", f"{VOLUMES}/after-the-eviction")


if __name__ == "__main__":
    unittest.main()
