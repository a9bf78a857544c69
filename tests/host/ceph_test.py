"""Runs the tests of the drivers ceph and cephfs in an emulated host, whose kernel has RBD and CephFS."""

import unittest

from real_host import RealHostTest


class KernelRbd(RealHostTest):
    cpus = 1
    variant = "shared-storage"
    slow_clock = True  # LXD gives `rbd` ten seconds, and Ceph's periodic work would take most of a slow CPU

    @classmethod
    def prepare(cls, daemon, work, payload):
        daemon.add_busybox()

    def test_volumes(self):
        self.run_inside("e2e/ceph_test.py", "Conformance", "Quotas")

    def test_images(self):
        self.run_inside("e2e/ceph_test.py", "Images")

    def test_pools(self):
        self.run_inside("e2e/ceph_test.py", "Pools")

    def test_a_cluster(self):
        self.run_inside("e2e/ceph_cluster_test.py")

    def test_transfers(self):
        self.run_inside("e2e/ceph_transfer_test.py", "WithLxd")

    def test_cephfs_and_disk_sources(self):
        self.run_inside("e2e/cephfs_test.py")

    def test_cephfs_in_a_cluster(self):
        self.run_inside("e2e/cephfs_cluster_test.py")


if __name__ == "__main__":
    unittest.main(verbosity=2)
