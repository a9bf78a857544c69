"""Three bare servers become a cloud with Ceph and OVN, lose a member, and get a new one."""

import time
import unittest

from cloud_e2e import CLOUD_SECONDS, CloudTest
from troupe_e2e import eventually

CONTROL = ["mon", "mgr", "osd", "ovn-central", "ovn-chassis"]


class Lifetime(CloudTest):
    def test_a_destroyed_member_is_replaced(self):
        cloud = self.new_cloud(3)
        m1, m2, m3 = cloud
        began = time.monotonic()
        self.assertIn("The cloud is ready", cloud.apply(cloud.preseed()).stdout)
        print(f"cloud init took {time.monotonic() - began:.1f} s")
        self.assertEqual(cloud.services(), {"m1": CONTROL, "m2": CONTROL, "m3": CONTROL})
        self.assertEqual(m2.get("/1.0/instances"), [])
        self.assertEqual(cloud.ceph("osd", "pool", "get", "lxd_remote", "size")["size"], 3)
        self.assertIn("complete already", cloud.apply(cloud.preseed()).stdout)

        m1.add_busybox()
        refused = m1.troupe("launch", "busybox", "huge", "-c", "limits.memory=100TiB", check=False)
        self.assertIn("cluster.overcommit.memory", refused.stderr)
        name, address = self.launch(m1, "web", "m3")
        self.assert_works(m1, name, address)
        cloud.cut_power(m3)
        eventually(lambda: m1.locations()[name] != "m3", "the failover", CLOUD_SECONDS)
        self.assert_works(m1, name, address)
        self.assertIn("Problem:   m3 is offline", cloud.command(m2, "status", check=False).stdout)

        m4 = cloud.add_host()
        cloud.apply(cloud.preseed([m4]), "add", "--replace", "m3")
        self.assertEqual(cloud.services(), {"m1": CONTROL, "m2": CONTROL, "m4": CONTROL})
        self.assertEqual(cloud.ceph("quorum_status")["quorum_names"], ["m1-1", "m2-2", "m4-4"])
        self.assertEqual(sorted(one["name"] for one in cloud.ceph("osd", "tree")["nodes"] if one["type"] == "host"), ["m1-1", "m2-2", "m4-4"])
        self.assertEqual(cloud.ovn_servers(), 2 * [[m1.ip, m2.ip, m4.ip]])
        self.assertEqual(m4.get("/1.0")["config"]["network.ovn.northbound_connection"], ",".join(f"ssl:{one.ip}:6641" for one in (m1, m2, m4)))
        cloud.await_clean()
        self.assert_works(m4, name, address)


if __name__ == "__main__":
    unittest.main()
