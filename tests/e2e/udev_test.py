"""/sys is writable only for an unprivileged guest that runs udev. tests/host/guests_test.py boots real ones."""

import unittest

from troupe_e2e import DaemonTest

UNITS, OVERRIDES = "/usr/lib/systemd/system", "/etc/systemd/system"
INSTALL = f"""rm -rf {OVERRIDES}; mkdir -p {UNITS}/sysinit.target.wants {OVERRIDES}; cd {UNITS}; ln -sf /bin/busybox ../systemd-udevd
echo [Unit] | tee systemd-udevd.service systemd-udev-trigger.service; ln -sf ../systemd-udev-trigger.service sysinit.target.wants/"""


class Sysfs(DaemonTest):
    driver = "dir"

    def mode(self, name):
        return [line.split()[3][:2] for line in self.daemon.exec(name, "cat", "/proc/mounts").stdout.splitlines() if line.split()[1] == "/sys"][-1]

    def mode_after(self, name, script):
        self.daemon.exec(name, "sh", "-ec", script)
        self.daemon.turn("restart", name, force=True)
        return self.mode(name)

    def test_it_follows_the_guest(self):
        name = self.daemon.launch("guest")
        self.assertEqual(self.mode(name), "ro")
        for change in (f"ln -s /dev/null {OVERRIDES}/systemd-udevd.service", f"touch {OVERRIDES}/systemd-udevd.service", "rm sysinit.target.wants/*",
                       f"ln -s ../../../dev/null {OVERRIDES}/systemd-udev-trigger.service", f"mkfifo {OVERRIDES}/systemd-udevd.service", "rm ../systemd-udevd"):
            self.assertEqual(self.mode_after(name, f"{INSTALL}; {change}"), "ro", change)
        self.assertEqual(self.mode_after(name, INSTALL), "rw")
        self.assertIn("Permission denied", self.daemon.exec(name, "sh", "-c", ": >>/sys/devices/virtual/mem/null/uevent", check=False).stderr)

        pid = self.daemon.get(f"/1.0/instances/{name}/state")["pid"]
        self.daemon.exec(name, "sh", "-c", f"ln -s /dev/null {OVERRIDES}/systemd-udevd.service; reboot -nf", check=False)
        self.daemon.await_restart(name, pid)
        self.assertEqual(self.mode(name), "ro")

    def test_the_config_can_keep_it_read_only(self):
        for word, key in (("privileged", "security.privileged=true"), ("raw", "raw.lxc=lxc.mount.auto=sys:ro")):
            self.assertEqual(self.mode_after(self.daemon.launch(word, "busybox", "-c", key), INSTALL), "ro", key)


if __name__ == "__main__":
    unittest.main()
