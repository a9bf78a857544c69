"""The keys of a bridge, with real packets: NAT, routes, external interfaces, tunnels, IPv6 subnets and the fan."""

import contextlib
import socket
import struct
import unittest

from network_e2e import OUTSIDE, Guest, Namespace, NetworkTest, Responder
from network_peers import PEER_SETTINGS, ZONE_PORT, resolve, secondary_server
from troupe_e2e import eventually


def advertise(guest, link):
    """Sends a router advertisement with a prefix for documentation. False: the link has no address to send from yet."""
    header = struct.pack("!BBHBBHII", 134, 0, 0, 64, 0, 600, 0, 0)
    prefix = struct.pack("!BBBBIII", 3, 4, 64, 0xC0, 600, 600, 0) + socket.inet_pton(socket.AF_INET6, "2001:db8:5::")
    with guest.open_socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as sender, contextlib.suppress(OSError):
        sender.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
        return sender.sendto(header + prefix, ("ff02::1", 0, 0, guest.links()[link]["ifindex"])) > 0
    return False


class BridgeTest(NetworkTest):
    @classmethod
    def furnish(cls):
        super().furnish()
        cls.daemon.lxc("network", "set", cls.bridge, f"ipv4.dhcp.ranges={cls.subnet}.2-{cls.subnet}.99")  # the machine outside takes .250
        cls.guest = Guest(cls.daemon, "a")
        cls.enterClassContext(Responder(cls.outside, "outside", 80))
        cls.enterClassContext(Responder(cls.guest, "a", 80))

    def test_nat_address_and_order(self):
        self.host.ip("address add 10.77.0.50/24 dev eth0", "address add 10.77.0.51/24 dev eth0")
        self.configure("ipv4.nat.address=10.77.0.50")
        self.host.run("nft", f"table ip mine {{ chain nat {{ type nat hook postrouting priority 100; ip saddr {self.subnet}.0/24 snat to 10.77.0.51; }}; }}")
        self.addCleanup(self.host.run, "nft", "delete table ip mine")
        self.assertEqual(self.guest.ask(OUTSIDE, 80), "outside 80 10.77.0.50")
        self.configure("ipv4.nat.order=after")
        self.assertEqual(self.guest.ask(OUTSIDE, 80), "outside 80 10.77.0.51")

    def test_routes(self):
        self.guest.ip("address add 192.0.2.9/32 dev eth0")
        self.addCleanup(self.guest.ip, "address delete 192.0.2.9/32 dev eth0")
        self.configure("ipv4.routes=192.0.2.0/28")
        self.assertEqual(self.host.ask("192.0.2.9", 80), f"a 80 {self.subnet}.1")
        self.host.ip("route delete 192.0.2.0/28")
        self.await_reply(self.host, "192.0.2.9", 80, "a 80")
        self.network("unset", self.bridge, "ipv4.routes")
        self.assertNotIn("192.0.2.0", self.host.run("ip", "route").stdout)

    def test_a_nics_mtu_does_not_change_the_hosts_bridge(self):
        self.host.ip("link add own up type bridge")
        self.addCleanup(self.host.ip, "link delete own")
        name = self.daemon.name("small")
        self.daemon.create(name, start=True, devices={"eth1": {"type": "nic", "nictype": "bridged", "parent": "own", "name": "eth1", "mtu": "1300"}})
        self.addCleanup(self.daemon.delete, name)
        self.assertEqual(self.daemon.exec(name, "cat", "/sys/class/net/eth1/mtu").stdout, "1300\n")
        self.assertEqual(self.host.links()["own"]["mtu"], 1500)

    def test_a_physical_nic_returns_with_its_mtu_and_mac_address(self):
        self.host.ip("link add spare type veth peer name other")
        self.addCleanup(self.host.ip, "link delete spare")
        before = self.host.links()["spare"]
        self.daemon.lxc("config", "device", "add", self.guest.name, "eth1", "nic", "nictype=physical", "parent=spare", "name=eth1", "mtu=1300", "hwaddr=00:16:3e:11:22:33")
        inside = self.guest.links()["eth1"]
        self.daemon.lxc("config", "device", "remove", self.guest.name, "eth1")
        after = self.host.links()["spare"]
        self.assertEqual([(one["mtu"], one["address"]) for one in (inside, after)], [(1300, "00:16:3e:11:22:33"), (1500, before["address"])])

    def test_a_physical_nic_does_not_take_what_the_host_uses(self):
        self.host.ip("link add lan up type bridge", "address add 192.0.2.10/24 dev lan", "link add port up master lan type veth peer name portpeer",
                     "link add lower up type veth peer name lowerpeer", "link add upper link lower up type macvlan", "address add 2001:db8:9::1/64 dev upper nodad",
                     "link add bare up type veth peer name barepeer", "link set barepeer up", "route add default dev bare metric 900",
                     "link add under up type veth peer name underpeer", "link add tunnel up type vxlan id 9 dstport 4789 dev under", "address add 198.51.100.9/24 dev tunnel",
                     "link add side up type veth peer name sidepeer", "link set sidepeer up", "route add 203.0.113.0/24 via 192.0.2.77 dev side onlink")
        self.addCleanup(self.host.ip, *(f"link delete {link}" for link in ("lan", "port", "lower", "bare", "under", "side")))
        routes = lambda: self.host.run("ip", "route").stdout.replace("linkdown ", "")
        before = routes()
        for parent, use in (("eth0", "eth0 has the address"), ("port", "lan has the address"), ("lower", "upper has the address"), ("bare", "bare has a default route"),
                            ("under", "tunnel has the address"), ("side", "side has a route through")):
            self.assertIn(use, self.daemon.troupe("config", "device", "add", self.guest.name, "eth1", "nic", "nictype=physical", f"parent={parent}", check=False).stderr)
        self.rejects("set", self.bridge, "bridge.external_interfaces=bare", saying="default route")
        self.create(names=["uplink"], settings=["--type=physical", "parent=eth0"])
        name = self.daemon.name("taker")
        self.daemon.lxc("init", "busybox", name, "--network", "uplink")
        self.addCleanup(self.daemon.delete, name)
        self.assertIn("the host uses it", self.daemon.lxc("start", name, check=False).stderr)
        self.assertEqual(routes(), before)

    def test_a_physical_nic_does_not_take_the_parent_of_another_instance(self):
        self.host.ip("link add shared up type veth peer name sharedpeer", "link set sharedpeer up", "link add switch up type bridge",
                     "link add trunk up master switch type veth peer name trunkpeer")
        self.addCleanup(self.host.ip, "link delete shared", "link delete switch", "link delete trunk")
        self.create(names=["macvlans"], settings=["--type=macvlan", "parent=shared"])
        running, stopped = self.daemon.name("running"), self.daemon.name("stopped")
        for name in (running, stopped):
            self.daemon.lxc("launch" if name == running else "init", "busybox", name)
            self.addCleanup(self.daemon.delete, name)
        device = lambda *words, **more: self.daemon.troupe("config", "device", *words, **more)
        for parent, user in (("shared", "nictype=macvlan parent=shared"), ("shared", "network=macvlans"), ("trunk", "nictype=bridged parent=switch"),
                             ("shared", "nictype=routed parent=shared ipv4.address=192.0.2.44 ipv4.gateway=none")):
            device("add", self.guest.name, "user", "nic", *user.split())
            physical = ("taken", "nic", "nictype=physical", f"parent={parent}")
            refusals = [device("add", running, *physical, check=False).stderr]
            device("add", stopped, *physical)
            refusals.append(self.daemon.troupe("start", stopped, check=False).stderr)
            device("remove", self.guest.name, "user")
            self.assertIn("UP", self.host.links().get(parent, {}).get("flags", []), user)
            self.assertEqual(["another running instance has a NIC" in one for one in refusals], [True, True], refusals)
            device("remove", stopped, "taken")
        device("add", running, "taken", "nic", "nictype=physical", "parent=shared")
        self.assertNotIn("shared", self.host.links())
        device("remove", running, "taken")

    def test_a_nic_does_not_take_an_address_of_the_host(self):
        self.host.ip("link add own up type veth peer name ownpeer", "address add 192.0.2.10/24 dev own", "address add 2001:db8:9::1/64 dev own nodad")
        self.addCleanup(self.host.ip, "link delete own")
        name = self.daemon.name("twin")
        self.daemon.lxc("init", "busybox", name)
        self.addCleanup(self.daemon.delete, name)
        self.daemon.troupe("config", "device", "add", name, "twin", "nic", "nictype=routed", "ipv4.address=192.0.2.11,192.0.2.10")
        self.assertIn("The host has the address 192.0.2.10 on own", self.daemon.troupe("start", name, check=False).stderr)
        for options in ("nictype=routed parent=own ipv6.address=2001:db8:9:0::1", f"nictype=routed ipv4.address={self.subnet}.1",
                        "nictype=ipvlan parent=own ipv4.address=192.0.2.10", "nictype=ipvlan mode=l2 parent=own ipv4.address=192.0.2.10/24"):
            self.assertIn("The host has the address", self.daemon.troupe("config", "device", "add", self.guest.name, "twin", "nic", *options.split(), check=False).stderr)
        self.assertNotIn("192.0.2.1", self.host.run("ip", "route", "show", "proto", "116").stdout)
        self.daemon.troupe("config", "device", "set", name, "twin", "ipv4.address=192.0.2.11")
        self.daemon.troupe("start", name)

    def test_a_guest_does_not_become_the_hosts_router(self):
        def taken():
            shown = self.host.run("ip", "-6", "route").stdout + self.host.run("ip", "-6", "-oneline", "address").stdout
            return [line for line in shown.splitlines() if "2001:db8:5:" in line or "proto ra" in line]

        def advertise_on_all():
            for link in ("routed", "p2p"):
                eventually(lambda: advertise(guest, link), f"an advertisement on {link}")

        name = self.daemon.name("router")
        self.host.run("sysctl", "net.ipv6.conf.default.accept_ra=2")  # as on a host that forwards IPv6
        self.daemon.create(name, start=True, devices={"routed": {"type": "nic", "nictype": "routed", "name": "routed", "host_name": "torouted", "ipv6.address": "fd99::2"}})
        self.addCleanup(self.daemon.delete, name)
        self.daemon.troupe("config", "device", "add", name, "p2p", "nic", "nictype=p2p", "name=p2p", "host_name=top2p")
        self.host.ip("address add fd98::1/64 dev top2p nodad")
        guest = Namespace(self.daemon.get(f"/1.0/instances/{name}/state")["pid"])
        advertise_on_all()
        self.assertEqual(taken(), [])
        redirects = [f"net.ipv{v}.conf.{link}.accept_redirects" for v in "46" for link in ("torouted", "top2p", self.bridge)]
        self.assertEqual(set(self.host.run("sysctl", "--values", *redirects).stdout.split()), {"0"})

        self.daemon.stop()
        self.host.ip("route add ::/0 via fe80::1 dev eth0 metric 1024")  # with the destination and metric of the guest's
        self.addCleanup(self.host.ip, "route delete ::/0 via fe80::1 dev eth0 metric 1024")
        self.host.run("sysctl", *(f"net.ipv6.conf.{link}.accept_ra=2" for link in ("torouted", "top2p")))  # as an earlier release left them
        advertise_on_all()
        eventually(taken, "the guest's routes")
        self.daemon.start()
        eventually(lambda: not taken(), "their removal")
        advertise_on_all()
        self.assertEqual(taken(), [])
        for own in ("fd99::2 dev torouted", "fd98::/64 dev top2p", "fe80::/64 dev top2p", "default via fe80::1 dev eth0"):
            self.assertIn(own, self.host.run("ip", "-6", "route").stdout)

    def test_external_routes_of_a_nic(self):
        subnets = {"4": "198.51.100.0/28", "6": "2001:db8:7::/64"}

        def routed():
            return [subnet in self.host.run("ip", f"-{v}", "route", "show", "dev", self.bridge).stdout for v, subnet in subnets.items()]

        with Guest(self.daemon, "b", nic={f"ipv{v}.routes.external": subnet for v, subnet in subnets.items()}):
            self.assertEqual(routed(), [True, True])
        eventually(lambda: routed() == [False, False], "the removal of the routes")

    def test_raw_dnsmasq(self):
        self.configure("raw.dnsmasq=host-record=printer.example,192.0.2.44")
        eventually(lambda: resolve(self.guest, "printer.example", server=f"{self.subnet}.1") == ["192.0.2.44"], "the record")
        self.rejects("set", self.bridge, "raw.dnsmasq=no-such-option", saying="dnsmasq")
        eventually(lambda: resolve(self.guest, "printer.example", server=f"{self.subnet}.1") == ["192.0.2.44"], "the record")

    def reach_guest_through(self, link):
        """`link` of the machine outside is on the bridge's segment."""
        self.outside.ip(f"address add {self.subnet}.250/24 dev {link}", f"link set {link} up")
        self.addCleanup(self.outside.ip, f"link delete {link}")
        self.await_reply(self.outside, self.guest.address, 80, f"a 80 {self.subnet}.250")

    def test_external_interfaces(self):
        self.rejects("set", self.bridge, "bridge.external_interfaces=eth0", saying="address")
        self.outside.ip(f"link add far type veth peer name near netns {self.daemon.host.holder.pid}")
        self.configure("bridge.external_interfaces=near")
        self.reach_guest_through("far")
        self.network("unset", self.bridge, "bridge.external_interfaces")
        self.assertNotIn("master", self.host.links()["near"])

    def test_an_external_vlan_interface(self):
        if self.outside.run("ip", "link", "add", "link", "whole", "name", "far", "type", "vlan", "id", "5", check=False).returncode != 0:
            self.skipTest("the kernel has no VLANs")
        self.configure("bridge.external_interfaces=tagged/eth0/5")
        self.reach_guest_through("far")
        self.network("unset", self.bridge, "bridge.external_interfaces")
        self.assertNotIn("tagged", self.host.links())

    def check_tunnel(self, link, *settings):
        if "group" not in link:
            link += f" local {OUTSIDE} remote {self.daemon.ip}"
            settings += (f"tunnel.t.local={self.daemon.ip}", f"tunnel.t.remote={OUTSIDE}")
        if self.outside.run("ip", "link", "add", "far", "type", *link.split(), check=False).returncode != 0:
            self.skipTest(f"the kernel has no {link}")
        self.create(names=["tun"], settings=["ipv4.address=10.9.0.1/24", "ipv4.dhcp.ranges=10.9.0.2-10.9.0.99", "ipv6.address=none", *settings])
        self.addCleanup(self.outside.ip, "link delete far")
        self.outside.ip("address add 10.9.0.250/24 dev far", "link set far up")
        with Guest(self.daemon, "b", "tun") as guest:
            self.assertEqual(guest.links()["eth0"]["mtu"], 1400)
            self.await_reply(guest, "10.9.0.250", 80, f"outside 80 {guest.address}")
            self.host.ip("link delete tun-t")
            self.await_reply(guest, "10.9.0.250", 80, f"outside 80 {guest.address}")

    def test_a_vxlan_tunnel(self):
        self.check_tunnel("vxlan id 7 dstport 4789", "tunnel.t.protocol=vxlan", "tunnel.t.id=7", "tunnel.t.port=4789")

    def test_a_multicast_vxlan_tunnel(self):
        self.check_tunnel("vxlan id 1 dstport 8472 group 239.0.0.1 dev whole", "tunnel.t.protocol=vxlan")

    def test_a_gre_tunnel(self):
        self.check_tunnel("gretap", "tunnel.t.protocol=gre")

    def test_a_large_ipv6_subnet_is_served_from_its_first_64(self):
        self.create(names=["wide"], settings=["ipv4.address=10.9.0.1/24", "ipv6.address=fd42:9::1/56"])
        with Guest(self.daemon, "b", "wide") as guest, Responder(guest, "b", 80):
            def address():
                return next((one["local"] for one in guest.links()["eth0"]["addr_info"] if one["local"].startswith("fd42:9::")), None)
            self.await_reply(self.host, eventually(address, "an address by SLAAC"), 80, "b 80 fd42:9::1")


class FanTest(NetworkTest):
    count = 3
    bare = True

    def test_instances_of_a_default_cluster_reach_each_other_by_name(self):
        first, *others = self.cluster.members
        answers = ["", "m1", first.ip, "", "", "dir"] + [""] * 10
        first.troupe("init", "--cluster", stdin="\n".join(answers))
        first.add_busybox()
        fan = first.get("/1.0/profiles/default")["devices"]["eth0"]["network"]
        self.assertEqual(first.get(f"/1.0/networks/{fan}")["config"]["bridge.mode"], "fan")
        for other in others:
            self.cluster.join(other)
        stack = self.enterContext(contextlib.ExitStack())
        guests = [stack.enter_context(Guest(first, one.member, fan, one.member)) for one in self.cluster.members]
        for guest in guests:
            stack.enter_context(Responder(guest, guest.name, 80))
        stack.enter_context(Responder(self.outside, "outside", 80))
        self.assertEqual(len({guest.address.rpartition(".")[0] for guest in guests}), 3)
        for member, client in zip(self.cluster.members, guests):
            self.assertEqual(client.ask(OUTSIDE, 80), f"outside 80 {member.ip}")
            for server in guests:
                gateway = client.address.rpartition(".")[0] + ".1"
                eventually(lambda: resolve(client, f"{server.name}.lxd", server=gateway) == [server.address], f"the name of {server.name}", 30)
                self.await_reply(client, server.address, 80, f"{server.name} 80 {client.address}")
        guests[0].run("busybox", "ping", "-c1", "-s1422", guests[2].address)
        self.assertIn("All other members answer through the overlay", self.network("doctor", "--target=m2"))

        Namespace(others[0].host.holder.pid).ip(f"link delete {fan}-fan")
        self.await_reply(guests[0], guests[1].address, 80, guests[1].name)

        self.network("forward", "create", fan, "198.51.100.1", f"target_address={guests[2].address}", "--target=m2")
        self.outside.ip(f"route add 198.51.100.1 via {others[0].ip}")
        self.assertRegex(self.outside.ask("198.51.100.1", 80, seconds=10), f"^{guests[2].name} 80")

        self.network("acl", "create", "web")
        self.network("acl", "rule", "add", "web", "egress", "action=allow")
        self.network("acl", "rule", "add", "web", "ingress", "action=allow", f"source={guests[0].address}")
        self.network("set", fan, "security.acls=web")
        self.assertRegex(guests[0].ask(guests[2].address, 80), f"^{guests[2].name} 80")
        self.assertEqual(guests[1].ask(guests[2].address, 80), "rejected")


class SpanningTest(NetworkTest):
    count = 2
    formed = True

    def check_fan(self, name, *settings):
        self.create(names=[name], settings=["bridge.mode=fan", *settings])
        near, far = (self.enterContext(Guest(self.daemon, one.member, name, one.member)) for one in self.cluster)
        self.enterContext(Responder(far, "far", 80))
        self.await_reply(near, far.address, 80, f"far 80 {near.address}")
        return near, far

    def test_an_underlay_subnet_determines_the_members_subnets(self):
        for number, member in enumerate(self.cluster, 7):
            member.host.ip(f"address add 172.20.3.{number}/16 dev eth0")
        guests = self.check_fan("fan1", "fan.underlay_subnet=172.20.0.0/16")
        self.assertEqual([one.address.rpartition(".")[0] for one in guests], ["240.3.7", "240.3.8"])

    def test_a_fan_over_ipv6(self):
        for number, member in enumerate(self.cluster, 1):
            member.host.ip(f"address add 2001:db8::{number}/64 dev eth0 nodad")
            self.network("create", "fan6", f"fan.underlay_address=2001:db8::{number}", "--target", member.member)
        near, _ = self.check_fan("fan6")
        self.assertEqual(near.links()["eth0"]["mtu"], 1430)

    def test_a_member_serves_the_names_of_all_members(self):
        zone, server = "lxd.example.net", self.cluster[1]
        server.must("PATCH", "/1.0", {"config": {"core.dns_address": f"{server.ip}:{ZONE_PORT}"}})
        self.create("zone", names=[zone], settings=PEER_SETTINGS)
        self.enterContext(secondary_server(self.outside, server.ip, zone))
        for guest in self.check_fan("fan2", f"dns.zone.forward={zone}"):
            eventually(lambda: resolve(self.outside, f"{guest.name}.{zone}") == [guest.address], f"the name of {guest.name}", 30)


if __name__ == "__main__":
    unittest.main()
