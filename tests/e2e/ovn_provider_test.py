"""Tenants on OVN networks: imposed rules, withdrawn permissions, and the limit of rules."""

import unittest

from network_promises import ALLOW, rule
from network_provider import ProviderRules
from ovn_e2e import GATEWAY, OvnTest, Project

LISTEN = "198.51.100.1"


class Ovn(ProviderRules, OvnTest):
    server = GATEWAY

    def create_tenant(self):
        tenant = self.tenant(restricted_devices_nic="allow", restricted_networks_subnets="UPLINK:198.51.100.0/25")
        tenant.network("net")
        return tenant, "net"

    def test_the_tenants_acl_and_set_of_the_same_names_replace_nothing(self):
        self.project.must("POST", "/1.0/network-address-sets", {"name": "servers"})
        self.project.must("POST", "/1.0/network-acls", {"name": "no-mail", "egress": [rule(ALLOW), self.rejecting(80)]})
        self.impose(acls="no-mail")
        self.await_ports([self.project.launch("web", "net", nic={"security.acls": "no-mail"})], served=80, rejected=25)

    def test_a_permission_in_use_cannot_be_withdrawn(self):
        self.assertRegex(self.restriction_error(uplinks="", subnets=""), '"net".*restricted.networks.uplinks')
        self.assertRegex(self.restriction_error(access="other"), '"net".*restricted.networks.access')
        self.project.must("POST", "/1.0/networks/net/forwards", {"listen_address": LISTEN})
        self.assertRegex(self.restriction_error(subnets="UPLINK:198.51.100.64/26"), f"{LISTEN}.*restricted.networks.subnets")
        self.impose(subnets="UPLINK:198.51.100.0/26", access="net")
        self.project.must("DELETE", "/1.0/networks/net")
        self.impose(uplinks="", subnets="", access="other")

    def test_a_new_project_does_not_inherit_a_peer(self):
        def join():
            self.daemon.must("POST", "/1.0/projects", {"name": "former", "config": {"features.networks": "true"}})
            other.network("net", "10.2.0.1/24", network="UPLINK")
            other.must("POST", "/1.0/networks/net/peers", {"name": "p", "target_project": self.project.name, "target_network": "net"})

        def statuses():
            return [side.get("/1.0/networks/net/peers/p")["status"] for side in (self.project, other)]

        other, consent = Project(self.daemon, "former"), {"name": "p", "target_project": "former", "target_network": "net"}
        self.project.must("POST", "/1.0/networks/net/peers", consent)
        self.addCleanup(self.daemon.must, "DELETE", "/1.0/projects/former?force=true")
        join()
        self.assertEqual(statuses(), ["Created", "Created"])
        self.daemon.must("DELETE", "/1.0/projects/former?force=true")
        join()
        self.assertEqual(statuses(), ["Errored", "Pending"])
        self.project.must("DELETE", "/1.0/networks/net/peers/p")
        self.project.must("POST", "/1.0/networks/net/peers", consent)
        self.assertEqual(statuses(), ["Created", "Created"])

    def test_the_broadcast_address_is_no_target(self):
        self.assertIn("broadcast", self.project.error("POST", "/1.0/networks/net/forwards", {"listen_address": LISTEN, "config": {"target_address": "10.1.0.255"}}))

    def test_a_set_counts_for_each_rule_that_names_it(self):
        addresses, rules = [f"192.0.2.{2 * last}" for last in range(40)], [self.rejecting(port) for port in range(1, 5)]
        self.daemon.must("PATCH", self.project_url, {"config": {"limits.networks.entries": "100"}})
        self.project.must("POST", "/1.0/network-address-sets", {"name": "servers", "addresses": addresses[:25]})
        self.project.must("POST", "/1.0/network-acls", {"name": "own", "egress": rules[:2]})
        self.project.must("PATCH", "/1.0/networks/net", {"config": {"security.acls": "own"}})
        for path, body in (("/1.0/network-acls/own", {"egress": rules}), ("/1.0/network-address-sets/servers", {"addresses": addresses})):
            self.assertIn("limits.networks.entries", self.project.error("PUT", path, body))

    def test_the_limit_of_rules_refuses_only_growth(self):
        def rules(count):
            return {"ingress": [rule(ALLOW, protocol="tcp", destination_port=str(port + 1)) for port in range(count)]}

        def limit(count):
            self.daemon.must("PATCH", self.project_url, {"config": {"limits.networks.rules": str(count)}})

        limit(45)
        for name, count in (("small", 2), ("large", 20)):
            self.project.must("POST", "/1.0/network-acls", {"name": name, **rules(count)})
        self.project.must("PATCH", "/1.0/networks/net", {"config": {"security.acls": "small"}})
        requests = (
            ("POST", "/1.0/networks", {"name": "second", "type": "ovn"}),
            ("PATCH", "/1.0/networks/net", {"config": {"security.acls": "small,large"}}),
            ("PUT", "/1.0/network-acls/small", rules(20)),
            ("POST", "/1.0/instances", self.project.instance("web", "net", {"security.acls": "large"})),
            ("POST", "/1.0/networks/net/load-balancers", {
                "listen_address": LISTEN, "config": {"healthcheck": "true"}, "backends": [{"name": "web", "target_address": "10.1.0.9"}],
                "ports": [{"protocol": "tcp", "listen_port": "1-20", "target_backend": ["web"]}]}))
        for method, path, body in requests:
            with self.subTest(path):
                status, error = self.daemon.outcome(method, self.project.url(path), body)
                self.assertIn("limits.networks.rules", error)
                self.assertEqual(status, 403)
        limit(200)
        for request in requests:
            self.project.must(*request)
        limit(1)
        self.project.must("PUT", "/1.0/network-acls/small", rules(19))


if __name__ == "__main__":
    unittest.main()
