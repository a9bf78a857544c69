"""What the list of trust tokens shows."""

import json
import unittest

from identities import free_port
from troupe_e2e import DaemonTest, run


class TokenList(DaemonTest):
    bare = True

    @classmethod
    def furnish(cls):
        cls.daemon.lxc("config", "set", "core.https_address", f"127.0.0.1:{free_port()}")

    def issue(self, name):
        status, answer = self.daemon.request("POST", "/1.0/certificates", {"token": True, "name": name, "type": "client"})
        self.assertEqual(status, 202, answer)
        return answer["operation"]

    def test_a_revoked_token_is_not_listed_any_more(self):
        for _ in range(100):
            token = self.issue("lost")
            self.assertEqual(self.daemon.request("DELETE", token)[0], 200)
            self.assertIn(token, self.daemon.get("/1.0/operations?all=true").get("cancelled", []))

    def test_a_listed_token_says_why_it_does_not_work(self):
        self.addCleanup(self.daemon.request, "DELETE", self.issue("laptop"))
        [listed] = json.loads(self.daemon.lxc_out("config", "trust", "list-tokens", "-f", "json"))
        (client := self.daemon.home / "laptop").mkdir()
        refused = run("lxc", "remote", "add", "far", listed["Token"], env=self.daemon.env | {"LXD_CONF": str(client)}, check=False)
        self.assertIn("A token is shown only once", refused.stderr)
        self.assertEqual(self.daemon.get("/1.0/certificates"), [])


if __name__ == "__main__":
    unittest.main()
