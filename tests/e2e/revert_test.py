"""The old and new values in the history, and `troupe revert`. TROUPE_SEED and TROUPE_ROUNDS choose the random changes."""

import json
import os
import random
import unittest

from resource_state import must, state_of
from troupe_e2e import BIN, Daemon, DaemonTest, run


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

    def test_the_lost_config_of_a_default_profile_is_not_reported_as_restored(self):
        must(self.daemon, "POST", "/1.0/projects", {"name": "gone"})
        must(self.daemon, "PATCH", "/1.0/profiles/default?project=gone", {"config": {"user.a": "1"}})
        must(self.daemon, "DELETE", "/1.0/projects/gone")
        self.daemon.troupe("revert", str(self.number(self.last("project-deleted"))), "--force")
        self.assertIn("does not hold its config", self.revert(self.last("profile-deleted")).stderr)
        must(self.daemon, "DELETE", "/1.0/projects/gone")

    def test_secrets_are_not_recorded(self):
        for value in ("first-secret", "second-secret"):
            must(self.daemon, "PATCH", "/1.0", {"config": {"core.trust_password": value, "user.api_token": value}})
        changed = self.last("config-updated")
        self.assertEqual({one["new"] for one in changed["metadata"]["changes"]}, {"[redacted]"})
        self.assertNotIn("-secret", json.dumps(self.events()))
        self.assertIn("secret", self.daemon.troupe("revert", str(self.number(changed)), check=False).stderr)
        first = [one for one in self.events() if one["metadata"]["action"] == "config-updated"][-2]
        self.assertIn("changed again", self.revert(first).stderr)
        self.assertEqual(self.daemon.get("/1.0")["config"]["user.api_token"], "second-secret")

    def revert(self, event, *words):
        return self.daemon.troupe("revert", str(self.number(event)), "--yes", *words, check=False)

    def test_an_event_is_not_reverted_on_another_resource_of_the_same_name(self):
        for collection, more in (("/1.0/instances", {"source": {"type": "none"}}), ("/1.0/profiles", {}), ("/1.0/projects", {}),
                                 ("/1.0/storage-pools/default/volumes/custom", {})):
            for method in ("DELETE", "POST"):
                name, start = self.daemon.name(method.lower()), self.number()
                url = f"{collection}/{name}"
                must(self.daemon, "POST", collection, {"name": name, "description": "first", **more})
                must(self.daemon, "POST", url, {"name": name + "-away"})
                must(self.daemon, "POST", url + "-away", {"name": name})
                must(self.daemon, "PATCH", url, {"config": {"user.a": "1"}})
                events = [one for one in self.events(start) if one["metadata"]["source"] == url and one["metadata"].get("changes")]
                must(self.daemon, method, url, {"name": name + "-away"})
                must(self.daemon, "POST", collection, {"name": name, "config": {"user.a": "1"}, **more})
                self.assertEqual(len(events), 3)
                for event in events:
                    self.assertIn("same name", self.revert(event, "--force").stderr, event)
                self.assertEqual(self.daemon.get(url)["config"]["user.a"], "1")
                for left in (url, url + "-away"):
                    self.daemon.outcome("DELETE", left)

    def test_a_revert_follows_a_rename(self):
        must(self.daemon, "POST", "/1.0/profiles", {"name": "before", "description": "first"})
        must(self.daemon, "PATCH", "/1.0/profiles/before", {"description": "second"})
        must(self.daemon, "POST", "/1.0/profiles/before", {"name": "after"})
        self.addCleanup(must, self.daemon, "DELETE", "/1.0/profiles/after")
        self.revert(self.last("profile-updated"))
        self.assertIn("/1.0/profiles/after now", self.revert(self.last("profile-created")).stderr)
        self.assertEqual(self.daemon.get("/1.0/profiles/after")["description"], "first")

    def test_children_are_neither_deleted_nor_omitted_silently(self):
        zone = "/1.0/network-zones/a.test"
        must(self.daemon, "POST", "/1.0/network-zones", {"name": "a.test"})
        for name in ("www", "mail"):
            must(self.daemon, "POST", f"{zone}/records", {"name": name})
        must(self.daemon, "DELETE", f"{zone}/records/mail")
        self.assertIn('"www" would be deleted', self.revert(self.last("network-zone-created")).stderr)
        self.daemon.get(f"{zone}/records/www")
        must(self.daemon, "DELETE", zone)
        deleted = self.last("network-zone-deleted")
        self.assertIn("network_zone_records", self.revert(deleted).stderr)
        must(self.daemon, "POST", "/1.0/network-zones", {"name": "a.test"})
        self.assertIn("parent", self.revert(self.last("network-zone-record-deleted")).stderr)
        must(self.daemon, "DELETE", zone)
        self.assertEqual(self.revert(deleted, "--force").returncode, 0)
        self.assertIn("parent", self.revert(self.last("network-zone-record-deleted")).stderr)
        self.assertEqual(self.daemon.get(f"{zone}/records"), [])
        must(self.daemon, "DELETE", zone)

    def test_events_in_other_projects(self):
        name, volumes = self.daemon.name("moved"), "/1.0/storage-pools/default/volumes/custom"
        for own in ("true", "false"):
            must(self.daemon, "POST", "/1.0/projects", {"name": "team", "config": {"features.profiles": "false", "features.storage.volumes": own}})
            must(self.daemon, "POST", f"{volumes}?project=team", {"name": "data"})
            self.assertEqual(self.revert(self.last("storage-volume-created")).returncode, 0)
            self.assertEqual(self.daemon.request("GET", f"{volumes}/data?project=team")[0], 404)
            must(self.daemon, "POST", "/1.0/instances?project=team", {"name": name, "source": {"type": "none"}})
            must(self.daemon, "POST", f"/1.0/instances/{name}?project=team", {"name": name, "project": "default", "migration": True})
            self.assertIn("move it back", self.revert(self.last("instance-created")).stderr)
            must(self.daemon, "DELETE", f"/1.0/instances/{name}")
            must(self.daemon, "DELETE", "/1.0/projects/team")

    def test_a_number_of_the_history_is_not_sent_to_another_server(self):
        def installed(*words, **env):
            """In a mount namespace in which this daemon has the default directory."""
            script = 'mount -t tmpfs lib /var/lib && ln -s "$0" /var/lib/troupe && exec "$@"'
            return run("unshare", "-m", "sh", "-c", script, self.daemon.dir, BIN / "troupe", *words, check=False, env={**far.env, "TROUPE_DIR": "", "LXD_DIR": "", **env})

        far = Daemon("dir").start()
        self.addCleanup(far.close)
        (far.conf / "config.yml").write_text(f"default-remote: far\nremotes:\n  far:\n    addr: unix://{far.dir}/unix.socket\n")
        must(far, "POST", "/1.0/profiles", {"name": "there"})
        number = str(self.number(far.get("/1.0/events/history?type=lifecycle")[-1]))
        self.assertIn(f"troupe revert far:{number}", installed("revert", number).stderr)
        self.assertIn(f"--dir {far.dir}", installed("revert", number, LXD_DIR=str(far.dir)).stderr)
        far.get("/1.0/profiles/there")
        self.assertIn("delete profile there", installed("revert", f"far:{number}").stdout)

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
