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

    def fill_disk(self):
        """The write-ahead log is preallocated, so commits go on for a while."""
        eventually(lambda: self.resize('$(($(df -k --output=used "$0" | tail -1)))k', check=False).returncode == 0, "a full disk")
        self.addCleanup(self.resize, "2G")
        for size in (20_000, 500, 4):
            while self.server.outcome("PATCH", "/1.0", {"config": {"user.filler": os.urandom(size).hex()}})[0] == 200:
                pass

    def running_operations(self, at):
        return at.get("/1.0/operations").get("running", [])

    def begin_command(self, name):
        """Returns the client, whose command ends with its input, and the operation, which all members show."""
        before = set(self.running_operations(self.server))
        client = self.enterContext(subprocess.Popen(["lxc", "exec", name, "--", "sh", "-c", "echo started; cat"], env=self.server.env, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        self.addCleanup(client.kill)
        self.assertEqual(client.stdout.readline(), b"started\n")
        operation, = set(self.running_operations(self.server)) - before
        for one in self.cluster:
            eventually(lambda: operation in self.running_operations(one), f"the command at {one.member}")
        return client, operation

    def stored_events(self):
        with EventStream(self.server.dir, 60, since="beginning", filter=">", type="lifecycle,operation") as stream:
            for frame in stream:
                if frame["type"] == "bookmark":
                    return
                yield frame["metadata"]

    def test_a_result_and_a_state_are_stored_later(self):
        server, name = self.server, self.server.name("c")
        server.create(name, server.member if len(self.cluster.members) > 1 else None, start=True)
        filler, filler_operation = self.begin_command(name)
        _, operation = self.begin_command(name)
        init = server.get(f"/1.0/instances/{name}/state")["pid"]

        self.fill_disk()
        filler.stdin.close()  # a command's result is smaller than a change of the config, so the log may have room for one
        eventually(lambda: server.get(filler_operation)["status"] != "Running", "the end of the first command")
        os.kill(init, signal.SIGKILL)
        for what in (f"the result of operation {operation.split('/')[-1]}", "the state of instance"):
            eventually(lambda: f"Cannot store {what}" in (server.home / "trouped.out").read_text(), f"a failure to store {what}")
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
