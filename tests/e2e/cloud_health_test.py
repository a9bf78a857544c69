"""A damaged cloud says what is wrong with it, and still starts."""

import os
import signal
import unittest

from cloud_e2e import CLOUD_SECONDS, CloudTest
from troupe_e2e import eventually, run

OVN, LOSS = "OVN does not apply changes", "Cloud would not survive the loss of a member"


class Health(CloudTest):
    def await_warnings(self, cloud, kind, wanted):
        """`wanted`: the last parts of their URLs."""
        found = lambda: {one["entity_url"].split("/")[-1] for one in cloud[0].get("/1.0/warnings?recursion=1") if one["type"] == kind and one["status"] != "resolved"}
        eventually(lambda: found() >= wanted if wanted else not found(), f"{kind}: {wanted}", CLOUD_SECONDS)

    def freeze_and_await_warning(self, cloud, members, service, check):
        pids = [int((one.dir / "cloud/running" / service).read_text().split()[0]) for one in members]
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        self.await_warnings(cloud, OVN, {check})
        self.assertIn(service, str(cloud.status()["problems"]))
        for pid in pids:
            os.kill(pid, signal.SIGCONT)

    def test_stalled_services_and_a_dead_disk(self):
        cloud = self.new_cloud(3)
        cloud.apply(cloud.preseed())
        m1, m2, m3 = cloud
        m1.add_busybox()
        name, address = self.launch(m1, "web", "m2")
        cloud.await_clean()
        what_if = lambda *members: m1.troupe("cluster", "what-if", *members, "-c", "nfr", "-f", "csv", check=False).stdout
        eventually(lambda: what_if("m2") == f"{name},AUTOMATIC,\n", "Ceph's consent")
        self.assertRegex(what_if("m2", "m3"), f"{name},DOWN,.*lack a quorum")

        self.freeze_and_await_warning(cloud, cloud, "ovn-northd", "northd")
        self.freeze_and_await_warning(cloud, [m2], "ovn-controller", "m2")
        for kind in (OVN, LOSS):
            self.await_warnings(cloud, kind, set())

        cloud.ceph("osd", "set", "noout")
        cloud.command(m1, "shutdown", "--yes")
        run("wipefs", "--all", m3.disk)
        cloud.command(m1, "start")
        self.assert_works(m1, name, address)
        self.assertIn("noout", cloud.ceph("osd", "dump")["flags"])
        self.assertRegex(cloud.command(m1, "status", check=False).stdout, r"(?s)disk remove m3 osd.\d --force.*\(failed\)")
        self.await_warnings(cloud, "Ceph health warning", {"OSD_DOWN", "OSDMAP_FLAGS"})
        self.assertRegex(m1.request("GET", "/1.0/metrics")[1].decode(), 'troupe_cloud_check_failed.*"OSD_DOWN"')
        self.await_warnings(cloud, LOSS, {"m1", "m2"})
        self.assertRegex(what_if("m2"), f"{name},DOWN,.*Ceph would not serve")


if __name__ == "__main__":
    unittest.main(verbosity=2)
