"""The server's certificate from an ACME service: lego against Pebble, Let's Encrypt's test server, on loopback."""

import json
import os
import signal
import socket
import ssl
import subprocess
import unittest
import urllib.request

from https_e2e import HttpsTest
from identities import context_of, free_port
from oidc_provider import certificate_in
from resource_state import must
from troupe_e2e import eventually


class Acme(HttpsTest):
    bare = True
    DOMAIN = "troupe.test"

    def start_pebble(self, port, certificate, key):
        """Returns its root certificate. It resolves no name, and takes every challenge as met."""
        management, settings = free_port(), self.folder / "pebble.json"
        settings.write_text(json.dumps({"pebble": {"listenAddress": f"127.0.0.1:{port}", "managementListenAddress": f"127.0.0.1:{management}",
                                                   "certificate": str(certificate), "privateKey": str(key)}}))
        env = {**os.environ, "PEBBLE_VA_ALWAYS_VALID": "1", "PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": "0"}
        pebble = subprocess.Popen(["pebble", "-config", settings], env=env, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.addCleanup(pebble.wait)
        self.addCleanup(pebble.kill)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context_of()))

        def root():
            try:
                return opener.open(f"https://127.0.0.1:{management}/roots/0").read().decode()
            except OSError:
                return None
        return eventually(root, "Pebble")

    def is_issued_by(self, root):
        try:
            with socket.create_connection(("127.0.0.1", self.port)) as plain, ssl.create_default_context(cadata=root).wrap_socket(plain, server_hostname=self.DOMAIN):
                return True
        except ssl.SSLCertVerificationError:
            return False

    def warnings(self):
        return [one["status"] for one in self.daemon.get("/1.0/warnings?recursion=1") if "ACME" in one["type"]]

    def test_a_certificate_is_obtained_kept_and_given_up(self):
        (certificate, key), port = certificate_in(self.folder), free_port()
        own = self.daemon.get("/1.0")["environment"]["certificate_fingerprint"]
        must(self.daemon, "PATCH", "/1.0", {"config": {
            "acme.ca_url": f"https://localhost:{port}/dir", "acme.domain": self.DOMAIN, "acme.email": "first@example.org", "acme.agree_tos": "true",
            "acme.http.port": f"127.0.0.1:{free_port()}", "acme.provider.environment": f"LEGO_CA_CERTIFICATES={certificate}"}})
        eventually(lambda: self.warnings() == ["new"], "a warning that the service cannot be reached")
        root = self.start_pebble(port, certificate, key)
        self.set("acme.email", "admin@example.org")
        eventually(lambda: self.is_issued_by(root) and self.warnings() == ["resolved"], "the certificate")
        issued = self.daemon.get("/1.0")["environment"]["certificate_fingerprint"]
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start()
        self.assertEqual((self.is_issued_by(root), self.daemon.get("/1.0")["environment"]["certificate_fingerprint"]), (True, issued))
        self.set("acme.domain", "")
        eventually(lambda: self.daemon.get("/1.0")["environment"]["certificate_fingerprint"] == own, "the server's own certificate")


if __name__ == "__main__":
    unittest.main()
