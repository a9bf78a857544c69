"""Networks on a host with foreign firewalls and systemd-resolved, and with the tunnels and filters of Debian's kernel."""

import unittest

from real_host import RealHostTest


class NetworkTest(RealHostTest):
    variant = "firewalls"

    @classmethod
    def prepare(cls, daemon, work, payload):
        daemon.add_busybox()

    def test_beside_the_hosts_services(self):
        self.run_inside("host/network_cases.py")

    def test_tunnels_and_vlans(self):
        self.run_inside("e2e/network_bridge_test.py", "BridgeTest.test_a_gre_tunnel", "BridgeTest.test_an_external_vlan_interface")


if __name__ == "__main__":
    unittest.main(verbosity=2)
