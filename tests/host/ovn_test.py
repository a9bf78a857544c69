"""OVN with the kernel's datapath and Geneve, and with VLANs as uplinks."""

import unittest

from real_host import RealHostTest


class OvnTest(RealHostTest):
    variant = "ovn"
    cpus = 1
    slow_clock = True  # three members on one emulated CPU would miss their heartbeats

    @classmethod
    def prepare(cls, daemon, work, payload):
        daemon.add_busybox()

    def setUp(self):
        super().setUp()
        self.host.run("modprobe -a openvswitch vport-geneve 8021q")

    def test_real_packets(self):
        self.run_inside("e2e/ovn_test.py", seconds=3600)

    def test_random_acls(self):
        self.run_inside("e2e/ovn_acl_test.py")

    def test_repairs_and_failover(self):
        self.run_inside("fault/ovn_faults_test.py", "SingleServerTest", "ClusterFaultsTest.test_the_gateway_fails_over")


if __name__ == "__main__":
    unittest.main(verbosity=2)
