"""OVN with the kernel's datapath and Geneve, and with VLANs as uplinks."""

import unittest

from real_host import RealHostTest


class OvnTest(RealHostTest):
    variant = "ovn"

    @classmethod
    def prepare(cls, daemon, work, payload):
        daemon.add_busybox()

    def test_real_packets(self):
        self.host.run("modprobe -a openvswitch vport-geneve 8021q")
        self.run_inside("e2e/ovn_test.py", seconds=4800)


if __name__ == "__main__":
    unittest.main(verbosity=2)
