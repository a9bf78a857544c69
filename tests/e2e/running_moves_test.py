"""`lxc move --stateless` pauses a running instance, so that the deletion of the source loses no write."""

import unittest

from foreign_source import Header
from pair_e2e import Pair
from stream import Stream
from troupe_e2e import eventually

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

    def copy_with_uuid(self, name, headers):
        """The first half of a move."""
        offer = self.near.request("POST", f"/1.0/instances/{name}", {"migration": True}, headers)[1]
        pull = {"type": "migration", "mode": "pull", "operation": self.near.url + offer["operation"], "secrets": offer["metadata"]["metadata"],
                "certificate": self.near.get("/1.0")["environment"]["certificate"]}
        config = self.near.get(f"/1.0/instances/{name}")["config"]
        self.assertEqual(self.far.outcome("POST", "/1.0/instances", {"name": name, "config": config, "source": pull}), (200, ""))
        self.assertEqual(self.near.get(offer["operation"] + "/wait")["err"], "")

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
        offer = self.near.request("POST", f"/1.0/instances/{name}", {"migration": True}, LXC)[1]
        control, files = (Stream(self.near, offer["operation"], offer["metadata"]["metadata"][which]) for which in ("control", "fs"))
        control.frame()
        control.send(Header.make() + Header.int(MOVES_FIELD, 1))
        eventually(lambda: self.near.status(name) == "Frozen", "the pause")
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
        self.assertEqual(self.near.status(name), "Frozen")
        eventually(lambda: self.near.status(name) == "Running", "the end of the pause", 180)

    def test_copies_do_not_pause_the_source(self):
        by_lxc, by_program = self.launched("by-lxc"), self.launched("by-program")
        self.copy(by_lxc, "--stateless")
        self.copy_with_uuid(by_program, {})
        for name in (by_lxc, by_program):
            self.assertNotIn("instance-paused", self.near.troupe("history", f"instance/default/{name}").stdout)


if __name__ == "__main__":
    unittest.main(verbosity=2)
