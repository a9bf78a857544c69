"""`troupe update` switches to a tag's new image, and goes back with the data if the application fails."""

import json
import os
import signal
import unittest

from identities import free_port
from oci_registry import SERVE, RegistryTest
from troupe_e2e import Daemon, eventually, packers_of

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
        self.assertRegex(plan, "(?s)Changed defaults: environment, volumes\n.*present data: /more\n.*a rollback restores: volume-data\n")
        self.assertIn(f"Source: https://{self.registry.host}/{self.repository}\n", plan)
        self.assertIn("Nothing was changed", self.refusal("update", self.name))
        self.release(3, Volumes={"/data": {}, "/more": {}})
        self.assertIn("have changed since the plan", self.refusal("update", self.name, "--plan", plan.split()[-1]))
        self.assertEqual(self.state(), "1 user: 1")
        self.daemon.troupe("config", "set", self.name, "security.protection.delete=true")  # its snapshot keeps the root disk
        self.daemon.troupe("update", self.name, "--yes")
        self.daemon.troupe("config", "unset", self.name, "security.protection.delete")
        self.assertEqual(self.state(), "3 user: 1 3")
        self.assertIn("volume-more", self.instance(self.name)["devices"])
        self.assertIn("instance-image-updated", dict(self.events(self.name)))

    def test_each_kind_of_failure_is_rolled_back_with_the_data(self):
        failures = (({"then": "exit 7"}, "60", "exited with status 7"), ({"then": "exit 0", "Healthcheck": {}}, "60", "exited with status 0"),
                    ({"then": SERVE, "Healthcheck": {**CHECK, "StartPeriod": 0}}, "0", "is unhealthy"), ({"then": SERVE}, "1", "not healthy within"),
                    ({"User": "missing"}, "60", "no entry"))
        for number, (how, seconds, why) in enumerate(failures):
            self.release("bad", **how)
            self.assertRegex(self.refusal("update", self.name, "--yes", "--timeout", seconds), f"{why}.*was rolled back")
            self.assertEqual(self.state(), "1 user: 1 1" + " 1" * number)
        self.assertIn("was rolled back", self.refusal("update", self.name, "--yes"))  # the same image is tried again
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

    def test_a_rollback_needs_no_trash_but_the_volume_for_itself(self):
        self.daemon.troupe("project", "set", "default", "trash.expiry=0d")
        self.addCleanup(self.daemon.troupe, "project", "unset", "default", "trash.expiry")
        self.release("bad", then="exit 1")
        self.assertIn("was rolled back", self.refusal("update", self.name, "--yes"))
        self.daemon.troupe("storage", "volume", "attach", "default", self.instance(self.name)["devices"]["volume-data"]["source"], self.launch("other", "busybox"), "/mnt")
        self.assertIn("another instance has its volume", self.refusal("update", self.name, "--yes"))
        self.assertEqual(self.state(), "1 user: 1 1")

    def test_a_timeout_outlasts_failed_probes_and_a_restarting_application_is_checked(self):
        self.daemon.troupe("config", "set", self.name, "boot.autorestart=true", "oci.command=false")
        self.daemon.turn("restart", self.name)
        eventually(lambda: [action for action, _ in self.events(self.name)].count("instance-crashed") > 4, "a pause of over a second")
        self.release(2, then=f"sleep 3; touch /dev/shm/ready; {SERVE}", Healthcheck={**CHECK, "StartPeriod": 0})
        self.daemon.troupe("config", "unset", self.name, "oci.command")
        self.assertIn("is restarted", self.daemon.troupe("update", self.name, "--yes", "--timeout", "60").stdout)
        self.assertEqual(self.instance(self.name)["conditions"]["health"], "healthy")

    def test_an_instance_that_is_restored_from_a_backup_is_updated_again(self):
        troupe = self.daemon.troupe
        troupe("backup-job", "create", "nightly", f"repository={self.daemon.home}/backups", "password=secret")
        troupe("backup-job", "run", "nightly")
        self.release(2)
        troupe("update", self.name, "--yes")
        troupe("stop", self.name)
        troupe("backup", "restore", "nightly", self.name, "--in-place", "--with-volumes")
        troupe("update", self.name, "--yes")
        troupe("start", self.name)
        self.assertEqual(self.state(), "2 user: 1 2")

    def test_another_tag_of_the_same_image_pins_it(self):
        latest, self.repository = self.repository, f"{self.repository}:1"
        self.assertIn("only the source", self.daemon.troupe("update", self.name, self.release(1)).stdout)
        self.repository = latest
        self.release(2)
        self.assertIn("already has this image\n", self.daemon.troupe("update", self.name, "--yes").stdout)
        self.assertEqual(self.state(), "1 user: 1")

    def test_data_on_the_root_disk_prevents_an_update(self):
        self.daemon.troupe("config", "device", "remove", self.name, "volume-data")
        self.sh(self.name, "mkdir -p /data; echo root >/data/starts")
        self.assertIn("/data is on the root disk", self.refusal("update", self.name, self.release(2), "--yes"))
        self.assertEqual(self.state(), "1 user: root")

    def test_what_the_project_refuses_does_not_stop_the_application(self):
        troupe, project = self.daemon.troupe, self.daemon.name("limited")
        troupe("project", "create", project, "features.profiles=false", "features.images=false", "limits.disk=50MiB")
        self.addCleanup(troupe, "project", "delete", project, "--force", "--yes")
        inside = lambda *words: troupe("--project", project, *words, check=False)
        url = f"/1.0/instances/app/state?project={project}"
        troupe("--project", project, "launch", self.release(1), "app", "-d", "root,size=20MiB")
        pid = self.daemon.get(url)["pid"]
        for added in (["/more", "/most"], ["/more"]):
            image = self.release(2, Volumes=dict.fromkeys(["/data", *added], {}))
            troupe("project", "set", project, f"limits.disk={30 + 20 * len(added)}MiB")  # 10 MiB too little
            self.assertIn("limits.disk", inside("update", "app", image, "--yes").stderr)
        troupe("project", "set", project, "limits.disk=60MiB", "restricted=true", "restricted.devices.nic=allow")
        self.assertIn("does not allow snapshots", inside("update", "app", image, "--yes").stderr)
        self.assertEqual((self.daemon.get(url)["pid"], self.daemon.get(f"/1.0/instances/app/snapshots?project={project}")), (pid, []))
        troupe("project", "set", project, "restricted.snapshots=allow")
        troupe("--project", project, "update", "app", image, "--yes")
        self.assertEqual(inside("exec", "app", "--", "cat", "/data/starts").stdout.split(), ["1", "2"])
        troupe("project", "set", project, "limits.disk=80MiB")
        troupe("--project", project, "stop", "app")
        two_more = self.registry.push("two-more", script=SERVE, Volumes={"/a": {}, "/b": {}})  # each would fit alone
        self.assertIn("limits.disk", inside("rebuild", two_more, "app").stderr)

    def test_on_another_server_it_goes_back_to_before_the_update(self):
        other, troupe, volume = Daemon("dir").start(), self.daemon.troupe, self.instance(self.name)["devices"]["volume-data"]["source"]
        self.addCleanup(other.close)
        other.set_up().troupe("config", "set", f"core.https_address=127.0.0.1:{free_port()}")
        troupe("remote", "add", "other", other.troupe("config", "trust", "add", "--name", "first", "-q").stdout.strip())
        troupe("update", self.name, self.release(2), "--yes")
        troupe("stop", self.name)
        self.assertIn("does not go along", self.refusal("move", self.name, "other:"))
        troupe("storage", "volume", "copy", f"default/{volume}", f"other:default/{volume}")
        image = self.instance(self.name)["config"]["volatile.base_image"]
        troupe("move", self.name, "other:", "--device", f"volume-data,source={volume}")
        self.assertEqual(other.get(f"/1.0/instances/{self.name}")["config"]["volatile.base_image"], image)
        snapshot = other.get(f"/1.0/instances/{self.name}/snapshots")[0].split("/")[-1]
        self.assertIn("keeps its present data", other.troupe("restore", self.name, snapshot).stderr)
        other.troupe("restore", self.name, snapshot, "--disk-volumes", "all-exclusive")
        self.assertEqual(other.troupe("storage", "volume", "file", "pull", "default", f"{volume}/starts", "-").stdout, "1\n")

    def test_it_does_not_switch_if_the_snapshot_lacks_a_planned_volume(self):
        troupe, other = self.daemon.troupe, self.launch("other", "busybox")
        troupe("config", "set", self.name, "oci.stop_signal=SIGCONT", "oci.stop_timeout=600")  # the stop waits for this test
        pid, volume = self.daemon.get(f"/1.0/instances/{self.name}/state")["pid"], self.instance(self.name)["devices"]["volume-data"]["source"]
        self.release("bad", then="exit 1")
        operation = self.begin()
        eventually(lambda: any(context.get("to") == "Stopping" for _, context in self.events(self.name)), "the stop")
        troupe("storage", "volume", "attach", "default", volume, other, "/mnt")
        os.kill(pid, signal.SIGTERM)
        ended = json.dumps(self.daemon.request("GET", f"{operation}/wait")[1])
        self.assertEqual(self.state(), "1 user: 1 1")
        self.assertRegex(ended, "volumes have changed since the plan.*snapshot before-[0-9a-f]+ can be deleted")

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

    def test_a_shutdown_of_the_host_is_no_failure_of_the_new_version(self):
        self.release(2, then=f"test ! -e /data/rows || touch /dev/shm/ready; {SERVE}")
        operation = self.begin()
        self.await_output(self.name, "started 2")
        eventually(lambda: self.daemon.status(self.name) == "Running", "the end of the start")
        self.sh(self.name, "echo new >/data/rows")
        self.daemon.stop(signal.SIGPWR)
        self.daemon.start()
        self.assertEqual(self.daemon.get(f"{operation}/wait")["err"], "")
        self.assertEqual((self.state(), self.sh(self.name, "cat /data/rows")), ("2 user: 1 2 2", "new"))

    def test_a_rollback_waits_for_a_backup(self):
        self.release("bad", then=f"dd if=/dev/urandom bs=1M count=4 >/filling; echo filled; {SERVE}")
        operation = self.begin()
        self.await_output(self.name, "filled")
        self.daemon.request("POST", f"/1.0/instances/{self.name}/backups", {"compression_algorithm": "xz-9"})
        packer = eventually(lambda: packers_of(self.daemon), "the packer")[0]
        os.kill(packer, signal.SIGSTOP)
        try:
            os.kill(self.daemon.get(f"/1.0/instances/{self.name}/state")["pid"], signal.SIGKILL)
            eventually(lambda: "in use by another operation" in json.dumps(self.daemon.get(operation)), "the refusal of the restore")
        finally:
            os.kill(packer, signal.SIGCONT)
        self.assertIn("was rolled back", json.dumps(self.daemon.request("GET", f"{operation}/wait")[1]))
        self.assertEqual(self.state(), "1 user: 1 1")

    def test_after_a_crash_it_ends_with_a_working_version(self):
        good = f"touch /dev/shm/ready; {SERVE}"
        for point, then, wanted in (("instance.update-image/stop/acted", good, "1"), ("instance.rebuild/committed", "exit 1", "1"),
                                    ("instance.restore/committing", "exit 2", "1"), ("instance.restore/committed", "exit 3", "1"),
                                    ("instance.update-image/switch/acted", good, "2")):
            self.release(2, then=then)
            self.assertEqual(self.daemon.request("POST", "/internal/faults", {"arm": f"{point}=kill"})[0], 200)
            operation = self.begin()
            self.daemon.process.wait(60)
            self.daemon.start()
            ended = eventually(lambda: (found := self.daemon.get(operation))["status_code"] >= 200 and found, "the end of the update")
            self.assertEqual(ended["status"] == "Success", wanted == "2", json.dumps(ended))
            self.assertEqual("was rolled back" in ended["err"], then != good, json.dumps(ended))
            self.assertRegex(self.state(), f"^{wanted} user:( 1)+ {wanted}$", point)


if __name__ == "__main__":
    unittest.main(verbosity=2)
