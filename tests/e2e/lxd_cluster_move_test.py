"""The manual's procedure for an LXD cluster: its members become those of a Troupe cluster, one after the other."""

import json
import signal
import unittest

from busybox_image import busybox_file
from identities import free_port
from real_lxd import Lxd
from troupe_e2e import BIN, Daemon, require_root, run


@unittest.skipUnless(Lxd.is_installed(), "the package lxd is not installed")
class ClusterMove(unittest.TestCase):
    def host(self):
        """An LXD and an empty Troupe."""
        daemon = Daemon("dir")
        self.addCleanup(daemon.close)
        lxd = Lxd(daemon.start().home)
        self.addCleanup(lxd.close)
        run("lxd", "waitready", env=lxd.env)
        return lxd, daemon

    def test_two_members(self):
        require_root()
        (old1, new1), (old2, new2) = self.host(), self.host()
        address = {server: f"127.0.0.1:{free_port()}" for server in (old1, old2, new1, new2)}
        self.assertTrue(old1.is_ready())
        old1.lxc("config", "set", "core.https_address", address[old1])
        old1.lxc("cluster", "enable", "one")
        token = old1.lxc("cluster", "add", "two").stdout.split()[-1]
        run("lxd", "init", "--preseed", env=old2.env, stdin=json.dumps({"cluster": {"enabled": True, "server_address": address[old2], "cluster_token": token}}))
        old1.lxc("image", "import", busybox_file(new1, BIN / "troupe", BIN.parent / "test-images"), "--alias", "busybox")
        names = {member: new1.name(member) for member in ("one", "two")}
        for member, name in names.items():
            old1.lxc("launch", "busybox", name, "--target", member)
            old1.lxc("exec", name, "--", "sh", "-c", f"echo {member} >/root/file")
            old1.lxc("snapshot", name, "kept")
        self.assertIn("is a cluster member", new1.troupe("takeover", "--from", old1.dir, "--dry-run", check=False).stderr)

        dump = run("lxd", "init", "--dump", env=old1.env).stdout
        new2.troupe("init", "--preseed", stdin=dump.replace(address[old1], address[new2]))
        new2.troupe("cluster", "enable", "two")
        old1.lxc("remote", "add", "new", new2.lxc_out("config", "trust", "add", "--name", "move").split()[-1])
        for member, name in reversed(names.items()):
            if member == "one":
                new1.troupe("cluster", "join", new2.troupe("cluster", "add", "one").stdout.split()[-1], "--address", address[new1])
            old1.lxc("stop", name)
            old1.lxc("move", name, f"new:{name}", "--target", member)
            old1.lxc("start", f"new:{name}")
            if member == "two":
                old1.lxc("cluster", "remove", "two")
                old2.stop(signal.SIGTERM)
        for member, name in names.items():
            found = new2.get(f"/1.0/instances/{name}?recursion=1")
            self.assertEqual((found["location"], [each["name"] for each in found["snapshots"]]), (member, ["kept"]))
            self.assertEqual(new2.lxc_out("exec", name, "--", "cat", "/root/file"), member)


if __name__ == "__main__":
    unittest.main(verbosity=2)
