"""Virtual machines between two daemons: while they run, with what is in their memory; stopped, with a saved state or without; and what a side
that dies half way leaves."""

import os
import signal
import time
import unittest

from kept_images import take_image
from machine_e2e import PAUSE, await_agent
from pair_e2e import Pair
from troupe_e2e import eventually, sha256

# It counts in memory and on the disk: what is missing after a move would be a gap.
COUNTER = f"{PAUSE}; i=0; while :; do i=$((i+1)); echo $i >/run/count; echo $i >>/boot/counted; pause; done"


class Machines(Pair):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        try:
            take_image(cls.near, "busybox", "--vm")
            for daemon in cls.daemons:  # moments at which one of them ends itself
                daemon.stop()
                daemon.process_env = {"TROUPE_FAULTS": ""}
                daemon.start()
            cls.vm = cls.near.launch("vm", "busybox-vm", "--vm", "-c", "limits.memory=256MiB", "-c", "migration.stateful=true", "-c", "boot.profile=micro")
            cls.wait_for_agent(cls.near)
            cls.inside(cls.near, f"({COUNTER}) </dev/null >/dev/null 2>&1 &")
        except BaseException:
            cls.tearDownClass()
            raise

    @classmethod
    def tearDownClass(cls):
        for daemon in cls.daemons:  # before the first of them looks for what carries its names
            daemon.lxc("delete", "-f", cls.daemons[0].name("vm"), check=False)
        super().tearDownClass()

    @classmethod
    def wait_for_agent(cls, daemon, name=None):
        await_agent(daemon, name or cls.vm)

    @classmethod
    def inside(cls, daemon, text, name=None):
        return daemon.exec(name or cls.vm, "sh", "-c", text).stdout.strip()

    def count(self, daemon, name=None):
        return int(eventually(lambda: self.inside(daemon, "cat /run/count 2>/dev/null || :", name), "the counter"))

    def assert_it_runs(self, daemon, since):
        # It stands still until its sender knows that it has come, and then the sender's operation may end first.
        eventually(lambda: daemon.status(self.vm) == "Running", "the machine going on")
        self.wait_for_agent(daemon)
        now = self.count(daemon)
        self.assertGreaterEqual(now, since)
        eventually(lambda: self.count(daemon) > now, "more of the counter")
        gaps = self.inside(daemon, "awk '$1 != NR { print NR; exit }' /boot/counted")
        self.assertEqual(gaps, "", "the disk has all that was written")

    def machines(self, daemon):
        pool, run = daemon.dir / "storage-pools/default", daemon.dir / "machines"
        folders = [pool / "virtual-machines", pool / "snapshots", pool / ".incomplete", run]
        return sorted(str(each) for folder in folders if folder.is_dir() for each in folder.iterdir() if each.name != ".qemu-version")

    def holds(self, volume, text):
        """Whether the disk of a volume holds that, in one piece."""
        with open(volume / "root.img", "rb") as disk:
            end, at = disk.seek(0, os.SEEK_END), 0
            while at < end:
                try:
                    at = disk.seek(at, os.SEEK_DATA)
                except OSError:  # only a hole is left
                    return False
                hole = disk.seek(at, os.SEEK_HOLE)
                disk.seek(at)
                if text.encode() in disk.read(hole - at):
                    return True
                at = hole
        return False

    def snapshot_while_it_runs(self, daemon, name):
        """Also where the pool can only copy: what was written is in it, and the machine goes on."""
        before, word = self.count(daemon), f"written before {name}"
        self.inside(daemon, f"echo {word} >/boot/{name}")  # in the guest's memory only
        daemon.lxc("snapshot", self.vm, name)
        self.assert_it_runs(daemon, before)
        newest = max((daemon.dir / "storage-pools/default/snapshots").iterdir(), key=lambda each: each.stat().st_ctime)
        self.assertTrue(self.holds(newest, word))

    def test_1_it_moves_while_it_runs(self):
        """There, back and there again: by all ways, with its snapshots, without a missing number."""
        self.snapshot_while_it_runs(self.near, "one")
        taken = ["one"]
        places = [("near", self.near), ("far", self.far)]
        for mode in ("pull", "push", "relay", "pull"):
            with self.subTest(mode):
                (source, here), (target, there) = places
                before = self.count(here)
                self.lxc("move", f"{source}:{self.vm}", f"{target}:{self.vm}", "--mode", mode)
                self.assertFalse(self.is_there(self.vm, here))
                self.assert_it_runs(there, before)
                self.assertEqual(self.snapshots(self.vm, there), taken)
                self.assertLess(abs(int(self.inside(there, "date +%s")) - time.time()), 5)
                if mode == "relay":
                    self.snapshot_while_it_runs(there, "two")
                    taken.append("two")
                places.reverse()
        self.assertEqual(self.machines(self.far), [])

    def test_2_a_move_that_fails_changes_nothing(self):
        for daemon, point in ((self.far, "instance.create/instance.receive/acted"), (self.far, "instance.create/instance.boot/begun"),
                              (self.far, "instance.create/instance.boot/acted"), (self.far, "instance.create/committing")):
            with self.subTest(point):
                before = self.count(self.near)
                self.assertEqual(daemon.outcome("POST", "/internal/faults", {"arm": f"{point}=kill"})[0], 200)
                self.assertNotEqual(self.lxc("move", f"near:{self.vm}", f"far:{self.vm}", check=False).returncode, 0)
                self.assertEqual(daemon.process.wait(60), -signal.SIGKILL)
                daemon.process = None
                daemon.start()
                eventually(lambda: self.machines(self.far) == [], "the end of what had come")
                self.assertFalse(self.is_there(self.vm))
                self.assert_it_runs(self.near, before)

    def test_3_the_sender_dies(self):
        before = self.count(self.near)
        moving = self.client.popen("move", f"near:{self.vm}", f"far:{self.vm}")
        eventually(lambda: (self.far.dir / "machines" / self.vm).exists(), "QEMU at the other end")
        self.near.stop(signal.SIGKILL)
        moving.communicate()
        self.near.start()
        eventually(lambda: self.machines(self.far) == [], "the end of what had come")
        self.assertFalse(self.is_there(self.vm))
        self.assert_it_runs(self.near, before)

    def test_4_stopped_machines_move(self):
        before = self.count(self.near)
        self.lxc("copy", f"near:{self.vm}", f"far:{self.vm}", "--stateless")  # of the running one
        self.assertEqual(self.far.status(self.vm), "Stopped")
        self.far.lxc("delete", self.vm)
        self.near.lxc("snapshot", self.vm, "live", "--stateful")
        for mode in ("pull", "push"):  # another machine goes on from the same state
            other = self.name(mode)
            self.lxc("copy", f"near:{self.vm}/live", f"far:{other}", "--mode", mode)
            self.far.turn("start", other)
            self.assertEqual(self.inside(self.far, "hostname", other), other)
            self.assertGreaterEqual(self.count(self.far, other), before)
            self.far.delete(other)
        self.near.lxc("stop", self.vm, "--stateful")
        self.lxc("move", f"near:{self.vm}", f"far:{self.vm}")
        self.assertFalse(self.is_there(self.vm, self.near))
        self.far.turn("start", self.vm)
        self.assert_it_runs(self.far, before)
        self.far.lxc("restore", self.vm, "live", "--stateful")
        self.assert_it_runs(self.far, before)
        refused = self.lxc("copy", f"far:{self.vm}", f"near:{self.vm}", "--stateless", check=False)
        self.assertIn("snapshot", refused.stderr)

    def test_5_what_cannot_come_along_is_refused(self):
        self.far.lxc("config", "set", self.vm, "migration.stateful=false")
        self.assertIn("migration.stateful", self.lxc("move", f"far:{self.vm}", f"near:{self.vm}", check=False).stderr)
        self.far.lxc("config", "set", self.vm, "migration.stateful=true")
        more = self.far.home / "more.img"
        more.touch()
        os.truncate(more, 1 << 20)
        self.far.lxc("config", "device", "add", self.vm, "more", "disk", f"source={more}", "io.bus=nvme")
        self.assertIn("\"more\"", self.lxc("move", f"far:{self.vm}", f"near:{self.vm}", check=False).stderr)
        self.assertEqual(self.far.status(self.vm), "Running")
        before = self.count(self.far)
        self.far.lxc("config", "device", "set", self.vm, "more", "io.bus=virtio-scsi")
        self.lxc("move", f"far:{self.vm}", f"near:{self.vm}")  # both servers see the same file
        self.assert_it_runs(self.near, before)


class Streams(Pair):
    """Between btrfs pools."""

    drivers = ("btrfs", "btrfs")

    def test_a_stopped_machine_is_the_same_there(self):
        take_image(self.near, "busybox", "--vm")
        name = self.name("still")
        self.near.lxc("init", "busybox-vm", name, "--vm", "-d", "root,size=256MiB")
        self.near.lxc("snapshot", name, "one")
        self.copy(name)
        disk = f"storage-pools/default/virtual-machines/{name}/root.img"
        self.assertEqual(sha256(self.far.dir / disk), sha256(self.near.dir / disk))
        self.assertEqual(self.snapshots(name), ["one"])


if __name__ == "__main__":
    unittest.main()
