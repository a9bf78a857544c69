"""An application container runs as its image says, and keeps its data."""

import contextlib
import os
import signal
import socket
import subprocess
import sys
import unittest
import urllib.request

from identities import free_port
from jobs_e2e import BackupJob
from oci_registry import SERVE, RegistryTest, layer, symlink
from troupe_e2e import COMMAND_SECONDS, BIN, eventually, run


class Applications(RegistryTest):
    @classmethod
    def furnish(cls):
        cls.plain = cls.registry.push("plain")
        files = layer({"run/data/": {"uid": 1000, "gid": 1001, "mode": 0o750}, "run/data/seed": {"content": "seed", "uid": 1000}, "var/run": symlink("/run")})
        cls.with_volume = cls.registry.push("volume", files, Volumes={"/var/run/data/": {}})

    def test_it_runs_as_the_image_says_unless_the_user_says_otherwise(self):
        show = layer({"bin/show": '#!/bin/sh\necho "$$|$(id -u) $(id -G)|$PWD|$HOME|$A|${E-unset}|$#:$1" >/dev/stdout\n'})
        name = self.launch("says", self.registry.push("says", show, Entrypoint=["show"], Cmd=["it's one", ""], User="app", WorkingDir="/srv/here", Env=["A= a\n'b", "E="]))
        self.await_exit(name)
        self.assertEqual(self.output(name), "1|1000 1001 44|/srv/here|/home/app| a\n'b||2:it's one\n")
        self.assertEqual([key for key in self.instance(name)["config"] if not key.startswith(("image.", "volatile."))], [])
        for keys, line in ((["oci.command=mine", "oci.user=7:extra", "oci.cwd=/tmp", "environment.A=own"], "1|7 44|/tmp|/|own||1:mine\n"),
                           (["oci.command=", "oci.entrypoint=/bin/show"], "|0:\n")):
            self.daemon.troupe("config", "set", name, *keys)
            self.daemon.turn("start", name)
            self.await_output(name, line)
            self.await_exit(name)

    def test_keys_set_its_names_ids_input_and_probe(self):
        keys = ("oci.uid=5", "oci.gid=6", "oci.groups=extra", "oci.hostname=own", "oci.hosts=far=192.0.2.9", "oci.dns.nameservers=192.0.2.1", "oci.dns.domain=one",
                "oci.dns.search=two", "oci.empty_environment=E", "oci.stdin=false", "health.exec=test -d /tmp")
        script = "echo $(id -u) $(id -G) $(hostname) $(grep far /etc/hosts) $(cat /etc/resolv.conf) E=${E-unset} $(readlink /proc/1/fd/0); "
        name = self.launch("keys", self.registry.push("keys", script=script + SERVE), *(f"--config={key}" for key in keys))
        self.assertEqual(self.await_output(name, "\n"), "5 6 44 own 192.0.2.9 far search one two nameserver 192.0.2.1 E= /dev/null\n")
        self.await_health(name, "healthy")

    def test_no_copy_writes_to_the_originals_volume(self):
        name, troupe = self.launch("original", self.with_volume), self.daemon.troupe
        self.daemon.outcome("POST", f"/1.0/instances/{name}/snapshots", {"name": "then", "disk_volumes_mode": "all-exclusive"})
        self.sh(name, "echo now >/run/data/seed")
        for word, source, wanted in (("restored", name, "now"), ("former", f"{name}/then", "seed")):
            troupe("copy", source, copy := self.daemon.name(word))
            if source == name:
                troupe("restore", copy, "then")
                self.assertIn("would leave out", self.refusal("copy", name, copy, "--refresh"))
            troupe("start", copy)
            self.assertEqual(self.sh(copy, "cat /run/data/seed; echo copy >/run/data/seed"), wanted)
            self.daemon.delete(copy)
        self.assertEqual(self.sh(name, "cat /run/data/seed"), "now")

    def test_two_instances_never_run_on_one_exclusive_volume(self):
        first, second, troupe = self.launch("first", self.with_volume), self.daemon.name("second"), self.daemon.troupe
        troupe("export", first, self.daemon.home / "first.tar.gz")
        self.assertRegex(troupe("import", self.daemon.home / "first.tar.gz", second).stderr, "writes to the original's data.*volume-var-run-data")
        self.addCleanup(self.daemon.delete, second)
        troupe("config", "unset", second, "volatile.eth0.hwaddr", check=False)
        self.assertIn("exclusive volume", self.refusal("start", second))
        self.daemon.stop()
        self.daemon.start()
        self.assertIn("exclusive volume", self.refusal("start", second))
        for _ in range(3):
            (running,) = [each for each in (first, second) if self.daemon.status(each) == "Running"]
            troupe("stop", "-f", running)
            self.assertIn("exclusive volume", self.refusal("start", first, second))

    def test_no_copy_writes_to_the_originals_directory_or_shared_volume(self):
        troupe, lxc, directory, archive = self.daemon.troupe, self.daemon.lxc, self.daemon.home / "live", self.daemon.home / "live.tar.gz"
        directory.mkdir()
        name = self.launch("live", self.plain)
        troupe("storage", "volume", "create", "default", "common")
        troupe("config", "device", "add", name, "data", "disk", f"source={directory}", "path=/data", "shift=true")
        troupe("config", "device", "add", name, "common", "disk", "pool=default", "source=common", "path=/common")
        troupe("snapshot", name, "then")
        troupe("export", name, archive)
        copy = self.daemon.name("trial")

        def write():
            troupe("start", copy)
            self.sh(copy, "touch /data/copy /common/copy || true")
            self.daemon.delete(copy)
            return self.sh(name, "find /data /common -name copy")
        for words in (("copy", f"{name}/then"), ("import", archive)):
            self.assertRegex(troupe(*words, copy).stderr, f"read-only.*: common \\(volume common\\), data \\({directory}\\)")
            self.assertEqual(write(), "", words)
        lxc("copy", name, copy)
        self.assertIn("would write to the original's data", lxc("copy", name, copy, "--refresh", check=False).stderr)
        troupe("snapshot", name, "later")
        troupe("copy", name, copy, "--refresh")
        for snapshot in ("then", "later"):
            troupe("restore", copy, snapshot)
            self.assertEqual(self.instance(copy)["devices"]["data"]["readonly"], "true")
        self.assertEqual(write(), "")
        troupe("copy", name, copy, "--device", "data,readonly=false")
        self.assertEqual(write(), "/data/copy")
        self.daemon.delete(name)
        self.assertEqual(troupe("import", archive, copy).stderr, "")
        self.assertNotIn("readonly", self.instance(copy)["devices"]["data"])
        self.daemon.delete(copy)

    def test_a_copy_does_not_start_at_boot_in_the_place_of_its_original(self):
        name, copy = self.launch("booting", self.plain, "-c", "boot.autostart=true"), self.daemon.name("idle")
        job = BackupJob(self.daemon, name, {"instances": name})
        self.addCleanup(job.delete)
        job.run()
        for words in (("copy", name, copy), ("backup", "restore", job.name, name, copy)):
            self.daemon.troupe(*words)
            autostart = [self.instance(each)["config"].get("boot.autostart") for each in (name, copy)]
            self.daemon.delete(copy)
            self.assertEqual(autostart, ["true", None], words)

    def test_the_copy_of_a_system_container_shares_its_directory_and_says_so(self):
        name, copy, troupe = self.daemon.name("system"), self.daemon.name("sharing"), self.daemon.troupe
        troupe("create", "--empty", name)
        self.addCleanup(self.daemon.delete, name)
        troupe("config", "device", "add", name, "data", "disk", f"source={self.daemon.home}", "path=/data")
        self.assertIn("both write to these disks: data", troupe("copy", name, copy).stderr)
        self.addCleanup(self.daemon.delete, copy)
        self.assertEqual(self.instance(copy)["devices"], self.instance(name)["devices"])

    def test_an_export_and_an_image_name_the_data_that_they_lack(self):
        name, troupe = self.launch("lacking", self.with_volume), self.daemon.troupe
        troupe("stop", name)
        volume = self.instance(name)["devices"]["volume-var-run-data"]["source"]
        for words in (("export", name, self.daemon.home / "lacking.tar.gz"), ("publish", name)):
            self.assertRegex(troupe(*words).stderr, f"lacks the application's data.*volume {volume}")
        plan = self.daemon.request("POST", f"/1.0/instances/{name}/backups?plan=true", {})[1]["metadata"]
        self.assertIn("volume-var-run-data", [step["args"].get("omitted_disks") for step in plan["steps"]])
        stored = self.daemon.request("POST", f"/1.0/instances/{name}/backups", {})[1]["operation"]
        self.assertEqual(self.daemon.get(stored + "/wait")["metadata"]["omitted_disks"], ["volume-var-run-data"])

    def test_a_link_in_a_volume_is_not_taken_for_an_interrupted_copy(self):
        name = self.launch("link", self.with_volume)
        self.daemon.troupe("config", "device", "add", name, "cache", "disk", "source=tmpfs:", "path=/run/data/cache")
        self.sh(name, "mkdir /own; echo kept >/own/cache; ln -s /own /run/data/.troupe-copied")
        self.daemon.troupe("restart", "-f", name)
        self.assertEqual(self.sh(name, "cat /own/cache"), "kept")

    def test_a_volume_with_a_mount_inside_is_filled(self):
        files = layer({"data/": {"uid": 1000}, "data/conf/": {"uid": 7}, "data/conf/kept": "kept", "data/conf/cache/hidden": ""})
        name = self.daemon.name("nested")
        self.daemon.troupe("create", self.registry.push("nested", files, Volumes={"/data": {}}), name)
        self.daemon.troupe("config", "device", "add", name, "cache", "disk", "source=tmpfs:", "path=/data/conf/cache")
        self.daemon.turn("start", name)
        self.assertEqual(self.sh(name, "find /data | sort | xargs stat -c %n:%u").split(), ["/data:1000", "/data/conf:7", "/data/conf/cache:0", "/data/conf/kept:0"])

    def test_a_start_that_cannot_work_fails_with_the_reason(self):
        for number, (key, why) in enumerate((("oci.entrypoint=missing", 'Cannot run "missing"'), ("oci.user=nobody", 'no entry "nobody"'),
                                             ("oci.command=''", "names no program"), ("security.privileged=true", "cannot be privileged"))):
            name = self.daemon.name(f"fails{number}")
            self.daemon.troupe("create", self.plain, name, "-c", key)
            self.assertIn(why, self.refusal("start", name))
            self.assertEqual(self.daemon.status(name), "Stopped")

    def test_its_exit_status_is_an_event_after_its_start(self):
        for init in ("false", "true"):
            name = self.launch(f"exit-{init}", self.plain, "-c", "oci.command=sh -c 'exit 3'", "-c", f"oci.init={init}")
            self.assertEqual(self.await_exit(name)["status"], 3)
            events = [(action, str(context.get("exit_status"))) for action, context in self.events(name) if action in ("instance-started", "instance-crashed")]
            self.assertEqual(events, [("instance-started", "None"), ("instance-crashed", "3")])

    def test_a_stop_sends_the_images_signal_and_then_kills(self):
        name = self.launch("stop", self.registry.push("stop", script=f"trap 'echo got QUIT; exit' QUIT; echo ready; {SERVE}", StopSignal="SIGQUIT"))
        self.await_output(name, "ready")
        self.daemon.turn("restart", name)
        self.await_output(name, "ready\ngot QUIT\nready")
        self.daemon.troupe("config", "set", name, "oci.stop_signal=usr1", "oci.stop_timeout=1")
        self.daemon.turn("stop", name)
        self.assertEqual((self.output(name).count("QUIT"), self.events(name)[-1][0]), (1, "instance-stopped"))

    def test_restarts_follow_the_policy_and_end_with_a_stop(self):
        def launch(word, status, *more):
            return self.launch(word, self.plain, "-c", f"oci.command=sh -c 'echo run; exit {status}'", "-c", "boot.autorestart=true", "-c", "boot.autorestart.condition=failure", *more)
        clean, limited, endless = launch("clean", 0), launch("limited", 1, "-c", "boot.autorestart.retries=2"), launch("endless", 1)
        self.await_output(endless, "run\n" * 4)
        self.daemon.turn("stop", endless)
        self.assertIn("already stopped", self.daemon.outcome("PUT", f"/1.0/instances/{endless}/state", {"action": "stop"})[1])
        eventually(lambda: any(limited in each["entity_url"] for each in self.daemon.get("/1.0/warnings?recursion=1")), "the warning")
        self.assertEqual([self.output(name).count("run") for name in (clean, limited)], [1, 3])

    def test_a_stop_of_all_ends_the_restarts_too(self):
        name = self.launch("looping", self.plain, "-c", "oci.command=sh -c 'echo run; exit 1'", "-c", "boot.autorestart=true")
        summary = lambda: self.daemon.get(f"/1.0/instances/{name}")["conditions"].get("summary")
        self.await_output(name, "run\n" * 6)  # the next pause has three seconds
        eventually(lambda: summary() == "restarting", "the pause")
        self.daemon.troupe("stop", "--all", "--force")
        self.assertEqual(summary(), "crashed")

    def test_the_images_health_check_runs_as_its_user(self):
        check = {"Test": ["CMD-SHELL", 'test "$(id -u)$A$PWD" = 1000b/tmp -a ! -e sick'], "Interval": 10**9, "Retries": 1}
        name = self.launch("health", self.registry.push("health", User="app", WorkingDir="/tmp", Env=["A=b"], Healthcheck=check))
        self.await_health(name, "healthy")
        self.sh(name, "touch sick")
        self.await_health(name, "unhealthy")
        self.daemon.troupe("config", "set", name, "oci.healthcheck=false")
        eventually(lambda: not self.instance(name)["conditions"].get("health"), "the end of the probe")

    def test_it_has_addresses_and_the_names_of_all_its_networks_from_the_start(self):
        second = "u" + self.daemon.tag
        self.daemon.lxc("network", "create", second, f"ipv4.address=172.{16 + int(self.daemon.subnet.split('.')[1]) % 16}.{self.daemon.subnet.split('.')[2]}.1/24", "ipv6.address=auto")
        server = self.launch("server", self.plain, "-n", second, "-c", "oci.dns.aliases=my_db", "-c", "oci.user=app", "-c", "oci.command=sh -c 'httpd -h /etc; echo up; sleep 1000'")
        self.await_output(server, "up")
        client = self.daemon.name("client")
        self.daemon.troupe("create", self.plain, client, "-c", f"oci.command=sh -c 'ip route; wget -qO- my_db/hostname; wget -qO- {server}/group; echo end; {SERVE}'")
        self.daemon.lxc("network", "attach", second, client, "eth1", "eth1")
        self.daemon.turn("start", client)
        self.assertRegex(self.await_output(client, "end\n"), rf"(?s)^default via {self.daemon.subnet}.1 .*\n{server}\nroot:x:0:")
        self.daemon.lxc("config", "device", "override", client, "eth0", f"ipv4.address={self.daemon.subnet}.250")
        self.daemon.lxc("config", "device", "set", client, "eth1", "hwaddr=00:16:3e:00:00:01")
        eventually(lambda: f"{self.daemon.subnet}.250/" in self.sh(client, "ip address"), "the address of the renewal")
        eventually(lambda: self.sh(client, "ip route").count("default via") == 2, "the route of the replaced NIC")
        self.daemon.delete(server)
        eventually(lambda: "NXDOMAIN" in self.daemon.exec(client, "nslookup", "my_db.lxd", check=False).stdout, "the end of the alias")

    def test_a_published_port_is_not_reached_from_the_loopback_address(self):
        peer = layer({"www/cgi-bin/peer": '#!/bin/sh\nprintf "\\r\\n$REMOTE_ADDR"\n'})
        name, port = self.launch("port", self.registry.push("port", peer, script=f"httpd -h /www -p 0.0.0.0:80; echo up; {SERVE}")), free_port()
        self.daemon.lxc("config", "device", "add", name, "web", "proxy", f"listen=tcp:127.0.0.1:{port}", "connect=tcp:0.0.0.0:80")
        self.await_output(name, "up")

        def seen_peer():
            with contextlib.suppress(OSError), urllib.request.urlopen(f"http://127.0.0.1:{port}/cgi-bin/peer") as reply:
                return reply.read().decode().strip()
        self.assertEqual(seen_peer(), self.daemon.address(name))
        self.daemon.stop()
        self.daemon.start()
        os.kill(int(run("pgrep", "-f", f"troupe-proxy {self.daemon.dir} .*:{port} ").stdout), signal.SIGKILL)
        self.assertEqual(eventually(seen_peer, "another forwarder"), self.daemon.address(name))
        self.daemon.stop()
        self.daemon.start()
        self.daemon.lxc("config", "device", "remove", name, "web")
        self.assertIsNone(seen_peer())

    def test_a_published_port_shows_the_clients_address(self):
        files = layer({"www/cgi-bin/peer": '#!/bin/sh\nprintf "\\r\\n$REMOTE_ADDR"\n'})
        name, port = self.launch("shown", self.registry.push("shown", files, script=f"httpd -h /www -p 0.0.0.0:80; echo up; {SERVE}")), free_port()
        host = self.daemon.get(f"/1.0/networks/{self.daemon.bridge}")["config"]["ipv4.address"].split("/")[0]
        for protocol in ("tcp", "udp"):
            self.daemon.troupe("config", "device", "add", name, protocol, "proxy", f"listen={protocol}:{host}:{port}", f"connect={protocol}:0.0.0.0:80")
        self.await_output(name, "up")
        own = self.daemon.address(name)
        for place in (f"{host}:{port}", own):  # the direct way from the same address still works
            with urllib.request.urlopen(f"http://{place}/cgi-bin/peer", timeout=COMMAND_SECONDS) as reply:
                self.assertEqual(reply.read().decode().strip(), host)
        echo = "import socket; s = socket.socket(type=socket.SOCK_DGRAM); s.bind(('', 80)); print(flush=True); peer = s.recvfrom(9)[1]; s.sendto(peer[0].encode(), peer)"
        inside = ("nsenter", "-n", "-t", str(self.daemon.get(f"/1.0/instances/{name}/state")["pid"]))
        with subprocess.Popen([*inside, sys.executable, "-c", echo], stdout=subprocess.PIPE) as server, socket.socket(type=socket.SOCK_DGRAM) as client:
            server.stdout.readline()
            client.settimeout(COMMAND_SECONDS)
            client.connect((host, port))
            client.send(b"who")
            self.assertEqual(client.recv(99).decode(), host)
        self.daemon.troupe("config", "device", "remove", name, "udp")
        eventually(lambda: "udp" not in run(*inside, "ip", "rule").stdout, "the end of the session's rule")

    def test_an_acl_applies_from_its_first_packet(self):
        troupe, acl = self.daemon.troupe, self.daemon.name("only80")
        server = self.launch("guarded", self.plain, "-c", f"oci.command=sh -c 'httpd -h /etc; httpd -h /etc -p 81; echo up; {SERVE}'")
        self.await_output(server, "up")
        troupe("network", "acl", "create", acl)
        troupe("network", "acl", "rule", "add", acl, "egress", "action=allow", "protocol=tcp", "destination_port=80")
        script = f"for port in 81 80; do timeout 5 wget -qO/dev/null {server}:$port/group 2>/dev/null && echo $port; done"
        for word, options, reached in (("free", (), "81\n80\n"), ("limited", ("-d", f"eth0,security.acls={acl}"), "80\n")):
            client = self.launch(word, self.plain, "-c", f"oci.command=sh -c '{script}'", *options)
            self.await_exit(client)
            self.assertEqual(self.output(client), reached)

    def test_its_output_is_followed_across_rotations_and_stays_bounded(self):
        name = self.launch("logs", self.plain)
        follower = self.enterContext(subprocess.Popen([BIN / "troupe", "logs", "-f", name], env=self.daemon.env, stdout=subprocess.PIPE))
        self.addCleanup(follower.kill)
        for number in range(3):
            line = f"{number} {'x' * 997}\n".encode()
            self.sh(name, f"yes {line.decode().strip()} | head -n 6000 >/dev/console")
            self.assertTrue(follower.stdout.read(6000 * len(line)) == 6000 * line)
        self.assertLessEqual(sum(each.stat().st_size for each in (self.daemon.dir / "logs" / name).glob("console.log*")), 16 << 20)

    def test_a_volume_begins_with_the_images_files_and_outlives_the_container(self):
        name = self.launch("data", self.with_volume)
        self.assertEqual(self.sh(name, "cd /var/run/data; stat -c '%u:%g %a' .; ls -A; mv seed mine"), "1000:1001 750\nseed")
        self.daemon.troupe("rebuild", "-f", self.with_volume, name)
        self.assertEqual(self.sh(name, "ls -A /run/data"), "mine")
        volume = self.instance(name)["devices"]["volume-var-run-data"]["source"]
        self.daemon.delete(name)
        self.assertEqual(self.sh(self.launch("data", self.with_volume), "ls -A /run/data"), "seed", "a namesake does not get the data")
        self.assertEqual((self.daemon.dir / f"storage-pools/default/custom/default_{volume}/mine").read_text(), "seed")

    def test_any_user_writes_to_a_tmpfs_and_reads_a_new_volume(self):
        name = self.launch("modes", self.registry.push("modes", Volumes={"/new/deep": {}}))
        self.daemon.lxc("config", "device", "add", name, "scratch", "disk", "source=tmpfs:", "path=/scratch")
        self.daemon.turn("restart", name, force=True)
        self.assertEqual(self.sh(name, "stat -c %a /scratch /dev/shm /new/deep").split(), ["1777", "1777", "755"])
        self.daemon.lxc("config", "device", "set", name, "scratch", "path=/dev/.troupe")
        self.assertIn("cannot have a disk at", self.refusal("restart", "-f", name))

    def test_an_interrupted_filling_of_a_volume_is_completed(self):
        name = self.launch("filled", self.with_volume)
        for left, wanted in (("rm seed; mkdir -p .troupe-copying/half", "seed"), ("mkdir -p .troupe-copied/rest", "rest\nseed")):
            self.sh(name, f"cd /run/data; {left}")
            self.daemon.turn("restart", name, force=True)
            self.assertEqual(self.sh(name, "ls -A /run/data"), wanted)

    def test_a_copy_has_its_own_volume_and_exports_and_published_images_run(self):
        name, copy, archive = self.launch("original", self.with_volume), self.daemon.name("copy"), self.daemon.home / "export.tar.gz"
        self.sh(name, "echo original >/run/data/seed")
        self.daemon.lxc("copy", name, copy)
        self.daemon.lxc("export", copy, archive)
        self.daemon.lxc("publish", copy, "--alias", "published", "description=mine")
        self.daemon.delete(copy)
        self.daemon.lxc("import", archive)
        self.daemon.turn("start", copy)
        self.assertEqual(self.sh(copy, "cat /run/data/seed; echo copy >/run/data/seed"), "original")
        self.assertEqual(self.sh(name, "cat /run/data/seed"), "original")
        self.assertEqual(self.sh(self.launch("published", "published"), "cat /run/data/seed"), "seed")


class OnDir(Applications):
    driver = "dir"


if __name__ == "__main__":
    unittest.main(verbosity=2)
