"""The client or the daemon is killed at each step of a takeover and of its undo. One of the two servers then has everything."""

import os
import pathlib
import random
import signal
import subprocess
import sys
import time
import unittest

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

import takeover_cases
from troupe_e2e import BIN

FORWARD = ("Taking over projects", "Stopping", "Taking over storage", "Taking over networks", "Taking over volumes", "Taking over clients", "Starting the")
BACK = ("Stopping the", "Releasing", "Removing", "Returning", "Starting")


class TakeoverKills(takeover_cases.FurnishedServer):
    count = 2
    maxDiff = None

    def interrupted(self, step, victim, *options):
        """Returns when the command and its guard have ended. The kill comes a random moment after the step has begun."""
        with subprocess.Popen([BIN / "troupe", "takeover", "--from", self.old.dir, "--yes", *options], env=self.daemon.env, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as command:
            printed = ""
            while not (line := command.stdout.readline()).startswith(step):
                printed += line or self.fail(f"no step {step!r} in {printed}")
            time.sleep(self.chance.random() * 0.05)
            if victim == "both":
                [guard] = pathlib.Path(f"/proc/{command.pid}/task/{command.pid}/children").read_text().split()[:1]
                os.kill(int(guard), signal.SIGKILL)
            if victim != "daemon":
                command.kill()
            if victim != "client":
                self.daemon.stop(signal.SIGKILL)
                self.daemon.start()
            printed += line + command.stdout.read()
        return printed + (self.takeover("--resume").stdout if victim == "both" else "")

    def kill_at_each_step(self, victim):
        self.chance = random.Random(os.environ.get("TROUPE_SEED", victim))
        before = self.state()
        for steps, options in ((FORWARD, ()), (BACK, ("--undo",))):
            for step in steps:
                if self.is_troupe() != bool(options):
                    self.takeover(*() if options else ["--undo"])
                printed = self.interrupted(step, victim, *options)
                self.assertFalse((self.daemon.dir / "takeover/pending").exists(), printed)
                self.assertEqual(self.state(), before, printed)
                if not self.is_troupe():
                    self.assert_troupe_is_empty()

    def test_the_client_is_killed(self):
        self.kill_at_each_step("client")

    def test_the_daemon_is_killed(self):
        self.kill_at_each_step("daemon")

    def test_all_are_killed_as_in_a_power_cut(self):
        self.kill_at_each_step("both")


if __name__ == "__main__":
    unittest.main(verbosity=2)
