"""The trash, bound requests and the erasure of values, through other members than the resource's."""

import json
import signal
import unittest

from cluster_e2e import ClusterTest
from troupe_e2e import eventually


class ClusterTrash(ClusterTest):
    @classmethod
    def furnish(cls):
        cls.cluster.add_shared_pool()
        cls.cluster[0].lxc("config", "set", "cluster.offline_threshold", "3")

    def filled(self, word, pool):
        near = self.cluster[0]
        name = near.name(word)
        near.troupe("create", "busybox", name, "--target", "m3", "-s", pool)
        near.must("POST", f"/1.0/instances/{name}/snapshots", {"name": "one"})
        near.troupe("file", "push", "-", f"{name}/root/file", stdin="orders")
        return name

    def assert_intact(self, name):
        near = self.cluster[0]
        self.assertEqual(near.request("GET", f"/1.0/instances/{name}/files?path=/root/file"), (200, b"orders"))
        near.troupe("restore", name, "one")
        near.delete(name)

    def test_a_bound_deletion_and_its_restore_are_forwarded(self):
        first, second, _ = self.cluster
        name = self.filled("c", "default")
        digest = first.troupe("delete", name, "--trash", "--dry-run").stdout.split()[-1]
        self.assertIn("consequences have changed", second.troupe("delete", name, "--plan", digest, check=False).stderr)
        second.troupe("delete", name, "--trash", "--plan", digest)
        first.troupe("trash", "restore", name)
        first.troupe("delete", name, "--trash")
        entry, = second.get("/1.0/trash?recursion=1")
        self.assertIn("The trash on the member", first.troupe("cluster", "remove", "m3", check=False).stderr)
        second.troupe("bus", "call", f"trashEntry({entry['id']}).restore", "--wait")
        self.assert_intact(name)

    def test_a_value_is_erased_on_all_members(self):
        self.cluster[2].must("POST", "/1.0/profiles", {"name": "leak", "description": "marker-word"})

        def knowing():
            return sum("marker-word" in json.dumps(one.get("/1.0/events/history")) for one in self.cluster)
        eventually(lambda: knowing() == 3, "the event")
        self.cluster[1].troupe("erase-history", stdin="marker-word")
        self.assertEqual(knowing(), 0)

    def test_entries_on_a_shared_pool_outlive_their_member(self):
        near, _, lost = self.cluster
        shared, local = self.filled("s", "shared"), self.filled("l", "default")
        near.troupe("delete", shared, local, "--trash")
        lost.stop(signal.SIGKILL)
        eventually(lambda: near.members()["m3"]["status"] == "Offline", "its end")
        self.assertIn(f"default/{local} is lost", near.troupe("cluster", "remove", "m3", "--force", "--yes").stdout)
        eventually(lambda: near.troupe("trash", "restore", shared, check=False).returncode == 0, "the restore")
        self.assert_intact(shared)
        eventually(lambda: not near.get("/1.0/trash"), "the end of the local entry")


if __name__ == "__main__":
    unittest.main()
