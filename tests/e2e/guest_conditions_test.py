"""Addresses, exits, OOM kills, pending restarts and health probes, as events and as state."""

import os
import signal
import socket
import subprocess
import unittest

from https_e2e import RolesTest
from identities import Identity
from machine_e2e import MachineTest
from troupe_e2e import BIN, eventually


class Guest:
    """For a test case with `daemon`, and the running instance `name`."""

    def conditions(self):
        return self.daemon.get(f"/1.0/instances/{self.name}")["conditions"]

    def contexts(self, verb):
        return [one["metadata"].get("context", {}) for one in self.daemon.get(f"/1.0/events/history?limit=1000&filter=default.instance.{self.name}.{verb}")]

    def wait(self, condition):
        self.daemon.troupe("wait", self.name, condition, "--timeout", "100")

    def configure(self, *keys):
        self.daemon.troupe("config", "set", self.name, *keys)

    def shell(self, script):
        return self.daemon.exec(self.name, "sh", "-c", script, check=False)

    def pid(self):
        return self.daemon.get(f"/1.0/instances/{self.name}/state")["pid"]

    def test_addresses(self):
        self.wait("ipv4")
        leased, added = {"interface": "eth0", "address": self.daemon.address(self.name)}, {"interface": "eth0", "address": "192.0.2.7"}
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start()
        eventually(lambda: self.shell("ip address add 192.0.2.7/24 dev eth0").returncode == 0, "a command")
        eventually(lambda: self.contexts("address-added") == [leased, added], "the event")
        self.shell("ip address del 192.0.2.7/24 dev eth0")
        eventually(lambda: self.contexts("address-removed") == [added], "the event")
        self.assertEqual(self.conditions()["addresses"], [leased])
        self.assertEqual(self.contexts("exec")[-1], {"command": ["sh", "-c", "ip address del 192.0.2.7/24 dev eth0"]})
        self.assertIn("has no IPv6 address after 1 seconds", self.daemon.troupe("wait", self.name, "ipv6", "--timeout", "1", check=False).stderr)

    def test_probes_run_in_the_guest(self):
        port = self.enterContext(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        self.assertIn("no health probe", self.daemon.troupe("wait", self.name, "healthy", check=False).stderr)
        self.configure("health.interval=1", "health.retries=1", "health.start_period=0")
        for key, why, repair in ((f"health.tcp={port}", "Connection refused", f"mkdir /www; httpd -p 127.0.0.1:{port} -h /www"),
                                 (f"health.http=http://localhost:{port}/up", "HTTP status 404", "touch /www/up"),
                                 ("health.command=test -e /ready\r\n", "Exit status 1", "touch /ready")):
            self.configure(key)
            self.wait("unhealthy")
            self.assertRegex(self.contexts("unhealthy")[-1]["reason"], f"{key.split('=')[0]}: .*{why}")
            self.shell(repair)
            self.wait("healthy")
        self.configure("health.command=sleep 777; true", "health.timeout=1", "health.tcp=", "health.http=")
        self.wait("unhealthy")
        self.assertIn("did not end in time", self.daemon.troupe("info", self.name).stdout)
        self.configure("health.command=")
        eventually(lambda: self.conditions()["health"] == "" and "sleep 777" not in self.shell("ps").stdout, "the end of the probes")


class Containers(Guest, RolesTest):
    driver = "dir"

    def setUp(self):
        super().setUp()
        self.name = self.daemon.launch(self._testMethodName[5:30].replace("_", ""))
        self.addCleanup(self.daemon.delete, self.name)

    def restart_with_init(self, script):
        """The script runs when /go has a line."""
        self.shell(f"mkfifo /go; rm /sbin/init; printf '#!/bin/sh\\nread x </go\\n{script}\\n' >/sbin/init; chmod +x /sbin/init")
        self.daemon.turn("restart", self.name, force=True)
        self.shell("echo >/go")

    def test_exits_have_their_causes(self):
        self.wait("address")
        self.shell("poweroff -f")
        self.wait("stopped")
        self.assertEqual((self.conditions()["addresses"], len(self.contexts("address-removed"))), ([], 1))
        self.daemon.turn("start", self.name)
        pid = self.pid()
        self.daemon.stop(signal.SIGKILL)
        os.kill(pid, signal.SIGKILL)
        self.daemon.start()
        self.wait("crashed")
        self.daemon.turn("start", self.name)
        self.restart_with_init("exit 3")
        self.wait("crashed")
        crashes = [{"cause": "signal", "signal": 9}, {"cause": "exit", "exit_status": 3}]
        self.assertEqual((self.contexts("shutdown"), self.contexts("crashed")), ([{"cause": "poweroff"}, *crashes], crashes))
        self.assertIn("Last exit: exit 3", self.daemon.troupe("info", self.name).stdout)

    def test_oom_kills(self):
        hog = "exec dd if=/dev/zero of=/dev/null bs=128M count=1"
        self.configure("limits.memory=32MiB", "limits.memory.swap=false")
        for total in (1, 2):
            self.shell(hog)
            eventually(lambda: self.contexts("oom-killed")[-1:] == [{"count": 1, "total": total}], "the event")
        self.restart_with_init(hog)
        self.wait("crashed")
        self.assertEqual((self.contexts("crashed"), self.conditions()["oom_kills"]), ([{"cause": "oom", "signal": 9}], 1))

    def test_a_failed_start(self):
        self.shell("rm /sbin/init")
        _, error = self.daemon.outcome("PUT", f"/1.0/instances/{self.name}/state", {"action": "restart", "force": True})
        self.wait("start-failed")
        self.assertIn(self.contexts("start-failed")[0]["error"], error)

    def test_a_pending_restart_also_by_a_profile(self):
        self.configure("limits.memory=200MiB", "security.privileged=no")
        self.configure("security.privileged=true")
        self.wait("restart-required")
        self.configure("security.privileged=")
        eventually(lambda: self.contexts("restart-unneeded"), "the event")
        self.daemon.troupe("profile", "set", "default", "security.nesting=true")
        self.addCleanup(self.daemon.troupe, "profile", "unset", "default", "security.nesting")
        self.wait("restart-required")
        self.assertEqual(self.contexts("restart-required"), [{"keys": ["security.privileged"]}, {"keys": ["security.nesting"]}])
        self.daemon.turn("restart", self.name, force=True)
        self.assertEqual(self.conditions()["pending_restart"], [])

    def test_an_unhealthy_one_is_restarted_only_if_asked(self):
        self.shell("touch /dev/broken /kept")
        pid = self.pid()
        self.must("PATCH", f"/1.0/instances/{self.name}", {"ephemeral": True})
        self.configure("health.command=test ! -e /dev/broken", "health.interval=1", "health.retries=2", "health.start_period=0")
        self.wait("unhealthy")
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start()
        self.assertEqual(self.pid(), pid)
        self.configure("health.restart=true")
        self.wait("healthy")
        self.assertEqual((len(self.contexts("restarted")), self.shell("ls /kept").returncode), (1, 0))
        self.must("PATCH", f"/1.0/instances/{self.name}", {"ephemeral": False})

    def test_lists_and_the_overview_show_the_servers_summary(self):
        def check(summary, listed, status):
            self.assertEqual(self.conditions()["summary"], summary)
            self.assertIn(listed, self.daemon.troupe("list", self.name).stdout)
            self.assertEqual(self.daemon.troupe("list", self.name, "-f", "csv", "-c", "s").stdout, status + "\n")
            attention = [one["type"] for one in self.daemon.get("/1.0/overview")["attention"] if self.name in one["url"]]
            self.assertEqual(attention, ["instance-" + summary] if summary else [])

        check("", "RUNNING", "RUNNING")
        self.configure("security.nesting=true")
        self.wait("restart-required")
        check("needs-restart", "RUNNING (NEEDS RESTART)", "RUNNING")
        self.configure("health.exec=false", "health.interval=1", "health.retries=1", "health.start_period=0")
        self.wait("unhealthy")
        check("unhealthy", "RUNNING (UNHEALTHY)", "RUNNING")
        os.kill(self.pid(), signal.SIGKILL)
        self.wait("crashed")
        check("crashed", "STOPPED (CRASHED, SIGNAL 9)", "STOPPED")

    def test_a_command_probe_needs_the_permission_to_exec(self):
        editor, url = Identity(self.folder, "editor"), f"/1.0/instances/{self.name}"
        self.group("editors", ("project", "/1.0/projects/default", "viewer"), ("instance", f"{url}?project=default", "can_edit"))
        self.must("POST", f"{self.IDENTITIES}/tls", {"name": "editor", "certificate": editor.base64, "groups": ["editors"]})
        self.assertEqual([self.call("PATCH", url, {"config": {key: "80"}}, editor)[0] for key in ("health.tcp", "health.command")], [200, 403])
        self.must("POST", "/1.0/profiles", {"name": "probed", "config": {"health.command": "true"}})
        self.assertEqual(self.call("PATCH", url, {"profiles": ["default", "probed"]}, editor)[0], 403)
        self.assertNotIn("health.command", self.daemon.get(url)["expanded_config"])

    def test_a_wait_outlasts_the_daemon(self):
        self.configure("health.tcp=81")
        waiting = self.enterContext(subprocess.Popen([BIN / "troupe", "wait", self.name, "healthy", "--timeout", "100"], env=self.daemon.env))
        self.assertRaises(subprocess.TimeoutExpired, waiting.wait, 2)
        self.daemon.stop()
        self.assertRaises(subprocess.TimeoutExpired, waiting.wait, 1)
        self.daemon.start()
        self.shell("httpd -p [::1]:81")
        self.assertEqual(waiting.wait(), 0)
        self.daemon.turn("freeze", self.name)
        self.assertIn("is not healthy", self.daemon.troupe("wait", self.name, "healthy", "--timeout", "0", check=False).stderr)

    def test_waits_for_guests_that_end(self):
        self.daemon.troupe("launch", "busybox", "job", "--ephemeral")
        waits = [self.enterContext(subprocess.Popen([BIN / "troupe", "wait", "job", state, "--timeout", "100"], env=self.daemon.env)) for state in ("crashed", "stopped")]
        self.configure("raw.lxc=lxc.init.cmd=/bin/sleep 3", "health.tcp=80")
        self.assertIn("It has ended (exit)", self.daemon.troupe("restart", self.name, "--force", "--wait", "healthy", check=False).stderr)
        os.kill(self.daemon.get("/1.0/instances/job/state")["pid"], signal.SIGKILL)
        self.assertEqual([one.wait() for one in waits], [0, 0])

    def test_a_slow_shutdown_is_not_turned_into_a_restart(self):
        self.restart_with_init("exec sleep 999")
        self.configure("health.command=echo >>/runs; test ! -e /ending", "health.interval=1", "health.retries=1", "health.restart=true")
        self.wait("healthy")
        self.assertTrue(self.daemon.outcome("PUT", f"/1.0/instances/{self.name}/state", {"action": "stop", "timeout": 1})[1])
        self.shell("touch /ending; : >/runs")
        eventually(lambda: len(self.shell("cat /runs").stdout) >= 3, "more probes")
        self.assertEqual((self.conditions()["health"], len(self.contexts("restarted"))), ("unhealthy", 1))

    def test_a_reboot_without_the_daemon_has_a_start_period(self):
        self.shell("touch /dev/up")
        self.configure("health.command=test -e /dev/up", "health.retries=1", "health.start_period=999")
        self.wait("healthy")
        pid = self.pid()
        self.daemon.stop(signal.SIGKILL)
        os.kill(pid, signal.SIGTERM)  # BusyBox reboots
        eventually(lambda: not os.path.exists(f"/proc/{pid}"), "the reboot")
        self.daemon.start()
        eventually(lambda: "Exit status 1" in self.conditions()["health_message"], "a probe")
        self.assertEqual(self.conditions()["health"], "starting")
        self.assertTrue(os.path.exists(f"/proc/{self.pid()}"))
        self.assertEqual(len(self.contexts("restarted")), 1)
        self.assertIn("root:", self.daemon.lxc("file", "pull", f"{self.name}/etc/passwd", "-").stdout)

    def test_flapping_addresses_cannot_fill_the_log(self):
        flap = "for round in $(seq 30); do for n in $(seq 40); do ip address add 192.0.2.$n/32 dev eth0; done; ip address flush dev eth0; done"
        self.daemon.exec(self.name, "sh", "-ec", flap)
        self.assertIn(len(self.contexts("address-added")), range(1, 110))


class VirtualMachines(Guest, MachineTest):
    driver = "dir"
    options = ("-c", "limits.memory=256MiB")

    def setUp(self):
        super().setUp()
        self.name = self.vm

    def test_the_end_of_processes_and_of_the_vm(self):
        self.shell("echo 1000 >/proc/self/oom_score_adj; echo f >/proc/sysrq-trigger; exec sleep 60")
        self.wait("oom-killed")
        self.shell("(sleep 1; poweroff -f) >/dev/null 2>&1 &")
        self.wait("stopped")
        self.daemon.turn("start", self.name)
        os.kill(self.pid(), signal.SIGKILL)
        self.wait("crashed")
        self.assertEqual([one["cause"] for one in self.contexts("shutdown")], ["poweroff", "signal"])


if __name__ == "__main__":
    unittest.main()
