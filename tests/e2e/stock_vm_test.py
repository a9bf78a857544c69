"""VM images that behave like the public ones get their agent and their network without any change."""
import unittest

from kept_images import closing_on_failure
from machine_e2e import BOOT_SECONDS, await_agent
from stock_vm_images import RECIPES, add_stock_vm
from troupe_e2e import DaemonTest, eventually


class StockImages(DaemonTest):
    @classmethod
    def furnish(cls):
        with closing_on_failure(cls.daemon):
            for kind in RECIPES:
                add_stock_vm(cls.daemon, kind, kind)

    def launch(self, kind, *options):
        self.addCleanup(self.daemon.delete, self.daemon.name(kind), check=False)
        name = self.daemon.launch(kind, kind, "--vm", "-c", "boot.profile=micro", "-c", "limits.memory=256MiB", *options)
        await_agent(self.daemon, name)
        self.assertTrue(self.daemon.address(name, BOOT_SECONDS, "enp5s0").startswith(self.daemon.subnet))
        self.assertEqual(self.daemon.exec(name, "hostname").stdout.strip(), name, "the image's template was applied")
        return name

    def test_lxd_images_find_the_agent_on_their_cd(self):
        self.launch("lxd")

    def test_incus_images_find_the_agent_on_their_cd(self):
        self.launch("incus")

    def test_ubuntu_images_find_the_agent_on_the_share(self):
        name = self.launch("ubuntu", "-c", "migration.stateful=true")
        shell = lambda script, **more: self.daemon.exec(name, "sh", "-c", script, **more)
        written = shell("mount -t 9p -o trans=virtio config /mnt; touch /mnt/file; umount /mnt", check=False)
        self.assertIn("Read-only file system", written.stderr)

        # A disk may be named like the share.
        directory = self.daemon.home / "settings"
        directory.mkdir()
        (directory / "file").write_text("from the host")
        self.daemon.lxc("config", "device", "add", name, "config", "disk", f"source={directory}", "path=/mnt")
        self.assertEqual(shell("cat /mnt/file").stdout, "from the host")
        self.assertNotEqual(shell("mount -t virtiofs config /tmp", check=False).returncode, 0, "the loader would take it for the share")
        self.daemon.lxc("config", "device", "remove", name, "config")

        # The share does not prevent saving the state.
        shell("echo kept >/run/word")
        self.daemon.lxc("stop", name, "--stateful")
        self.daemon.turn("start", name)
        self.daemon.note_cards()
        await_agent(self.daemon, name)
        self.assertEqual(shell("cat /run/word").stdout, "kept\n")

        # A hot-plugged NIC gets the name that it would have at boot.
        nics = lambda: shell("ls /sys/class/net").stdout.split()
        self.daemon.lxc("config", "device", "add", name, "eth0", "none")
        eventually(lambda: nics() == ["lo"], "the removal of the NIC")
        self.daemon.lxc("config", "device", "remove", name, "eth0")
        self.daemon.note_cards()
        eventually(lambda: nics() == ["enp5s0", "lo"], "the NIC's name")


if __name__ == "__main__":
    unittest.main(verbosity=2)
