"""Every stop that no client forces lets the guest shut down, whoever asks for it."""

import os
import signal
import socket
import subprocess
import unittest

from troupe_e2e import BIN, DaemonTest, eventually

NOTE_SHUTDOWN = "echo '::shutdown:/bin/sh -c \"echo clean >>/srv/shutdowns\"' >>/etc/inittab"
IGNORE_SIGNAL = "rm /sbin/init; printf '#!/bin/sh\\ntrap : PWR\\nwhile :; do sleep 1; done\\n' >/sbin/init; chmod +x /sbin/init"
SLOW_SHUTDOWN = "echo '::shutdown:/bin/sh -c \"echo begun >/srv/begun; sleep 2; echo clean >>/srv/shutdowns\"' >>/etc/inittab"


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

    def begin_restore(self, name):
        """Returns the operation's URL when the guest is shutting down."""
        self.daemon.troupe("snapshot", name, "before")
        self.daemon.exec(name, "sh", "-c", "echo later >/root/file")
        url = self.daemon.request("PUT", f"/1.0/instances/{name}", {"restore": "before"})[1]["operation"]
        eventually((self.shared / "begun").exists, "the begin of its shutdown")
        return url

    def test_an_ephemeral_instance_runs_again_if_its_restore_is_cancelled(self):
        name = self.launch("kept", SLOW_SHUTDOWN, "--ephemeral")
        url = self.begin_restore(name)
        self.daemon.request("DELETE", url)
        self.assertEqual(self.daemon.get(url + "/wait")["status"], "Cancelled")
        self.assertEqual((self.daemon.exec(name, "cat", "/root/file").stdout, self.clean_shutdowns()), ("later\n", 1))

    def test_the_rollback_of_a_restore_does_not_reverse_a_forced_stop(self):
        name = self.launch("forced", SLOW_SHUTDOWN)
        url = self.begin_restore(name)
        self.daemon.troupe("stop", "--force", name)
        self.assertIn("superseded", self.daemon.get(url + "/wait")["err"])
        self.assertEqual(self.daemon.status(name), "Stopped")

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

    def in_background(self, *words):
        client = subprocess.Popen([BIN / "troupe", *words], env=self.daemon.env, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.addCleanup(client.wait)
        self.addCleanup(client.kill)

    def init_of(self, name):
        return self.daemon.get(f"/1.0/instances/{name}/state")["pid"]

    def await_new_init(self, name, former):
        eventually(lambda: self.daemon.status(name) == "Running" and self.init_of(name) not in (0, former), "its next start")

    def test_an_ephemeral_instance_runs_again_if_the_daemon_dies_during_its_shutdown(self):
        for verb, *arguments in (("restart",), ("restore", "before")):
            with self.subTest(verb):
                name = self.launch(verb, SLOW_SHUTDOWN + "; echo work >/root/file", "--ephemeral")
                self.daemon.troupe("snapshot", name, "before")
                init = self.init_of(name)
                self.in_background(verb, name, *arguments)
                eventually((self.shared / "begun").exists, "the begin of its shutdown")
                self.daemon.stop(signal.SIGKILL)
                self.daemon.start()
                self.await_new_init(name, init)
                self.assertEqual((self.daemon.exec(name, "cat", "/root/file").stdout, self.clean_shutdowns()), ("work\n", 1))

    def test_the_hosts_shutdown_ends_a_restart_that_the_guest_ignores(self):
        name = self.launch("stuck", IGNORE_SIGNAL, "-c", "boot.host_shutdown_timeout=1")
        init = self.init_of(name)
        self.in_background("restart", name)
        eventually(lambda: self.daemon.status(name) == "Stopping", "its stop")
        self.daemon.stop(signal.SIGPWR)
        self.assertFalse(os.path.exists(f"/proc/{init}"))
        self.daemon.start()
        self.await_new_init(name, init)

    def test_a_cancelled_stop_of_the_hosts_shutdown_still_has_its_grace_period(self):
        name = self.launch("patient", SLOW_SHUTDOWN)
        self.daemon.process.send_signal(signal.SIGPWR)
        eventually((self.shared / "begun").exists, "the begin of the shutdown")
        [url] = self.daemon.get("/1.0/operations")["running"]
        self.assertEqual(self.daemon.request("DELETE", url)[0], 200)
        self.daemon.process.wait(60)
        self.daemon.start()
        eventually(lambda: self.daemon.status(name) == "Running", "its start")
        self.assertEqual(self.clean_shutdowns(), 1)

    def test_no_instance_starts_during_the_hosts_shutdown(self):
        late = self.launch("refused", "true")
        self.daemon.turn("stop", late, force=True)
        slow = self.launch("slow", SLOW_SHUTDOWN)
        self.daemon.process.send_signal(signal.SIGPWR)
        eventually((self.shared / "begun").exists, "the begin of the shutdown")
        refusal = self.daemon.troupe("start", late, check=False).stderr
        self.daemon.process.wait(60)
        self.daemon.start()
        eventually(lambda: self.daemon.status(slow) == "Running", "its start")
        self.assertIn("host is shutting down", refusal)
        self.assertEqual(self.daemon.status(late), "Stopped")

    def test_an_automatic_restart_follows_a_crash_while_no_daemon_ran(self):
        name = self.launch("unwatched", "true", "-c", "boot.autorestart=true")
        init = self.init_of(name)
        self.daemon.stop()
        os.kill(init, signal.SIGKILL)
        eventually(lambda: not os.path.exists(f"/proc/{init}"), "the end of the guest")
        self.daemon.start()
        self.await_new_init(name, init)

    def crash_without_its_disk(self, name):
        """Returns where the disk's directory is now."""
        hidden = self.shared.rename(self.shared.with_suffix(".hidden"))
        os.kill(self.init_of(name), signal.SIGKILL)
        eventually(lambda: self.daemon.get(f"/1.0/instances/{name}")["conditions"].get("summary") == "start-failed", "its failed restart")
        return hidden

    def test_an_automatic_restart_that_fails_is_repeated_until_a_stop(self):
        name = self.launch("retried", "true", "-c", "boot.autorestart=true")
        self.crash_without_its_disk(name).rename(self.shared)
        self.await_new_init(name, 0)

        hidden = self.crash_without_its_disk(name)
        self.daemon.stop()
        hidden.rename(self.shared)
        self.daemon.start()
        self.await_new_init(name, 0)

        hidden = self.crash_without_its_disk(name)
        eventually(lambda: self.stop(name) == (200, ""), "a stop between two attempts")
        hidden.rename(self.shared)
        self.assertIn("already stopped", self.stop(name)[1])


if __name__ == "__main__":
    unittest.main()
