"""The deletion of the source after a move to another server loses no write: `lxc move --stateless` pauses a running instance, and a stored
guard refuses the deletion for any client."""

import unittest

from foreign_source import Header
from pair_e2e import Pair
from stream import Stream
from troupe_e2e import BIN, eventually, run

LXC = {"User-Agent": "LXD 5.0.2 (Linux; x86_64)"}
MOVES_FIELD = 1002


class RunningMoves(Pair):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.far.add_busybox()

    def launched(self, word, daemon=None):
        name = self.name(word)
        (daemon or self.near).lxc("launch", "busybox", name)
        return name

    def copy_with_uuid(self, name, headers, refresh=False):
        """The first half of a move."""
        offer = self.near.request("POST", f"/1.0/instances/{name}", {"migration": True}, headers)[1]
        pull = {"type": "migration", "mode": "pull", "operation": self.near.url + offer["operation"], "secrets": offer["metadata"]["metadata"],
                "certificate": self.near.get("/1.0")["environment"]["certificate"], "refresh": refresh}
        config = self.near.get(f"/1.0/instances/{name}")["config"]
        self.assertEqual(self.far.outcome("POST", "/1.0/instances", {"name": name, "config": config, "source": pull}), (200, ""))
        self.assertEqual(self.near.get(offer["operation"] + "/wait")["err"], "")

    def begin_stalled_move(self, name):
        offer = self.near.request("POST", f"/1.0/instances/{name}", {"migration": True}, LXC)[1]
        control, files = (Stream(self.near, offer["operation"], offer["metadata"]["metadata"][which]) for which in ("control", "fs"))
        control.frame()
        control.send(Header.make() + Header.int(MOVES_FIELD, 1))
        eventually(lambda: self.near.status(name) == "Frozen" and len(self.near.get("/1.0/operations")["running"]) == 1, "the pause")
        return offer, control, files

    def stop_and_delete(self, name, force=True):
        """The second half of a move. Returns the refusal."""
        self.near.outcome("PUT", f"/1.0/instances/{name}/state", {"action": "stop", "force": force, "timeout": 30})
        return self.near.outcome("DELETE", f"/1.0/instances/{name}")[1]

    def kill_and_restart(self):
        self.near.stop(9)
        self.near.start()

    def test_every_write_arrives(self):
        for source, target in (("far", "near"), ("near", "far")):
            old, new = getattr(self, source), getattr(self, target)
            name = self.launched(f"from-{source}", old)
            reports = self.folder / name  # outside the volume: what the guest knows to be written
            reports.mkdir()
            reports.chmod(0o777)
            old.lxc("config", "device", "add", name, "reports", "disk", f"source={reports}", "path=/reports")
            old.exec(name, "sh", "-c", "(while :; do echo -n x >>/root/log; echo -n x >>/reports/log; usleep 2000; done) >/dev/null 2>&1 &")
            eventually((reports / "log").exists, "the first write")
            self.lxc("move", f"{source}:{name}", f"{target}:{name}", "--stateless")
            self.assertIn(len(self.read(name, "root/log", new)) - (reports / "log").stat().st_size, (0, 1), source)
            self.assertEqual((self.is_there(name, old), new.status(name)), (False, "Running"))

    def test_the_source_resumes_when_the_transfer_fails(self):
        name = self.launched("fails")
        offer, control, files = self.begin_stalled_move(name)
        control.close()
        files.close()
        self.assertNotEqual(self.near.request("GET", offer["operation"] + "/wait")[1]["metadata"]["err"], "")
        self.assertEqual(self.near.status(name), "Running")

    def test_a_source_that_has_resumed_is_not_deleted(self):
        name = self.launched("resumes")
        self.copy_with_uuid(name, LXC)
        self.assertEqual(self.near.status(name), "Frozen")
        self.near.lxc("start", name)
        self.assertIn("it was resumed", self.near.lxc("delete", "-f", name, check=False).stderr)
        self.assertTrue(self.is_there(name, self.near))

    def test_a_source_that_is_kept_resumes_by_itself(self):
        name = self.launched("kept")
        self.copy_with_uuid(name, LXC)
        self.kill_and_restart()
        self.assertEqual(self.near.status(name), "Frozen")
        eventually(lambda: self.near.status(name) == "Running", "the end of the pause", 180)
        self.assertIn("it was resumed", self.stop_and_delete(name))

    def test_the_source_resumes_when_its_daemon_is_killed_during_the_transfer(self):
        name = self.launched("killed")
        _, control, files = self.begin_stalled_move(name)
        self.kill_and_restart()
        control.close()
        files.close()
        eventually(lambda: self.near.status(name) == "Running", "the end of the pause")

    def test_a_paused_source_that_was_shut_down_is_not_deleted(self):
        name = self.launched("shut-down")
        self.copy_with_uuid(name, LXC)
        self.assertIn("it was resumed", self.stop_and_delete(name, force=False))

    def test_a_source_that_was_not_paused_keeps_what_its_guest_wrote(self):
        for what, command in (("written", "echo late >>/root/file"), ("removed", "rm /root/file"), ("backdated", "echo late >/root/file; touch -r /etc /root/file")):
            name = self.launched(what)
            self.near.exec(name, "sh", "-c", "echo some >/root/file; touch -r /etc /root/file")
            self.copy_with_uuid(name, {})
            self.near.exec(name, "sh", "-c", command)
            self.assertIn("it kept running, and may have written to its disk", self.stop_and_delete(name), what)
            self.assertEqual("late" in self.near.lxc("file", "pull", f"{name}/root/file", "-", check=False).stdout, what != "removed")
            self.assertEqual(self.stop_and_delete(name), "", "the second time")

    def test_a_refresh_of_the_stopped_source_completes_the_move(self):
        name = self.launched("refreshed")
        self.copy_with_uuid(name, {})
        self.near.exec(name, "sh", "-c", "echo late >/root/file")
        self.near.turn("stop", name, force=True)
        self.copy_with_uuid(name, {}, refresh=True)
        self.assertEqual((self.stop_and_delete(name), self.read(name).strip()), ("", "late"))

    def test_only_a_successful_refresh_of_the_target_counts(self):
        name, other = self.launched("counts"), self.name("other")
        self.lxc("copy", f"near:{name}", f"far:{other}", "--stateless", "--refresh")
        self.copy_with_uuid(name, {})
        self.near.exec(name, "sh", "-c", "echo late >/root/file")
        self.near.turn("stop", name, force=True)
        self.lxc("copy", f"near:{name}", f"far:{other}", "--refresh")
        self.far.stop()
        self.far.process_env = {"TROUPE_FAULTS": "instance.refresh/instance.receive/acted=fail"}
        self.far.start()
        self.assertRaisesRegex(AssertionError, "fault injection", self.copy_with_uuid, name, {}, refresh=True)
        self.assertEqual(self.far.outcome("POST", "/internal/faults", {"arm": ""})[0], 200)
        self.assertIn("may have written to its disk", self.stop_and_delete(name))
        self.copy_with_uuid(name, {}, refresh=True)
        self.write(name, "later")
        self.assertIn("a file was written", self.stop_and_delete(name))
        self.copy_with_uuid(name, {}, refresh=True)
        self.assertEqual((self.stop_and_delete(name), self.read(name)), ("", "later"))

    def test_an_ephemeral_or_renamed_source_keeps_its_guard(self):
        ephemeral, old, new = self.name("ephemeral"), self.launched("old"), self.name("new")
        self.near.lxc("launch", "--ephemeral", "busybox", ephemeral)
        for name in (ephemeral, old):
            self.copy_with_uuid(name, {})
            self.near.exec(name, "sh", "-c", "echo late >/root/file")
            self.near.turn("stop", name, force=True)
        eventually(lambda: any("has changed since" in one["last_message"] for one in self.near.get("/1.0/warnings?recursion=1")), "the warning")
        self.near.lxc("rename", old, new)
        for name in (ephemeral, new):
            self.assertIn("may have written to its disk", self.stop_and_delete(name))
            self.assertEqual(self.read(name, daemon=self.near).strip(), "late")

    def test_an_idle_source_with_the_socket_of_a_proxy_is_deleted(self):
        name = self.launched("idle")
        self.near.lxc("config", "device", "add", name, "p", "proxy", "bind=instance", "listen=unix:/root/s.sock", "connect=tcp:127.0.0.1:9")
        eventually(lambda: "nameserver" in self.read(name, "etc/resolv.conf", self.near), "the last write of the guest's boot")
        self.copy_with_uuid(name, {})
        self.assertEqual(self.stop_and_delete(name), "")

    def test_lxc_moves_a_protected_instance(self):
        name = self.stopped("protected")
        self.near.lxc("config", "set", name, "security.protection.delete=true")
        self.lxc("move", f"near:{name}", "far:")
        self.assertEqual(self.near.outcome("GET", f"/1.0/instances/{name}")[0], 404)
        self.assertEqual((self.read(name), self.far.lxc_out("config", "get", name, "security.protection.delete")), ("first", "true"))
        self.far.lxc("config", "unset", name, "security.protection.delete")

    def test_a_move_names_the_volume_that_stays(self):
        name = self.stopped("volume")
        for daemon in self.daemons:
            daemon.lxc("storage", "volume", "create", "default", "data")
        self.near.lxc("storage", "volume", "attach", "default", "data", name, "/data")
        moved = run(BIN / "troupe", "move", f"near:{name}", "far:", env=self.client.env)
        self.assertIn("The volume data (disk data) stays on the source server", moved.stderr)

    def test_the_guard_outlives_the_daemon(self):
        before, after, restored, unchanged = names = [self.stopped(word) for word in ("before", "after", "restored", "unchanged")]
        self.near.lxc("snapshot", restored, "early")
        for name in names:
            self.copy_with_uuid(name, {})
        self.write(before, "late")
        self.near.lxc("restore", restored, "early")
        self.kill_and_restart()
        self.write(after, "late")
        for name in (before, after):
            self.assertIn("a file was written", self.stop_and_delete(name))
            self.assertEqual(self.read(name, daemon=self.near), "late")
        self.assertIn("its files were replaced", self.stop_and_delete(restored))
        self.assertEqual(self.stop_and_delete(unchanged), "")
        self.near.lxc("init", "busybox", unchanged)
        self.assertEqual(self.stop_and_delete(unchanged), "", "a new instance of that name")

    def test_copies_do_not_pause_the_source(self):
        by_lxc, by_program = self.launched("by-lxc"), self.launched("by-program")
        self.copy(by_lxc, "--stateless")
        self.copy_with_uuid(by_program, {})
        for name in (by_lxc, by_program):
            self.assertNotIn("instance-paused", self.near.troupe("history", f"instance/default/{name}").stdout)


if __name__ == "__main__":
    unittest.main(verbosity=2)
