"""What lxd-ui asks of every server, whatever extensions that has. The page itself is not run here. See docs/how-to/integrations.md."""

import unittest

from https_e2e import RolesTest
from identities import Identity


class LxdUiTest(RolesTest):
    driver = "dir"

    def member(self, *permissions):
        """Somebody whose rights come from a group."""
        self.group("people", *permissions)
        made = self.person = Identity(self.folder, self._testMethodName[:40])
        self.must("POST", f"{self.IDENTITIES}/tls", {"name": "person", "certificate": made.base64, "groups": ["people"]})
        return made

    def shown(self, who, path):
        status, answer = self.call("GET", path, identity=who)
        self.assertEqual(status, 200, (path, answer))
        return answer["metadata"]

    def test_the_lists_that_its_forms_request(self):
        viewer = self.member(("project", "/1.0/projects/default", "viewer"))
        path = "/1.0/placement-groups"
        self.assertEqual(self.shown(viewer, path + "?project=default&recursion=1&with-access-entitlements=can_edit"), [])
        self.assertEqual(self.call("GET", path)[0], 403)
        self.assertEqual(self.daemon.outcome("GET", "/1.0/networks/nowhere/forwards"), (404, "Network not found"))
        self.assertIn("instance_placement_groups", self.daemon.get("/1.0")["api_extensions"])

    def test_a_project_shows_the_entitlements_that_are_asked_for(self):
        operator = self.member(("project", "/1.0/projects/default", "operator"))
        asked = "with-access-entitlements=can_create_instances,can_create_storage_buckets"
        project, = self.shown(operator, f"/1.0/projects?recursion=1&{asked}")
        self.assertEqual(project["access_entitlements"], ["can_create_instances", "can_create_storage_buckets"])
        self.assertEqual(self.call("GET", "/1.0/projects/default?with-access-entitlements=can_create_nonsense", identity=operator)[0], 400)

    def test_the_volumes_of_all_pools_tell_what_one_may_do_with_them(self):
        for name in ("mine", "theirs"):
            self.must("POST", "/1.0/storage-pools/default/volumes/custom", {"name": name})
        keeper = self.member(("project", "/1.0/projects/default", "viewer"),
                             ("storage_volume", "/1.0/storage-pools/default/volumes/custom/mine?project=default", "can_edit"))
        for path in ("/1.0/storage-volumes", "/1.0/storage-volumes/custom"):
            volumes = self.shown(keeper, path + "?recursion=1&with-access-entitlements=can_edit,can_delete")
            self.assertEqual({one["name"]: one.get("access_entitlements") for one in volumes if one["type"] == "custom"},
                             {"mine": ["can_edit"], "theirs": None})

    def test_one_may_read_ones_own_identity_and_neither_change_it_nor_read_another(self):
        person, other = self.member(), Identity(self.folder, "other")
        self.must("POST", f"{self.IDENTITIES}/tls", {"name": "other", "certificate": other.base64})
        own = f"{self.IDENTITIES}/tls/{person.fingerprint}"
        self.assertEqual(self.shown(person, own)["name"], "person")
        self.assertEqual(self.call("GET", own, identity=other)[0], 404)
        for method in ("PUT", "PATCH", "DELETE"):
            self.assertIn(self.call(method, own, {"groups": []}, person)[0], (403, 404), method)

    def test_the_events_of_all_projects_are_those_of_ones_own(self):
        for name in ("own", "foreign"):
            self.must("POST", "/1.0/projects", {"name": name})
        socket = self.websocket("/1.0/events?type=lifecycle&all-projects=true", self.member(("project", "/1.0/projects/own", "viewer")))
        self.must("PATCH", "/1.0", {"config": {"user.seen": "by administrators"}})
        for name in ("foreign", "own"):
            self.must("POST", f"/1.0/profiles?project={name}", {"name": f"of-{name}"})
        seen = b""
        while b"of-own" not in seen:
            seen += next(self.frames(socket))
        self.assertEqual(seen.count(b'"lifecycle"'), 1, seen)
        self.give("people", ("server", "/1.0", "admin"))
        self.websocket("/1.0/events?all-projects=true", self.person)


if __name__ == "__main__":
    unittest.main()
