"""The old and new values in the history, and `troupe revert`. TROUPE_SEED and TROUPE_ROUNDS choose the random changes."""

import json
import os
import random
import unittest

from resource_state import must, state_of
from troupe_e2e import DaemonTest


class Revert(DaemonTest):
    driver = "dir"

    def events(self, after=0):
        return self.daemon.get(f"/1.0/events/history?all-projects=true&type=lifecycle&limit=10000&after={after}")

    def number(self, event=None):
        return int((event or self.events()[-1])["cursor"].rsplit(":", 1)[1])

    def last(self, action):
        return next(one for one in reversed(self.events()) if one["metadata"]["action"] == action)

    def test_the_history_shows_a_change_and_revert_takes_it_back(self):
        name = self.daemon.name("web")
        must(self.daemon, "POST", "/1.0/instances", {"name": name, "source": {"type": "none"}, "config": {"limits.memory": "256MiB"}})
        self.daemon.troupe("config", "set", name, "limits.memory=1GiB")
        first = str(self.number(self.last("instance-updated")))
        self.assertIn(f"{first},limits.memory: 256MiB -> 1GiB,root", self.daemon.troupe("history", name, "-f", "csv", "-c", "ndb").stdout)
        self.assertIn(name, self.daemon.troupe("history").stdout)
        self.daemon.troupe("config", "set", name, "limits.memory=2GiB")
        self.assertIn("has changed again", self.daemon.troupe("revert", first, check=False).stderr)
        self.assertIn("limits.memory: 2GiB -> 256MiB", self.daemon.troupe("revert", first, "--force", "--dry-run").stdout)
        self.daemon.troupe("revert", self.last("instance-updated")["cursor"])
        self.daemon.troupe("revert", first)
        self.assertEqual(self.daemon.get(f"/1.0/instances/{name}")["config"]["limits.memory"], "256MiB")
        self.daemon.delete(name)
        self.assertIn("backup", self.daemon.troupe("revert", str(self.number(self.last("instance-deleted"))), check=False).stderr)

    def test_secrets_are_not_recorded(self):
        for value in ("first-secret", "second-secret"):
            must(self.daemon, "PATCH", "/1.0", {"config": {"core.trust_password": value, "user.api_token": value}})
        changed = self.last("config-updated")
        self.assertEqual({one["new"] for one in changed["metadata"]["changes"]}, {"[redacted]"})
        self.assertNotIn("-secret", json.dumps(self.events()))
        self.assertIn("secret", self.daemon.troupe("revert", str(self.number(changed)), check=False).stderr)

    def random_change(self, chance, serial):
        """A request that the server may refuse: what it names may not exist."""
        name, value = chance.choice("abc"), str(chance.randrange(100))
        instance, config = self.daemon.name(name), {chance.choice(["user.a", "user.b"]): chance.choice([value, ""])}
        volumes = "/1.0/storage-pools/default/volumes/custom"
        return chance.choice([
            ("POST", "/1.0/profiles", {"name": name, "config": {"user.a": value}}), ("DELETE", f"/1.0/profiles/{name}"),
            ("PATCH", f"/1.0/profiles/{name}", {"config": config, "description": value}), ("POST", f"/1.0/profiles/{name}", {"name": f"r{serial}"}),
            ("POST", "/1.0/network-acls", {"name": name}), ("DELETE", f"/1.0/network-acls/{name}"),
            ("PUT", f"/1.0/network-acls/{name}", {"ingress": [{"action": "allow", "protocol": "tcp", "destination_port": f"1{value}", "state": "enabled"}]}),
            ("POST", "/1.0/projects", {"name": name}), ("PATCH", f"/1.0/projects/{name}", {"config": config}), ("DELETE", f"/1.0/projects/{name}"),
            ("POST", volumes, {"name": name}), ("PATCH", f"{volumes}/{name}", {"config": config}), ("POST", f"{volumes}/{name}", {"name": f"r{serial}"}),
            ("POST", "/1.0/instances", {"name": instance, "source": {"type": "none"}}), ("PATCH", f"/1.0/instances/{instance}", {"config": config}),
            ("PATCH", f"/1.0/instances/{instance}", {"devices": {"d": {"type": "disk", "source": "/tmp", "path": f"/{value}"}}}),
            ("PATCH", f"/1.0/instances/{instance}", {"profiles": ["default", chance.choice("abc")]}),
            ("POST", f"/1.0/instances/{instance}", {"name": self.daemon.name(f"r{serial}")}), ("POST", f"/1.0/instances/{instance}/snapshots", {}),
            ("PATCH", f"/1.0/networks/{self.daemon.bridge}", {"config": config}), ("PATCH", "/1.0", {"config": config}),
        ])

    def test_random_changes_and_their_reverts_restore_the_first_state(self):
        seed = int(os.environ.get("TROUPE_SEED", 1))
        for number in range(seed, seed + int(os.environ.get("TROUPE_ROUNDS", 3))):
            chance, start = random.Random(number), self.number()
            first = state_of(self.daemon), self.daemon.get("/1.0")["config"]
            for serial in range(100):
                self.daemon.outcome(*self.random_change(chance, serial))
            self.assertNotEqual(state_of(self.daemon), first[0])
            for event in reversed(self.events(start)):
                if event["metadata"].get("changes") or event["metadata"]["action"].endswith(("-created", "-deleted")):
                    status, error = self.daemon.outcome("POST", f"/1.0/events/history/{self.number(event)}/revert", {})
                    self.assertEqual(status, 200, f"seed {number}: {error}\n{event}")
            self.assertEqual((state_of(self.daemon), self.daemon.get("/1.0")["config"]), first, f"seed {number}")


if __name__ == "__main__":
    unittest.main()
