"""security.devlxd gives a running container the guest API at once."""

import pathlib
import sys
import unittest

from troupe_e2e import DaemonTest, eventually, run

ASK = "import socket; s = socket.socket(socket.AF_UNIX); s.connect('sock'); s.sendall(b'GET /1.0 HTTP/1.1\\r\\nHost: x\\r\\n\\r\\n'); print(s.recv(12).split()[1].decode())"


class GuestApiSwitch(DaemonTest):
    driver = "dir"

    def pid(self, name):
        return self.daemon.get(f"/1.0/instances/{name}/state")["pid"]

    def answer(self, name):
        """The HTTP status that the container's root gets; empty if there is no socket."""
        pid = self.pid(name)
        root = pathlib.Path(f"/proc/{pid}/uid_map").read_text().split()[1]
        return run(sys.executable, "-c", f"import os, socket; os.chdir('/proc/{pid}/root/dev/lxd'); os.setuid({root}); {ASK}", check=False).stdout.strip()

    def test_the_api_is_switched_on_and_survives_a_reboot_from_inside(self):
        name = self.daemon.launch("late", "busybox", "-c", "security.devlxd=false")
        self.addCleanup(self.daemon.delete, name)
        self.assertEqual(self.answer(name), "")
        for value, status in (("true", "200"), ("false", "403"), ("", "200")):
            self.assertEqual(self.daemon.outcome("PATCH", f"/1.0/instances/{name}", {"config": {"security.devlxd": value}}), (200, ""))
            self.assertEqual(self.answer(name), status)
        mounts = [line.split() for line in self.daemon.exec(name, "cat", "/proc/mounts").stdout.splitlines()]
        self.assertEqual([options.split(",")[0] for _, path, _, options, *_ in mounts if path == "/dev/lxd"], ["ro"])
        before = self.pid(name)
        self.daemon.exec(name, "reboot", "-f", check=False)
        eventually(lambda: self.pid(name) not in (before, 0, -1), "the reboot")
        eventually(lambda: self.answer(name) == "200", "the guest API after the reboot")


if __name__ == "__main__":
    unittest.main()
