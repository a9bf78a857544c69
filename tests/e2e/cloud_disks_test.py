"""Disks and members leave a real Ceph that holds data. Ceph says no first, and all data reads back afterwards."""

import json
import subprocess
import unittest

from cloud_e2e import CLOUD_SECONDS, CloudTest, head_of, is_osd
from troupe_e2e import eventually, run

COUNT = 150
CONFIRMATION_SECONDS = 11  # for which a removal wants Ceph's consent


class WithData(CloudTest):
    def fill(self, cloud):
        for name in ("osd_recovery_sleep", "osd_recovery_sleep_hdd", "osd_recovery_sleep_ssd"):
            cloud.ceph("config", "set", "osd", name, "0.05")
        self.assertEqual(cloud.objects("write", COUNT), COUNT)
        cloud.await_clean()

    def begin(self, cloud, *args):
        process = self.enterContext(cloud.begin(cloud[0], *args, "--yes"))
        self.addCleanup(process.kill)
        return process

    def assert_waits(self, cloud, process, disks, reason="Ceph still needs the data"):
        """Returns the URL of the operation."""
        operation = cloud.await_progress(reason)
        self.assertRaises(subprocess.TimeoutExpired, process.wait, CONFIRMATION_SECONDS + 4)
        self.assertTrue(all(map(is_osd, disks)))
        return operation

    def cancel(self, cloud, process, operation):
        cloud[0].must("DELETE", operation)
        self.assertNotEqual(process.wait(CLOUD_SECONDS), 0)

    def one_server(self, count):
        """Returns the cloud, and its disks as links whose target a test can change, as a reboot changes /dev/sdb."""
        cloud = self.new_cloud(1)
        links = [cloud[0].home / f"sd{letter}" for letter in "bcd"[:count]]
        for link in links:
            link.symlink_to(cloud.add_disk(cloud[0]))
        preseed = cloud.preseed(uplink="")
        preseed["systems"][0]["storage"]["ceph"] = [{"path": str(link)} for link in links]
        cloud.apply(preseed)
        self.fill(cloud)
        return cloud, links


class OneServer(WithData):
    def test_a_disk_is_erased_only_when_its_data_has_moved(self):
        cloud, (link,) = self.one_server(1)
        m1, old, new = cloud[0], link.readlink(), cloud[0].disk
        self.assertIn("the last disks", cloud.command(m1, "disk", "remove", "m1", link, "--force", "--yes", check=False).stderr)
        m1.there("sh", "-ec", "rbd namespace create lxd_remote/k8s; for name in image_theirs k8s/pv; do rbd create --size 1M lxd_remote/$name; done")
        self.assertIn("RBD images image_theirs, k8s/pv", cloud.command(m1, "init", "--undo", "--yes", check=False).stderr)

        # The old disk has the only copy for as long as the recovery is held.
        cloud.hold_recovery(True)
        cloud.command(m1, "disk", "add", "m1", new)
        forced = self.begin(cloud, "disk", "remove", "m1", link, "--force")
        self.cancel(cloud, forced, self.assert_waits(cloud, forced, [old], "ok-to-stop"))

        # The path that the old disk was added by now leads to the new one.
        link.unlink()
        link.symlink_to(new)
        self.assertIn(f"{new} is ERASED (osd.1)", cloud.command(m1, "disk", "remove", "m1", link, "--force", "--dry-run").stdout)
        self.assertEqual([disk["path"] for disk in cloud.status()["members"][0]["disks"]], [str(old), new])
        cloud.hold_recovery(False)
        cloud.await_clean()
        cloud.command(m1, "disk", "remove", "m1", link, "--force", "--yes")
        self.assertEqual((is_osd(old), is_osd(new), cloud.objects("read", COUNT)), (True, False, COUNT))

    def test_all_disks_are_replaced(self):
        cloud, old = self.one_server(3)
        m1 = cloud[0]
        cloud.hold_recovery(True)
        new = [cloud.add_disk(m1, "2G") for _ in old]
        cloud.command(m1, "disk", "add", "m1", *new)
        cloud.ceph("osd", "out", "5")
        self.assertIn("lack the space for 3 copies", cloud.command(m1, "disk", "remove", "m1", *old, "--yes", check=False).stderr)
        cloud.ceph("osd", "in", "5")

        removal = self.begin(cloud, "disk", "remove", "m1", *old)
        # From then on, `osd safe-to-destroy` lists the old OSDs, although only they have the objects.
        eventually(lambda: all(min(one["up"], default=0) >= 3 and "active" in one["state"] for one in cloud.ceph("pg", "dump", "pgs_brief")["pg_stats"]),
                   "that all placement groups belong to the new OSDs", CLOUD_SECONDS)
        self.cancel(cloud, removal, self.assert_waits(cloud, removal, old))
        self.assertIn("was interrupted", cloud.command(m1, "status", check=False).stdout)
        cloud.command(m1, "disk", "add", "m1", old[0], "--wipe")
        kept = next(one for one in cloud.ceph("osd", "df")["nodes"] if one["id"] == 0)
        self.assertEqual((kept["reweight"], round(kept["crush_weight"] * 1024)), (1, 8))
        self.assertTrue(all(map(is_osd, old)))

        removal = self.begin(cloud, "disk", "remove", "m1", *old)
        operation = cloud.await_progress("Ceph still needs the data")
        m1.kill()
        m1.start()
        cloud.hold_recovery(False)
        eventually(lambda: m1.get(operation)["status"] != "Running", "the end of the removal", CLOUD_SECONDS)
        self.assertEqual(m1.get(operation)["status"], "Success")
        self.assertEqual(([any(head_of(disk)) for disk in old], cloud.objects("read", COUNT)), ([False] * 3, COUNT))


class Damage(WithData):
    def test_a_stopped_disk_with_unfound_objects_stays(self):
        cloud, (first, second) = self.one_server(2)
        m1 = cloud[0]

        def stop(number):
            cloud.ceph("osd", "set-group", "noup", f"osd.{number}")
            cloud.ceph("osd", "down", str(number))

        def groups():
            return cloud.ceph("pg", "dump", "pgs_brief")["pg_stats"]
        stop(0)
        cloud.objects("write", COUNT, seed=1)
        cloud.hold_recovery(True)
        cloud.ceph("osd", "unset-group", "noup", "osd.0")
        eventually(lambda: all(len(one["acting"]) == 2 and "active" in one["state"] for one in groups()) and any("recover" in one["state"] for one in groups()),
                   "that osd.0 knows what it lacks", CLOUD_SECONDS)
        stop(1)
        forced = self.begin(cloud, "disk", "remove", "m1", second, "--force")
        self.cancel(cloud, forced, self.assert_waits(cloud, forced, [first, second], "unfound objects"))
        cloud.ceph("osd", "unset-group", "noup", "osd.1")
        cloud.hold_recovery(False)
        cloud.await_clean()

        # Its disk is used for something else while the host is off.
        cloud.cut_power(m1)
        run("wipefs", "--all", second)
        run("mkfs.ext4", "-q", second)
        before = head_of(second)
        m1.start()
        eventually(lambda: all(one["acting"] == [0] for one in groups()), "the loss of osd.1", CLOUD_SECONDS)
        cloud.command(m1, "disk", "add", "m1", m1.disk)
        self.assertIn("no readable label", cloud.command(m1, "disk", "remove", "m1", second, "--force", "--yes").stdout)
        self.assertEqual((head_of(second) == before, cloud.objects("read", COUNT, seed=1)), (True, COUNT))


class Members(WithData):
    def test_all_disks_are_replaced_and_a_member_is_removed(self):
        cloud = self.new_cloud(3)
        m1, m2, m3 = cloud
        cloud.apply(cloud.preseed([m1, m2], uplink=""))
        m1.add_busybox()
        name, _ = self.launch(m1, "web", "m2")
        digest = self.inside(m1, name, "dd if=/dev/urandom of=/data bs=1M count=32 conv=fsync; sha256sum /data")
        self.fill(cloud)
        for member in (m1, m2):
            old, member.disk = member.disk, cloud.add_disk(member)
            cloud.command(m1, "disk", "add", member.member, member.disk)
            cloud.command(m1, "disk", "remove", member.member, old, "--yes")
            self.assertFalse(any(head_of(old)))
        self.assertIn("is a Ceph disk of m2", cloud.command(m1, "disk", "add", "m1", m2.disk, "--wipe", check=False).stderr)

        m4 = cloud.add_host()
        cloud.apply(cloud.preseed([m3, m4], uplink=""), "add")
        m1.troupe("move", name, "--target", "m3", timeout=CLOUD_SECONDS)
        cloud.hold_recovery(True)
        removal = self.begin(cloud, "remove", "m2")
        self.assert_waits(cloud, removal, [m2.disk])
        cloud.hold_recovery(False)
        self.assertIn("m2 is removed", removal.communicate(timeout=CLOUD_SECONDS)[0])
        self.assertEqual((any(head_of(m2.disk)), cloud.objects("read", COUNT)), (False, COUNT))
        m1.troupe("move", name, "--target", "m4", timeout=CLOUD_SECONDS)  # which has cached nothing of it
        self.assertEqual(self.inside(m1, name, "sha256sum /data"), digest)

    def test_the_osd_of_a_lost_member_stays_while_ceph_lacks_its_data(self):
        cloud = self.new_cloud(2)
        m1, m2 = cloud
        preseed = cloud.preseed(uplink="")
        preseed["systems"][0]["storage"] = {}
        cloud.apply(preseed)
        self.fill(cloud)
        cloud.cut_power(m2)
        cloud.ceph("osd", "down", "0")
        eventually(lambda: m1.members()["m2"]["status"] == "Offline", "the loss of m2")
        self.begin(cloud, "remove", "m2", "--force")
        eventually(lambda: "placement group" in json.dumps(m1.get("/1.0/warnings?recursion=1")), "the warning", CLOUD_SECONDS)
        self.assertEqual(([one["osd"] for one in cloud.ceph("osd", "dump")["osds"]], is_osd(m2.disk)), ([0], True))


if __name__ == "__main__":
    unittest.main()
