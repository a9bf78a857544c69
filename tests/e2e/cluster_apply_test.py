"""The rollback of an apply whose member has crashed, while clients go on using the other members."""

import unittest

from cluster_e2e import ClusterTest
from jobs_e2e import open_warnings
from troupe_e2e import eventually

PENDING = "Rollback of an apply is pending"


class InterruptedApplies(ClusterTest):
    @classmethod
    def furnish(cls):
        cls.cluster.add_shared_pool()
        cls.cluster[0].lxc("config", "set", "cluster.offline_threshold", "3")

    def setUp(self):
        super().setUp()
        self.cluster.await_online()
        self.leader = self.cluster.leader()
        self.near, self.far = (one for one in self.cluster if one is not self.leader)

    def interrupt_apply(self, document):
        self.leader.must("POST", "/internal/faults", {"arm": "apply.document/apply.record/begun=kill"})
        self.near.request("POST", "/1.0/apply", {"document": document})
        self.leader.process.wait(60)
        eventually(lambda: self.near.members()[self.leader.member]["status"] == "Offline", "its end")

    def await_rollback(self):
        self.leader.start()
        self.cluster.await_online()
        eventually(lambda: "running" not in self.leader.get("/1.0/operations"), "the rollback")

    def test_a_returning_leader_does_not_roll_back_what_has_been_used(self):
        used, unused = self.near.name("used"), self.near.name("unused")
        self.interrupt_apply({"instances": [{"name": name, "image": "busybox", "target": self.near.member, "state": "running"} for name in (used, unused)]})
        self.addCleanup(self.near.delete, used)
        self.near.exec(used, "sh", "-c", "echo orders >/root/data")
        self.await_rollback()
        self.assertEqual((self.near.exec(used, "cat", "/root/data").stdout, unused in self.near.locations()), ("orders\n", False))

    def test_a_returning_leader_does_not_roll_back_a_later_apply(self):
        self.near.must("POST", "/1.0/profiles", {"name": "shop", "description": "old"})
        document = {"name": "shop", "profiles": [{"name": "shop", "description": "new"}]}
        self.interrupt_apply(document)
        self.near.must("POST", "/1.0/apply", {"document": document})
        self.await_rollback()
        self.assertEqual(self.near.get("/1.0/profiles/shop")["description"], "new")

    def write_unseen(self, word, profile):
        """Returns an instance of an interrupted apply. A client has written to it, and its member has died before it told the others."""
        name = self.near.name(word)
        self.interrupt_apply({"name": word, "instances": [{"name": name, "image": "busybox", "target": self.near.member, "profiles": [profile]}]})
        self.addCleanup(self.far.delete, name)
        self.cluster.cut(self.near)
        self.near.must("POST", f"/1.0/instances/{name}/files?path=/root/data", b"orders")
        self.near.kill()
        self.cluster.heal()
        self.leader.start()
        return name

    def test_a_rollback_is_pending_until_it_has_the_events_of_a_dead_member(self):
        name = self.write_unseen("waiting", "default")
        eventually(lambda: PENDING in open_warnings(self.leader), "the warning")
        self.near.start()
        self.leader.stop()
        self.await_rollback()
        eventually(lambda: PENDING not in open_warnings(self.leader), "the second attempt")
        self.assertEqual(self.far.lxc("file", "pull", f"{name}/root/data", "-").stdout, "orders")

    def test_a_rollback_keeps_an_instance_that_was_failed_over(self):
        name = self.write_unseen("taken", "shared")
        self.addCleanup(self.near.start)
        eventually(lambda: self.far.members()[self.near.member]["status"] == "Offline", "its end")
        self.far.troupe("cluster", "failover", self.near.member, "--yes")
        eventually(lambda: any("member that is lost" in one["last_message"] for one in self.leader.get("/1.0/warnings?recursion=1")), "the rollback")
        self.assertEqual(self.far.lxc("file", "pull", f"{name}/root/data", "-").stdout, "orders")


if __name__ == "__main__":
    unittest.main()
