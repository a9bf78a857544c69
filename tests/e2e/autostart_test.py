"""Instances at the host's boot: their order, and failed starts, which are tried again, reported, and repeated at a later boot."""

import itertools
import signal
import unittest

from event_stream import EventStream
from troupe_e2e import COMMAND_SECONDS, DaemonTest, eventually


class AutostartTest(DaemonTest):
    driver = "dir"

    def with_directory(self, word):
        """A running instance that cannot start without a directory of the host: (name, directory)."""
        name, directory = self.daemon.launch(word), self.daemon.home / word
        directory.mkdir(mode=0o755)
        self.daemon.lxc("config", "device", "add", name, "data", "disk", f"source={directory}", "path=/srv")
        self.daemon.lxc("config", "set", name, "boot.host_shutdown_timeout=0")
        return name, directory

    def failures(self, name):
        return (self.daemon.dir / "logs/troupe.log").read_text().count(f"Instance default/{name} did not start or stop with the host")

    def warnings(self):
        return {one["entity_url"].rsplit("/", 1)[1]: one for one in self.daemon.get("/1.0/warnings?recursion=1")
                if one["type"] == "Failed to autostart instance"}

    def test_a_failed_start_is_repeated_reported_and_remembered(self):
        (late, late_directory), (never, never_directory) = self.with_directory("late"), self.with_directory("never")
        self.daemon.stop(signal.SIGPWR)
        before = {name: self.failures(name) for name in (late, never)}
        late_directory.rmdir()
        never_directory.rmdir()
        self.daemon.start()
        eventually(lambda: self.failures(late) > before[late], "the first attempt")
        late_directory.mkdir(mode=0o755)
        eventually(lambda: self.daemon.status(late) == "Running", "a later attempt")
        eventually(self.warnings, "the warning")
        self.assertEqual(list(self.warnings()), [never])
        self.assertIn(str(never_directory), self.warnings()[never]["last_message"])
        self.assertEqual(self.failures(never) - before[never], 3)

        self.daemon.turn("stop", late, force=True)  # on purpose: it stays stopped
        self.daemon.stop(signal.SIGPWR)
        never_directory.mkdir(mode=0o755)
        self.daemon.start()
        eventually(lambda: self.daemon.status(never) == "Running", "its start at the next boot")
        eventually(lambda: self.warnings()[never]["status"] == "resolved", "the end of the warning")
        self.assertEqual(self.daemon.status(late), "Stopped")

    def test_a_restricted_project_orders_only_its_own_instances(self):
        for project in ("greedy", "modest"):
            self.daemon.outcome("POST", "/1.0/projects", {"name": project, "storage": "default", "config": {"restricted": "true", "features.images": "false"}})
            self.addCleanup(self.daemon.outcome, "DELETE", f"/1.0/projects/{project}?force=true")

        def launch(project, word, priority, delay=0):
            name = self.daemon.name(word)
            settings = [f"boot.autostart.priority={priority}", f"boot.stop.priority={priority}", f"boot.autostart.delay={delay}"]
            self.daemon.troupe("launch", "busybox", name, "--project", project, *(f"--config={one}" for one in settings))
            return name

        router, last = launch("default", "router", 10), launch("default", "last", -1)
        first, second, other = launch("greedy", "first", 1000, delay=86400), launch("greedy", "second", 999), launch("modest", "other", 0)
        self.daemon.stop(signal.SIGPWR)
        self.daemon.start()
        running = lambda: {one["name"] for one in self.daemon.get("/1.0/instances?recursion=1&all-projects=true") if one["status"] == "Running"}
        eventually(lambda: running() >= {router, last, first, other}, "the start of all but the delayed instance")
        self.assertNotIn(second, running())

        with EventStream(self.daemon.dir, COMMAND_SECONDS, type="lifecycle", since="beginning", **{"all-projects": "true"}) as stream:
            history = list(itertools.takewhile(lambda frame: frame["type"] != "bookmark", stream))
        history = [(one["metadata"]["action"], one["metadata"]["source"].split("?")[0].rpartition("/")[2]) for one in history]
        stopped = [name for action, name in history if action in ("instance-shutdown", "instance-stopped") and name in (router, first, second, last)]
        self.assertEqual(stopped, [router, first, second, last])
        started = [name for action, name in history if action == "instance-started" and name in (router, first, second, other, last)]
        self.assertEqual(started[5], router)  # the first one after the five launches
        for name in (router, last):
            self.daemon.delete(name)


if __name__ == "__main__":
    unittest.main()
