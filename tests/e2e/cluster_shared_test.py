"""Moves and custom volumes on a shared dir pool."""

import os
import signal
import unittest

from cluster_e2e import ClusterTest
from shared_pool_cases import SharedPoolCases
from troupe_e2e import eventually


class OnSharedDirectory(SharedPoolCases, ClusterTest):
    @classmethod
    def furnish(cls):
        cls.cluster.add_shared_pool()
        cls.cluster[0].lxc("config", "set", "cluster.offline_threshold", "3")

    def identity(self, kind, name):
        found, = (self.first.home / "share").glob(f"*/{kind}*/{name}")
        return found.stat().st_ino

    def disk_identity(self, vm):
        return self.identity("virtual-machine", f"{vm}/root.img")

    def disk_file(self, vm):
        return next((self.first.home / "share").glob(f"*/virtual-machines/{vm}/root.img"))

    def write_disk(self, vm, content):
        with self.disk_file(vm).open("r+b") as disk:
            disk.write(content)

    def read_disk(self, vm):
        return self.disk_file(vm).read_bytes()

    def test_a_host_that_shuts_down_is_evacuated_until_it_returns(self):
        self.write("kept")
        self.first.must("PATCH", "/1.0", {"config": {"cluster.evacuate_on_shutdown": "true", "cluster.migration_address": self.first.ip}})
        self.first.stop(signal.SIGPWR)
        self.cluster.leader()
        self.assertEqual((self.read(), self.first in self.cluster.runners(self.name)), ("kept", False))
        self.first.start()
        eventually(lambda: self.cluster.runners(self.name) == {self.first} and self.second.members()[self.first.member]["status"] == "Online", "its return", 60)

    def test_a_stopped_daemon_keeps_its_lease_longer_than_a_killed_one(self):
        other = self.launch("other", self.third)
        self.second.must("PATCH", "/1.0", {"config": {"cluster.healing_threshold": "10"}})
        eventually(lambda: all((one.dir / "fence/until").is_symlink() for one in self.cluster), "the fences")
        init = self.first.get(f"/1.0/instances/{self.name}/state")["pid"]
        self.first.stop()
        until = os.readlink(self.third.dir / "fence/until")
        eventually(lambda: os.readlink(self.third.dir / "fence/until") != until, "a later renewal")
        self.third.kill()
        eventually(lambda: not self.cluster.runners(other), "the fence of the killed daemon")
        self.mend()
        self.assertEqual(self.first.get(f"/1.0/instances/{self.name}/state")["pid"], init)

    def await_empty(self):
        share = self.first.home / "share"
        eventually(lambda: not [path for kind in ("containers", "snapshots", "custom") for path in share.glob(f"*/{kind}/*")], "an empty pool")


if __name__ == "__main__":
    unittest.main()
