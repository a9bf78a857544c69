"""`troupe update` switches to a tag's new image, and goes back with the data if the application fails."""

import json
import unittest

from oci_registry import SERVE, RegistryTest
from troupe_e2e import eventually

CHECK = {"Test": ["CMD-SHELL", "test -e /dev/shm/ready"], "Interval": 10**9, "Retries": 1, "StartPeriod": 60 * 10**9}


class Updates(RegistryTest):
    process_env = {"TROUPE_FAULTS": ""}

    def release(self, version, then=f"touch /dev/shm/ready; {SERVE}", **more):
        config = {"Env": [f"V={version}", "OWN=image"], "Volumes": {"/data": {}}, "Healthcheck": CHECK, **more}
        return self.registry.push(self.repository, script=f"echo $V >>/data/starts; echo started $V; {then}", **config)

    def setUp(self):
        super().setUp()
        self.repository = self._testMethodName
        self.name = self.launch("app", self.release(1), "-c", "environment.OWN=user")
        self.url = f"/1.0/instances/{self.name}/update"
        self.await_health(self.name, "healthy")

    def state(self):
        self.await_health(self.name, "healthy")
        return self.sh(self.name, "echo $V $OWN: $(cat /data/starts)")

    def begin(self):
        status, reply = self.daemon.request("POST", self.url, {})
        self.assertEqual(status, 202, reply)
        return reply["operation"]

    def test_a_moved_tag_brings_its_defaults_and_the_users_keys_and_data_stay(self):
        self.assertIn("already has this image", self.daemon.troupe("update", self.name).stdout)
        self.release(2, Volumes={"/data": {}, "/more": {}})
        plan = self.daemon.troupe("update", self.name, "--dry-run").stdout
        self.assertRegex(plan, "(?s)Changed defaults: environment, volumes\n.*a rollback restores: volume-data\n")
        self.assertIn("Nothing was changed", self.refusal("update", self.name))
        self.release(3, Volumes={"/data": {}, "/more": {}})
        self.assertIn("have changed since the plan", self.refusal("update", self.name, "--plan", plan.split()[-1]))
        self.assertEqual(self.state(), "1 user: 1")
        self.daemon.troupe("update", self.name, "--yes")
        self.assertEqual(self.state(), "3 user: 1 3")
        self.assertIn("volume-more", self.instance(self.name)["devices"])
        self.assertIn("instance-image-updated", dict(self.events(self.name)))

    def test_each_kind_of_failure_is_rolled_back_with_the_data(self):
        failures = (({"then": "exit 7"}, "60", "exited with status 7"), ({"then": "exit 0", "Healthcheck": {}}, "60", "exited with status 0"),
                    ({"then": SERVE, "Healthcheck": {**CHECK, "StartPeriod": 0}}, "60", "is unhealthy"), ({"then": SERVE}, "1", "not healthy within"),
                    ({"User": "missing"}, "60", "no entry"))
        for number, (how, seconds, why) in enumerate(failures):
            self.release("bad", **how)
            self.assertRegex(self.refusal("update", self.name, "--yes", "--timeout", seconds), f"{why}.*was rolled back")
            self.assertEqual(self.state(), "1 user: 1 1" + " 1" * number)
        self.assertIn("no entry", dict(self.events(self.name))["instance-update-rolled-back"]["reason"])
        self.assertIn(self.instance(self.name)["devices"]["volume-data"]["source"], self.daemon.troupe("trash", "list").stdout)

    def test_a_cancelled_update_is_rolled_back_and_a_second_one_is_refused(self):
        self.release(2, then=SERVE)
        operation = self.begin()
        self.await_output(self.name, "started 2")
        self.assertIn("already being updated", self.daemon.outcome("POST", self.url, {})[1])
        self.assertEqual(self.daemon.request("DELETE", operation)[0], 200)
        self.daemon.request("GET", f"{operation}/wait")
        self.assertEqual(self.state(), "1 user: 1 1")

    def test_the_bus_updates_and_reads_the_output(self):
        self.release(2)
        self.daemon.troupe("bus", "call", f"instances.get({self.name}).updateImage", "{}", "--wait")
        self.assertIn("started 2", self.daemon.troupe("bus", "call", f"instances.get({self.name}).output").stdout)

    def test_only_applications_are_updated_and_only_to_applications(self):
        image = self.release(2)
        self.assertIn("Only an application", self.refusal("update", self.daemon.launch("system"), image, "--yes"))
        self.assertIn("not that of an application", self.refusal("update", self.name, "busybox", "--yes"))
        self.daemon.outcome("PATCH", f"/1.0/instances/{self.name}", {"ephemeral": True})
        self.assertIn("ephemeral", self.refusal("update", self.name, "--yes"))
        self.assertEqual(self.state(), "1 user: 1")

    def test_after_a_crash_it_ends_with_a_working_version(self):
        good = f"touch /dev/shm/ready; {SERVE}"
        for point, then, wanted in (("instance.update-image/stop/acted", good, "1"), ("instance.rebuild/committed", "exit 1", "1"),
                                    ("instance.restore/committing", "exit 2", "1"), ("instance.update-image/switch/acted", good, "2")):
            self.release(2, then=then)
            self.assertEqual(self.daemon.request("POST", "/internal/faults", {"arm": f"{point}=kill"})[0], 200)
            operation = self.begin()
            self.daemon.process.wait(60)
            self.daemon.start()
            ended = eventually(lambda: (found := self.daemon.get(operation))["status_code"] >= 200 and found, "the end of the update")
            self.assertEqual(ended["status"] == "Success", wanted == "2", json.dumps(ended))
            self.assertRegex(self.state(), f"^{wanted} user:( 1)+ {wanted}$", point)


if __name__ == "__main__":
    unittest.main(verbosity=2)
