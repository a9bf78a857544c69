"""Debian on OVN networks: systemd-networkd configures itself from OVN's DHCP replies and router advertisements."""

import json
import unittest

from kept_images import DEBIAN, take_debian
from network_e2e import Responder
from ovn_e2e import GATEWAY, GATEWAY6, WAIT_SECONDS, OvnTest
from troupe_e2e import eventually

DEBIAN_IMAGE = {"type": "image", "alias": DEBIAN}


class DebianTest(OvnTest):
    @classmethod
    def furnish(cls):
        super().furnish()
        take_debian(cls.daemon)
        cls.enterClassContext(Responder(cls.outside, "outside", 80))

    def check_guests(self, nic, **config):
        """Returns the first of two guests, which has these NIC options."""
        tenant = self.tenant()
        config = tenant.network("net", ipv6_address="fd00:1::1/64", ipv6_nat="true", dns_domain="example", **config)
        a, b = tenant.launch("a", "net", "m1", nic, source=DEBIAN_IMAGE), tenant.launch("b", "net", "m2", source=DEBIAN_IMAGE)
        self.enterContext(Responder(b, "b", 80))
        self.assertEqual(tenant.leases("net"), {address: one.name for one in (a, b) for address in (one.address, one.address6)})
        self.await_reply(a, b.address, 80, f"b 80 {a.address}")
        self.await_reply(a, b.address6, 80, f"b 80 {a.address6}")
        self.await_reply(a, GATEWAY, 80, f"outside 80 {config['volatile.network.ipv4.address']}")
        self.await_reply(a, GATEWAY6, 80, f"outside 80 {config['volatile.network.ipv6.address']}")
        self.assertEqual(json.loads(a.run("ip", "-json", "link", "show", "eth0").stdout)[0]["mtu"], 1442)
        eventually(lambda: b.address in tenant.troupe("exec", a.name, "getent", "ahostsv4", b.name, check=False).stdout, "the neighbor's short name", WAIT_SECONDS)
        return a

    def test_dhcp_and_slaac(self):
        self.assertIn("ff:fe", self.check_guests({}).address6)

    def test_stateful_dhcpv6_and_l3only(self):
        guest = self.check_guests({"ipv6.address": "fd00:1::7"}, ipv6_dhcp_stateful="true", ipv4_l3only="true", ipv6_l3only="true")
        addresses = {one["local"]: one["prefixlen"] for one in guest.links()["eth0"]["addr_info"] if one["scope"] == "global"}
        self.assertEqual(addresses, {"10.1.0.2": 32, "fd00:1::7": 128})


if __name__ == "__main__":
    unittest.main()
