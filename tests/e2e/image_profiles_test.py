"""Profiles of images in a project that shares them, and what a new profile costs."""

import unittest

from image_server import split_image
from remote_images_test import StreamsTest
from troupe_e2e import DaemonTest, eventually

ROOT = {"root": {"type": "disk", "path": "/", "pool": "default"}}


class SharedImagesTest(StreamsTest):
    driver = "dir"

    def must(self, *request):
        self.assertIn(self.daemon.outcome(*request), ((200, ""), (201, "")))

    def project(self, name):
        self.must("POST", "/1.0/projects", {"name": name, "config": {"features.images": "false"}})
        return f"?project={name}"

    def test_a_sharing_project_has_its_own_list(self):
        team = self.project("team")
        self.addCleanup(self.must, "DELETE", "/1.0/projects/team")
        self.must("POST", "/1.0/profiles" + team, {"name": "web", "devices": ROOT})
        self.another("shared")
        self.must("POST", "/1.0/images" + team, {"source": self.source("shared"), "profiles": ["web"], "aliases": [{"name": "shared"}]})
        url = lambda: "/1.0/images/" + self.daemon.get("/1.0/images/aliases/shared")["target"]
        lists = lambda: [self.daemon.get(url() + query)["profiles"] for query in ("", team)]
        self.assertEqual(lists(), [["default"], ["web"]])
        self.assertIn('"web" does not exist', self.daemon.outcome("PATCH", url(), {"profiles": ["web"]})[1])
        self.must("PATCH", url(), {"profiles": []})
        self.must("PUT", url() + team, {"profiles": ["default", "web"]})
        self.assertEqual(lists(), [[], ["default", "web"]])

        self.must("POST", "/1.0/profiles/web" + team, {"name": "site"})
        newer = self.streams.add_split("shared:1:amd64:default", "shared", "20240201_01:00", *split_image(self.image, "newer"))
        self.must("POST", url() + "/refresh")
        self.assertEqual((url(), lists()), (f"/1.0/images/{newer}", [[], ["default", "site"]]))
        self.must("POST", "/1.0/instances" + team, {"name": "c1", "source": {"type": "image", "alias": "shared"}})
        self.assertEqual(self.daemon.get("/1.0/instances/c1" + team)["profiles"], ["default", "site"])
        self.must("DELETE", "/1.0/instances/c1" + team)

        self.must("DELETE", "/1.0/profiles/site" + team)
        self.must("POST", "/1.0/profiles" + team, {"name": "site"})
        self.assertEqual(lists()[1], ["default"])
        self.must("DELETE", "/1.0/profiles/site" + team)

    def test_the_list_follows_its_project(self):
        url = "/1.0/images/" + self.daemon.get("/1.0/images/aliases/busybox")["target"]
        self.must("PATCH", url + self.project("before"), {"profiles": []})
        self.must("POST", "/1.0/projects/before", {"name": "after"})
        self.assertEqual(self.daemon.get(url + "?project=after")["profiles"], [])
        self.assertEqual(self.daemon.get(url + self.project("before"))["profiles"], ["default"])
        for name in ("before", "after"):
            self.must("DELETE", f"/1.0/projects/{name}")


class NewProfileTest(DaemonTest):
    driver = "dir"

    def test_a_new_profile_reaches_the_labels_of_its_users(self):
        """Creating a profile reads no instance. Its later changes must still find those that use it."""
        self.assertEqual(self.daemon.outcome("POST", "/1.0/profiles", {"name": "fresh"}), (201, ""))
        body = {"name": "user", "profiles": ["default", "fresh"], "source": {"type": "none"}}
        self.assertEqual(self.daemon.outcome("POST", "/1.0/instances", body), (200, ""))
        labels = lambda: "".join(path.read_text() for path in (self.daemon.dir / "storage-pools/default").glob(".labels/*/user"))
        eventually(lambda: "fresh" in labels(), "the first label")
        self.assertEqual(self.daemon.outcome("PATCH", "/1.0/profiles/fresh", {"config": {"user.note": "changed later"}}), (200, ""))
        eventually(lambda: "changed later" in labels(), "the new label")
        users = {one["name"]: one["used_by"] for one in self.daemon.get("/1.0/profiles?recursion=1")}
        self.assertEqual(users, {"default": ["/1.0/instances/user"], "fresh": ["/1.0/instances/user"]})


if __name__ == "__main__":
    unittest.main()
