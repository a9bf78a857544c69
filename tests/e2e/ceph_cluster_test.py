"""The driver ceph in a cluster: moves copy nothing, and a takeover blocklists the old member."""

import datetime
import os
import signal
import struct
import time
import unittest

from ceph_e2e import PROGRAM, Ceph
from cluster_e2e import SUBNET, ClusterTest
from shared_pool_cases import SharedPoolCases
from troupe_e2e import eventually

OSD_POOL = "shared"
# Appends numbered lines to /log, and tells its member's host of each that is synced.
WRITER = "n=0; while n=$((n+1)); echo $n >>/log && dd if=/dev/null of=/log conv=notrunc,fsync; do echo $n >>/told/acknowledged; done; touch /told/failed"


class OnCeph(SharedPoolCases, ClusterTest):
    program = PROGRAM

    @classmethod
    def furnish(cls):
        cls.cluster.switch.ip(f"address add {SUBNET}.250/24 dev whole")
        cls.ceph = Ceph(f"{SUBNET}.250", cls.cluster.switch.enter)
        cls.addClassCleanup(cls.ceph.close)
        cls.cluster.add_ceph_pool(cls.ceph, OSD_POOL)
        cls.cluster[0].lxc("config", "set", "cluster.offline_threshold", "3")

    @classmethod
    def tearDownClass(cls):
        try:
            cls.cluster[0].must("DELETE", "/1.0/profiles/shared")
            cls.cluster[0].must("DELETE", "/1.0/storage-pools/shared")
            cls.await_end_of_osd_pool()
        finally:
            super().tearDownClass()

    @classmethod
    def await_end_of_osd_pool(cls):
        try:
            eventually(lambda: OSD_POOL not in cls.ceph.command("osd", "pool", "ls"), "the end of the OSD pool with its last member", 120)
        except AssertionError as late:
            objects = cls.ceph.tool("rados", "--pool", OSD_POOL, "ls").split()
            keys = cls.ceph.catalog(OSD_POOL) if "troupe.catalog" in objects else []
            raise AssertionError(f"left: {objects} {keys}\n" + "\n".join(one.log_tail() for one in cls.cluster)) from late

    def identity(self, kind, name):
        eventually(lambda: f"{kind}_{name}" in self.ceph.images(OSD_POOL), "its name")
        return self.ceph.tool("rbd", "info", f"{OSD_POOL}/{kind}_{name}").split("id: ")[1].split()[0], self.ceph.blocklist()

    def disk_identity(self, vm):
        return self.identity("virtual-machine", f"{vm}.block")

    def write_disk(self, vm, content):
        diff = self.ceph.home / "diff"
        diff.write_bytes(b"rbd diff v1\nw" + struct.pack("<QQ", 0, len(content)) + content + b"e")
        self.ceph.tool("rbd", "import-diff", diff, f"{OSD_POOL}/virtual-machine_{vm}.block")

    def read_disk(self, vm):
        copy = self.ceph.home / "copy"
        copy.unlink(missing_ok=True)
        self.ceph.tool("rbd", "export", f"{OSD_POOL}/virtual-machine_{vm}.block", copy)
        return copy.read_bytes()

    def await_empty(self):
        """Ceph has only the marker, and an image with a snapshot for each member that has unpacked one."""
        def is_empty():
            volumes = self.ceph.catalog(OSD_POOL, "volume/")
            return all("/images/" in key for key in volumes) and len(self.ceph.images(OSD_POOL)) == 1 + 2 * len(volumes)
        try:
            eventually(lambda: is_empty() and not self.ceph.catalog(OSD_POOL, ("map/", "fenced/")), "the removal of all images", 120)
        except AssertionError:
            self.fail(f"left: {self.ceph.images(OSD_POOL)} {self.ceph.catalog(OSD_POOL, ('volume/', 'map/', 'fenced/'))}")

    def note(self, name):
        return self.second.request("GET", f"/1.0/instances/{name}/files?path=/note")[1]

    def test_a_copy_keeps_the_snapshots_that_it_shares_with_another_members_instance(self):
        self.first.exec(self.name, "sh", "-c", "echo then >/note")
        self.first.lxc("snapshot", self.name, "one")
        self.first.exec(self.name, "sh", "-c", "echo now >/note")
        copy = self.first.name("copy")
        self.first.lxc("copy", self.name, copy, "--target", self.first.member)
        self.first.lxc("move", copy, "--target", self.second.member)
        self.first.delete(self.name)
        eventually(lambda: not [key for key in self.ceph.catalog(OSD_POOL, "volume/") if "/trash/" in key], "an empty trash")
        self.first.lxc("restore", copy, "one")
        self.assertEqual(self.note(copy), b"then\n")
        self.launch("c", self.first)  # its name is free

    def test_a_member_that_still_writes_is_fenced_and_no_synced_line_is_lost(self):
        told = self.first.home / "told"
        told.mkdir(mode=0o777)
        told.chmod(0o777)
        self.first.must("PATCH", f"/1.0/instances/{self.name}", {"config": {"cluster.evacuate": "migrate"}})
        lost, heirs = self.first, {self.second, self.third}
        self.first.lxc("config", "device", "add", self.name, "told", "disk", f"source={told}", "path=/told")
        for round in range(int(os.environ.get("TROUPE_ROUNDS", "2"))):
            for file in told.iterdir():
                file.unlink()
            lost.exec(self.name, "sh", "-c", f"rm -f /log; setsid sh -c '{WRITER}' </dev/null >/dev/null 2>&1 &")
            eventually(lambda: len((told / "acknowledged").read_text().split()) > 20, "its writes")
            lost.process.send_signal(signal.SIGSTOP) if round % 2 else lost.kill()
            near = next(iter(heirs))
            eventually(lambda: near.members()[lost.member]["status"] == "Offline", "its being offline")
            near.troupe("cluster", "failover", lost.member, "--yes")
            eventually(lambda: (told / "failed").exists(), "the failure of the old member's writes")
            heir = next(one for one in heirs if one.member == near.locations()[self.name])
            lines = heir.exec(self.name, "cat", "/log").stdout.split()
            acknowledged = (told / "acknowledged").read_text().split()
            self.assertEqual(lines[:len(acknowledged)], acknowledged)
            self.assertLessEqual(len(lines), len(acknowledged) + 1)
            lasts = [datetime.datetime.fromisoformat(until).timestamp() - time.time() for until in self.ceph.blocklist().values()]
            self.assertGreater(min(lasts), 365 * 86400)
            self.mend()
            eventually(lambda: self.cluster.runners(self.name) == {heir}, "the end of the old container")
            lost, heirs = heir, set(self.cluster) - {heir}

    def test_only_a_member_that_alone_has_lost_ceph_fails_over(self):
        self.write("kept")
        self.second.must("PATCH", "/1.0", {"config": {"cluster.healing_threshold": "10"}})
        init = self.first.get(f"/1.0/instances/{self.name}/state")["pid"]
        renewals = set()
        with self.ceph.frozen():
            eventually(lambda: renewals.add(os.readlink(self.first.dir / "fence/until")) or len(renewals) > 50, "renewals beyond the grace period", 120)
        self.mend()
        self.assertEqual(self.first.get(f"/1.0/instances/{self.name}/state")["pid"], init)
        self.first.host.ip(f"route add blackhole {SUBNET}.250")
        try:
            eventually(lambda: self.second.locations()[self.name] != self.first.member and self.second.status(self.name) == "Running", "the failover", 180)
            self.assertEqual(self.read(), "kept")
            self.assertIn("cannot reach the storage pool shared", str(self.second.get("/1.0/cluster/health")))
        finally:
            self.first.host.ip(f"route delete blackhole {SUBNET}.250")

    def test_containers_and_vms_fail_over_by_themselves(self):
        self.first.exec(self.name, "sh", "-c", "echo kept >/note; dd if=/dev/null of=/note conv=notrunc,fsync")
        vm = self.first.name("vm")
        self.first.create(vm, self.first.member, type="virtual-machine", config={"boot.mode": "bios", "limits.memory": "128MiB"},
                          devices={"root": {"type": "disk", "path": "/", "pool": "shared", "size": "8MiB"}})
        self.first.turn("start", vm)
        self.second.must("PATCH", "/1.0", {"config": {"cluster.healing_threshold": "10"}})
        until = self.first.dir / "fence/until"
        deadline = eventually(lambda: until.is_symlink() and os.readlink(until), "a fence")
        eventually(lambda: os.readlink(until) != deadline, "a lease")
        self.cluster.cut(self.first)  # from Ceph too
        eventually(lambda: self.first.member not in self.second.locations().values(), "the takeover", 120)
        eventually(lambda: [self.second.status(each) for each in (self.name, vm)] == ["Running"] * 2, "their start", 120)
        self.assertEqual(self.note(self.name), b"kept\n")


if __name__ == "__main__":
    unittest.main()
