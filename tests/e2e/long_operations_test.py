"""Long work: a job that is resumed, repeated and cancelled, and urgent work beside exports that nobody reads."""

import fcntl
import io
import json
import os
import socket
import tarfile
import unittest

from jobs_e2e import BackupJob, open_warnings
from troupe_e2e import DaemonTest, eventually

VOLUMES = "/1.0/storage-pools/default/volumes/custom"


class LongOperations(DaemonTest):
    driver = "dir"
    process_env = {"TROUPE_FAULTS": ""}

    def must(self, method, path, body=None):
        status, error = self.daemon.outcome(method, path, body)
        self.assertIn(status, (200, 201), error)

    def add_volume(self, name, size):
        self.must("POST", VOLUMES, {"name": name})
        self.addCleanup(self.must, "DELETE", f"{VOLUMES}/{name}")
        (self.daemon.dir / f"storage-pools/default/custom/default_{name}/data").write_bytes(os.urandom(size))

    def slow_run(self, name):
        """Returns the job, its request and its operation, which has stored one volume and is slow with the second."""
        self.add_volume("a", 10)
        self.add_volume("b", 20 << 20)
        job = BackupJob(self.daemon, name, {"volumes": "*", "limits.upload": "100kB"})
        self.addCleanup(job.delete)
        request = ("POST", f"{job.url}/state", {"action": "run"}, {"Idempotency-Key": name})
        url = self.daemon.request(*request)[1]["operation"]

        def stores_the_second():
            now = self.daemon.get(f"{url}?recursion=1")
            return now["running_children"] and {"unit": "backups", "done": 1, "total": 2}.items() <= now["progress"].items()
        eventually(stores_the_second, "the second backup")
        return job, request, url

    def test_a_backup_run_resumes_with_what_is_missing(self):
        job, request, url = self.slow_run("resumed")
        job.set({"limits.upload": ""})
        self.daemon.stop()
        self.daemon.start()
        self.assertEqual(self.daemon.request(*request)[1]["operation"], url)
        ended = self.daemon.get(f"{url}/wait")
        self.assertEqual((ended["err"], ended["metadata"]["stored"]), ("", 2))
        self.assertEqual(sorted(one["name"] for one in job.backups()), ["a", "b"])

    def test_a_resumed_run_stores_a_volume_that_has_got_the_name_of_a_stored_one(self):
        job, _, url = self.slow_run("reused")
        self.must("DELETE", f"{VOLUMES}/a")
        self.must("POST", VOLUMES, {"name": "a"})
        job.set({"limits.upload": ""})
        self.daemon.stop(9)
        self.daemon.start()
        self.assertEqual(self.daemon.get(f"{url}/wait")["err"], "")
        self.assertEqual(sorted(one["name"] for one in job.backups()), ["a", "a", "b"])

    def test_a_run_stores_what_is_renamed_before_its_turn(self):
        old, new = self.daemon.name("old"), self.daemon.name("new")
        self.daemon.lxc("init", "--empty", old)
        self.must("POST", VOLUMES, {"name": "old"})
        job = BackupJob(self.daemon, "renamed", {"instances": "*", "volumes": "*"})
        self.addCleanup(job.delete)
        os.mkdir(job.repository)
        with open(f"{job.repository}/creation.lock", "w") as lock:  # the run waits for it after its selection
            fcntl.flock(lock, fcntl.LOCK_EX)
            url = self.daemon.request("POST", f"{job.url}/state", {"action": "run"})[1]["operation"]
            eventually(lambda: self.daemon.get(f"{url}?recursion=1").get("steps"), "its first step")
            self.daemon.lxc("rename", old, new)
            self.addCleanup(self.daemon.delete, new)
            self.must("POST", f"{VOLUMES}/old", {"name": "new"})
            self.addCleanup(self.must, "DELETE", f"{VOLUMES}/new")
        self.assertEqual(self.daemon.get(f"{url}/wait")["err"], "")
        self.assertCountEqual([one["name"] for one in job.backups()], ["new", new])

    def test_the_key_of_a_run_holds_through_any_project(self):
        self.add_volume("a", 10)
        self.must("POST", "/1.0/projects", {"name": "through"})
        self.addCleanup(self.must, "DELETE", "/1.0/projects/through")
        job = BackupJob(self.daemon, "keyed", {"volumes": "*"})
        self.addCleanup(job.delete)
        request = ("POST", f"{job.url}/state?project=through", {"action": "run"}, {"Idempotency-Key": "once"})
        url = self.daemon.request(*request)[1]["operation"]
        self.assertEqual(self.daemon.get(f"{url}/wait")["err"], "")
        self.assertEqual((self.daemon.request(*request)[1]["operation"], len(job.backups())), (url, 1))

    def test_a_cancelled_run_ends_after_its_child(self):
        job, _, url = self.slow_run("cancelled")
        self.must("DELETE", url)
        ended = self.daemon.get(f"{url}/wait?recursion=1")
        self.assertEqual((ended["state"], ended["failure"]), ("cancelled", {"code": "cancelled", "retryable": False}))
        self.assertEqual([self.daemon.get(child)["status"] for child in ended["children"]], ["Success", "Cancelled"])
        self.assertEqual([one["name"] for one in job.backups()], ["a"])
        self.assertNotIn("Backup failed", open_warnings(self.daemon))

    def test_stalled_exports_hold_up_no_other_work(self):
        self.add_volume("large", 16 << 20)
        name = self.daemon.launch("web")
        self.addCleanup(self.daemon.delete, name)
        self.addCleanup(eventually, lambda: "running" not in self.daemon.get("/1.0/operations"), "the end of the exports")
        body = json.dumps({"compression_algorithm": "none"})
        for _ in range(40):
            client = self.enterContext(socket.socket(socket.AF_UNIX))
            client.connect(str(self.daemon.dir / "unix.socket"))
            client.sendall(f"POST {VOLUMES}/large/backups HTTP/1.1\r\nHost: x\r\nAccept: application/octet-stream\r\n"
                           f"Content-Length: {len(body)}\r\n\r\n{body}".encode())
            self.assertEqual(client.recv(12), b"HTTP/1.1 200")
        self.must("PUT", f"/1.0/instances/{name}/state", {"action": "stop", "force": True})
        self.must("POST", f"/1.0/instances/{name}/backups", {"name": "kept"})
        self.assertEqual(len(self.daemon.get("/1.0/operations")["running"]), 40)
        self.must("POST", "/1.0/projects", {"name": "other"})
        self.addCleanup(self.must, "DELETE", "/1.0/projects/other")
        self.must("POST", f"{VOLUMES}?project=other", {"name": "small"})
        self.addCleanup(self.must, "DELETE", f"{VOLUMES}/small?project=other")
        status, archive = self.daemon.request("POST", f"{VOLUMES}/small/backups?project=other", body.encode(), {"Accept": "application/octet-stream"})
        self.assertEqual(status, 200)
        self.assertIn("name: small", tarfile.open(fileobj=io.BytesIO(archive)).extractfile("backup/index.yaml").read().decode().replace('"', ""))
        eventually(lambda: "running" not in self.daemon.get("/1.0/operations?project=other"), "the end of that export")


if __name__ == "__main__":
    unittest.main(verbosity=2)
