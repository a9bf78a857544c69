"""What a restricted client can do with the networks of its project, and what it cannot take from others."""

import concurrent.futures
import unittest

from network_e2e import restricted_client
from ovn_e2e import WAIT_SECONDS, OvnTest
from troupe_e2e import eventually

NETWORKS = "/1.0/networks"
SHARED = {"restricted_networks_subnets": "UPLINK:198.51.100.0/25"}


def ovn(name, **config):
    return {"name": name, "type": "ovn", "config": {"ipv6.address": "none"} | {key.replace("__", "."): value for key, value in config.items()}}


class TenantsTest(OvnTest):
    count = 1
    formed = False

    def stock_client(self, *projects):
        return restricted_client(self.daemon, self.outside, *projects)

    def test_the_stock_clients_network_commands(self):
        tenant = self.tenant(restricted_networks_zones="example.net", **SHARED)
        lxc, name = self.stock_client(tenant.name), self.daemon.name("c1")

        def network(line, saying="", stdin=None):
            printed = lxc("network", *line.split(), stdin=stdin).stdout
            self.assertIn(saying, printed, line)
            return printed

        def edit(noun, names):
            network(f"{noun} set {names} user.note=first")
            network(f"{noun} edit {names}", stdin=network(f"{noun} show {names}").replace("first", "second"))
            network(f"{noun} get {names} user.note", "second")
            network(f"{noun} unset {names} user.note")

        network("create old ipv4.address=10.1.0.1/24 ipv4.nat=true")
        network("rename old net")
        network("create other --type=ovn")
        self.assertEqual([line.split(",")[:3] for line in network("list -f csv").splitlines()], [["net", "ovn", "YES"], ["other", "ovn", "YES"]])
        edit("", "net")
        eventually(lambda: "Chassis: m1" in network("info net", "10.1.0.1/24"), "the gateway", WAIT_SECONDS)
        lxc("init", "busybox", name)
        network(f"attach net {name} eth0 eth0")
        network("attach-profile other default eth1 eth1")
        lxc("start", name)
        network("list-leases net", "10.1.0.2")
        network("detach-profile other default")

        network("acl create old")
        network("acl rename old web")
        network("acl rule add web ingress action=allow protocol=tcp destination_port=80 state=logged")
        network("set net security.acls=web")
        lxc("config", "device", "set", name, "eth0", "security.acls=web")
        edit("acl", "web")
        for line in ("list", "show web"):
            network(f"acl {line}", "web")
        network("acl show-log web")
        network("acl rule remove web ingress action=allow")

        network("forward create net 198.51.100.9")
        network("forward port add net 198.51.100.9 tcp 80 10.1.0.2")
        edit("forward", "net 198.51.100.9")
        network("forward list net", "198.51.100.9")
        network("forward port remove net 198.51.100.9 tcp 80")
        network("forward delete net 198.51.100.9")

        network("peer create net to-other other", "pending")
        network(f"peer create other to-net {tenant.name}/net", "created")
        edit("peer", "net to-other")
        network("peer list net", "CREATED")
        network("peer delete net to-other")
        tenant.troupe("network", "peer", "create", "net", "again", f"{tenant.name}/other", "user.note=x")
        self.assertRegex(tenant.troupe("network", "peer", "list", "net", "--format=csv").stdout, rf"again,,{tenant.name},other,(?i:created)")
        tenant.troupe("network", "peer", "delete", "net", "again")
        self.assertIn("OVN:\n  Chassis:", tenant.troupe("network", "info", "net").stdout)

        network("zone create t.example.net")
        network("set net dns.zone.forward=t.example.net")
        edit("zone", "t.example.net")
        network("zone record create t.example.net www")
        network("zone record entry add t.example.net www A 192.0.2.1")
        network("zone record list t.example.net", "192.0.2.1")
        network("zone record delete t.example.net www")

        network(f"detach net {name}")
        for line in ("delete net", "acl delete web", "zone delete t.example.net"):
            network(line)

    def test_a_restricted_client_cannot_change_the_hosts_networks(self):
        tenant = self.tenant()
        lxc = self.stock_client(tenant.name, "default")
        for line, saying in (("create br9 --type=bridge", "can only be in project"), (f"create net network={self.daemon.bridge}", "restricted.networks.uplinks"),
                             ("create br9 --project=default", "restricted client"), ("set UPLINK ipv4.routes=10.0.0.0/8 --project=default", "restricted client"),
                             ("acl create web --project=default", "restricted client"), (f"forward create {self.daemon.bridge} 192.0.2.1 --project=default", "restricted client")):
            done = lxc("network", *line.split(), check=False)
            self.assertEqual((done.returncode != 0, saying in done.stderr), (True, True), f"{line}: {done.stderr}")
        lxc("network", "create", "eth0")  # the name of a host interface
        refused = lxc("network", "set", "eth0", "volatile.network.ipv6.address=2001:db8:ffff::99", check=False)
        self.assertIn("Only an administrator", refused.stderr)

    def test_a_tenant_can_take_no_address_of_another(self):
        first, second = self.tenant(**SHARED), self.tenant(**SHARED)
        outer = first.network("public", "198.51.100.1/28", ipv4_nat="false")["volatile.network.ipv4.address"]
        first.must("POST", f"{NETWORKS}/public/forwards", {"listen_address": "198.51.100.20"})
        first.launch("a", "public", nic={"ipv4.routes.external": "198.51.100.32/30"}).turn("stop")
        second.network("net")
        taken = ("198.51.100.4", "198.51.100.20", "198.51.100.33")
        attempts = [(NETWORKS, ovn("x", **{"volatile.network.ipv4.address": outer}), "is in use"),
                    (NETWORKS, ovn("x", **{"volatile.network.ipv4.address": "203.0.113.7"}), "ipv4.ovn.ranges"),
                    (NETWORKS, ovn("x", ipv4__address="198.51.100.129/28"), "restricted.networks.subnets"),
                    (NETWORKS, ovn("x", ipv4__address="192.0.2.1/24"), "restricted.networks.subnets"),
                    (NETWORKS, ovn("x", ipv4__address="203.0.113.9/24", ipv4__nat="true"), "subnet of uplink"),
                    (f"{NETWORKS}/net/forwards", {"listen_address": outer}, "ipv4.routes")]
        for address in taken:
            attempts += [(NETWORKS, ovn("x", ipv4__address=f"{address}/29".replace(".4/", ".5/")), "is in use"),
                         *((f"{NETWORKS}/net/{kind}", {"listen_address": address}, "is in use") for kind in ("forwards", "load-balancers")),
                         ("/1.0/instances", second.instance("b", "net", {"ipv4.routes.external": f"{address}/32"}), "is in use")]
        for url, body, saying in attempts:
            error = second.error("POST", url, body)
            self.assertIn(saying, error, body)
            self.assertNotIn(f"{first.name}/", error)
        self.assertIn("would lose an address", self.daemon.outcome("PATCH", f"{NETWORKS}/UPLINK", {"config": {"ipv4.routes": "198.51.100.0/28"}})[1])
        first.delete_instances()
        eventually(lambda: not second.error("POST", f"{NETWORKS}/net/forwards", {"listen_address": "198.51.100.33"}), "the release of the route")

    def test_requests_at_once(self):
        tenants = [self.tenant(limits_networks="3", **SHARED) for _ in range(4)]
        with concurrent.futures.ThreadPoolExecutor(16) as threads:
            errors = list(threads.map(lambda it: it[0].error("POST", NETWORKS, ovn(f"net{it[1]}")), [(one, number) for one in tenants for number in range(4)]))
            networks = [(one, found) for one in tenants for found in one.get(f"{NETWORKS}?recursion=1")]
            rivals = list(threads.map(lambda it: it[0].error("POST", f"{NETWORKS}/{it[1]['name']}/forwards", {"listen_address": "198.51.100.9"}), networks))
        self.assertEqual(["limits.networks" in error for error in errors if error], 4 * [True], errors)
        self.assertEqual(len({found["config"]["volatile.network.ipv4.address"] for _, found in networks}), 12)
        self.assertEqual(rivals.count(""), 1)

    def test_the_limit_of_uplink_addresses(self):
        tenant = self.tenant(limits_networks_uplink_ips_ipv4_UPLINK="2", **SHARED)
        tenant.network("net")
        for address in ("198.51.100.9", "10.1.0.9"):  # an internal one does not count
            tenant.must("POST", f"{NETWORKS}/net/forwards", {"listen_address": address})
        for url, body in ((NETWORKS, ovn("x")), (f"{NETWORKS}/net/forwards", {"listen_address": "0.0.0.0"})):
            self.assertIn("limits.networks.uplink_ips.ipv4.UPLINK is 2", tenant.error("POST", url, body))

    def test_static_addresses_are_kept_for_their_instances(self):
        tenant = self.tenant()
        tenant.network("net", ipv4_dhcp_ranges="10.1.0.2-10.1.0.3")
        fixed = tenant.instance("fixed", "net", {"ipv4.address": "10.1.0.2"})
        tenant.must("POST", "/1.0/instances", fixed)
        eventually(lambda: tenant.leases("net") == {"10.1.0.2": fixed["name"]}, "the reservation")
        self.assertEqual(tenant.launch("a", "net").address, "10.1.0.3")
        self.assertIn("no free address", tenant.error("POST", "/1.0/instances", tenant.instance("b", "net", start=True)))
        for nic, saying in (({"ipv4.address": "10.1.0.3"}, "is in use"), ({"ipv4.address": "10.1.0.1"}, "the router's"), ({"ipv6.address": "fd00::2"}, "has no"),
                            ({"mtu": "1400"}, "comes from network"), ({"security.mac_filtering": "true"}, "security.mac_filtering"), ({"vlan": "5"}, "nested")):
            self.assertIn(saying, tenant.error("POST", "/1.0/instances", tenant.instance("c", "net", nic)), nic)


if __name__ == "__main__":
    unittest.main()
