"""Application containers keep their data when they move or fail over, and any member answers for them."""

import os
import signal
import unittest

from cluster_e2e import ClusterTest
from oci_registry import SERVE, import_application
from troupe_e2e import eventually


class ClusterApplications(ClusterTest):
    @classmethod
    def furnish(cls):
        cls.cluster.add_shared_pool()
        cls.cluster[0].lxc("config", "set", "cluster.offline_threshold", "3")
        for version in ("one", "two"):
            import_application(cls.cluster[0], version, script=f"echo {version} >>/data/starts; echo starts: $(cat /data/starts).; {SERVE}", Volumes={"/data": {}})

    def launch(self, word):
        self.near, self.other, self.home = self.cluster
        self.name = self.near.name(word)
        self.near.troupe("launch", "one", self.name, "--target", self.home.member, "-p", "default", "-p", "shared")
        self.addCleanup(self.near.delete, self.name)
        self.await_starts("one")

    def await_starts(self, versions):
        eventually(lambda: f"starts: {versions}." in self.near.troupe("logs", self.name).stdout, versions)

    def test_an_update_through_another_member_and_a_move(self):
        self.launch("moved")
        self.near.troupe("update", self.name, "two", "--yes", "--timeout", "2")
        self.await_starts("one two")
        self.near.troupe("stop", self.name)
        self.near.troupe("move", self.name, "--target", self.other.member)
        self.near.troupe("start", self.name)
        self.await_starts("one two two")
        self.assertEqual(self.cluster.runners(self.name), {self.other})

    def test_failover(self):
        self.launch("failed")
        pid = self.near.get(f"/1.0/instances/{self.name}/state")["pid"]
        self.home.kill()
        self.addCleanup(self.cluster.await_online)
        self.addCleanup(self.home.start)
        os.kill(pid, signal.SIGKILL)
        eventually(lambda: self.near.members()[self.home.member]["status"] == "Offline", "the member's loss")
        self.near.troupe("cluster", "failover", self.home.member, "--yes")
        self.await_starts("one one")


if __name__ == "__main__":
    unittest.main(verbosity=2)
