"""A copy has the settings of its original, and an address conflict that a copy brings is refused only at the start."""

import unittest

from troupe_e2e import DaemonTest


class CopyTest(DaemonTest):
    driver = "dir"

    def tearDown(self):
        for url in self.daemon.get("/1.0/instances"):
            self.daemon.delete(url.rsplit("/", 1)[1])

    def must(self, method, path, body=None):
        status, error = self.daemon.outcome(method, path, body)
        self.assertLess(status, 300, error)

    def create(self, name, **more):
        self.must("POST", "/1.0/instances", {"name": name, "source": {"type": "image", "alias": "busybox"}, **more})

    def settings(self, name):
        found = self.daemon.get(f"/1.0/instances/{name}")
        config = {key: value for key, value in found["config"].items() if not key.startswith("volatile.")}
        return {"config": config} | {key: found[key] for key in ("devices", "profiles", "description")}

    def copy(self, source, name, query="", **more):
        return self.daemon.outcome("POST", "/1.0/instances" + query,
                                   {"name": name, "source": {"type": "copy", "source": source, "project": "default"}, **more})


class Settings(CopyTest):
    @classmethod
    def furnish(cls):
        cls.daemon.lxc("profile", "create", "extra")

    def setUp(self):
        super().setUp()
        self.disk = {"type": "disk", "source": "/usr/share", "path": "/data"}
        self.create("web", description="the shop", profiles=["default", "extra"], config={"limits.memory": "64MiB", "user.team": "blue"},
                    devices={"data": self.disk, "own": {"type": "disk", "path": "/", "pool": "default"}, "root": {"type": "none"}})
        self.web = self.settings("web")

    def test_a_bare_request_and_the_client_keep_everything_but_the_identity(self):
        self.assertEqual(self.copy("web", "a"), (200, ""))
        self.daemon.troupe("copy", "web", "b")
        self.assertEqual((self.web["config"]["limits.memory"], self.web["devices"]["data"]), ("64MiB", self.disk))
        self.assertEqual([self.settings(name) for name in "ab"], [self.web] * 2)
        for key in ("volatile.uuid", "volatile.eth0.hwaddr", "volatile.eth0.host_name"):
            self.assertEqual(len({self.daemon.get(f"/1.0/instances/{name}")["config"][key] for name in ("web", "a", "b")}), 3, key)

    def test_a_copy_of_a_snapshot_has_the_settings_of_that_moment(self):
        self.must("POST", "/1.0/instances/web/snapshots", {"name": "monday"})
        self.must("PATCH", "/1.0/instances/web", {"profiles": ["default"], "config": {"user.team": "red"}, "devices": {"data": {"type": "none"}}})
        self.assertEqual(self.copy("web/monday", "a"), (200, ""))
        self.assertEqual(self.settings("a"), self.web)

    def test_the_request_overrides_and_unsets(self):
        root = {"type": "disk", "path": "/", "pool": "default"}
        self.assertEqual(self.copy("web", "a", description="", profiles=[], config={"user.team": "", "limits.memory": "32MiB"},
                                   devices={"data": {"type": "none"}, "other": root}), (200, ""))
        copy = self.settings("a")
        self.assertEqual((copy["description"], copy["profiles"], copy["config"]["limits.memory"]), ("", [], "32MiB"))
        self.assertNotIn("user.team", copy["config"])
        self.assertEqual(copy["devices"], {"data": {"type": "none"}, "other": root, "root": {"type": "none"}})

    def test_inherited_settings_obey_the_target_project(self):
        self.must("POST", "/1.0/projects", {"name": "tenant", "config": {"restricted": "true", "features.images": "false"}})
        self.addCleanup(self.must, "DELETE", "/1.0/projects/tenant")
        self.assertIn('Profile "extra" does not exist', self.copy("web", "a", "?project=tenant")[1])
        status, error = self.copy("web", "a", "?project=tenant", profiles=[])
        self.assertEqual(status, 403)
        self.assertIn("restricted.devices.disk", error)
        self.assertEqual(self.copy("web", "a", "?project=tenant", profiles=[], devices={"data": {"type": "none"}}), (200, ""))
        self.addCleanup(self.must, "DELETE", "/1.0/instances/a?project=tenant")
        self.assertEqual(self.settings("a?project=tenant")["config"], self.web["config"])


class Conflicts(CopyTest):
    def nic(self, number=None, **more):
        address = {"ipv4.address": f"{self.daemon.subnet}.{number}"} if number else {}
        return {"eth0": {"type": "nic", "name": "eth0", "network": self.daemon.bridge, **address, **more}}

    def start(self, name):
        return self.daemon.outcome("PUT", f"/1.0/instances/{name}/state", {"action": "start"})[1]

    def test_copies_and_imports_with_a_static_address_are_refused_only_at_the_start(self):
        self.create("web", devices=self.nic(77), start=True)
        self.must("POST", "/1.0/instances/web/snapshots", {"name": "monday"})
        backup = self.daemon.home / "web.tar"
        self.daemon.lxc("export", "web", backup, "--instance-only", "--compression", "none")
        self.daemon.lxc("import", backup, "imported")
        self.daemon.lxc("copy", "web", "twin")
        self.assertEqual(self.copy("web/monday", "older"), (200, ""))
        for name in ("imported", "twin", "older"):
            self.assertEqual(self.settings(name)["devices"], self.nic(77))
            self.assertRegex(self.start(name), "address .* another instance")
        self.must("PATCH", "/1.0/instances/twin", {"devices": self.nic(78)})
        self.assertEqual(self.start("twin"), "")
        self.assertEqual(self.daemon.address("twin"), f"{self.daemon.subnet}.78")
        self.assertIn("in use", self.daemon.outcome("PATCH", "/1.0/instances/older", {"devices": self.nic(78)})[1])
        self.assertIn("in use", self.daemon.outcome("POST", "/1.0/instances", {"name": "new", "source": {"type": "none"}, "devices": self.nic(77)})[1])

    def test_a_profile_gives_its_address_to_one_instance_only(self):
        url = "/1.0/profiles/fixed"
        self.must("POST", "/1.0/profiles", {"name": "fixed"})
        for name in ("one", "two"):
            self.create(name, profiles=["default", "fixed"])
        self.assertIn("several NICs", self.daemon.outcome("PATCH", url, {"devices": self.nic(77)})[1])
        self.assertEqual(self.daemon.get(url)["devices"], {})
        self.must("PATCH", "/1.0/instances/two", {"devices": self.nic(78)})
        self.must("PATCH", url, {"devices": self.nic(77)})
        self.assertEqual(self.daemon.get("/1.0/instances/one")["expanded_devices"]["eth0"], self.nic(77)["eth0"])

    def test_a_migration_brings_its_address(self):
        self.create("web", devices=self.nic(77))
        source = {"type": "migration", "mode": "push"}
        status, answer = self.daemon.request("POST", "/1.0/instances", {"name": "twin", "source": source, "devices": self.nic(77)})
        self.assertEqual(status, 202, answer)
        self.must("DELETE", answer["operation"])
        self.daemon.get(answer["operation"] + "/wait")

    def test_a_copy_with_a_configured_mac_does_not_run_beside_its_original(self):
        self.create("web", devices=self.nic(hwaddr="00:16:3e:00:00:77"), start=True)
        self.assertEqual(self.copy("web", "twin"), (200, ""))
        self.assertIn("hwaddr 00:16:3e:00:00:77 is in use", self.start("twin"))
        self.daemon.turn("stop", "web", force=True)
        self.assertEqual(self.start("twin"), "")

    def test_a_snapshot_is_restored_although_its_address_is_taken(self):
        self.create("web", devices=self.nic(77), start=True)
        self.must("POST", "/1.0/instances/web/snapshots", {"name": "monday"})
        self.must("PATCH", "/1.0/instances/web", {"devices": self.nic(78)})
        self.create("successor", devices=self.nic(77))
        self.daemon.turn("restart", "web", force=True)
        self.assertEqual(self.daemon.address("web"), f"{self.daemon.subnet}.78")  # the old lease has ended
        self.assertEqual(self.start("successor"), "")
        self.assertRegex(self.daemon.outcome("PUT", "/1.0/instances/web", {"restore": "monday"})[1], "address .* another instance")  # the restart
        self.assertEqual((self.daemon.status("web"), self.settings("web")["devices"]), ("Stopped", self.nic(77)))
        self.must("PATCH", "/1.0/instances/web", {"devices": self.nic(79)})
        self.assertEqual(self.start("web"), "")


if __name__ == "__main__":
    unittest.main()
