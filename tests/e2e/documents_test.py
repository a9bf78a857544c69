"""Applied documents as resources, their secrets and diffs, and the erasure of values from the history."""

import json
import unittest

from driver_cases import INSTANCES, Api
from https_e2e import HttpsTest
from identities import Identity


class Documents(Api, HttpsTest):
    driver = "dir"

    def apply(self, document, *words, **more):
        (self.folder / "site.json").write_text(json.dumps(document))
        return self.daemon.troupe("apply", *words, "-f", self.folder / "site.json", **more)

    def stored(self):
        return json.dumps([self.daemon.get(url) for url in ("/1.0/events/history?limit=10000", "/1.0/operations?recursion=2", "/1.0/apply/export")])

    def test_drift_is_shown_without_the_file_and_a_released_resource_is_not_pruned(self):
        names = ["deleted", "drifted", "renamed", "unchanged"]
        self.apply({"name": "site", "profiles": [{"name": name, "config": {"user.a": "1"}} for name in names]})
        self.daemon.troupe("document", "show", "site", "--exit-code")
        self.must("DELETE", "/1.0/profiles/deleted")
        self.must("POST", "/1.0/profiles", {"name": "deleted"})
        self.must("PATCH", "/1.0/profiles/drifted", {"config": {"user.a": "2"}})
        self.must("POST", "/1.0/profiles/renamed", {"name": "elsewhere"})
        self.assertEqual([one["status"] for one in self.daemon.get("/1.0/documents/site")["resources"]], names)
        shown = self.daemon.troupe("document", "show", "site", "--exit-code", check=False)
        self.assertEqual((shown.returncode, "user.a: 1 -> 2" in shown.stdout), (3, True))
        self.assertIn("site,unix/root,4", self.daemon.troupe("document", "list", "-f", "csv").stdout)
        self.daemon.troupe("document", "release", "site", "/1.0/profiles/drifted")
        self.apply({"name": "site"}, "--prune")
        self.assertEqual([name for name in names if f"/1.0/profiles/{name}" in self.daemon.get("/1.0/profiles")], ["deleted", "drifted"])
        self.daemon.troupe("bus", "call", "releaseDocument", '{"name": "site"}', "--wait")
        self.assertNotIn("/1.0/documents/site", self.daemon.get("/1.0/documents"))

    def test_a_whole_apply_is_reverted_with_what_it_has_pruned(self):
        volume, old, new = self.volume(None), self.fresh("old"), self.fresh("new")
        disk = {"data": {"type": "disk", "pool": "default", "source": volume, "path": "/data"}}
        self.apply({"name": "shop", "profiles": [{"name": "base", "description": "first"}, {"name": "db", "devices": disk}],
                    "storage_volumes": [{"name": volume, "pool": "default"}], "instances": [{"name": old, "image": "busybox", "profiles": ["default", "db"]}]})
        self.write(old, "orders", "/data/file")
        self.snapshot(old, "monday")
        second = {"name": "shop", "profiles": [{"name": "base", "description": "second"}], "instances": [{"name": new, "image": "busybox"}]}
        digest = json.loads(self.apply(second, "diff", "--prune", "--format", "json").stdout)["digest"]
        self.assertIn("nothing was changed", self.apply({"name": "shop"}, "--prune", "--yes", "--plan", digest, check=False).stderr)
        shown = self.apply(second, "--prune", "--yes", "--plan", digest).stdout
        self.assertIn(f"    stop instance {old}\n    delete instance snapshot {old}/monday, with its data (kept in the trash)\n", shown)
        self.daemon.troupe("document", "revert", "shop", "--yes")
        self.assertEqual(self.daemon.exec(old, "cat", "/data/file").stdout, "orders")
        self.assertEqual((self.daemon.get(INSTANCES), self.daemon.get("/1.0/profiles/base")["description"]), ([f"{INSTANCES}/{old}"], "first"))
        self.daemon.delete(old)
        self.must("DELETE", "/1.0/profiles/db")

    def test_a_secret_comes_by_reference_and_is_not_recorded(self):
        document = {"profiles": [{"name": "login", "config": {"user.s": {"from_file": "a.txt"}, "environment.B": {"from_env": "SHOP_B"}}}]}
        (self.folder / "a.txt").write_bytes(b"\xef\xbb\xbfmarker-a\r\n")
        self.assertIn("SHOP_B is not set", self.apply(document, check=False).stderr)
        self.daemon.env["SHOP_B"] = "marker-b"
        shown = self.apply(document).stdout
        self.assertEqual(self.daemon.get("/1.0/profiles/login")["config"], {"user.s": "marker-a", "environment.B": "marker-b"})
        self.assertNotIn("marker-", shown + self.stored())
        (self.folder / "a.txt").write_text("marker-a", encoding="utf-16")
        self.assertIn("not UTF-8", self.apply(document, check=False).stderr)
        self.must("DELETE", "/1.0/profiles/login")
        self.assertNotIn("marker-", self.stored())

    def test_a_diff_shows_the_lines_and_rules_that_differ(self):
        def document(word, port):
            rules = [{"action": "allow", "protocol": "tcp", "destination_port": one, "state": "enabled"} for one in (22, port)]
            return {"profiles": [{"name": "text", "config": {"user.a": f"a\nb\nc\n{word}\nd\ne\n"}}], "network_acls": [{"name": "web", "ingress": rules}]}
        self.apply(document("old", 80))
        shown = "|".join(line.strip() for line in self.apply(document("new", 443), "diff").stdout.splitlines())
        self.assertIn("user.a:|...|c|- old|+ new|d|...", shown)
        self.assertIn("|- action=allow destination_port=80 protocol=tcp state=enabled|+ action=allow destination_port=443 ", shown)

    def test_another_image_is_reported_as_different(self):
        entry = {"name": self.fresh("c"), "image": "busybox", "state": "stopped"}
        self.apply({"instances": [entry]})
        self.apply({"instances": [entry]}, "diff", "--exit-code")
        shown = self.apply({"instances": [{**entry, "image": "debian"}]}, "diff", "--exit-code", check=False)
        self.assertEqual((shown.returncode, "not debian" in shown.stdout), (3, True))

    def test_a_diff_validates_each_change_after_the_earlier_ones(self):
        root = {"root": {"type": "disk", "path": "/", "pool": "default"}}
        empty = {"source": {"type": "none"}, "state": "stopped", "project": "new", "devices": root}
        base = {"name": "new", "projects": [{"name": "new", "config": {"limits.instances": 1}}], "profiles": [{"name": "p", "project": "new"}]}
        for instances, error in (([{"name": "a"}, {"name": "b"}], "limits.instances"), ([{"name": "a", "profiles": ["nosuch"]}], "nosuch"),
                                 ([{"name": "a", "source": {"type": "image", "alias": "busybox"}}], "not found")):
            self.assertIn(error, self.apply({**base, "instances": [empty | one for one in instances]}, "diff", check=False).stderr)
        user = {**empty, "name": "a", "profiles": ["p"]}
        self.apply({**base, "instances": [user]})
        self.assertIn("in use", self.apply({**base, "profiles": [], "instances": [{**user, "description": "x"}]}, "diff", "--prune", check=False).stderr)
        self.apply({"name": "new"}, "--prune", "--yes")

    def test_an_apply_does_not_stop_an_ephemeral_instance(self):
        name = self.history("orders", start=True, ephemeral=True)
        self.assertIn("ephemeral", self.refusal("POST", "/1.0/apply", {"document": {"instances": [{"name": name, "state": "stopped"}]}}))
        self.assertEqual(self.read(name), "orders")

    def test_a_revert_spares_what_was_handed_over_and_a_diff_names_a_rename(self):
        entries = {"instances": [{"name": (name := self.fresh("c")), "image": "busybox", "state": "stopped"}]}
        for document in ("first", "second"):
            self.apply({"name": document, **entries})
        self.assertIn("another document", self.refusal("POST", "/1.0/documents/first/revert", {}))
        self.must("POST", f"{INSTANCES}/{name}", {"name": (renamed := self.fresh("r"))})
        self.assertIn(f"is now {INSTANCES}/{renamed}", self.apply({"name": "second", **entries}, "diff").stdout)

    def test_a_dropped_key_is_removed_after_another_document_was_applied(self):
        self.must("POST", "/1.0/profiles", {"name": "both", "devices": {"old": {"type": "none"}}})
        for name, keys in (("one", "abc"), ("two", "cd"), ("one", "a")):
            self.apply({"name": name, "profiles": [{"name": "both", "config": {f"user.{key}": 1 for key in keys}, "devices": {"old": None}}]})
        found = self.daemon.get("/1.0/profiles/both")
        self.assertEqual((list(found["config"]), found["devices"]), (["user.a", "user.c", "user.d"], {}))

    def test_a_secret_stays_one_in_another_project(self):
        self.apply({"projects": [{"name": "away", "config": {"features.profiles": False}}],
                    "instances": [{"name": "moving", "source": {"type": "none"}, "state": "stopped", "config": {"user.m": {"secret": "marker-m"}}}]})
        self.must("POST", f"{INSTANCES}/moving", {"name": "moving", "migration": True, "project": "away"})
        self.assertNotIn("marker-", json.dumps([self.daemon.get(f"/1.0/{path}?project=away") for path in ("events/history", "apply/export")]))

    def test_a_tenant_follows_its_operation_by_the_url_in_the_reply(self):
        self.must("POST", "/1.0/projects", {"name": "own"})
        who, body = Identity(self.folder, "own"), {"document": {"profiles": [{"name": "default"}]}}
        self.trust(who, restricted=True, projects=["own"])
        replies = self.call("POST", "/1.0/apply?project=own", body, who), self.daemon.request("POST", "/1.0/apply", body)
        self.assertEqual([self.call("GET", reply["operation"] + "/wait", None, who)[0] for _, reply in replies], [200, 404])

    def test_only_an_administrator_erases_a_value(self):
        value, who = 'leaked "word"', Identity(self.folder, "tenant")
        self.must("POST", "/1.0/profiles", {"name": "leak", "description": "harmless", "config": {"user.note": f"use {value} here"}})
        self.must("DELETE", "/1.0/profiles/leak")
        self.trust(who, restricted=True, projects=["default"])
        self.assertEqual(self.call("POST", "/1.0/events/history/erase", {"value": value}, who)[0], 403)
        self.refusal("POST", "/1.0/events/history/erase", {"value": "e"})
        self.assertIn("leaked", self.stored())
        self.daemon.troupe("erase-history", stdin=value + "\n")
        self.daemon.stop()
        self.daemon.start()
        self.assertEqual(("leaked" in self.stored(), "harmless" in self.stored()), (False, True))
        deletion = self.daemon.get("/1.0/events/history?entity=profile/default/leak")[-1]
        self.assertIn("not recorded", self.refusal("POST", f"/1.0/events/history/{deletion['cursor']}/revert", {}))


if __name__ == "__main__":
    unittest.main()
