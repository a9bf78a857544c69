"""Permissions on the rules of networks."""

import unittest

from https_e2e import RolesTest
from identities import Identity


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


if __name__ == "__main__":
    unittest.main()
