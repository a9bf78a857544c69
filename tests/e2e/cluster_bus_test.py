"""A cluster that is formed and managed over the message bus alone."""

import json
import unittest

from cluster_e2e import ClusterTest
from troupe_e2e import eventually


class OverTheBus(ClusterTest):
    formed = False

    @classmethod
    def call(cls, path, body=None, at=None, wait=False):
        done = (at or cls.cluster[0]).troupe("bus", "call", path, json.dumps(body or {}), *["--wait"] * wait)
        return json.JSONDecoder().raw_decode(done.stdout or "{}")[0]

    @classmethod
    def furnish(cls):
        first = cls.cluster[0]
        first.must("PATCH", "/1.0", {"config": {"core.https_address": first.https}})
        cls.call("cluster.enter", {"server_name": "m1"}, wait=True)
        for new in cls.cluster[1:]:
            token = cls.call("cluster.invite", {"name": new.member})["token"]
            cls.call("cluster.enter", {"server_address": new.https, "cluster_token": token}, at=new, wait=True)
        cls.cluster.await_voters()

    def tearDown(self):
        for name in self.cluster[0].locations():
            self.cluster[0].delete(name)

    def assertRefused(self, saying, *call, **more):
        self.assertRaisesRegex(AssertionError, saying, self.call, *call, **more)

    def test_the_calls_of_one_member_to_another_share_a_session(self):
        m1, m2, _ = self.cluster
        for number in range(8):
            m1.create(f"c{number}", "m2")
        status, error = m1.outcome("PUT", "/1.0/instances", {"state": {"action": "start"}})  # they have no init
        self.assertEqual((status, [f"c{number}: " in error for number in range(8)]), (400, 8 * [True]), error)
        of_members = [one for one in self.call("sessions", at=m2)["items"] if not one["user"]]
        self.assertIn(len(of_members), (1, 2), "at most one of each other member")

    def test_members_and_groups(self):
        self.assertEqual(self.call("cluster.view", at=self.cluster[1])["server_name"], "m2")
        self.assertEqual([one["spec"]["server_name"] for one in self.call("cluster.members")["items"]], ["m1", "m2", "m3"])
        etag = self.call("cluster.member(m3).view")["etag"]
        change = {"body": {"description": "far"}, "guard": {"etag": etag, "patch": True}}
        self.call("cluster.member(m3).update", change)
        self.assertRefused("changed in the meantime", "cluster.member(m3).update", change)
        self.assertEqual(self.call("cluster.member(m3).rename(third).view")["spec"]["description"], "far")
        self.call("cluster.member(third).rename(m3)")
        self.assertIn("default", json.loads(self.call("cluster.member(m3).state")["json"])["storage_pools"])
        self.call("cluster.createGroup", {"name": "fast", "members": ["m2"]})
        self.assertEqual(self.call("cluster.group(fast).rename(quick).view")["spec"]["members"], ["m2"])
        self.assertEqual(self.call("on(@quick).instances.placement", {"source": {"type": "none"}})["chosen"], "m2")
        self.call("cluster.group(quick).update", {"body": {"members": []}})
        self.call("cluster.group(quick).delete")
        self.assertEqual([one["spec"]["name"] for one in self.call("cluster.groups")["items"]], ["default"])
        self.assertRefused("not found", "on(@quick).server")
        self.assertRefused("not found", "on(m9).server")

    def test_instances_go_where_they_are_sent(self):
        first = self.cluster[0]
        self.assertEqual(self.call("on(m2).server")["server"]["environment"]["server_name"], "m2")
        for name in "ab":
            self.call("on(m2).instances.create", {"name": name, "source": {"type": "none"}, "config": {"user.of": name}}, wait=True)
        self.call("project(default).on(m3).instances.create", {"name": "c", "source": {"type": "copy", "source": "a"}}, wait=True)
        self.assertEqual(first.get("/1.0/instances/c")["config"]["user.of"], "a")
        self.call("instances.get(b).move", {"target": "m1"}, wait=True)
        self.assertEqual(first.locations(), before := {"a": "m2", "b": "m1", "c": "m3"})
        self.assertRefused("still has instance", "cluster.member(m2).remove")
        self.call("cluster.member(m2).evacuate", wait=True)
        self.assertNotIn("m2", first.locations().values())
        self.call("cluster.member(m2).restore", wait=True)
        self.assertEqual(first.locations(), before)

    def test_members_have_keys_of_their_own(self):
        folder = self.cluster[1].home / "data"
        folder.mkdir()
        pool = {"name": "data", "driver": "dir"}
        self.assertRefused("a single cluster member", "pools.prepare", pool)
        self.assertRefused("on all members at once", "on(m2).pools.create", pool)
        self.call("on(m2).pools.prepare", pool | {"config": {"source": str(folder)}})
        self.call("pools.create", pool, wait=True)
        eventually(lambda: self.cluster[0].get("/1.0/storage-pools/data")["status"] == "Created", "the pool on all members")
        self.assertEqual([self.call(f"{on}pools.get(data).view")["spec"]["config"].get("source") for on in ("", "on(m2).")], [None, str(folder)])
        self.call("on(m3).networks.prepare", {"name": "lan", "type": "macvlan", "config": {"parent": "eth0"}})
        self.assertEqual(self.cluster[0].get("/1.0/networks/lan")["status"], "Pending")
        self.call("networks.get(lan).abandon")
        self.assertRefused("No pool or network of that name", "networks.get(lan).abandon")
        self.assertRefused("not pending", "pools.get(data).abandon")

    def test_leases_and_warnings_are_those_of_all_members(self):
        first, name = self.cluster[0], self.cluster[0].name("far")
        first.create(name, "m3", start=True)
        leases = lambda on: [one["hostname"] for one in self.call(f"{on}networks.get({first.bridge}).leases")["leases"] or []]
        eventually(lambda: name in leases(""), "its lease")
        self.assertNotIn(name, leases("on(m2)."))
        for one in self.cluster:
            one.must("POST", "/internal/faults", {"kill": {"kind": "resources", "name": ""}})
        every = lambda: first.get("/1.0/warnings?recursion=1")
        eventually(lambda: len({one["location"] for one in every()}) == 3, "a warning of each member")
        paged, page = [], {"next": ""}
        while (page := self.call("warnings", {"after": page["next"], "limit": 1}))["next"]:
            paged += page["items"]
        self.assertCountEqual([one["uuid"] for one in paged + page["items"]], [one["uuid"] for one in every()])

    def test_a_member_is_removed_and_joins_again(self):
        gone = self.cluster[2]
        self.call("cluster.member(m3).remove")
        self.assertFalse(self.call("cluster.view", at=gone)["enabled"])
        self.assertRefused("not part of a cluster", "on(m3).server", at=gone)
        self.cluster.join(gone)
        self.cluster.await_voters()


if __name__ == "__main__":
    unittest.main()
