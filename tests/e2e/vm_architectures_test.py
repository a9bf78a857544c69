"""VMs of other architectures than the host's. They need the agents of `./dev agents`, and QEMU for each."""

import pathlib
import platform
import tempfile
import unittest

from machine_e2e import await_agent
from small_guests import micro_image
from troupe_e2e import BIN, DaemonTest, require


class ForeignGuests(DaemonTest):
    def check(self, architecture):
        require(architecture != platform.machine(), "a host of another architecture")
        require((BIN.parent / "agents" / architecture).exists(), "the agents of ./dev agents")
        work = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir=self.daemon.home)))
        self.daemon.lxc("image", "import", *micro_image(work, architecture), "--alias", architecture)
        name, options = self.daemon.name(architecture.replace("_", "")), ("--vm", "-c", "boot.profile=micro", "-c", "limits.memory=512MiB")
        self.assertIn("boot.emulation", self.daemon.lxc("launch", architecture, name, *options, check=False).stderr)
        self.daemon.lxc("delete", name, check=False)
        self.daemon.lxc("launch", architecture, name, *options, "-c", "boot.emulation=true")
        self.addCleanup(self.daemon.delete, name)
        await_agent(self.daemon, name)
        self.assertEqual(self.daemon.exec(name, "uname", "-m").stdout.strip(), architecture)
        self.assertEqual(self.daemon.exec(name, "sh", "-c", "exit 7", check=False).returncode, 7)
        text = "".join(f"{number}\n" for number in range(100_000))
        self.assertEqual(self.daemon.exec(name, "cat", stdin=text).stdout, text)
        self.daemon.lxc("file", "push", "-", f"{name}/tmp/file", stdin=text)
        self.assertEqual(self.daemon.lxc("file", "pull", f"{name}/tmp/file", "-").stdout, text)
        self.daemon.exec(name, "ip", "link", "set", "eth0", "up")
        self.assertIn("lease of", self.daemon.exec(name, "udhcpc", "-q", "-n", "-t", "20", "-s", "/bin/true").stderr)
        self.assertEqual(self.daemon.get(f"/1.0/instances/{name}")["architecture"], architecture)

    def test_aarch64(self):
        self.check("aarch64")

    def test_ppc64le(self):
        self.check("ppc64le")

    def test_s390x(self):
        self.check("s390x")


if __name__ == "__main__":
    unittest.main(verbosity=2)
