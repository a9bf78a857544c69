"""A routed NIC whose parent loses its carrier, which makes the kernel drop the parent's proxy entries."""

import unittest

from network_e2e import Namespace, NetworkTest, Responder
from troupe_e2e import eventually

ADDRESSES = {"ipv4.address": "192.0.2.7", "ipv6.address": "2001:db8:30::7"}


class Carrier(NetworkTest):
    def test_a_routed_nic_is_reached_again(self):
        self.outside.ip(f"link add far up type veth peer name near netns {self.daemon.host.holder.pid}")
        self.host.ip("link set near up", "address add 192.0.2.1/24 dev near", "address add 2001:db8:30::1/64 dev near nodad")
        name = self.daemon.name("routed")
        self.daemon.create(name, start=True, devices={"eth0": {"type": "nic", "nictype": "routed", "name": "eth0", "parent": "near", **ADDRESSES}})
        self.addCleanup(self.daemon.delete, name)
        self.enterContext(Responder(Namespace(self.daemon.get(f"/1.0/instances/{name}/state")["pid"]), "routed", 80))
        for _ in range(3):
            self.outside.ip("link set far up", "address replace 192.0.2.9/24 dev far", "address replace 2001:db8:30::9/64 dev far nodad")
            for address in ADDRESSES.values():
                self.await_reply(self.outside, address, 80, "routed")
            self.outside.ip("link set far down")  # which also empties its neighbor cache
            eventually(lambda: self.host.links()["near"]["operstate"] != "UP", "the loss of the carrier")


if __name__ == "__main__":
    unittest.main()
