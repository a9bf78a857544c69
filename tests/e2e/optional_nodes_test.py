"""unix-char and unix-block devices with required=false follow the host's node."""

import os
import shutil
import stat
import unittest

from troupe_e2e import DaemonTest, eventually


class OptionalNodes(DaemonTest):
    driver = "dir"

    def node(self, path):
        return self.daemon.exec(self.container, "stat", "-c", "%F %t:%T %a", path, check=False).stdout.strip()

    def expect(self, path, wanted):
        eventually(lambda: self.node(path) == wanted, f"{path} as {wanted!r}")

    def expect_events(self, plugged, unplugged):
        """They are committed after the node has changed."""
        def counts():
            history = self.daemon.troupe("history", f"instance/default/{self.container}").stdout
            return history.count("instance-device-plugged"), history.count("instance-device-unplugged")
        eventually(lambda: counts() == (plugged, unplugged), f"{plugged} and {unplugged} events")

    def test_a_node_comes_and_goes_with_the_hosts(self):
        self.container, host = self.daemon.launch("optional"), self.daemon.home / "dev"
        link = host / "serial/by-id/adapter"  # as udev makes it: a link in directories that exist only while it does

        def plug(minor):
            link.parent.mkdir(parents=True)
            os.mknod(host / "tty", stat.S_IFCHR | 0o600, os.makedev(1, minor))
            link.symlink_to("../../tty")

        self.daemon.lxc("config", "device", "add", self.container, "serial", "unix-char", f"source={link}", "path=/dev/ttyX", "required=false", "mode=0666")
        self.assertEqual(self.node("/dev/ttyX"), "")
        plug(3)
        self.expect("/dev/ttyX", "character special file 1:3 666")
        self.daemon.exec(self.container, "sh", "-c", "echo x >/dev/ttyX")
        shutil.rmtree(host)
        self.expect("/dev/ttyX", "")

        self.daemon.turn("restart", self.container, force=True)
        plug(5)
        self.expect("/dev/ttyX", "character special file 1:5 666")
        self.expect_events(2, 1)
        self.daemon.stop(9)
        shutil.rmtree(host)
        self.daemon.start()
        self.expect("/dev/ttyX", "")
        plug(7)
        self.expect("/dev/ttyX", "character special file 1:7 666")

        self.daemon.lxc("config", "device", "remove", self.container, "serial")
        self.assertEqual(self.node("/dev/ttyX"), "")
        self.expect_events(3, 2)


if __name__ == "__main__":
    unittest.main(verbosity=2)
