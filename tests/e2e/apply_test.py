"""`troupe apply`: its diff, drift, prune and export, and that it changes all or nothing."""

import json
import unittest

from resource_state import state_of
from troupe_e2e import DaemonTest

SHOP = """
name: shop
instances:
- name: WEB
  project: shop
  image: busybox
  profiles: [web]
  config: {limits.memory: 256MiB, user.mode: 0755}
  devices:
    data: {type: disk, pool: default, source: data, path: /data}
profiles:
- name: web
  project: shop
  devices:
    root: {type: disk, path: /, pool: default}
    eth0: {type: nic, name: eth0, network: NET}
storage_volumes:
- {name: data, project: shop, pool: default}
networks:
- name: NET
  type: bridge
  config: {ipv4.address: none, ipv6.address: none, security.acls: web}
network_acls:
- name: web
  ingress:
  - {action: allow, protocol: tcp, destination_port: 80, state: enabled}
network_zones:
- {name: shop.test}
network_zone_records:
- {name: www, network_zone: shop.test, entries: [{type: A, value: 192.0.2.1, ttl: 300}, {type: TXT, value: 42, ttl: "60"}]}
projects:
- name: shop
  config: {features.images: false}
"""


class Apply(DaemonTest):
    driver = "dir"

    def setUp(self):
        super().setUp()
        self.web = self.daemon.name("web")
        self.shop = SHOP.replace("WEB", self.web).replace("NET", "n" + self.daemon.tag)
        self.first = state_of(self.daemon)

    def tearDown(self):
        self.apply("name: shop", "--prune", "--yes")
        self.assertEqual(state_of(self.daemon), self.first)

    def apply(self, text, *words, **more):
        return self.daemon.troupe("apply", *words, "-f", "-", stdin=text, **more)

    def instance(self):
        return self.daemon.get(f"/1.0/instances/{self.web}?project=shop")

    def test_a_second_run_changes_nothing_and_drift_is_reported(self):
        diff = self.apply(self.shop, "diff", "--exit-code", check=False)
        self.assertEqual(diff.returncode, 3, diff.stderr)
        self.assertIn(f"+ create instance {self.web} (project shop)", diff.stdout)
        self.assertEqual(state_of(self.daemon), self.first)
        self.apply(self.shop)
        self.assertEqual((self.instance()["status"], self.instance()["config"]["user.mode"]), ("Running", "0755"))
        self.assertEqual([(one["value"], one["ttl"]) for one in self.daemon.get("/1.0/network-zones/shop.test/records/www")["entries"]], [("192.0.2.1", 300), ("42", 60)])
        self.assertEqual(self.apply(self.shop).stdout, "No changes\n")

        self.daemon.troupe("config", "set", self.web, "--project", "shop", "limits.memory=512MiB", "user.theirs=1")
        self.assertRegex(self.apply(self.shop, "diff").stdout, r"limits.memory: 512MiB -> 256MiB  \(drift.*\n +user.theirs: 1 -> \(unset\)  \(drift")
        self.apply(self.shop.replace(", user.mode: 0755", ""))
        config = self.instance()["config"]
        self.assertEqual((config["limits.memory"], config.get("user.theirs"), config.get("user.mode")), ("256MiB", None, None))

    def test_a_part_that_fails_takes_back_the_others(self):
        broken = self.shop.replace("path: /data}", "path: /data}\n    gone: {type: disk, source: /no/such/directory, path: /gone}")
        refused = self.apply(broken, check=False)
        self.assertEqual(refused.returncode, 1)
        self.assertIn(self.web, refused.stderr)
        self.assertEqual(state_of(self.daemon), self.first)

        self.apply(self.shop)
        before = state_of(self.daemon)
        update = self.shop.replace("destination_port: 80", "destination_port: 443").replace("source: data", "source: missing")
        self.assertEqual(self.apply(update, check=False).returncode, 1)
        self.assertEqual(state_of(self.daemon), before)

    def test_prune_deletes_only_what_the_document_has_managed_and_asks_first(self):
        self.apply(self.shop)
        self.assertIn("kept without --prune", self.apply("name: shop").stdout)
        self.assertIn("--yes", self.apply("name: shop", "--prune", check=False).stderr)
        self.assertEqual(self.apply("name: other", "--prune").stdout, "No changes\n")
        self.assertEqual(self.instance()["status"], "Running")

    def test_an_export_describes_what_exists(self):
        self.apply(self.shop)
        exported, before = self.daemon.troupe("apply", "export", "--all-projects").stdout, state_of(self.daemon)
        self.assertEqual(self.apply(exported, "diff", "--exit-code").stdout, "No changes\n")
        self.apply("name: shop", "--prune", "--yes")
        self.apply(exported)
        self.assertEqual(state_of(self.daemon), before)
        self.apply(self.shop)

    def test_a_needed_restart_is_named(self):
        self.apply(self.shop)
        own = self.shop.replace("user.mode: 0755", "security.privileged: true")
        by_profile = lambda text: text.replace("  devices:\n    root:", "  config: {security.privileged: true}\n  devices:\n    root:")
        for text in (own, by_profile(self.shop)):
            self.assertIn(f"at the next start of {self.web} (project shop): security.privileged\n", self.apply(text, "diff").stdout)
        self.assertNotIn("next start", self.apply(own.replace("  image:", "  state: stopped\n  image:"), "diff").stdout)
        overridden = own.replace("privileged: true", "privileged: false")
        self.apply(overridden)
        self.assertNotIn("next start", self.apply(by_profile(overridden), "diff").stdout)

    def test_a_diff_validates_an_entry_that_needs_an_earlier_one(self):
        for right, wrong in (("limits.memory", "limits.memroy"), ("path: /data", "path: /data, raedonly: true"), ("name: eth0", "nmae: eth0")):
            diff = self.apply(self.shop.replace(right, wrong), "diff", check=False)
            self.assertEqual(diff.returncode, 1, wrong)
            self.assertRegex(diff.stderr, "memroy|raedonly|nmae")

    def test_mistakes_are_named(self):
        for text, said in (("instancs: []", "instancs"), ("profiles:\n- name: a\n  colour: red", "colour"), ("", "empty"),
                           ("profiles: [{name: a}, {name: a}]", "twice"), ("instances: [{name: a}]", "image")):
            self.assertIn(said, self.apply(text, check=False).stderr, text)
        self.assertIn("name", self.apply("profiles: []", "--prune", check=False).stderr)

    def test_the_bus_has_the_same(self):
        document = {"name": "shop", "profiles": [{"name": "by-bus"}]}
        self.daemon.troupe("bus", "call", "apply", json.dumps({"request": {"document": document}}), "--wait")
        self.assertEqual(self.daemon.request("GET", "/1.0/profiles/by-bus")[0], 200)


if __name__ == "__main__":
    unittest.main()
