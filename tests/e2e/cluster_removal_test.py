"""The forced removal of a member forgets nothing whose data the other members can reach."""

import unittest

from cluster_e2e import ClusterTest
from troupe_e2e import eventually


class LostMember(ClusterTest):
    count = 2

    @classmethod
    def furnish(cls):
        cls.cluster.add_shared_pool()
        cls.cluster[0].lxc("config", "set", "cluster.offline_threshold", "3")

    def volume(self, pool, name):
        self.cluster[1].must("POST", f"/1.0/storage-pools/{pool}/volumes/custom?target=m2", {"name": name})
        return {name: {"type": "disk", "pool": pool, "source": name, "path": f"/{name}"}}

    def test_instances_on_a_shared_pool_survive(self):
        m1, m2 = self.cluster
        mail, files = m1.name("mail"), m1.name("files")
        both = self.volume("shared", "both")
        for name, more in ((mail, self.volume("shared", "own")), (files, self.volume("default", "scratch"))):
            m2.create(name, "m2", start=True, profiles=["default", "shared"], devices=both | more)
            m2.exec(name, "sh", "-c", f"echo {name} | tee /note /both/{name} /{next(iter(more))}/note")
            m2.turn("stop", name, force=True)
        m2.create("local", "m2", devices=both)
        m2.create("damaged", "m2", profiles=["default", "shared"])
        m2.kill()
        eventually(lambda: m1.members()["m2"]["status"] == "Offline", "the loss of m2")
        removal = ("cluster", "remove", "--force", "--yes", "m2")

        m1.lxc("cluster", "set", "m1", "scheduler.instance=manual")
        self.refused(m1, *removal, saying="scheduler.instance")
        self.assertEqual(m1.locations(), dict.fromkeys((mail, files, "local", "damaged"), "m2"))
        m1.lxc("cluster", "set", "m1", "scheduler.instance=all")

        volume, = (m1.home / "share").glob("*/containers/damaged")
        volume.rename(m1.home / "damaged")
        self.refused(m1, *removal, saying='still has data on shared pools: instance "default/damaged".')
        m1.lxc("cluster", "set", "m2", "storage.lost_pools=shared")
        m1.lxc(*removal)
        self.assertEqual(m1.locations(), {mail: "m1", files: "m1"})
        self.assertEqual(m1.get(f"/1.0/instances/{files}")["devices"]["scratch"], {"type": "none"})
        for name in (mail, files):
            m1.turn("start", name)
            self.assertEqual(m1.exec(name, "cat", "/note", f"/both/{mail}", f"/both/{files}").stdout.split(), [name, mail, files])
        self.assertEqual(m1.exec(mail, "cat", "/own/note").stdout.strip(), mail)


if __name__ == "__main__":
    unittest.main()
