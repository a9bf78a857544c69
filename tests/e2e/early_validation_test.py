"""Settings with which no instance could be created or started are refused when they are set."""

import unittest

from troupe_e2e import DaemonTest


class EarlyValidation(DaemonTest):
    driver = "dir"

    def error(self, method, path, body=None):
        return self.daemon.outcome(method, path, body)[1]

    def project(self, name, config):
        self.assertEqual(self.error("POST", "/1.0/projects", {"name": name, "config": config}), "")
        self.addCleanup(self.error, "DELETE", f"/1.0/projects/{name}")
        return f"/1.0/profiles/default?project={name}"

    def test_an_unused_profile_obeys_the_restrictions(self):
        profile = self.project("tenant", {"restricted": "true", "restricted.containers.privilege": "isolated"})
        for body, rule in (({"config": {"security.nesting": "true"}}, "restricted.containers.nesting"),
                           ({"config": {"security.privileged": "true"}}, "restricted.containers.privilege"),
                           ({"devices": {"d": {"type": "disk", "source": "/srv", "path": "/srv"}}}, "restricted.devices.disk")):
            self.assertIn(rule, self.error("PATCH", profile, body))
            self.assertIn(rule, self.error("POST", "/1.0/profiles?project=tenant", {"name": "new", **body}))
        self.assertEqual(self.error("PATCH", profile, {"config": {"limits.cpu": "1"}}), "")

    def test_a_project_is_not_restricted_against_its_profiles(self):
        profile = self.project("open", {})
        self.assertEqual(self.error("PATCH", profile, {"config": {"security.nesting": "true"}}), "")
        self.assertIn('Profile "default"', self.error("PATCH", "/1.0/projects/open", {"config": {"restricted": "true"}}))
        self.assertEqual(self.error("PATCH", "/1.0/projects/open", {"config": {"restricted": "true", "restricted.containers.nesting": "allow"}}), "")

    def test_raw_idmap_takes_no_host_id_of_the_own_range(self):
        name = self.daemon.launch("mapped")
        self.addCleanup(self.daemon.delete, name)
        first = int(self.daemon.exec(name, "cat", "/proc/self/uid_map").stdout.split()[1])
        twice = {"config": {"raw.idmap": f"uid {first + 1} 1000"}}
        self.assertIn("own range", self.error("PATCH", f"/1.0/instances/{name}", twice))
        self.assertIn("own range", self.error("PATCH", "/1.0/profiles/default", twice))
        self.assertIn("own range", self.error("POST", "/1.0/instances", {"name": "new", "source": {"type": "none"}, **twice}))
        self.assertEqual(self.error("PATCH", f"/1.0/instances/{name}", {"config": {"raw.idmap": "both 1000 1000"}}), "")


if __name__ == "__main__":
    unittest.main()
