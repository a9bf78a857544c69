"""The table of network_promises.py on a bridge, on a bridge with a LAN port, and on a fan."""

import socket
import unittest

from cluster_e2e import Host
from network_e2e import Namespace, NetworkTest, Responder
from network_promises import ALL, ALLOW, DROP, NAMED, PORT, PROMISES, REJECT, Promise, Promises, rule
from ovn_e2e import WAIT_SECONDS
from troupe_e2e import eventually

GATEWAY, LAN = {4: "10.9.0.1", 6: "fd42:9::1"}, {4: "10.9.0.250", 6: "fd42:9::250"}


class Bridge(Promises, NetworkTest):
    settings = ()

    @classmethod
    def furnish(cls):
        super().furnish()
        cls.host.ip("address add 2001:db8::1/64 dev eth0 nodad", "route add ::/0 via 2001:db8::9")
        cls.outside.ip("address add 2001:db8::9/64 dev whole nodad",
                       *(f"route add {subnet} via {cls.daemon.ip}" for subnet in ("10.9.0.0/24", "198.51.100.0/24")),
                       *(f"route add {subnet} via 2001:db8::1" for subnet in ("fd42:9::/64", "2001:db8:100::/64")))

    def create_network(self):
        self.network("create", "net", f"ipv4.address={GATEWAY[4]}/24", "ipv4.nat=true", "ipv4.dhcp.ranges=10.9.0.2-10.9.0.99",
                     f"ipv6.address={GATEWAY[6]}/64", *self.settings)


class BridgeWithLan(Bridge):
    settings = ("bridge.external_interfaces=lan",)

    @classmethod
    def furnish(cls):
        super().furnish()
        host = Host("lan")
        cls.addClassCleanup(host.close)
        cls.lan = Namespace(host.holder.pid)
        cls.lan.ip(f"link add eth0 up type veth peer name lan netns {cls.daemon.host.holder.pid}")
        cls.lan.run("sysctl", "net.ipv6.conf.eth0.accept_ra=0")
        cls.lan.ip(f"address add {LAN[4]}/24 dev eth0", f"address add {LAN[6]}/64 dev eth0 nodad",
                   f"route add 0.0.0.0/0 via {GATEWAY[4]}", f"route add ::/0 via {GATEWAY[6]}")
        cls.enterClassContext(Responder(cls.lan, "lan", PORT))
        cls.enterClassContext(Responder(cls.host, "host", PORT))

    def setUp(self):
        super().setUp()
        self.lan.ip("neighbor flush dev eth0")  # the bridge is new

    def cells_of(self, promise, neighbor):
        """A machine on the LAN has an internal address, but no rules of its own."""
        inbound = promise.neighbor if promise.egress == ALL or promise.holder == "nic" else ALLOW
        outbound = promise.egress[-1]["action"] if promise.egress else REJECT if promise.holder else ALLOW
        return (super().cells_of(promise, neighbor) + self.target_cells(self.lan, LAN, inbound) + self.cells_to(GATEWAY, PORT, self.lan, LAN, ALLOW)
                + self.cells_to(LAN, PORT, self.target, self.addresses(self.target), outbound))

    def connect(self, client, server, address):
        """Both ends of a TCP connection."""
        with server.open_socket() as listening:
            listening.bind((address, 0))
            listening.listen()
            near = self.enterContext(client.open_socket())
            near.settimeout(WAIT_SECONDS)
            near.connect(listening.getsockname())
            far = self.enterContext(listening.accept()[0])
        far.settimeout(WAIT_SECONDS)
        return near, far

    def check_survival(self, connections, ingress, egress):
        """The end of a flow that the new rules deny shows that the daemon has examined the connections."""
        with self.outside.open_socket(socket.AF_INET, socket.SOCK_DGRAM) as denied:
            denied.settimeout(WAIT_SECONDS)
            denied.bind((NAMED[4], 0))
            denied.connect((self.target.address, PORT))
            denied.send(b"?")
            denied.recv(200)
            self.set_rules(ingress, egress)
            with self.assertRaises(ConnectionRefusedError):
                eventually(lambda: denied.send(b"?") and not denied.recv(200), "the end of the denied flow", WAIT_SECONDS)
        for near, far in connections:
            for sender, receiver in ((far, near), (near, far)):  # a packet of the client would create the flow again
                sender.send(b"!")
                self.assertEqual(receiver.recv(1), b"!")

    def set_rules(self, ingress, egress):
        self.daemon.must("PUT", "/1.0/network-acls/rules", {"ingress": ingress, "egress": egress})
        self.network("set", "net", "security.acls=rules")

    def test_connections_from_the_lan_survive_a_change_of_other_rules(self):
        ingress = [rule(ALLOW, source=LAN[4])]
        self.set_rules([*ingress, rule(ALLOW, source=NAMED[4])], [])
        self.check_survival([self.connect(self.lan, self.target, self.target.address), self.connect(self.lan, self.host, GATEWAY[4])], ingress, [])

    def test_connections_to_the_lan_survive_a_change_of_other_rules(self):
        self.set_rules([rule(ALLOW, source=NAMED[4])], ALL)
        self.check_survival([self.connect(self.target, self.lan, LAN[4])], [], ALL)

    def test_a_connection_from_the_lan_to_the_host_survives_the_first_acl(self):
        self.check_survival([self.connect(self.lan, self.host, GATEWAY[4])], [], [])


class Fan(Promises, NetworkTest):
    count = 2
    formed = True
    versions = (4,)
    protocols_of_stopped = ("tcp",)  # see docs/limits.md

    def create_network(self):
        self.network("create", "net", "bridge.mode=fan")

    def setUp(self):
        super().setUp()
        self.outside.ip(f"route replace 198.51.100.0/24 via {self.daemon.ip}", f"route replace {self.target.address} via {self.cluster[1].ip}")

    def test_a_client_on_a_member_that_does_not_listen(self):
        self.outside.run("sysctl", "net.ipv4.ip_forward=1")
        client = self.launch("client")
        self.enterContext(self.listeners())
        blocked = Promise("network", [*ALL, rule(DROP, source=client.address)], ALL, ALLOW, ALLOW, DROP)
        for promise in (PROMISES["no ACL"], PROMISES["only internal clients"], blocked):
            with self.subTest(ingress=promise.ingress):
                self.apply(promise)
                self.check(self.target_cells(client, self.addresses(client), promise.neighbor))


if __name__ == "__main__":
    unittest.main()
