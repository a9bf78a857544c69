"""What holds of migrations between any two daemons; mixed into the classes of migration*_test.py, which say between which."""

import contextlib
import os
import pathlib
import signal
import tempfile

from foreign_source import ForeignSource
from identities import Identity, free_port
from troupe_e2e import eventually, run

MODES = ("pull", "push", "relay")


def is_mover(pid):
    with contextlib.suppress(OSError):
        return pathlib.Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")[0].split(b"/")[-1] in (b"rsync", b"join", b"btrfs", b"troupe-receive")
    return False


def movers_of(daemon):
    """Processes that move data below a daemon."""
    parents = {}
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            parents[int(pid)] = int(pathlib.Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[1])
    found = {daemon.process.pid}
    while more := {pid for pid, parent in parents.items() if parent in found} - found:
        found |= more
    return {pid for pid in found if is_mover(pid)}


class Pulls:
    """The far server pulls from a source that a test plays."""

    def source(self, **more):
        made = ForeignSource(Identity(self.folder, f"server{free_port()}"), **more)
        self.addCleanup(made.close)
        return made

    def pull(self, source, name=None, **more):
        name = name or self.name("foreign")
        body = {"name": name, "profiles": ["default"], "source": {"type": "migration", "mode": "pull", "operation": source.url,
                "certificate": source.identity.crt.read_text(), "secrets": {"control": "c", "fs": "f"}, **more}}
        return self.far.outcome("POST", "/1.0/instances", body)


class Copies:
    """What holds between any two storage drivers."""

    def assert_copied(self, name, target, text, mode):
        """A failure shows whether the push, the transfer or the pull has lost it: what lies in each volume of both pools."""
        if (pulled := self.read(target)) == text:
            return
        lying = [f"{file}: {file.read_bytes()!r}, changed at {file.stat().st_mtime_ns}" for daemon in self.daemons
                 for file in sorted((daemon.dir / "storage-pools" / "default").glob("*/*/**/root/file"))]
        self.fail("\n".join([f"{mode}: pulled {pulled!r} instead of {text!r}, then {self.read(target)!r}; "
                             f"from the source {self.read(name, daemon=self.near)!r}", *lying]))

    def test_copies_in_all_modes_bring_files_and_snapshots(self):
        name = self.stopped("modes")
        self.near.lxc("snapshot", name, "one")
        self.write(name, "second")
        self.near.lxc("snapshot", name, "two")
        self.write(name, "third")
        self.near.lxc("config", "set", name, "user.mark", "here")
        for mode in MODES:
            target = self.name(f"modes-{mode}")
            self.lxc("copy", f"near:{name}", f"far:{target}", "--mode", mode)
            self.assert_copied(name, target, "third", mode)
            self.assertEqual(self.snapshots(target), ["one", "two"], mode)
            spec = self.far.get(f"/1.0/instances/{target}")
            self.assertEqual((spec["config"]["user.mark"], spec["status"]), ("here", "Stopped"))
            self.assertEqual(spec["config"]["volatile.base_image"], self.near.get(f"/1.0/instances/{name}")["config"]["volatile.base_image"])
        self.far.lxc("restore", target, "one")
        self.assertEqual(self.read(target), "first")
        self.far.turn("start", target)
        self.assertEqual(self.far.exec(target, "cat", "/root/file").stdout, "first")

    def test_files_keep_what_they_are(self):
        name = self.name("kinds")
        self.near.lxc("launch", "busybox", name)
        self.near.exec(name, "sh", "-ec", "cd /root; echo x >a; ln a b; ln -s /etc/passwd c; mkfifo d; chown 7:8 a; chmod 4751 a; mkdir -p e/f; "
                       "touch -d '2001-02-03 04:05:06' a; rm /etc/os-release; dd if=/dev/zero of=sparse bs=1 count=1 seek=50M 2>/dev/null")
        self.near.turn("stop", name, force=True)
        self.copy(name)
        self.far.turn("start", name)
        inside = lambda daemon: daemon.exec(name, "sh", "-ec", "cd /root; stat -c '%n %F %u:%g %a %h %s' a b c sparse; stat -c '%n %F %u:%g %a' d e e/f; stat -c %Y a; readlink c").stdout
        self.near.turn("start", name)
        self.assertEqual(inside(self.far), inside(self.near))
        self.assertNotEqual(self.far.exec(name, "ls", "/etc/os-release", check=False).returncode, 0, "deleted above the image")

    def test_moves_in_all_modes(self):
        for mode in MODES:
            name = self.stopped(f"move-{mode}")
            self.near.lxc("snapshot", name, "one")
            self.lxc("move", f"near:{name}", f"far:{name}", "--mode", mode)
            self.assertFalse(self.is_there(name, self.near), mode)
            self.assertEqual((self.read(name), self.snapshots(name)), ("first", ["one"]), mode)

    def test_refresh_brings_what_changed(self):
        name = self.stopped("again")
        self.near.lxc("snapshot", name, "old")
        for mode in MODES:
            self.near.lxc("snapshot", name, f"s-{mode}")
            self.write(name, f"now {mode}")
            self.write(name, "here", path=f"root/{mode}")
            self.copy(name, "--refresh", "--mode", mode)
            self.assertEqual(self.read(name), f"now {mode}")
            self.assertEqual(sorted(self.snapshots(name)), sorted(self.snapshots(name, self.near)), mode)
        self.near.lxc("file", "delete", f"{name}/root/pull")
        self.near.lxc("delete", f"{name}/old")
        before = len(self.volumes(self.far))
        self.copy(name, "--refresh")
        self.assertEqual(self.read(name, "root/push"), "here")
        self.assertNotEqual(self.far.lxc("file", "pull", f"{name}/root/pull", "-", check=False).returncode, 0, "what went is gone")
        self.assertNotIn("old", self.snapshots(name))
        eventually(lambda: len(self.volumes(self.far)) == before - 1, "the removed snapshot's volume goes")

    def test_a_refresh_replaces_a_snapshot_of_the_same_name_and_second(self):
        name = self.stopped("twin")
        url, seconds = f"/1.0/instances/{name}/snapshots", []
        while len(set(seconds[-2:])) != 1 or len(seconds) < 2:
            self.write(name, f"state {len(seconds)}")
            self.near.lxc("snapshot", name, f"s{len(seconds)}")
            seconds.append(self.near.get(f"{url}/s{len(seconds)}")["created_at"][:19])
            self.assertLess(len(seconds), 100, "no two snapshots fall into one second")
        earlier, later = f"s{len(seconds) - 2}", f"s{len(seconds) - 1}"
        self.copy(name)
        self.near.lxc("delete", f"{name}/{earlier}")
        self.near.lxc("rename", f"{name}/{later}", f"{name}/{earlier}")
        self.copy(name, "--refresh")
        self.far.lxc("restore", name, earlier)
        self.assertEqual(self.read(name), f"state {len(seconds) - 1}")


class Kills:
    """Whatever moves the data, nothing of it outlives its daemon."""

    def test_a_side_that_is_killed_leaves_nothing(self):
        name = self.name("cut")
        self.near.lxc("init", "busybox", name)
        with tempfile.NamedTemporaryFile(dir=self.near.home) as big:
            run("dd", "if=/dev/urandom", f"of={big.name}", "bs=1M", "count=150")
            self.near.lxc("file", "push", big.name, f"{name}/root/big")
        before = self.volumes(self.far)
        for victim, other in ((self.near, self.far), (self.far, self.near)):
            for mode in ("pull", "push"):
                with self.subTest(victim=victim.driver, mode=mode):
                    self.kill_half_way(name, victim, other, mode)
                    self.assert_nothing_came(name, before)
        self.copy(name)

    def kill_half_way(self, name, victim, other, mode):
        copying = self.client.popen("copy", f"near:{name}", f"far:{name}", "--mode", mode)
        try:
            eventually(lambda: movers_of(self.near) and movers_of(self.far), "data on its way")
            other.process.send_signal(signal.SIGSTOP)  # what is on its way stays on its way
            at_work = movers_of(victim)
            victim.stop(signal.SIGKILL)
            eventually(lambda: not any(is_mover(pid) for pid in at_work), "the end of rsync with its daemon")
        finally:
            other.process.send_signal(signal.SIGCONT)
            copying.kill()
            copying.communicate()
        victim.start()
        eventually(lambda: not movers_of(other), "the end of the other rsync")
