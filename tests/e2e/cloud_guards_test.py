"""A cloud refuses to erase the wrong disk or to lose a member. These cases start no OSD; cloud_disks_test.py has those that do."""

import json
import os
import unittest

from cloud_e2e import CLOUD_SECONDS, CloudTest, head_of
from troupe_e2e import eventually, run

# Leaves the host only the given loop devices, and lets them pass for physical disks.
ONLY_THESE_DISKS = """mkdir /run/sys; mount -t sysfs sysfs /run/sys; mount -t tmpfs disks /sys/class/block
for name; do mkdir -p /sys/class/block/$name/device; ln -s /sys/block/$name/* /sys/class/block/$name; done"""


class Guards(CloudTest):
    def test_a_filter_and_an_undo_spare_a_disk_with_other_data(self):
        cloud = self.new_cloud(1)
        m1 = cloud[0]
        excluded, chosen = sorted((m1.disk, cloud.add_disk(m1, "2G")))
        m1.host.run("sh", "-ec", ONLY_THESE_DISKS, "sh", *map(os.path.basename, (excluded, chosen)))
        self.assertEqual([disk["path"] for disk in m1.get("/1.0/cloud/inventory")["disks"]], [excluded, chosen])
        run("mkfs.ext4", "-q", excluded)
        before = head_of(excluded)

        def init(find):
            return cloud.apply(cloud.preseed(ceph=False, uplink="", storage={"local": [{"find": find, "wipe": True}]}), check=False)
        self.assertIn("join comparisons with &&", init("id != loop.* and size > 1GiB").stderr)
        self.assertIn("find no usable disk", init("id != LOOP.*").stderr)
        self.assertIn("The cloud is ready", init(f"id != *{excluded[-4:]}").stdout)
        self.assertEqual(m1.get("/1.0/storage-pools/local?target=m1")["config"]["source"], chosen)

        m1.must("PUT", "/1.0/profiles/default", {})
        m1.must("DELETE", "/1.0/storage-pools/local")
        run("mkfs.ext4", "-q", chosen)
        reused = head_of(chosen)
        cloud.command(m1, "init", "--undo", "--yes")
        self.assertTrue((head_of(excluded), head_of(chosen)) == (before, reused), "a disk was written to")

    def test_a_disk_that_gets_data_after_the_plan_is_not_formatted(self):
        cloud = self.new_cloud(1)
        m1 = cloud[0]
        m1.must("POST", "/internal/faults", {"arm": "cloud.init/services/begun=fail"})
        preseed = cloud.preseed(uplink="")
        self.assertIn("Injected fault", cloud.apply(preseed, check=False).stderr)
        m1.must("POST", "/internal/faults", {"arm": ""})
        run("mkfs.ext4", "-q", m1.disk)
        before = head_of(m1.disk)
        self.assertIn("holds data (ext4)", cloud.apply(preseed, check=False).stderr)
        cloud.command(m1, "init", "--undo", "--yes")
        self.assertTrue(head_of(m1.disk) == before, "the disk was written to")

    def test_a_replacement_is_validated_before_the_removal(self):
        cloud = self.new_cloud(2)
        m1, m2 = cloud
        cloud.apply(cloud.preseed(ceph=False, uplink=""))
        m1.create("ledger", "m2")
        m1.must("PATCH", "/1.0", {"config": {"cluster.offline_threshold": "3"}})
        cloud.cut_power(m2)
        eventually(lambda: m1.members()["m2"]["status"] == "Offline", "the loss of m2")
        m1.must("PATCH", "/1.0", {"config": {"cluster.offline_threshold": ""}})
        new = cloud.add_host()
        preseed = cloud.preseed([new], ceph=False, uplink="")
        preseed["systems"][0]["name"] = "m2"
        self.addCleanup(self.enterContext(cloud.begin(new, "add", "--preseed", stdin=json.dumps(preseed))).kill)

        def replace(*flags, **storage):
            preseed["systems"][0]["storage"] = storage
            return cloud.command(m1, "add", "--preseed", "--replace", "m2", *flags, stdin=json.dumps(preseed), check=False)
        self.assertIn("The disk /dev/mistyped does not exist", replace(local={"path": "/dev/mistyped"}).stderr)
        self.assertIn('The instance "default/ledger" is LOST', replace("--dry-run").stdout)
        self.assertEqual(m1.locations(), {"ledger": "m2"})
        done = replace()
        self.assertIn("The cloud is ready", done.stdout, done.stderr)
        eventually(lambda: [(one["name"], one["address"]) for one in cloud.status()["members"]] == [("m1", m1.ip), ("m2", new.ip)], "the new m2", CLOUD_SECONDS)


if __name__ == "__main__":
    unittest.main()
