"""Network zones with NSD as the secondary server, and BGP with GoBGP as the peer."""

import os
import shutil
import signal
import socket
import unittest

from network_e2e import OUTSIDE, Guest, NetworkTest
from network_peers import ASN, PEER_ASN, PEER_SETTINGS, SECRET, ZONE_PORT, bgp_peer, resolve, secondary_server
from troupe_e2e import eventually, require

ZONE, REVERSE = "lxd.example.net", "10.in-addr.arpa"
REFUSED = "BIRD refuses a BGP setting"


def peer_settings(address):
    return f"bgp.peers.up.address={address}", f"bgp.peers.up.asn={PEER_ASN}"


class ServicesTest(NetworkTest):
    def set_server(self, **config):
        self.daemon.must("PATCH", "/1.0", {"config": {f"core.{key}": str(value) for key, value in config.items()}})
        self.addCleanup(self.daemon.must, "PATCH", "/1.0", {"config": {f"core.{key}": "" for key in config}})

    def await_answer(self, name, kind, values):
        eventually(lambda: resolve(self.outside, name, kind) == values, f"{name} {kind} {values}", 30)

    def transfer(self, *options, namespace=None):
        return (namespace or self.outside).run("drill", *options, "-p", ZONE_PORT, ZONE, f"@{self.daemon.ip}", "AXFR", check=False).stdout

    def test_zones(self):
        require(shutil.which("nsd"), "nsd")
        self.set_server(dns_address=f"{self.daemon.ip}:{ZONE_PORT}")
        for zone in (ZONE, REVERSE):
            self.create("zone", names=[zone], settings=PEER_SETTINGS)
        self.configure(f"dns.zone.forward={ZONE}", f"dns.zone.reverse.ipv4={REVERSE}")
        self.enterContext(secondary_server(self.outside, self.daemon.ip, ZONE, REVERSE))
        self.await_answer(f"{self.bridge}.gw.{ZONE}", "A", [f"{self.subnet}.1"])
        with Guest(self.daemon, "web") as web:
            self.await_answer(f"{web.name}.{ZONE}", "A", [web.address])
            self.await_answer(".".join(reversed(web.address.split("."))) + ".in-addr.arpa", "PTR", [f"{web.name}.{ZONE}."])
        self.await_answer(f"{web.name}.{ZONE}", "A", [])

        self.daemon.lxc("network", "zone", "record", "create", ZONE, "www")
        self.daemon.lxc("network", "zone", "record", "entry", "add", ZONE, "www", "A", "192.0.2.80")
        self.network("zone", "record", "entry", "add", ZONE, "www", "txt", "v=spf1 -all; x", "--ttl=60")
        self.await_answer(f"www.{ZONE}", "TXT", ['"v=spf1 -all; x"'])
        self.rejects("zone", "record", "entry", "add", ZONE, "www", "A", "nonsense", saying="Invalid entry")
        for pid in self.daemon.processes("troupe-dns"):
            os.kill(pid, signal.SIGKILL)
        self.network("zone", "record", "edit", ZONE, "www", stdin=self.network("zone", "record", "show", ZONE, "www").replace(".80", ".81"))
        self.await_answer(f"www.{ZONE}", "A", ["192.0.2.81"])
        self.network("zone", "record", "entry", "remove", ZONE, "www", "A", "192.0.2.81")
        self.await_answer(f"www.{ZONE}", "A", [])

        key = ("-y", f"{ZONE}_nsd.:{SECRET}:hmac-sha256")
        self.assertIn("v=spf1", self.transfer(*key))
        for refused in (self.transfer(), self.transfer("-y", f"{ZONE}_nsd.:d3Jvbmc=:hmac-sha256"), self.transfer(*key, namespace=self.host)):
            self.assertNotIn("v=spf1", refused)
        self.rejects("zone", "delete", ZONE, saying="use")

    def test_a_restricted_project_gets_only_its_zones(self):
        self.daemon.lxc("project", "create", "tenant", "-c", "features.networks.zones=true", "-c", "restricted=true", "-c", "restricted.networks.zones=t.example.net")
        self.addCleanup(self.daemon.lxc, "project", "delete", "tenant")
        self.rejects("zone", "create", "example.net", "--project=tenant", saying="restricted.networks.zones")
        self.create("zone", names=["a.t.example.net", "--project=tenant"])
        self.assertEqual(self.daemon.get("/1.0/network-zones"), [])
        self.rejects("zone", "create", "A.t.example.net.", saying="already exists")

    def test_names_and_numbers_in_records(self):
        self.set_server(dns_address=f"{self.daemon.ip}:{ZONE_PORT}")
        self.create("zone", names=[ZONE], settings=PEER_SETTINGS[:2])
        url, wanted = f"/1.0/network-zones/{ZONE}/records", set()
        for number, (kind, value, served) in enumerate((
                ("MX", "10 mail", f"10 mail.{ZONE}."), ("CNAME", "@", f"{ZONE}."), ("SRV", "0 5 65535 sip", f"0 5 65535 sip.{ZONE}."),
                ("MX", "10 mail.example.org", "10 mail.example.org."), ("CNAME", "example.org.", "example.org."), ("MX", "0 .", "0 ."), ("TXT", "mail", '"mail"'),
                ("TXT", r"v=DKIM1\; k=rsa", '"v=DKIM1; k=rsa"'), ("TXT", '("a" "b")', '"a" "b"'), ("CAA", "0 issue example.org", '0 issue "example.org"'))):
            self.daemon.must("POST", url, {"name": f"r{number}", "entries": [{"type": kind, "value": value, "ttl": 60}]})
            wanted.add(f"r{number}.{ZONE}. 60 IN {kind} {served}")
        eventually(lambda: wanted <= {" ".join(line.split()) for line in self.transfer().splitlines()}, f"the records {wanted}", 30)
        for kind, value in (("MX", "65536 mail"), ("MX", "-1 mail"), ("MX", f"{2 ** 64} mail"), ("SRV", "0 5 70000 sip"), ("HTTPS", "1 . port=70000"), ("CAA", '256 issue "example.org"')):
            with self.subTest(value):
                self.assertIn("out of range", self.daemon.outcome("PUT", f"{url}/r0", {"entries": [{"type": kind, "value": value}]})[1])

    def test_a_restricted_project_notifies_no_private_address(self):
        def notifications_until(label):
            seen = b""
            while label not in seen:
                seen += peer.recv(1000)
            return seen

        peer = self.enterContext(self.outside.open_socket(socket.AF_INET, socket.SOCK_DGRAM))
        peer.settimeout(30)
        peer.bind((OUTSIDE, 53))
        self.set_server(dns_address=f"{self.daemon.ip}:{ZONE_PORT}")
        self.daemon.lxc("project", "create", "tenant", "-c", "features.networks.zones=true", "-c", "restricted=true", "-c", f"restricted.networks.zones={ZONE}")
        self.addCleanup(self.daemon.lxc, "project", "delete", "tenant")
        self.create("zone", names=[ZONE, "--project=tenant"], settings=PEER_SETTINGS[:2])
        self.rejects("zone", "set", ZONE, "peers.nsd.port=5353", "--project=tenant", saying="restricted.networks.zones.peers")
        eventually(lambda: "SOA" in self.transfer(), "the tenant's zone", 30)
        self.create("zone", names=["provider.example.net"], settings=PEER_SETTINGS[:2])
        self.assertNotIn(b"lxd", notifications_until(b"provider"))
        self.daemon.lxc("project", "set", "tenant", f"restricted.networks.zones.peers={OUTSIDE}/32")
        self.daemon.must("POST", f"/1.0/network-zones/{ZONE}/records?project=tenant", {"name": "www", "entries": [{"type": "A", "value": "192.0.2.80"}]})
        notifications_until(b"lxd")

    def start_bgp(self, address=None):
        self.set_server(bgp_address=f"{address or self.daemon.ip}:179", bgp_asn=ASN, bgp_routerid=self.daemon.ip)

    def check_announcements(self):
        """A working peer gets a new prefix."""
        require(shutil.which("gobgpd"), "gobgpd")
        routes = self.enterContext(bgp_peer(self.outside, self.daemon.ip))
        self.create(names=["routed"], settings=["ipv4.address=203.0.113.1/25", "ipv6.address=none", *peer_settings(OUTSIDE)])
        eventually(lambda: "203.0.113.0/25" in routes(), "the route", 60)

    def test_a_link_local_peer_stops_no_announcement(self):
        self.start_bgp()
        self.configure(*peer_settings("fe80::9"))
        self.check_announcements()
        self.assertNotIn(REFUSED, self.warnings())

    def test_a_link_local_peer_gets_routes(self):
        require(shutil.which("gobgpd"), "gobgpd")
        self.outside.ip(f"link add far type veth peer name near netns {self.daemon.host.holder.pid}", "link set far addrgenmode none",
                        "link set far up", "address add fe80::9/64 dev far nodad")
        self.addCleanup(self.outside.ip, "link delete far")
        self.start_bgp("[::]")
        self.create(names=["six"], settings=["ipv4.address=none", "ipv6.address=2001:db8:5::1/64", "bridge.external_interfaces=near", *peer_settings("fe80::9")])
        own = eventually(lambda: [one["local"] for one in self.host.links()["six"]["addr_info"] if one["scope"] == "link"], "a link-local address")[0]
        routes = self.enterContext(bgp_peer(self.outside, f"{own}%far", family="ipv6"))
        eventually(lambda: "2001:db8:5::/64" in routes(), "the IPv6 route", 60)

    def test_a_peer_that_bird_refuses_affects_no_other(self):
        self.configure(*peer_settings("::"))
        self.start_bgp()
        self.check_announcements()
        self.assertIn("peer ::", eventually(lambda: self.warnings().get(REFUSED), "the warning", 30))
        self.network("unset", self.bridge, "bgp.peers.up.address")
        eventually(lambda: REFUSED not in self.warnings(), "the end of the warning", 30)
        self.rejects("set", self.bridge, *peer_settings("::"), saying="BIRD refuses")

    def test_networks_must_agree_on_a_shared_peer(self):
        self.start_bgp()
        address, asn = peer_settings(OUTSIDE)
        self.configure(address, asn)
        self.create(names=["second"], settings=["ipv4.address=10.9.0.1/24", "ipv6.address=none"])
        for settings in ([f"bgp.peers.up.asn={PEER_ASN + 1}"], [asn, "bgp.peers.up.password=secret"]):
            self.rejects("set", "second", address, *settings, saying="another ASN or password")
        self.network("set", "second", address, asn)

    def test_bgp(self):
        require(shutil.which("gobgpd"), "gobgpd")
        routes = self.enterContext(bgp_peer(self.outside, self.daemon.ip))

        def await_routes(*prefixes, via=self.daemon.ip):
            eventually(lambda: routes() == dict.fromkeys(prefixes, via), f"the routes {prefixes} via {via}", 60)

        self.start_bgp()
        self.configure(*peer_settings(OUTSIDE))
        self.create("forward", names=[self.bridge, "198.51.100.1"], settings=[f"target_address={self.subnet}.9"])
        await_routes("198.51.100.1/32")
        self.assertIn(f"The session with {OUTSIDE} is Established", self.network("doctor", check=False))  # no instance has the target address
        self.create(names=["routed"], settings=["ipv4.address=203.0.113.1/25", "ipv6.address=none"])
        usual = ("198.51.100.1/32", "203.0.113.0/25")
        with Guest(self.daemon, "a", nic={"ipv4.routes.external": "203.0.113.128/28"}):
            await_routes(*usual, "203.0.113.128/28")
        await_routes(*usual)
        for pid in self.daemon.processes("bird"):
            os.kill(pid, signal.SIGKILL)
        self.configure("bgp.ipv4.nexthop=10.77.0.99")
        self.network("set", "routed", "bgp.ipv4.nexthop=10.77.0.99")
        await_routes(*usual, via="10.77.0.99")
        self.daemon.must("PATCH", "/1.0", {"config": {"core.bgp_address": ""}})
        await_routes()
        self.assertEqual(self.daemon.processes("bird"), set())

    def test_bgp_over_ipv6_with_a_password(self):
        require(shutil.which("gobgpd"), "gobgpd")
        self.outside.ip("address add 2001:db8::9/64 dev whole nodad")
        self.host.ip("address add 2001:db8::1/64 dev eth0 nodad")
        routes = self.enterContext(bgp_peer(self.outside, "2001:db8::1", "secret", "ipv6"))
        self.start_bgp("[2001:db8::1]")
        peer = ("bgp.peers.up.address=2001:db8::9", f"bgp.peers.up.asn={PEER_ASN}", "bgp.peers.up.password=secret")
        self.create(names=["six"], settings=["ipv4.address=none", "ipv6.address=2001:db8:5::1/64", *peer])
        eventually(lambda: routes() == {"2001:db8:5::/64": "2001:db8::1"}, "the IPv6 route", 60)


if __name__ == "__main__":
    unittest.main()
