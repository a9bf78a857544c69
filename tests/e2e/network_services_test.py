"""Network zones with NSD as the secondary server, and BGP with GoBGP as the peer."""

import os
import shutil
import signal
import unittest

from network_e2e import OUTSIDE, Guest, NetworkTest
from network_peers import ASN, PEER_ASN, PEER_SETTINGS, SECRET, ZONE_PORT, bgp_peer, resolve, secondary_server
from troupe_e2e import eventually, require

ZONE, REVERSE = "lxd.example.net", "10.in-addr.arpa"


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

    def test_bgp(self):
        require(shutil.which("gobgpd"), "gobgpd")
        routes = self.enterContext(bgp_peer(self.outside, self.daemon.ip))

        def await_routes(*prefixes, via=self.daemon.ip):
            eventually(lambda: routes() == dict.fromkeys(prefixes, via), f"the routes {prefixes} via {via}", 60)

        self.set_server(bgp_address=f"{self.daemon.ip}:179", bgp_asn=ASN, bgp_routerid=self.daemon.ip)
        self.configure(f"bgp.peers.up.address={OUTSIDE}", f"bgp.peers.up.asn={PEER_ASN}")
        self.create("forward", names=[self.bridge, "198.51.100.1"], settings=[f"target_address={self.subnet}.9"])
        await_routes("198.51.100.1/32")
        self.assertIn(f"The session with {OUTSIDE} is Established", self.network("doctor"))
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
        self.set_server(bgp_address="[2001:db8::1]:179", bgp_asn=ASN, bgp_routerid=self.daemon.ip)
        peer = ("bgp.peers.up.address=2001:db8::9", f"bgp.peers.up.asn={PEER_ASN}", "bgp.peers.up.password=secret")
        self.create(names=["six"], settings=["ipv4.address=none", "ipv6.address=2001:db8:5::1/64", *peer])
        eventually(lambda: routes() == {"2001:db8:5::/64": "2001:db8::1"}, "the IPv6 route", 60)


if __name__ == "__main__":
    unittest.main()
