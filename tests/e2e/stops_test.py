"""Every stop that no client forces lets the guest shut down, whoever asks for it."""

import os
import signal
import socket
import subprocess
import unittest

from troupe_e2e import BIN, DaemonTest, eventually

NOTE_SHUTDOWN = "echo '::shutdown:/bin/sh -c \"echo clean >>/srv/shutdowns\"' >>/etc/inittab"
IGNORE_SIGNAL = "rm /sbin/init; printf '#!/bin/sh\\ntrap : PWR\\nwhile :; do sleep 1; done\\n' >/sbin/init; chmod +x /sbin/init"


class Stops(DaemonTest):
    driver = "dir"

    def launch(self, word, setup, *options):
        """A running container that has booted after `setup`, with a directory of the host at /srv."""
        name = self.daemon.launch(word, "busybox", *options)
        self.shared = self.daemon.home / word
        self.shared.mkdir()
        self.shared.chmod(0o777)
        self.daemon.troupe("config", "device", "add", name, "shared", "disk", f"source={self.shared}", "path=/srv")
        self.daemon.exec(name, "sh", "-c", setup)
        self.daemon.turn("restart", name, force=True)
        self.addCleanup(self.daemon.delete, name)
        return name

    def clean_shutdowns(self):
        file = self.shared / "shutdowns"
        return len(file.read_text().split()) if file.exists() else 0

    def stop(self, name, **fields):
        return self.daemon.outcome("PUT", f"/1.0/instances/{name}/state", {"action": "stop", **fields})

    def test_a_restore_shuts_the_guest_down(self):
        name = self.launch("restored", NOTE_SHUTDOWN)
        self.daemon.troupe("snapshot", name, "before")
        self.daemon.troupe("restore", name, "before")
        self.assertEqual((self.clean_shutdowns(), self.daemon.status(name)), (1, "Running"))

    def test_a_start_that_fails_late_shuts_the_guest_down(self):
        name = self.launch("late", NOTE_SHUTDOWN)
        self.daemon.turn("stop", name, force=True)
        port = self.enterContext(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        self.daemon.troupe("config", "device", "add", name, "web", "proxy", f"listen=tcp:127.0.0.1:{port}", "connect=tcp:127.0.0.1:80")
        self.assertIn("in use", self.daemon.troupe("start", name, check=False).stderr)
        self.assertEqual((self.clean_shutdowns(), self.daemon.status(name)), (1, "Stopped"))

    def test_an_ephemeral_instance_survives_the_hosts_reboot_but_not_a_stop(self):
        name = self.launch("ephemeral", NOTE_SHUTDOWN + "; echo work >/root/file", "--ephemeral")
        self.daemon.stop(signal.SIGPWR)
        self.daemon.start()
        eventually(lambda: self.daemon.status(name) == "Running", "its start")
        self.assertEqual((self.daemon.exec(name, "cat", "/root/file").stdout, self.clean_shutdowns()), ("work\n", 1))
        self.doCleanups()
        self.assertEqual(self.daemon.request("GET", f"/1.0/instances/{name}")[0], 404)

    def test_a_clean_stop_can_be_cancelled(self):
        name = self.launch("cancelled", IGNORE_SIGNAL)
        url = self.daemon.request("PUT", f"/1.0/instances/{name}/state", {"action": "stop", "timeout": -1})[1]["operation"]
        eventually(lambda: self.daemon.status(name) == "Stopping", "the stop")
        self.assertEqual(self.daemon.request("DELETE", url)[0], 200)
        self.assertEqual(self.daemon.get(url + "/wait")["status"], "Cancelled")
        eventually(lambda: self.daemon.status(name) == "Running", "the end of the stop")
        self.daemon.troupe("config", "set", name, "user.note=free")

    def test_ctrl_c_cancels_a_clean_stop(self):
        name = self.launch("interrupted", IGNORE_SIGNAL)
        with subprocess.Popen([BIN / "troupe", "stop", name], env=self.daemon.env, stderr=subprocess.DEVNULL) as client:
            eventually(lambda: self.daemon.status(name) == "Stopping", "the stop")
            client.send_signal(signal.SIGINT)
        self.assertNotEqual(client.returncode, 0)
        eventually(lambda: self.daemon.status(name) == "Running", "the end of the stop")

    def test_an_ephemeral_instance_stays_if_its_restore_is_cancelled(self):
        name = self.launch("kept", IGNORE_SIGNAL, "--ephemeral")
        self.daemon.troupe("snapshot", name, "before")
        url = self.daemon.request("PUT", f"/1.0/instances/{name}", {"restore": "before"})[1]["operation"]
        eventually(lambda: self.daemon.status(name) == "Stopping", "the stop")
        self.daemon.request("DELETE", url)
        self.assertEqual(self.daemon.get(url + "/wait")["status"], "Cancelled")
        os.kill(self.daemon.get(f"/1.0/instances/{name}/state")["pid"], signal.SIGKILL)
        eventually(lambda: self.daemon.status(name) == "Stopped", "its exit")
        self.daemon.troupe("config", "set", name, "user.note=after a deletion in the queue")
        self.assertEqual(len(self.daemon.get(f"/1.0/instances/{name}/snapshots")), 1)

    def test_a_guest_is_killed_after_its_timeout_only_on_request(self):
        name = self.launch("stubborn", IGNORE_SIGNAL, "-c", "boot.host_shutdown_timeout=1")
        self.assertIn("did not stop in time", self.stop(name, timeout=1)[1])
        self.daemon.exec(name, "true")
        self.assertEqual(self.stop(name, kill_on_timeout=True), (200, ""))
        self.assertEqual(self.daemon.status(name), "Stopped")

    def test_a_guest_cannot_escape_its_stop_by_a_reboot(self):
        name = self.launch("escaping", IGNORE_SIGNAL.replace("trap : PWR", 'trap "reboot -f" PWR'))
        self.assertIn("rebooted instead", self.stop(name, timeout=30)[1])
        self.assertEqual(self.stop(name, timeout=2, kill_on_timeout=True), (200, ""))
        self.assertEqual(self.daemon.status(name), "Stopped")


if __name__ == "__main__":
    unittest.main()
