"""A cluster member whose pool is missing or full."""

import os
import signal
import unittest

from cluster_e2e import ClusterTest
from troupe_e2e import eventually


class PoolFaults(ClusterTest):
    count = 2

    def test_a_share_that_is_mounted_late(self):
        m1, m2 = self.cluster
        self.cluster.add_shared_pool()
        name = m1.name("c")
        m1.create(name, "m2", profiles=["default", "shared"])
        booted = m1.name("booted")
        m1.create(booted, "m2", start=True, profiles=["default", "shared"], config={"boot.host_shutdown_timeout": "0"})
        m2.stop(signal.SIGPWR)  # as at a shutdown of the host
        m2.host.run("umount", "--quiet", m2.dir / "storage-pools/shared", check=False)
        m2.host.run("mount", "-t", "tmpfs", "empty", m1.home / "share")
        m2.start()
        eventually(lambda: "Storage pool unavailable" in m1.lxc_out("warning", "list"), "the warning")
        write = lambda: m1.outcome("POST", f"/1.0/instances/{name}/files?path=/note", b"x")[1]
        self.assertEqual(write().count("is unavailable"), 1)
        self.assertEqual(m1.status(booted), "Stopped")
        m2.host.run("umount", m1.home / "share")
        eventually(lambda: write() == "", "the pool, although failed requests keep coming")
        eventually(lambda: m1.status(booted) == "Running", "the start of the instance that was running")
        m1.delete(booted)
        m1.delete(name)

    def test_a_move_to_a_full_member_names_the_cause(self):
        m1, m2 = self.cluster
        (m2.home / "small").mkdir()
        m2.host.run("mount", "-t", "tmpfs", "-o", "size=4M", "small", m2.home / "small")
        m1.lxc("storage", "create", "small", "dir", f"source={m2.home}/small", "--target", "m2")
        m1.lxc("storage", "create", "small", "dir")
        m1.lxc("init", "--empty", "big", "--storage", "small", "--target", "m1")
        m1.must("POST", "/1.0/instances/big/files?path=/big", os.urandom(20 << 20))
        self.refused(m1, "move", "big", "--target", "m2", saying="No space left on device")
        self.assertEqual(m1.locations()["big"], "m1")
        m1.delete("big")


if __name__ == "__main__":
    unittest.main()
