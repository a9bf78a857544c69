"""A container with security.nesting can mount overlays on its root disk, as Docker and Podman do."""

import subprocess
import unittest

from troupe_e2e import DaemonTest, eventually

MOUNT = ("mkdir -p /var/lib/o && cd /var/lib/o && mkdir -p l u w m && echo lower >l/a && "
         "mount -t overlay o -o lowerdir=l,upperdir=u,workdir=w,userxattr m && echo upper >>m/a && cat u/a && rm m/a && umount m && rm -r u")
WARNING = "Storage pool does not support overlays in containers"


class NestedOverlays:
    def launch(self, word, *options):
        name = self.daemon.launch(word, "busybox", *options)
        self.addCleanup(self.daemon.delete, name, check=False)
        return name

    def assert_mounts(self, name):
        self.assertEqual(self.daemon.exec(name, "sh", "-c", MOUNT).stdout, "lower\nupper\n")

    def warnings(self):
        return [each for each in self.daemon.get("/1.0/warnings?recursion=1") if each["type"] == WARNING]

    def test_a_new_container_mounts_an_overlay(self):
        self.assert_mounts(self.launch("new", "-c", "security.nesting=true"))
        self.assertEqual(self.warnings(), [])

    def test_nesting_is_enabled_later_and_an_older_snapshot_is_restored(self):
        name = self.launch("later")
        self.daemon.exec(name, "sh", "-c", "echo mine >/root/file; rm /etc/os-release")
        self.daemon.lxc("config", "set", name, "security.nesting=true")
        self.daemon.lxc("snapshot", name, "before")
        self.daemon.turn("restart", name, force=True)
        self.assert_mounts(name)
        self.daemon.turn("stop", name, force=True)
        self.daemon.lxc("restore", name, "before")
        self.daemon.lxc("file", "push", "-", f"{name}/root/pushed", stdin="pushed\n")
        self.daemon.turn("start", name)
        self.assert_mounts(name)
        self.assertEqual(self.daemon.exec(name, "cat", "/root/file", "/root/pushed").stdout, "mine\npushed\n")
        self.assertNotEqual(self.daemon.exec(name, "ls", "/etc/os-release", check=False).returncode, 0)


class OnBtrfs(NestedOverlays, DaemonTest):
    driver = "btrfs"


class OnDir(NestedOverlays, DaemonTest):
    driver = "dir"

    def test_a_pool_that_cannot_hold_overlays_says_so(self):
        source = self.daemon.dir / "ramfs"
        source.mkdir()
        subprocess.run(["mount", "-t", "ramfs", "ramfs", source], check=True)
        self.addCleanup(subprocess.run, ["umount", "-l", source], check=True)
        self.daemon.lxc("storage", "create", "ram", "dir", f"source={source}")
        self.addCleanup(self.daemon.lxc, "storage", "delete", "ram")
        self.launch("ram", "-s", "ram", "-c", "security.nesting=true", "-c", "security.privileged=true")
        warning = eventually(self.warnings, "the warning")[0]
        self.addCleanup(self.daemon.request, "DELETE", f"/1.0/warnings/{warning['uuid']}")
        self.assertIn("storage pool ram cannot hold the layers", warning["last_message"])


if __name__ == "__main__":
    unittest.main()
