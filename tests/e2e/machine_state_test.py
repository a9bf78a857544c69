"""States of virtual machines: stopped with what was in memory and started from there, in snapshots, and across a crash at any point."""

import contextlib
import http.client
import signal
import time
import unittest

from machine_e2e import PAUSE, MachineTest
from troupe_e2e import eventually

COUNTER = f"{PAUSE}; i=0; while :; do i=$((i+1)); echo $i >/run/count; pause; done"


class Counting(MachineTest):
    """Its virtual machine counts in its memory."""

    options = ("-c", "limits.memory=256MiB", "-c", "migration.stateful=true", "-c", "boot.profile=micro")  # micro_test.py has one with a firmware

    @classmethod
    def furnish(cls):
        super().furnish()
        cls.daemon.exec(cls.vm, "sh", "-c", f"({COUNTER}) </dev/null >/dev/null 2>&1 &")

    def inside(self, text):
        return self.daemon.exec(self.vm, "sh", "-c", text).stdout.strip()

    def count(self):
        return int(eventually(lambda: self.inside("cat /run/count 2>/dev/null || :"), "the counter"))

    def instance(self):
        return self.daemon.get(f"/1.0/instances/{self.vm}")

    def volume(self):
        return self.daemon.dir / "storage-pools/default/virtual-machines" / self.vm

    def assert_it_goes_on(self, since):
        self.wait_for_agent()
        now = self.count()
        self.assertGreaterEqual(now, since)
        eventually(lambda: self.count() > now, "more of the counter")
        self.assertLess(abs(int(self.inside("date +%s")) - time.time()), 5)
        self.assertFalse(self.instance()["stateful"])


class MachineStates(Counting):
    def test_it_stops_and_goes_on(self):
        before = self.count()
        self.daemon.lxc("stop", self.vm, "--stateful")
        self.assertEqual((self.daemon.status(self.vm), self.instance()["stateful"]), ("Stopped", True))
        self.assertTrue((self.volume() / "state").exists())
        self.daemon.lxc("config", "set", self.vm, "user.word", "x")  # sends back that it is stateful
        self.daemon.turn("start", self.vm)
        self.assert_it_goes_on(before)
        self.assertFalse((self.volume() / "state").exists())

    def test_a_backup_brings_the_saved_state(self):
        before, file = self.count(), self.daemon.home / "stateful.tar"
        self.daemon.lxc("stop", self.vm, "--stateful")
        self.daemon.lxc("export", self.vm, file, "--compression=none", "--instance-only")
        self.daemon.delete(self.vm)
        self.daemon.lxc("import", file)
        self.assertTrue(self.instance()["stateful"])
        self.daemon.turn("start", self.vm)
        self.assert_it_goes_on(before)

    def test_a_state_can_be_thrown_away(self):
        self.daemon.exec(self.vm, "sh", "-c", "echo kept >/boot/word; sync; echo lost >/run/word")
        self.daemon.lxc("stop", self.vm, "--stateful")
        self.daemon.lxc("start", self.vm, "--stateless")
        self.wait_for_agent()
        self.assertEqual(self.inside("cat /boot/word; ls /run/word 2>/dev/null || echo gone").split(), ["kept", "gone"])
        self.assertFalse(self.instance()["stateful"])
        self.daemon.exec(self.vm, "sh", "-c", f"({COUNTER}) </dev/null >/dev/null 2>&1 &")

    def test_a_snapshot_has_the_running_machine(self):
        before = self.count()
        self.daemon.exec(self.vm, "sh", "-c", "echo first >/run/word; echo first >/boot/word")
        self.daemon.lxc("snapshot", self.vm, "live", "--stateful")
        self.assert_it_goes_on(before)  # it did not stop for long
        self.assertTrue(self.daemon.get(f"/1.0/instances/{self.vm}/snapshots/live")["stateful"])
        self.daemon.exec(self.vm, "sh", "-c", "echo second >/run/word; echo second >/boot/word; sync")
        after = self.count()
        self.daemon.lxc("restore", self.vm, "live", "--stateful")
        self.wait_for_agent()
        self.assertEqual(self.inside("cat /run/word /boot/word").split(), ["first", "first"])
        self.assertLess(self.count(), after + 200)
        self.assert_it_goes_on(before)
        self.daemon.lxc("delete", f"{self.vm}/live")

    def test_disks_are_held_for_a_snapshot_and_let_go(self):
        self.daemon.exec(self.vm, "sh", "-c", "echo there >/boot/unsynced")  # only in the guest's memory until it is held
        self.daemon.lxc("snapshot", self.vm, "held")
        self.assertEqual(self.inside("echo more >/boot/more && cat /boot/more"), "more")
        self.daemon.lxc("restore", self.vm, "held")
        self.wait_for_agent()
        self.assertEqual(self.inside("cat /boot/unsynced"), "there")
        self.daemon.exec(self.vm, "sh", "-c", f"({COUNTER}) </dev/null >/dev/null 2>&1 &")

    def test_what_cannot_be_is_refused(self):
        name = self.daemon.launch("plain")
        for words in (("stop", name, "--stateful"), ("snapshot", name, "--stateful")):
            said = self.daemon.lxc(*words, check=False)
            self.assertNotEqual(said.returncode, 0)
            self.assertIn("containers", said.stderr)
        self.daemon.delete(name)
        idle = self.daemon.name("idle")
        self.daemon.lxc("init", "busybox-vm", idle, "--vm")
        for action, why in (("stop", "already stopped"), ("start", "no saved state"), ("restart", "Only a start and a stop")):
            status, error = self.daemon.outcome("PUT", f"/1.0/instances/{idle}/state", {"action": action, "stateful": True})
            self.assertEqual((status, why in error), (400, True), error)
        self.assertIn("not running", self.daemon.outcome("POST", f"/1.0/instances/{idle}/snapshots", {"name": "x", "stateful": True})[1])
        self.daemon.lxc("delete", idle)


class Crashes(Counting):
    """The daemon ends itself at every moment of a stateful stop, start and snapshot: the machine runs on, or its state is whole."""

    process_env = {"TROUPE_FAULTS": ""}

    CHANGES = {
        "stop": ("PUT", "state", {"action": "stop", "stateful": True}),
        "start": ("PUT", "state", {"action": "start", "stateful": True}),
        "snapshot": ("POST", "snapshots", {"stateful": True}),
    }

    def test_every_moment(self):
        for what, (method, path, body) in self.CHANGES.items():
            url = f"/1.0/instances/{self.vm}/{path}"
            self.prepare_for(what)
            plan = self.daemon.request(method, f"{url}?plan=true", body)[1]["metadata"]
            steps = [f"{step['kind']}/{moment}" for step in plan["steps"] for moment in ("begun", "acted")]
            for point in steps:  # of which one comes right before the commit, one right behind it
                with self.subTest(what, point=point):
                    self.prepare_for(what)
                    self.crash_at(f"{plan['kind']}/{point}", method, url, body)

    def prepare_for(self, what):
        """The machine runs, or for a start has a saved state; `counted` is how far it had come."""
        if self.daemon.status(self.vm) == "Running":
            self.counted = self.count()
            if what == "start":
                self.daemon.lxc("stop", self.vm, "--stateful")

    def crash_at(self, point, method, url, body):
        self.assertEqual(self.daemon.outcome("POST", "/internal/faults", {"arm": f"{point}=kill"})[0], 200)
        with contextlib.suppress(OSError, http.client.HTTPException):  # it may end before it answers
            self.daemon.request(method, url, body)
        self.assertEqual(self.daemon.process.wait(60), -signal.SIGKILL)
        self.daemon.process = None
        self.daemon.start()
        settled = lambda: all(each["status_code"] >= 200 for all in self.daemon.get("/1.0/operations?recursion=1").values() for each in all)
        eventually(settled, "the end of what was begun")
        if self.daemon.status(self.vm) == "Stopped":
            self.assertTrue(self.instance()["stateful"])
            self.daemon.turn("start", self.vm)
        self.assertEqual(self.daemon.status(self.vm), "Running")
        self.assert_it_goes_on(self.counted)
        self.assertFalse((self.volume() / "state").exists())


if __name__ == "__main__":
    unittest.main()
