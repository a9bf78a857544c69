"""OVN networks on three members, with real packets: addresses, NAT, routes, isolation, listeners, peers, zones and BGP."""

import json
import shutil
import socket
import struct
import time
import unittest

import devices_test
from network_e2e import OUTSIDE, SILENCE_SECONDS, Guest, Responder
from network_peers import ASN, PEER_ASN, PEER_SETTINGS, ZONE_PORT, bgp_peer, resolve, secondary_server
from oci_registry import SERVE, import_application
from ovn_e2e import GATEWAY, GATEWAY6, WAIT_SECONDS, OvnTest
from ovn_servers import IN_KERNEL
from troupe_e2e import eventually, require

PUBLIC = {"restricted_networks_subnets": "UPLINK:198.51.100.0/25,UPLINK:2001:db8:100::/56"}
OUTER, OUTER6 = "volatile.network.ipv4.address", "volatile.network.ipv6.address"


def answers_dhcpv6(guest):
    """Whether an Information-request (RFC 8415, 18.2.6) gets a Reply."""
    link = guest.links()["eth0"]
    client_id = struct.pack("!HHHH", 1, 10, 3, 1) + bytes.fromhex(link["address"].replace(":", ""))
    with guest.open_socket(socket.AF_INET6, socket.SOCK_DGRAM) as client:
        client.bind(("::", 546))
        client.settimeout(2 * SILENCE_SECONDS)
        client.sendto(b"\x0babc" + client_id, ("ff02::1:2", 547, 0, link["ifindex"]))
        try:
            return client.recv(1500).startswith(b"\x07abc")
        except TimeoutError:
            return False


class NetworksTest(OvnTest):
    @classmethod
    def furnish(cls):
        super().furnish()
        cls.enterClassContext(Responder(cls.outside, "outside", 80))

    def serve(self, guest, name, *ports):
        return self.enterContext(Responder(guest, name, *(ports or [80])))

    def test_an_application_has_its_address_and_names_when_it_starts(self):
        tenant = self.tenant()
        tenant.network("net")
        peer = tenant.launch("peer", "net", "m1")
        import_application(tenant.daemon, "app", script=f"ping -4 -c1 -W9 {peer.name}; echo MTU $(cat /sys/class/net/eth0/mtu); {SERVE}")
        body = tenant.instance("app", "net", start=True, source={"type": "image", "alias": "app"})
        tenant.must("POST", "/1.0/instances?target=m2", body)
        output = eventually(lambda: "MTU 1442" in (text := tenant.troupe("logs", body["name"]).stdout) and text, "its output")
        self.assertIn(f"bytes from {peer.address}", output)

    def test_instances_on_three_members_reach_each_other_and_the_outside(self):
        tenant = self.tenant()
        config = tenant.network("net", ipv6_address="fd00:1::1/64", ipv6_nat="true", dns_domain="example", dns_search="example,other.example")
        self.assertEqual((config["network"], config["bridge.mtu"], config[OUTER]), ("UPLINK", "1442", "203.0.113.100"))
        a, b, c = (tenant.launch(word, "net", member) for word, member in zip("abc", ("m1", "m2", "m3"), strict=True))
        self.assertEqual([one.address for one in (a, b, c)], ["10.1.0.2", "10.1.0.3", "10.1.0.4"])
        self.serve(c, "c")
        for guest in (a, b):
            self.await_reply(guest, c.address, 80, f"c 80 {guest.address}")
            self.await_reply(guest, c.address6, 80, f"c 80 {guest.address6}", kind=socket.SOCK_DGRAM)
        for guest in (a, b, c):
            self.await_reply(guest, GATEWAY, 80, f"outside 80 {config[OUTER]}")
            self.await_reply(guest, GATEWAY6, 80, f"outside 80 {config[OUTER6]}")
        a.run("busybox", "ping", "-c1", "-W9", "-s1414", c.address)
        self.assertEqual(a.links()["eth0"]["mtu"], 1442)
        self.assertEqual(tenant.troupe("exec", a.name, "cat", "/etc/resolv.conf").stdout.split()[-1], GATEWAY)
        for name, kind, answer in ((f"{c.name}.example", "A", c.address), (f"{c.name}.example", "AAAA", c.address6), ("4.0.1.10.in-addr.arpa", "PTR", f"{c.name}.example.")):
            self.assertEqual(a.run("drill", "-Q", name, f"@{GATEWAY}", kind).stdout.split(), [answer])
        self.assertEqual(tenant.leases("net"), {address: one.name for one in (a, b, c) for address in (one.address, one.address6)})
        self.assertIn(tenant.get("/1.0/networks/net/state")["ovn"]["chassis"], self.chassis)

        b.turn("stop")
        tenant.must("POST", b.url, {"name": (renamed := self.daemon.name("renamed"))})
        self.assertEqual((tenant.launch("d", "net", "m2").address, tenant.leases("net")["10.1.0.3"]), ("10.1.0.5", renamed))
        tenant.must("PATCH", "/1.0/networks/net", {"config": {"ipv4.address": "10.2.0.1/24"}})
        a.turn("restart")
        self.assertTrue(a.address.startswith("10.2.0."))
        self.await_reply(a, GATEWAY, 80, f"outside 80 {config[OUTER]}")

    def test_a_gateway_that_is_replaced_silently_is_reached_after_five_minutes(self):
        tenant = self.tenant()
        config = tenant.network("net", ipv6_address="fd00:1::1/64", ipv6_nat="true")
        guest = tenant.launch("a", "net", "m1")
        gateways = {GATEWAY: config[OUTER], GATEWAY6: config[OUTER6]}
        for gateway, outer in gateways.items():
            self.await_reply(guest, gateway, 80, f"outside 80 {outer}")

        self.addCleanup(self.outside.ip, f"link set outside address {self.outside.links()['outside']['address']}")
        self.outside.ip("link set outside address 02:00:00:00:00:01")
        self.assert_unreachable(guest, GATEWAY, 80)
        for row in self.ovn.sbctl("--bare", "--columns=_uuid", "list", "MAC_Binding").split():
            self.ovn.sbctl("set", "MAC_Binding", row, f"timestamp={int(time.time() - 301) * 1000}")
        self.ovn.stop("northd")  # it has set its timer by the former timestamps
        self.ovn.start("northd")
        for gateway, outer in gateways.items():
            self.await_reply(guest, gateway, 80, f"outside 80 {outer}")

    def test_two_tenants_with_one_subnet_see_nothing_of_each_other(self):
        guests = []
        for tenant in (self.tenant(), self.tenant()):
            outer = tenant.network("net")[OUTER]
            guests.append([tenant.launch(word, "net", member) for word, member in (("a", "m1"), ("b", "m2"))])
            self.serve(guests[-1][1], tenant.name)
        seen = [self.capture(guest) for guest in guests[0]]
        for _ in range(2):  # the second time with all flows in place
            self.await_reply(guests[1][0], "10.1.0.3", 80, f"{tenant.name} 80 10.1.0.2")
            self.await_reply(guests[1][0], GATEWAY, 80, f"outside 80 {outer}")
            guests[1][0].run("busybox", "arping", "-c1", "-w1", "-I", "eth0", "10.1.0.99", check=False)
        self.await_reply(guests[0][0], "10.1.0.3", 80, f"{guests[0][0].tenant.name} 80 10.1.0.2")
        theirs = {guest.links()["eth0"]["address"] for guest in guests[1]} | {tenant.get("/1.0/networks/net/state")["hwaddr"]}
        for frames, peer in zip(seen, reversed(guests[0]), strict=True):
            senders = frames()
            self.assertEqual((peer.links()["eth0"]["address"] in senders, senders & theirs), (True, set()))

    def test_a_guest_can_use_only_its_own_addresses(self):
        tenant = self.tenant(**PUBLIC)
        tenant.network("net")
        a, b = tenant.launch("a", "net", "m1"), tenant.launch("b", "net", "m2")
        self.serve(b, "b")
        self.await_reply(a, b.address, 80, "b")
        self.assert_unreachable(a, self.daemon.ip, 8443)
        a.ip("address add 10.1.0.77/24 dev eth0", f"route add {b.address} dev eth0 src 10.1.0.77")
        self.assert_unreachable(a, b.address, 80)
        a.ip("address add 10.9.0.1/32 dev eth0", f"route replace {b.address} dev eth0 src 10.9.0.1", "route replace default via 10.1.0.1 src 10.9.0.1")
        self.assert_unreachable(a, b.address, 80)
        a.set_nic(ipv4_routes="10.9.0.0/24")
        self.await_reply(a, b.address, 80, "b 80 10.9.0.1")
        self.await_reply(a, GATEWAY, 80, "outside 80 203.0.113.100")

        # Without NAT, an internal route must not let it send from the addresses of other tenants.
        tenant.network("public", "198.51.100.1/28", ipv4_nat="false")
        c = tenant.launch("c", "public", "m3", {"ipv4.routes": "198.51.100.200/32"})
        with self.outside.open_socket(socket.AF_INET, socket.SOCK_DGRAM) as sink:
            sink.bind((GATEWAY, 9))
            sink.settimeout(WAIT_SECONDS)
            self.await_reply(c, GATEWAY, 80, f"outside 80 {c.address}")
            c.ip("address add 198.51.100.200/32 dev eth0")
            for source in ("198.51.100.200", c.address):
                with c.open_socket(socket.AF_INET, socket.SOCK_DGRAM) as sender:
                    sender.bind((source, 0))
                    sender.sendto(b"?", (GATEWAY, 9))
            self.assertEqual(sink.recvfrom(9)[1][0], c.address)

    def test_routed_subnets_and_external_routes(self):
        tenant = self.tenant(**PUBLIC)
        tenant.network("public", "198.51.100.1/28", ipv4_nat="false", ipv6_address="2001:db8:100:1::1/64")
        tenant.network("net")
        a = tenant.launch("a", "public", "m2")
        b = tenant.launch("b", "net", "m3", {"ipv4.routes.external": "198.51.100.32/30"})
        b.ip("address add 198.51.100.33/32 dev eth0")
        self.serve(a, "a")
        self.serve(b, "b")
        self.await_reply(self.outside, a.address, 80, f"a 80 {GATEWAY}")
        self.await_reply(self.outside, a.address6, 80, f"a 80 {GATEWAY6}")
        self.await_reply(a, GATEWAY, 80, f"outside 80 {a.address}")
        self.await_reply(self.outside, "198.51.100.33", 80, f"b 80 {GATEWAY}")
        b.set_nic(ipv4_routes_external="")
        self.assert_unreachable(self.outside, "198.51.100.33", 80)

    def test_the_options_of_a_nic(self):
        tenant = self.tenant(restricted_devices_nic="allow", **PUBLIC)
        tenant.network("net", ipv6_address="fd00:1::1/64", ipv6_nat="true", ipv6_dhcp_stateful="true")
        a = tenant.launch("a", "net", "m2", {"host_name": "chosen", "hwaddr": "02:00:00:00:00:07", "acceleration": "none", "ipv6.address": "fd00:1::7",
                                             "ipv6.routes": "fd00:9::/64", "ipv6.routes.external": "2001:db8:100:2::/126"})
        self.assertIn("chosen", self.chassis["m2"].own_rows())
        self.assertEqual(a.links()["eth0"]["address"], "02:00:00:00:00:07")
        self.assertEqual(tenant.leases("net")["fd00:1::7"], a.name)
        b = tenant.launch("b", "net", "m3", {"ipv6.address": "fd00:1::8"})
        for guest, addresses in ((a, ("fd00:1::7/64", "fd00:9::1/128", "2001:db8:100:2::1/128")), (b, ("fd00:1::8/64",))):  # busybox has no DHCPv6 client
            guest.ip(*(f"address add {address} dev eth0 nodad" for address in addresses), "route add default via fd00:1::1 metric 1")
        self.serve(a, "a")
        for client, address in ((b, "fd00:1::7"), (b, "fd00:9::1")):
            self.await_reply(client, address, 80, "a 80 fd00:1::8")
        self.await_reply(self.outside, "2001:db8:100:2::1", 80, f"a 80 {GATEWAY6}")

        tenant.must("POST", "/1.0/network-acls", {"name": "empty"})
        a.set_nic(security_acls="empty", security_acls_default_ingress_logged="true", security_acls_default_egress_logged="true")
        events = self.events(tenant)
        self.ovn.settle()
        for client, server, direction in ((b, a, "ingress"), (a, b, "egress")):
            self.await_reply(client, server.address, 81, "rejected")
            while (hit := self.next_event(events, "network-acl-hit")["context"])["src"] != client.address:
                pass
            self.assertEqual((hit["direction"], hit["action"]), (direction, "reject"))

        nic = tenant.get(b.url)["devices"]["eth0"]
        invalid = [(option, value) for kind, option in devices_test.rows_that_work() if kind == "nic-ovn" for value in ("a\nb", "a\x01b", "a\0b")]
        for option, value in [*invalid, ("acceleration", "sriov"), ("nictype", "bridged")]:
            self.assertTrue(tenant.error("PATCH", b.url, {"devices": {"eth0": nic | {option: value}}}), (option, value))

    def test_a_routed_uplink_with_a_nat_address(self):
        self.configure_uplink(ovn__ingress_mode="routed")
        tenant = self.tenant(**PUBLIC)
        config = tenant.network("net", ipv4_nat_address="198.51.100.70", ipv6_address="fd00:1::1/64", ipv6_nat="true", ipv6_nat_address="2001:db8:100:3::70")
        self.outside.ip(f"route add 198.51.100.64/26 via {config[OUTER]}", f"route add 2001:db8:100:3::/64 via {config[OUTER6]}")
        self.addCleanup(self.outside.ip, "route del 198.51.100.64/26", "route del 2001:db8:100:3::/64")
        guest = tenant.launch("a", "net", "m2")
        self.await_reply(guest, GATEWAY, 80, "outside 80 198.51.100.70")
        self.await_reply(guest, GATEWAY6, 80, "outside 80 2001:db8:100:3::70")

    def test_dhcp_settings_and_the_routers_mac_address(self):
        self.configure_uplink(dns__nameservers="203.0.113.53")
        tenant = self.tenant()
        tenant.network("net", ipv4_dhcp_ranges="10.1.0.50-10.1.0.60", bridge_hwaddr="02:00:00:00:00:99", bridge_mtu="1400")
        guest = tenant.launch("a", "net", "m2")
        self.await_reply(guest, GATEWAY, 80, "outside")
        self.assertEqual((guest.address, guest.links()["eth0"]["mtu"]), ("10.1.0.50", 1400))
        self.assertIn("02:00:00:00:00:99", guest.run("ip", "neighbor", "show", "10.1.0.1").stdout)
        self.assertEqual(tenant.troupe("exec", guest.name, "cat", "/etc/resolv.conf").stdout.split()[-1], "203.0.113.53")

        tenant.must("PATCH", "/1.0/networks/net", {"config": {"ipv4.dhcp": "false"}})
        self.ovn.settle()
        self.assertIn("no lease", guest.run("busybox", "udhcpc", "-i", "eth0", "-n", "-q", "-t1", "-T1", "-s", "/bin/true", check=False).stderr)

    def test_without_dhcpv6_a_guest_has_its_slaac_address(self):
        tenant = self.tenant()
        config = tenant.network("net", ipv6_address="fd00:1::1/64", ipv6_nat="true")
        guest = tenant.launch("a", "net", "m2")
        self.await_reply(guest, GATEWAY6, 80, f"outside 80 {config[OUTER6]}")
        eventually(lambda: answers_dhcpv6(guest), "a DHCPv6 reply", WAIT_SECONDS)

        tenant.must("PATCH", "/1.0/networks/net", {"config": {"ipv6.dhcp": "false"}})
        guest.turn("restart")
        self.assertEqual(tenant.leases("net")[guest.address6], guest.name)
        self.await_reply(guest, GATEWAY6, 80, f"outside 80 {config[OUTER6]}")
        self.ovn.settle()
        self.assertFalse(answers_dhcpv6(guest))

    def test_anycast_addresses(self):
        self.configure_uplink(ovn__ingress_mode="routed")
        one, other = self.tenant(**PUBLIC), self.tenant(**PUBLIC)
        network = {"name": "net", "type": "ovn", "config": {"ipv4.address": "198.51.100.1/28", "ipv4.nat": "false", "ipv6.address": "none"}}
        one.must("POST", "/1.0/networks", network)
        self.assertIn("in use", other.error("POST", "/1.0/networks", network))
        self.configure_uplink(ipv4__routes__anycast="true")
        other.must("POST", "/1.0/networks", network)
        forward = "/1.0/networks/net/forwards", {"listen_address": "198.51.100.99"}
        one.must("POST", *forward)
        self.assertIn("in use", other.error("POST", *forward))

    def test_l3only_and_nested_nics(self):
        tenant = self.tenant()
        tenant.network("net", ipv4_l3only="true")
        tenant.network("inner", "10.5.0.1/24", network="none")
        a, b, c = tenant.launch("a", "net", "m1"), tenant.launch("b", "net", "m2"), tenant.launch("c", "inner", "m3")
        self.assertEqual([one["prefixlen"] for one in a.links()["eth0"]["addr_info"] if one["family"] == "inet"], [32])
        a.ip("route replace default via 10.1.0.1 dev eth0 onlink")
        b.ip("route replace default via 10.1.0.1 dev eth0 onlink")
        self.serve(b, "b")
        self.await_reply(a, b.address, 80, f"b 80 {a.address}")

        nested = {"type": "nic", "network": "inner", "nested": "eth0", "vlan": "7", "ipv4.address": "10.5.0.50", "hwaddr": "02:00:00:00:00:50"}
        self.assertIn("must name an OVN NIC", tenant.error("PATCH", a.url, {"devices": {"pod": nested | {"nested": "eth9"}}}))
        tenant.must("PATCH", a.url, {"devices": {"pod": nested}})
        self.assertEqual(set(a.links()), {"lo", "eth0"})
        frames = self.capture(c)
        with a.open_socket(socket.AF_PACKET, socket.SOCK_RAW) as sender:  # as its VLAN interface would send it
            own = bytes.fromhex("020000000050")
            arp = bytes.fromhex("0001080006040001") + own + socket.inet_aton("10.5.0.50") + bytes(6) + socket.inet_aton("10.5.0.99")
            frame = b"\xff" * 6 + own + bytes.fromhex("810000070806") + arp
            eventually(lambda: sender.sendto(frame, ("eth0", 0)) and nested["hwaddr"] in frames(), "the frame of the nested NIC", WAIT_SECONDS)

    def test_a_managed_bridge_as_the_uplink(self):
        bridge, subnet = self.daemon.bridge, self.daemon.subnet
        ranges = {"ipv4.ovn.ranges": f"{subnet}.200-{subnet}.210"}
        self.assertIn("ipv4.dhcp.ranges", self.daemon.outcome("PATCH", f"/1.0/networks/{bridge}", {"config": ranges})[1])
        self.daemon.must("PATCH", f"/1.0/networks/{bridge}", {"config": ranges | {"ipv4.dhcp.ranges": f"{subnet}.2-{subnet}.99"}})
        tenant = self.tenant(restricted_networks_uplinks=bridge)
        self.assertEqual(tenant.network("net")[OUTER], f"{subnet}.200")
        leases = self.daemon.get(f"/1.0/networks/{bridge}/leases")
        self.assertEqual({(one["hostname"], one["address"]) for one in leases if one["type"] == "uplink"}, {(f"{tenant.name}-net.uplink", f"{subnet}.200")})
        guest = tenant.launch("a", "net", "m2")
        gateway = self.cluster[2]
        self.daemon.lxc("cluster", "role", "add", gateway.member, "ovn-chassis")
        self.addCleanup(self.daemon.lxc, "cluster", "role", "remove", gateway.member, "ovn-chassis")
        self.await_reply(guest, OUTSIDE, 80, f"outside 80 {gateway.ip}")
        with Guest(self.daemon, "beside", target=gateway.member) as beside:
            self.assertEqual(guest.run("drill", "-Q", f"{beside.name}.lxd", f"@{subnet}.1").stdout.split(), [beside.address])
        veth = next(name for name in gateway.host.run("ls", f"/sys/class/net/{bridge}/brif").stdout.split() if name.startswith("trovn"))
        gateway.host.ip(f"link del {veth}")
        self.await_reply(guest, OUTSIDE, 80, "outside 80")
        self.assertIn("in use", self.daemon.outcome("DELETE", f"/1.0/networks/{bridge}")[1])

    def test_bridges_and_vlans_of_the_host_as_uplinks(self):
        """Each member has another kind of parent. Only a full kernel has VLANs."""
        for number, member in enumerate(self.cluster, 1):
            self.cluster.switch.ip(f"link add second{number} type veth peer name second netns {member.host.holder.pid}", f"link set second{number} master outside up")
            self.cluster.switch.run("ethtool", "-K", f"second{number}", "tx", "off")
        self.cluster[0].host.ip("link add up0 up type bridge" + " vlan_filtering 1" * IN_KERNEL, "link set second master up0 up")
        self.cluster[1].host.ip("link set second up")
        self.chassis["m2"].vsctl("add-br", "up0", "--", "set", "bridge", "up0", f"datapath_type={'system' if IN_KERNEL else 'netdev'}", "--", "add-port", "up0", "second")
        self.cluster[2].host.ip("link set second name up0")
        gateway, config = GATEWAY, {"ipv4.gateway": f"{GATEWAY}/24", "ipv4.ovn.ranges": "203.0.113.9-203.0.113.9"}
        if IN_KERNEL:
            gateway, config = "192.0.2.1", {"vlan": "7", "ipv4.gateway": "192.0.2.1/24", "ipv4.ovn.ranges": "192.0.2.9-192.0.2.9"}
            self.outside.ip("link add link outside name outside.7 up type vlan id 7", f"address add {gateway}/24 dev outside.7")
            self.cluster[0].host.run("bridge", "vlan", "add", "vid", "7", "dev", "second")
        sysctls = ("sysctl", "net.ipv6.conf.up0.disable_ipv6", "net.ipv4.conf.up0.arp_ignore", "net.ipv4.conf.up0.rp_filter")
        before = self.cluster[2].host.run(*sysctls).stdout
        self.add_uplink("mixed", "up0", config)
        tenant = self.tenant(restricted_networks_uplinks="mixed")
        outer = tenant.network("net")[OUTER]
        self.assertIn("no free address", tenant.error("POST", "/1.0/networks", {"name": "other", "type": "ovn"}))
        guest = tenant.launch("a", "net", "m1")
        for member in self.chassis:
            self.daemon.lxc("cluster", "role", "add", member, "ovn-chassis")
            eventually(lambda member=member: tenant.get("/1.0/networks/net/state")["ovn"]["chassis"] == member, f"the gateway on {member}", WAIT_SECONDS)
            self.await_reply(guest, gateway, 80, f"outside 80 {outer}")
            self.daemon.lxc("cluster", "role", "remove", member, "ovn-chassis")
        self.assertEqual(self.cluster[2].host.run(*sysctls).stdout == before, IN_KERNEL)  # there, the VLAN is the port
        tenant.delete_instances()
        tenant.must("DELETE", "/1.0/networks/net")
        eventually(lambda: self.cluster[2].host.run(*sysctls).stdout == before, "the interface's own settings", WAIT_SECONDS)

    def test_forwards(self):
        tenant = self.tenant(**PUBLIC)
        tenant.network("net", ipv6_address="fd00:1::1/64", ipv6_nat="true")
        a, b = tenant.launch("a", "net", "m1"), tenant.launch("b", "net", "m2")
        self.serve(a, "a", 22)
        self.serve(b, "b", 80, 81, 82)
        ports = [{"protocol": protocol, "listen_port": "8000-8002", "target_address": b.address, "target_port": "80-82"} for protocol in ("tcp", "udp")]
        forwards = "/1.0/networks/net/forwards"
        tenant.must("POST", forwards, {"listen_address": "198.51.100.9", "config": {"target_address": a.address}, "ports": ports})
        tenant.must("POST", forwards, {"listen_address": "10.1.0.200", "ports": ports})
        tenant.must("POST", forwards, {"listen_address": "2001:db8:100::9", "config": {"target_address": b.address6}})
        for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
            self.await_reply(self.outside, "198.51.100.9", 8001, f"b 81 {GATEWAY}", kind=kind)
            self.await_reply(self.outside, "198.51.100.9", 22, f"a 22 {GATEWAY}", kind=kind)
        self.await_reply(self.outside, "2001:db8:100::9", 80, f"b 80 {GATEWAY6}")
        tenant.must("POST", forwards, {"listen_address": "198.51.100.11", "ports": ports})
        for client, external in ((a, "198.51.100.9"), (b, "198.51.100.11")):  # b is the target itself; see docs/how-to/ovn.md
            for address in (external, "10.1.0.200"):
                self.await_reply(client, address, 8002, "b 82")
        tenant.must("DELETE", f"{forwards}/198.51.100.11")
        many = [{"protocol": "tcp", "listen_port": "1-5000", "target_address": b.address}]
        self.assertIn("at most 4096 ports", tenant.error("POST", forwards, {"listen_address": "198.51.100.10", "ports": many}))
        self.assertIn("a NIC", tenant.error("POST", forwards, {"listen_address": a.address}))
        tenant.must("DELETE", f"{forwards}/198.51.100.9")
        self.assert_unreachable(self.outside, "198.51.100.9", 8001)
        tenant.must("POST", forwards, {"listen_address": "0.0.0.0", "config": {"target_address": a.address}})
        chosen = next(one["listen_address"] for one in tenant.get(f"{forwards}?recursion=1") if one["listen_address"].startswith("198.51.100."))
        self.await_reply(self.outside, chosen, 22, "a 22")

    def test_a_load_balancer_leaves_out_dead_backends(self):
        tenant = self.tenant(**PUBLIC)
        tenant.network("net", ipv6_address="fd00:1::1/64", ipv6_nat="true")
        guests = {word: tenant.launch(word, "net", member) for word, member in (("a", "m2"), ("b", "m3"))}
        self.serve(guests["a"], "a")
        second = Responder(guests["b"], "b", 80)
        events = self.events(tenant)
        addresses = {"198.51.100.20": lambda guest: guest.address, "2001:db8:100::20": lambda guest: guest.address6}
        for listen, address_of in addresses.items():
            tenant.must("POST", "/1.0/networks/net/load-balancers", {
                "listen_address": listen, "backends": [{"name": name, "target_address": address_of(guest)} for name, guest in guests.items()],
                "config": {"healthcheck": "true", "healthcheck.interval": "1", "healthcheck.timeout": "1", "healthcheck.failure_count": "2", "healthcheck.success_count": "1"},
                "ports": [{"protocol": "tcp", "listen_port": "80", "target_backend": list(guests)}]})

        def await_health(**wanted):
            for listen in addresses:
                url = f"/1.0/networks/net/load-balancers/{listen}/state"
                eventually(lambda url=url: {name: one["ports"][0]["status"] for name, one in tenant.get(url)["backend_health"].items()} == wanted, f"{wanted} at {listen}", WAIT_SECONDS)

        with second:
            await_health(a="online", b="online")
            for listen in addresses:
                for name in guests:
                    self.await_reply(self.outside, listen, 80, name)
        self.assertEqual(self.next_event(events, "network-load-balancer-backend-offline")["context"]["backend"], "b")
        await_health(a="online", b="offline")
        self.ovn.settle()
        self.assertEqual({self.outside.ask(listen, 80)[0] for listen in addresses for _ in range(20)}, {"a"})
        guests["a"].turn("stop")
        await_health(a="offline", b="offline")

    def test_peers(self):
        one, other = self.tenant(), self.tenant()
        one.network("net", ipv6_address="fd00:1::1/64", ipv6_nat="true")
        other.network("same")
        other.network("net", "10.2.0.1/24", ipv6_address="fd00:2::1/64", ipv6_nat="true")
        a, b = one.launch("a", "net", "m1"), other.launch("b", "net", "m2", {"ipv4.routes": "10.9.0.0/24"})
        b.ip("address add 10.9.0.1/32 dev eth0")
        self.serve(a, "a")
        self.serve(b, "b")
        for name in ("net", "same"):
            one.must("POST", "/1.0/networks/net/peers", {"name": name, "target_project": other.name, "target_network": name})
        self.assertEqual(one.get("/1.0/networks/net/peers/net")["status"], "Pending")
        self.assert_unreachable(a, b.address, 80)
        back = {"name": "back", "target_project": one.name, "target_network": "net"}
        self.assertIn("overlaps", other.error("POST", "/1.0/networks/same/peers", back))
        other.must("POST", "/1.0/networks/net/peers", back)
        self.assertEqual(one.get("/1.0/networks/net/peers/net")["status"], "Created")
        for address, source in ((b.address, a.address), ("10.9.0.1", a.address), (b.address6, a.address6)):
            self.await_reply(a, address, 80, f"b 80 {source}")

        one.must("POST", "/1.0/network-acls", {"name": "friends", "ingress": [{"action": "allow", "source": "@net/net", "protocol": "tcp"}]})
        a.set_nic(security_acls="friends")
        self.await_reply(b, a.address, 80, "rejected", kind=socket.SOCK_DGRAM)
        self.await_reply(b, a.address, 80, f"a 80 {b.address}")
        self.assertIn("in use", one.error("DELETE", "/1.0/networks/net/peers/net"))
        other.must("DELETE", "/1.0/networks/net/peers/back")
        self.assert_unreachable(b, a.address, 80)

    def test_acls_with_their_log_and_the_doctor(self):
        tenant = self.tenant()
        tenant.must("POST", "/1.0/network-acls", {"name": "client", "egress": [{"action": "allow", "destination": "@internal"}]})
        tenant.must("POST", "/1.0/network-acls", {"name": "web", "ingress": [
            {"action": "allow", "source": "client", "protocol": "tcp", "destination_port": "80-81"},
            {"action": "drop", "protocol": "tcp", "destination_port": "81", "state": "logged"}]})
        tenant.network("net")
        web = tenant.launch("web", "net", "m2", {"security.acls": "web"})
        self.serve(web, "web", 80, 81)
        clients = [tenant.launch(f"c{member}", "net", member, {"security.acls": "client"}) for member in ("m2", "m3")]
        without_acl = tenant.launch("other", "net", "m1")
        events = self.events(tenant)
        for client in clients:
            self.await_reply(client, web.address, 80, "web")
            self.await_reply(client, web.address, 81, "dropped")
            self.await_reply(client, GATEWAY, 80, "rejected")
        self.await_reply(without_acl, web.address, 80, "rejected")
        hit = self.next_event(events, "network-acl-hit")["context"]
        self.assertEqual({key: hit[key] for key in ("action", "direction", "rule", "src", "dst_port")}, {"action": "drop", "direction": "ingress", "rule": "1", "src": clients[0].address, "dst_port": "81"})
        self.assertEqual(json.loads(tenant.troupe("network", "acl", "show-log", "web").stdout.splitlines()[0])["dst"], web.address)
        # BFD needs a second or two to report a new tunnel as up.
        report = eventually(lambda: (done := tenant.troupe("network", "doctor", web.name, check=False)).returncode == 0 and done.stdout, "a report without errors", WAIT_SECONDS)
        for line in (f"Ingress rule 2 of ACL web has dropped tcp 81 from {clients[0].address}", "is bound to the port", "This host is the chassis chassis-m2",
                     "The tunnel to m3 at 172.31.0.3 is up", "The gateway to UPLINK is m", "(the default egress action)"):
            self.assertIn(line, report)
        self.assertIn("reject", tenant.troupe("network", "acl", "explain", "net", without_acl.address, web.address, "tcp", "80", check=False).stdout)
        tenant.must("PATCH", "/1.0/networks/net", {"config": {"security.acls": "client"}})
        self.await_reply(without_acl, web.address, 80, "web")

        self.cluster.switch.ip("link set tunnels3 down")
        self.addCleanup(self.cluster.switch.ip, "link set tunnels3 up")
        eventually(lambda: "The tunnel to m3 at 172.31.0.3 carries no packets" in tenant.troupe("network", "doctor", web.name, check=False).stdout, "the broken tunnel")

    def test_zones_and_bgp(self):
        require(shutil.which("nsd") and shutil.which("gobgpd"), "nsd and gobgpd")
        own = {"core.dns_address": f"{self.daemon.ip}:{ZONE_PORT}", "core.bgp_address": f"{self.daemon.ip}:179", "core.bgp_asn": str(ASN), "core.bgp_routerid": self.daemon.ip}
        self.daemon.must("PATCH", "/1.0", {"config": own})
        self.addCleanup(self.daemon.must, "PATCH", "/1.0", {"config": dict.fromkeys(own, "")})
        self.configure_uplink(bgp__peers__up__address=OUTSIDE, bgp__peers__up__asn=str(PEER_ASN))
        routes = self.enterContext(bgp_peer(self.outside, self.daemon.ip))
        zone, reverse = "t.example.net", "100.51.198.in-addr.arpa"
        tenant = self.tenant(restricted_networks_zones=f"example.net,{reverse}", **PUBLIC)
        for name in (zone, reverse):
            tenant.troupe("network", "zone", "create", name, *PEER_SETTINGS)
        outer = tenant.network("net", "198.51.100.1/28", ipv4_nat="false", dns_zone_forward=zone, dns_zone_reverse_ipv4=reverse)[OUTER]
        self.assertIn("does not exist", self.tenant().error("POST", "/1.0/networks", {"name": "net", "type": "ovn", "config": {"dns.zone.forward": zone}}))
        self.enterContext(secondary_server(self.outside, self.daemon.ip, zone, reverse))
        guest = tenant.launch("a", "net", "m3", {"ipv4.routes.external": "198.51.100.32/30"})
        for address in ("198.51.100.40", "198.51.100.9"):  # the second is internal
            tenant.must("POST", "/1.0/networks/net/forwards", {"listen_address": address, "config": {"target_address": guest.address}})
        eventually(lambda: resolve(self.outside, f"{guest.name}.{zone}") == [guest.address], "the name in the zone")
        pointer = f"{guest.address.rpartition('.')[2]}.{reverse}"
        eventually(lambda: resolve(self.outside, pointer, "PTR") == [f"{guest.name}.{zone}."], "the address in the reverse zone")
        usual = dict.fromkeys(("198.51.100.0/28", "198.51.100.40/32"), outer)
        eventually(lambda: routes() == usual | {"198.51.100.32/30": outer}, "the announcements")
        guest.turn("stop")
        eventually(lambda: routes() == usual, "the withdrawal")


if __name__ == "__main__":
    unittest.main()
