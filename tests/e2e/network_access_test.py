"""Permissions on the rules of networks."""

import unittest

from https_e2e import RolesTest
from identities import Identity
from troupe_e2e import eventually


class NetworkAccessTest(RolesTest):
    driver = "dir"

    def person(self, *permissions):
        self.group("people", ("project", "/1.0/projects/default", "can_view"), *permissions)
        made = Identity(self.folder, self._testMethodName[:40])
        self.must("POST", f"{self.IDENTITIES}/tls", {"name": "person", "certificate": made.base64, "groups": ["people"]})
        return lambda method, path, body=None: self.call(method, path, body, identity=made)

    def test_an_editor_of_a_network_cannot_run_scripts_or_read_acls(self):
        network, acl = f"/1.0/networks/{self.daemon.bridge}", "/1.0/network-acls/hidden"
        self.must("POST", "/1.0/network-acls", {"name": "hidden", "ingress": [{"action": "drop", "description": "a secret"}]})
        self.must("PATCH", network, {"config": {"security.acls": "hidden"}})
        call = self.person(("network", network + "?project=default", "can_view"), ("network", network + "?project=default", "can_edit"))
        self.assertEqual(call("PATCH", network, {"config": {"user.note": "x"}})[0], 200)
        self.assertEqual(call("PATCH", network, {"config": {"raw.dnsmasq": "dhcp-script=/bin/true"}})[0], 403)
        self.assertEqual(call("POST", f"{network}/forwards", {"listen_address": "192.0.2.1"})[0], 201)
        status, decision = call("GET", f"{network}/acl-decision?source=192.0.2.7&destination={self.daemon.subnet}.9&protocol=icmp4")
        self.assertEqual((status, decision["metadata"]["action"]), (200, "drop"))
        self.assertNotIn("a secret", str(decision))
        for path in (acl, f"{acl}/log", "/1.0/network-doctor"):
            self.assertIn(call("GET", path)[0], (403, 404), path)

    def test_a_viewer_does_not_see_keys_and_passwords(self):
        secret, network = "c2VjcmV0", f"/1.0/networks/{self.daemon.bridge}"
        self.must("POST", "/1.0/network-zones", {"name": "example.net", "config": {"peers.a.key": secret}})
        self.must("PATCH", network, {"config": {"bgp.peers.a.password": secret}})
        call = self.person(("project", "/1.0/projects/default", "viewer"))
        for path in ("/1.0/network-zones/example.net", "/1.0/network-zones?recursion=1", network, "/1.0/networks?recursion=1"):
            status, shown = call("GET", path)
            self.assertEqual(status, 200, path)
            self.assertNotIn(secret, str(shown), path)
            self.assertIn(secret, str(self.daemon.get(path)), path)

    def tenant(self, project, config):
        self.must("POST", "/1.0/projects", {"name": project, "config": {"features.images": "false", "features.profiles": "false", **config}})
        self.addCleanup(self.must, "DELETE", f"/1.0/projects/{project}")
        made = Identity(self.folder, project)
        self.trust(made, name=project, restricted=True, projects=[project])
        return lambda path: self.call("GET", f"{path}project={project}", identity=made)

    def test_lists_of_all_projects_leave_out_a_hidden_network(self):
        get = self.tenant("narrow", {"features.profiles": "true", "restricted": "true", "restricted.networks.access": "other"})
        for path in ("/1.0/networks?recursion=1&all-projects=true&", "/1.0/network-allocations?all-projects=true&"):
            status, shown = get(path)
            self.assertEqual((status, self.daemon.bridge in str(shown)), (200, False), path)
            self.assertIn(self.daemon.bridge, str(self.daemon.get(path + "project=narrow")), path)

    def test_the_log_of_an_inherited_acl_has_no_packets_of_other_tenants(self):
        self.must("POST", "/1.0/network-acls", {"name": "audit", "egress": [{"action": "allow", "state": "logged"}]})
        self.must("PATCH", f"/1.0/networks/{self.daemon.bridge}", {"config": {"security.acls": "audit"}})
        bank, shop, name = self.tenant("bank", {}), self.tenant("shop", {}), self.daemon.name("db")
        self.daemon.lxc("launch", "busybox", name, "--project", "bank")
        self.addCleanup(self.daemon.lxc, "delete", "--force", name, "--project", "bank")

        def has_hit():
            self.daemon.lxc("exec", name, "--project", "bank", "--", "nc", "-w", "1", f"{self.daemon.subnet}.1", "4711", check=False)
            return "4711" in str(bank("/1.0/network-acls/audit/log?"))
        eventually(has_hit, "the tenant's own packet")
        status, shown = shop("/1.0/network-acls/audit/log?")
        self.assertEqual((status, "4711" in str(shown)), (200, False))


if __name__ == "__main__":
    unittest.main()
