"""What ends while the database's disk is full is stored when the disk has room again, without a restart of the daemon."""

import os
import pathlib
import signal
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))
from cluster_e2e import ClusterTest  # noqa: E402
from event_stream import EventStream  # noqa: E402
from troupe_e2e import eventually  # noqa: E402


class Standalone(ClusterTest):
    count = 1
    bare = True
    formed = False

    @classmethod
    def furnish(cls):
        cls.server = cls.cluster[0]
        cls.server.stop()
        cls.server.host.run("mount", "-t", "tmpfs", "-o", "size=2G,mode=700", "database", cls.server.dir / "database")
        cls.server.start().set_up().add_busybox()

    def resize(self, size, **more):
        return self.server.host.run("sh", "-c", f'mount -o remount,size={size} "$0"', self.server.dir / "database", **more)

    def has_failed_to_store(self, what):
        return f"Cannot store {what}" in (self.server.home / "trouped.out").read_text()

    def fill_disk(self, name):
        """The write-ahead log is preallocated, so commits go on for a while. Commands in that instance fill its rest:
        their results are small and local, whereas a cluster's changes all wait behind the first that does not fit."""
        eventually(lambda: self.resize('$(($(df -k --output=used "$0" | tail -1)))k', check=False).returncode == 0, "a full disk")
        self.addCleanup(self.resize, "2G")
        while self.server.outcome("PATCH", "/1.0", {"config": {"user.filler": os.urandom(20_000).hex()}})[0] == 200:
            pass

        refused = []

        def run_command():
            url = self.server.request("POST", f"/1.0/instances/{name}/exec", {"command": ["true"]})[1]["operation"]
            self.assertEqual(self.server.get(f"{url}/wait")["err"], "")
            refused.append(self.has_failed_to_store(f"the result of operation {url.split('/')[-1]}"))
            return refused[-5:] == 5 * [True]  # a single result can fail because it shares its commit with a large change
        eventually(run_command, "a full log")

    def running_operations(self, at):
        return at.get("/1.0/operations").get("running", [])

    def stored_events(self):
        with EventStream(self.server.dir, 60, since="beginning", filter=">", type="lifecycle,operation") as stream:
            for frame in stream:
                if frame["type"] == "bookmark":
                    return
                yield frame["metadata"]

    def test_a_result_and_a_state_are_stored_later(self):
        server, name = self.server, self.server.name("c")
        server.create(name, server.member if len(self.cluster.members) > 1 else None, start=True)
        command = subprocess.Popen(["lxc", "exec", name, "--", "sh", "-c", "echo started; cat"], env=server.env, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.addCleanup(command.communicate)
        self.assertEqual(command.stdout.readline(), b"started\n")
        for one in self.cluster:
            operation, = eventually(lambda: len(self.running_operations(one)) == 1 and self.running_operations(one), f"the command at {one.member}")
        init = server.get(f"/1.0/instances/{name}/state")["pid"]

        self.fill_disk(name)
        os.kill(init, signal.SIGKILL)
        for what in (f"the result of operation {operation.split('/')[-1]}", "the state of instance"):
            eventually(lambda: self.has_failed_to_store(what), f"a failure to store {what}")
        self.assertNotEqual(server.get(operation)["status"], "Running")

        self.resize("2G")
        for one in self.cluster:
            eventually(lambda: not self.running_operations(one), f"the end of the command at {one.member}")
            eventually(lambda: [it["status"] for it in one.get("/1.0/instances?recursion=1")] == ["Stopped"], f"the instance's state at {one.member}")
        server.turn("start", name)
        events = list(self.stored_events())
        ends = [one for one in events if one.get("id") == operation.split("/")[-1] and one["status_code"] >= 200]
        stops = [one for one in events if one.get("action") == "instance-state-changed" and one["context"]["to"] == "Stopped"]
        self.assertEqual((len(ends), len(stops)), (1, 1))


class Clustered(Standalone):
    count = 3

    @classmethod
    def furnish(cls):
        super().furnish()
        cls.cluster.form()


if __name__ == "__main__":
    unittest.main()
