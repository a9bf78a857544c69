"""Instances whose start fails when the host boots: they are tried again, reported, and started at a later boot."""

import signal
import unittest

from troupe_e2e import DaemonTest, eventually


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


if __name__ == "__main__":
    unittest.main()
