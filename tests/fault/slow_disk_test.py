"""A pool whose disk is frozen for half a minute. Every sync(2) on the host waits for it."""

import pathlib
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))
from troupe_e2e import DaemonTest, run  # noqa: E402


class SlowDisk(DaemonTest):
    driver = "dir"

    def file_system(self, within, size):
        image, place = within / "image", within / "mounted"
        place.mkdir()
        run("mkfs.ext4", "-q", image, size)
        run("mount", "-o", "loop", image, place)
        self.addCleanup(run, "umount", place)
        return place

    def test_a_forced_stop_neither_fails_nor_loses_data(self):
        """The last user of an overlay syncs the whole file system below it. The stop waits for that only if overlays have an index."""
        disk = self.file_system(self.daemon.home, "512M")
        pool = self.file_system(disk, "256M")
        self.daemon.lxc("storage", "create", "slow", "dir", f"source={pool}")
        self.addCleanup(self.daemon.lxc, "storage", "delete", "slow")
        name = self.daemon.launch("slow", "busybox", "--storage", "slow")
        self.addCleanup(self.daemon.delete, name)
        self.daemon.exec(name, "sh", "-c", "echo unwritten >/note")
        has_index = pathlib.Path("/sys/module/overlay/parameters/index").read_text().startswith("Y")
        run("fsfreeze", "--freeze", disk)
        try:
            stop = self.daemon.request("PUT", f"/1.0/instances/{name}/state", {"action": "stop", "force": True})[1]["operation"]
            time.sleep(30)
            self.assertEqual(self.daemon.get(stop)["status"], "Running" if has_index else "Success")
        finally:
            run("fsfreeze", "--unfreeze", disk)
        self.assertEqual((self.daemon.get(f"{stop}/wait")["err"], self.daemon.status(name)), ("", "Stopped"))
        self.daemon.turn("start", name)
        self.assertEqual(self.daemon.exec(name, "cat", "/note").stdout, "unwritten\n")


if __name__ == "__main__":
    unittest.main()
