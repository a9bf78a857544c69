"""Moves and custom volumes on a shared dir pool."""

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

    def await_empty(self):
        share = self.first.home / "share"
        eventually(lambda: not [path for kind in ("containers", "snapshots", "custom") for path in share.glob(f"*/{kind}/*")], "an empty pool")


if __name__ == "__main__":
    unittest.main()
