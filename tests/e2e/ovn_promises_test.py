"""The table of network_promises.py on an OVN network."""

import unittest

from network_promises import DROP, LISTEN_PORT, REJECT, Promises
from ovn_e2e import OvnTest


class Ovn(Promises, OvnTest):
    count = 1
    formed = False
    closed_port_action = DROP

    def create_network(self):
        """Without NAT, so that clients outside can also reach the instances directly."""
        config = self.project.network("net", "198.51.100.65/26", network="UPLINK", ipv4_nat="false", ipv6_address="2001:db8:100:1::1/64", ipv6_nat="false")
        self.outside.ip(f"route replace 198.51.100.0/25 via {config['volatile.network.ipv4.address']}",
                        f"route replace 2001:db8:100::/56 via {config['volatile.network.ipv6.address']}", "neighbor flush dev outside")

    def cells_of(self, promise, neighbor):
        """OVN does not translate its refusal of a datagram from outside, or a refusal by an egress rule."""
        def may_time_out(cell):
            by_egress = promise.holder == "network" and not promise.egress
            return cell.action == REJECT and cell.port == LISTEN_PORT and (by_egress if cell.client is neighbor else cell.protocol == "udp")
        return [cell._replace(may_time_out=may_time_out(cell)) for cell in super().cells_of(promise, neighbor)]

    def settle(self):
        self.ovn.settle()


if __name__ == "__main__":
    unittest.main()
