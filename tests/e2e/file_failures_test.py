"""A push or pull of a file that fails never ends with status 0."""

import contextlib
import http.client
import json
import os
import pathlib
import resource
import signal
import subprocess
import unittest

from troupe_e2e import BIN, DaemonTest, eventually


class FileFailures(DaemonTest):
    driver = "dir"

    @classmethod
    def furnish(cls):
        cls.name = cls.daemon.launch("files")

    def waiting_jobs(self):
        """The file jobs that have entered the container and wait there for the next request."""
        inside = os.readlink(f"/proc/{self.daemon.get(f'/1.0/instances/{self.name}/state')['pid']}/ns/mnt")
        found = []
        for process in pathlib.Path("/proc").glob("[0-9]*"):
            try:
                if (process / "comm").read_text() == "troupe-lxc\n" and os.readlink(process / "ns/mnt") == inside:
                    found.append(int(process.name))
            except OSError:
                continue
        return found

    def test_a_link_can_be_pushed_again_unless_its_target_differs(self):
        push = lambda target: self.daemon.outcome("POST", f"/1.0/instances/{self.name}/files?path=/root/link", target, {"X-LXD-type": "symlink"})[0]
        self.assertEqual([push(target) for target in (b"there", b"there", b"the", b"therefore")], [200, 200, 409, 409])
        self.assertEqual(self.daemon.exec(self.name, "readlink", "/root/link").stdout, "there\n")

    def test_a_push_over_a_file_sets_only_the_permissions_that_it_names(self):
        def state():
            return self.daemon.exec(name, "sh", "-c", "stat -c '%a %u %g' /key; cat /key").stdout.split()

        def post(text, modified, uid="7"):
            headers = {"X-LXD-uid": uid, "X-LXD-gid": "8", "X-LXD-mode": "04750", "X-LXD-modify-perm": modified}
            return self.daemon.outcome("POST", f"/1.0/instances/{name}/files?path=/key", text, headers)[0]

        name, local = self.daemon.launch("modes"), self.daemon.home / "local"
        self.addCleanup(self.daemon.delete, name)
        local.write_text("local")
        for flags, expected in (("--mode=666 --uid=3 --gid=4", "666 3 4"), ("", "666 3 4"), ("--mode=600", "600 3 4"), ("--uid=5", "600 5 4")):
            self.daemon.troupe("file", "push", *flags.split(), local, f"{name}/key")
            self.assertEqual(state(), [*expected.split(), "local"])
        self.assertEqual([post(b"kept", ""), post(b"lost", "owner"), post(b"lost", "uid,mode", "4000000000")], [200, 400, 400])
        self.assertEqual(state(), ["600", "5", "4", "kept"])
        post(b"running", "gid,mode")
        self.assertEqual(state(), ["4750", "5", "8", "running"])
        self.daemon.turn("stop", name, force=True)
        self.daemon.troupe("file", "push", "--mode=400", "--gid=9", "-", f"{name}/key", stdin="stopped")
        self.daemon.turn("start", name)
        self.assertEqual(state(), ["400", "5", "9", "stopped"])
        request = {"path": "/key", "append": True, "owner": {"mode": 0o440}, "modify_existing": True}
        self.daemon.troupe("bus", "call", f"instances.get({name}).files.write", json.dumps(request))
        self.assertEqual(state(), ["440", "5", "9", "stopped"])

    def test_a_deletion_spares_the_root_and_the_targets_of_links(self):
        self.daemon.exec(self.name, "sh", "-c", "mkdir /kept /links; echo data >/kept/file; ln -s /kept /links/kept")
        for root in ("/", "/.", "/kept/.."):
            self.assertIn("root directory", self.daemon.troupe("file", "delete", "-r", self.name + root, check=False).stderr)
        self.assertIn("not empty", self.daemon.troupe("file", "delete", f"{self.name}/kept", check=False).stderr)
        self.daemon.troupe("file", "delete", "-r", f"{self.name}/links")
        self.assertEqual(self.daemon.exec(self.name, "cat", "/kept/file").stdout, "data\n")

    def test_a_refused_pull_keeps_the_local_file(self):
        local = self.daemon.home / "pulled"
        local.write_text("data")
        for path in ("missing", "etc"):
            self.assertEqual(self.daemon.troupe("file", "pull", f"{self.name}/{path}", local, check=False).returncode, 1)
        self.assertEqual(local.read_text(), "data")

    def test_a_file_that_cannot_be_read_is_an_error(self):
        """Its first read fails with EIO. The job may die before or after the daemon has begun the stream."""
        for _ in range(100):
            try:
                status = self.daemon.request("GET", f"/1.0/instances/{self.name}/files?path=/proc/1/mem")[0]
            except (ConnectionError, http.client.IncompleteRead):
                continue
            self.assertEqual(status, 500)

    def test_a_push_whose_descriptor_is_dropped_fails_and_keeps_the_file(self):
        def push_and_find():
            self.daemon.lxc("file", "push", "-", f"{self.name}/root/file", stdin="second")
            return self.waiting_jobs()

        def signal_all(number):
            for job in jobs:
                with contextlib.suppress(ProcessLookupError):  # an idle job ends by itself
                    os.kill(job, number)

        def waits_for_job():
            with contextlib.suppress(OSError):  # and so does an idle thread
                return any((task / "wchan").read_text().startswith("unix_stream") for task in pathlib.Path(f"/proc/{pid}/task").iterdir())

        jobs, pid = eventually(push_and_find, "a job that waits"), self.daemon.process.pid
        limits = resource.prlimit(pid, resource.RLIMIT_NOFILE)
        signal_all(signal.SIGSTOP)
        push = subprocess.Popen(["lxc", "file", "push", "/etc/passwd", f"{self.name}/root/file"], env=self.daemon.env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        try:
            eventually(waits_for_job, "the daemon's request to the job", 10)
            resource.prlimit(pid, resource.RLIMIT_NOFILE, (3, limits[1]))
        finally:
            signal_all(signal.SIGCONT)
            said = push.communicate()[0]
            resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)
        self.assertIn("Cannot receive a file descriptor", said)
        self.assertNotEqual(push.returncode, 0)
        self.assertEqual(self.daemon.exec(self.name, "cat", "/root/file").stdout, "second")

    def test_a_file_whose_size_says_nothing_is_pushed_whole(self):
        self.daemon.troupe("file", "push", "/proc/version", f"{self.name}/root/version")
        self.assertEqual(self.daemon.exec(self.name, "cat", "/root/version").stdout, pathlib.Path("/proc/version").read_text())

    def test_a_pull_to_a_full_disk_fails(self):
        with open("/dev/full", "wb") as full:
            done = subprocess.run([BIN / "troupe", "file", "pull", f"{self.name}/etc/passwd", "-"], env=self.daemon.env, stdout=full, stderr=subprocess.PIPE)
        self.assertNotEqual(done.returncode, 0)


if __name__ == "__main__":
    unittest.main(verbosity=2)
