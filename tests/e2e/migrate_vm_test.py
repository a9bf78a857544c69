"""A running Debian VM copies itself into a container and into a VM, and its disk goes through an OVA. All three boot."""

import unittest

from identities import free_port
from kept_images import DEBIAN, take_image
from machine_e2e import await_agent
from migrate_test import write_ova
from troupe_e2e import BIN, DaemonTest, eventually, run

LONG_SECONDS = 1800
CHECK = "cat /root/last; sha256sum </root/data"


class RunningDebian(DaemonTest):
    driver = "dir"

    @classmethod
    def furnish(cls):
        daemon = cls.daemon
        take_image(daemon, DEBIAN, "--vm", timeout=LONG_SECONDS)
        daemon.lxc("config", "set", "core.https_address", f"{daemon.subnet}.1:{free_port()}")
        cls.source = daemon.launch("source", f"{DEBIAN}-vm", "--vm", "-c", "limits.memory=768MiB", "-d", "root,size=4GiB")
        await_agent(daemon, cls.source, LONG_SECONDS)
        daemon.address(cls.source, 300)
        daemon.lxc("file", "push", BIN / "troupe-migrate", f"{cls.source}/run/")
        daemon.exec(cls.source, "sh", "-c", "mv /run/troupe-migrate /usr/local/bin; head -c 5000000 /dev/urandom >/root/data")

    def migrate_source(self, word, *options):
        """Returns the name of the instance, and what it must have."""
        name, token = self.daemon.name(word), self.daemon.lxc_out("config", "trust", "add", "--name", word).splitlines()[-1]
        done = self.daemon.exec(self.source, "troupe-migrate", "/", name, "--token", token, "--new-macs", "--before-final", f"echo {word} >/root/last", *options,
                                timeout=LONG_SECONDS)
        print(done.stderr)
        self.assertNotIn("could not be traced", done.stderr)
        return name, self.daemon.exec(self.source, "sh", "-c", CHECK).stdout

    def assert_boots(self, name, wanted):
        self.daemon.turn("start", name)
        self.addCleanup(self.daemon.delete, name)
        await_agent(self.daemon, name, LONG_SECONDS)
        eventually(lambda: self.daemon.exec(name, "systemctl", "is-active", "multi-user.target", check=False).returncode == 0, "the end of the boot", 600)
        self.assertEqual(self.daemon.exec(name, "sh", "-c", CHECK).stdout, wanted)
        eventually(lambda: f"{self.daemon.subnet}." in str(self.daemon.get(f"/1.0/instances/{name}/state")["network"]), "an address", 300)

    def test_a_it_becomes_a_container(self):
        self.assert_boots(*self.migrate_source("container"))

    def test_b_it_becomes_a_vm(self):
        name, wanted = self.migrate_source("vm", "--vm")
        config = self.daemon.get(f"/1.0/instances/{name}")["config"]
        self.assertEqual([config[key] for key in ("limits.cpu", "limits.memory", "boot.mode")], ["1", "768MiB", "uefi-nosecureboot"])
        self.assert_boots(name, wanted)

    def test_c_its_ova_becomes_a_vm(self):
        wanted = self.daemon.exec(self.source, "sh", "-c", f"echo ova >/root/last; sync; {CHECK}").stdout
        self.daemon.turn("stop", self.source, force=True)
        ova, name = self.daemon.home / "debian.ova", self.daemon.name("ova")
        write_ova(ova, self.daemon.dir / "storage-pools/default/virtual-machines" / self.source / "root.img")
        run(BIN / "troupe-migrate", ova, name, "-c", "limits.cpu=1", env=self.daemon.env, timeout=LONG_SECONDS)
        self.assert_boots(name, wanted)


if __name__ == "__main__":
    unittest.main(verbosity=2)
