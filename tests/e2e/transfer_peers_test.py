"""Containers go to servers that know neither manifests nor confirmations, and come back from them: Debian's `lxd` (5.0), and the release of Troupe
whose programs are in TROUPE_OLDER."""

import os
import pathlib
import shutil
import unittest

from identities import free_port
from migration_cases import MODES
from pair_e2e import Pair
from real_lxd import Lxd
from troupe_e2e import Daemon, eventually
from volume_tree import add_small_image, differences, root_of, tree_of

OLDER = os.environ.get("TROUPE_OLDER")


class Peers(Pair):
    drivers = ("btrfs", "dir")

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        add_small_image(cls.near)

    def exchange(self, remote, peer):
        address = f"127.0.0.1:{free_port()}"
        peer.lxc("config", "set", f"core.https_address={address}", "core.trust_password=open")
        self.lxc("remote", "add", remote, f"https://{address}", "--accept-certificate", "--password=open")
        name = self.name(remote)
        self.near.lxc("init", "small", name, "--no-profiles", "--storage", "default")
        self.near.lxc("snapshot", name, "one")
        self.write(name, "second")
        for mode in MODES:
            back = self.name(f"{remote}-{mode}")
            self.lxc("copy", f"near:{name}", f"{remote}:{name}", "--mode", mode)
            self.lxc("move", f"{remote}:{name}", f"far:{back}", "--mode", mode)
            self.assertEqual((differences(tree_of(self.far, back), tree_of(self.near, name)), self.snapshots(back)), ([], ["one"]), mode)

        self.lxc("copy", f"near:{name}", f"{remote}:{name}")
        with root_of(self.far, back) as root:  # of the same size and time as the peer's
            (root / "etc/b").rename(root / "etc/a")
        self.lxc("copy", f"{remote}:{name}", f"far:{back}", "--refresh")
        self.assertEqual(self.read(back, "etc/a"), "of the image")

        warnings = lambda: [each for each in self.near.get("/1.0/warnings?recursion=1") if name in each["entity_url"]]
        self.assertEqual(warnings(), [])
        with root_of(self.near, name) as root:
            os.setxattr(root / "root", "trusted.overlay.opaque", b"y")
        self.lxc("copy", f"near:{name}", f"{remote}:{name}", "--refresh")
        if isinstance(peer, Lxd):
            self.assertIn("trusted.*", eventually(warnings, "the warning")[0]["last_message"])
        else:
            self.assertEqual((differences(tree_of(peer, name), tree_of(self.near, name)), warnings()), ([], []))

    @unittest.skipUnless(shutil.which("lxd"), "the package lxd is not installed")
    def test_lxd(self):
        lxd = Lxd(self.far.home)
        self.addCleanup(lxd.close)
        if not lxd.is_ready():
            self.skipTest("LXD does not start on this host")
        self.exchange("lxd", lxd)
        self.exchange_tpm_state(lxd)

    def exchange_tpm_state(self, lxd):
        name, back = self.name("tpm"), self.name("tpm-back")
        self.near.lxc("init", "small", name, "--no-profiles", "--storage", "default")
        tpm_of = lambda server, instance: server.dir / "storage-pools/default/containers" / instance / "tpm.t"
        state = tpm_of(self.near, name) / "state/tpm2-00.permall"
        state.parent.mkdir(parents=True)
        state.write_text("keys")
        os.utime(state, (1, 1))
        self.lxc("copy", f"near:{name}", f"lxd:{name}")
        there = tpm_of(lxd, name) / state.name
        self.assertEqual(there.read_text(), "keys")
        there.unlink()  # swtpm replaces the file
        there.write_text("more keys")
        self.lxc("copy", f"lxd:{name}", f"far:{back}")
        self.lxc("copy", f"far:{back}", f"lxd:{back}")
        self.assertEqual([(tpm_of(self.far, back) / "state" / state.name).read_text(), (tpm_of(lxd, back) / state.name).read_text()], ["more keys"] * 2)

    @unittest.skipUnless(OLDER, "TROUPE_OLDER is not set")
    def test_the_release_before(self):
        older = Daemon("dir")
        self.addCleanup(older.close)
        older.program = pathlib.Path(OLDER) / "trouped"
        self.exchange("older", older.start().set_up())
        older.lxc("storage", "create", "streams", "btrfs", "size=1GiB")
        for name in ("plain", "samba"):
            self.near.lxc("storage", "volume", "create", "default", name)
            (self.near.dir / f"storage-pools/default/custom/default_{name}/file").write_text(name)
        share = self.near.dir / "storage-pools/default/custom/default_samba/file"
        os.setxattr(share, "security.NTACL", b"acl")
        self.lxc("storage", "volume", "move", "near:default/plain", "older:streams/plain")
        self.assertEqual((older.dir / "storage-pools/streams/custom/default_plain/file").read_text(), "plain")
        self.lxc("storage", "volume", "move", "near:default/samba", "older:streams/samba", check=False)
        kept = share if share.exists() else older.dir / "storage-pools/streams/custom/default_samba/file"  # by a release that can
        self.assertEqual(os.getxattr(kept, "security.NTACL"), b"acl")


if __name__ == "__main__":
    unittest.main(verbosity=2)
