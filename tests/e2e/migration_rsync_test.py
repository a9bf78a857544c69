"""Migrations by rsync: from a pool without streams, and what the rsync of the other side can reach."""

import pathlib
import tempfile
import threading
import unittest

from foreign_source import relay, start_rsync
from migration_cases import Copies
from pair_e2e import Pair
from troupe_e2e import COMMAND_SECONDS, eventually, require_root, run


class DirToBtrfs(Copies, Pair):
    drivers = ("dir", "btrfs")


class Confinement(unittest.TestCase):
    """rsync sees one tree, whatever the other side sends."""

    def setUp(self):
        require_root()
        self.home = pathlib.Path(tempfile.mkdtemp(dir="/var/tmp", prefix="troupe-confined-"))
        self.addCleanup(run, "rm", "-rf", self.home)
        self.here, self.there = self.home / "source", self.home / "pool" / "volume"
        self.here.mkdir()
        self.there.mkdir(parents=True)

    def send(self, change=lambda data: data):
        """The exit codes of both ends; `change` may alter what the sender says."""
        sender, from_sender = start_rsync("send", self.here)
        receiver, to_receiver = start_rsync("receive", self.there)
        threads = [threading.Thread(target=relay, args=(from_sender, to_receiver, change)), threading.Thread(target=relay, args=(to_receiver, from_sender))]
        for each in threads:
            each.start()
        codes = receiver.wait(COMMAND_SECONDS), sender.wait(COMMAND_SECONDS)
        for each in threads:
            each.join()
        from_sender.close()
        to_receiver.close()
        return codes

    def outside(self):
        return sorted(str(each.relative_to(self.home)) for each in self.home.rglob("*") if self.there not in (each, *each.parents) and self.here not in (each, *each.parents))

    def test_an_honest_stream_arrives(self):
        (self.here / "file").write_text("x")
        self.assertEqual(self.send(), (0, 0))
        self.assertEqual((self.there / "file").read_text(), "x")

    def test_names_that_lead_out_lead_nowhere(self):
        before = self.outside()
        tricks = {"ZZQZZQhostile": ("ZZQ", "../"), "Qtmphostile": ("Q", "/"), "Qetchostile": ("Q", "/")}
        for name, (mark, instead) in tricks.items():
            with self.subTest(name=name):
                run("rm", "-rf", self.here)
                self.here.mkdir()
                (self.here / name).write_text("hostile")
                seen = []
                self.send(lambda data, mark=mark.encode(), instead=instead.encode(): (seen.append(mark in data), data.replace(mark, instead))[1])
                self.assertIn(True, seen, "the name was changed on its way")
                self.assertEqual(self.outside(), before)
                self.assertFalse(pathlib.Path("/tmphostile").exists() or pathlib.Path("/etchostile").exists())

    def test_links_are_not_followed_out(self):
        before = self.outside()
        (self.here / "lnk").symlink_to("../..")
        (self.here / "lnz").mkdir()
        (self.here / "lnz" / "hostile").write_text("x")
        (self.there / "lnk").symlink_to("../..")  # as of an earlier stage
        self.send(lambda data: data.replace(b"lnz", b"lnk"))
        self.assertEqual(self.outside(), before)

    def test_it_has_no_rights_and_no_network(self):
        sender, wire = start_rsync("send", self.here)
        rsync = eventually(lambda: self.child_named(sender.pid), "rsync at work")
        status = dict(line.split(":\t", 1) for line in pathlib.Path(f"/proc/{rsync}/status").read_text().splitlines() if ":\t" in line)
        self.assertEqual(int(status["CapEff"], 16), 1 << 2, "CAP_DAC_READ_SEARCH and nothing else")
        self.assertNotIn("0", status["Uid"].split())
        self.assertEqual(status["NoNewPrivs"].strip(), "1")
        self.assertEqual(pathlib.Path(f"/proc/{rsync}/net/dev").read_text().count(":"), 1, "a loopback device of its own")
        mounts = [line.split()[4] for line in pathlib.Path(f"/proc/{rsync}/mountinfo").read_text().splitlines()]
        self.assertEqual({each.split("/")[1] for each in mounts} - {"", "usr", "lib", "lib64", "join", "tree"}, set())
        wire.close()
        sender.wait(COMMAND_SECONDS)

    @staticmethod
    def child_named(pid):
        words = pathlib.Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")
        return pid if words[0] == b"/usr/bin/rsync" else None


if __name__ == "__main__":
    unittest.main(verbosity=2)
