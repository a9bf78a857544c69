"""What a new user meets in the client: errors that say what to do, signals, completion, and YAML with merge keys."""

import os
import pathlib
import select
import shlex
import shutil
import signal
import subprocess
import tempfile
import unittest

from identities import Identity
from troupe_e2e import BIN, COMMAND_SECONDS, DaemonTest, eventually


class ClientUsabilityTest(DaemonTest):
    @classmethod
    def furnish(cls):
        cls.c1 = cls.daemon.launch("c1")

    def refused(self, *args, code=1, **more):
        done = self.daemon.troupe(*args, check=False, **more)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stderr

    def start(self, *args):
        """The client, with a standard input that stays open."""
        process = subprocess.Popen([BIN / "troupe", *args], env=self.daemon.env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0)
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    def test_launch_says_that_it_waits_for_input_and_ends_on_a_signal(self):
        for number in (signal.SIGTERM, signal.SIGINT):
            process = self.start("launch", "busybox", "never")
            self.assertTrue(select.select([process.stderr], [], [], COMMAND_SECONDS)[0])
            self.assertIn(b"</dev/null", process.stderr.readline())
            process.send_signal(number)
            self.assertEqual((process.wait(COMMAND_SECONDS), process.stderr.read()), (1, b"Error: Interrupted\n"))
        self.assertEqual(self.daemon.request("GET", "/1.0/instances/never")[0], 404)

    def test_a_busy_console_is_an_error_and_a_signal_frees_it(self):
        first = self.start("console", self.c1)

        def answers():
            first.stdin.write(b"\n")
            return select.select([first.stdout], [], [], 0.2)[0]

        eventually(answers, "the console's echo")
        second = self.start("console", self.c1)
        self.assertEqual(second.wait(COMMAND_SECONDS), 1)
        self.assertRegex(second.stderr.read().decode(), "Error: .*console")
        first.terminate()
        self.assertEqual(first.wait(COMMAND_SECONDS), 1)
        eventually(lambda: not self.daemon.get("/1.0/operations").get("running"), "the end of the console's operation")

    def test_errors_name_the_remedy(self):
        self.assertIn('"troupe init"', self.refused("launch", "busybox", "bare", "--no-profiles"))
        self.assertIn('"troupe delete -f"', self.refused("delete", self.c1))
        self.assertIn('Command not found: "bash"', self.refused("exec", self.c1, "bash", code=127))

    def test_a_user_without_access_is_told_the_group(self):
        home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir="/var/tmp")))
        home.chmod(0o755)
        program = shutil.copy(BIN / "troupe", home)  # the build directory may be closed to that user
        for name in ("unix.socket", "bus.socket"):
            os.mknod(home / name, 0o140660)
            shutil.chown(home / name, group="users")
        for command in (["list"], ["bus", "describe"]):
            done = subprocess.run([program, "--dir", home, *command], user="nobody", group="nogroup", extra_groups=[], env={"HOME": str(home)},
                                  capture_output=True, text=True, timeout=COMMAND_SECONDS)
            self.assertRegex(done.stderr, 'Permission denied\nHint: .*"adduser nobody users"; then log in again')

    def test_quiet_commands_print_nothing(self):
        file = self.daemon.home / "pushed"
        file.write_text("content")
        for command in (("file", "push", file, f"{self.c1}/root/", "-q"), ("snapshot", self.c1, "quiet", "-q"), ("copy", f"{self.c1}/quiet", "copied", "-q"),
                        ("-q", "delete", "copied", f"{self.c1}/quiet")):
            done = self.daemon.troupe(*command)
            self.assertEqual(done.stdout + done.stderr, "", command)

    def completed(self, line):
        """What bash offers at the end of the line. Completion gives up after two seconds, so an empty offer is asked for again."""
        script = 'compopt() { :; }; . <(troupe completion bash); COMP_LINE=$1 COMP_POINT=${#1}; _troupe; printf "%s\\n" "${COMPREPLY[@]}"'
        offer = lambda: subprocess.run(["bash", "-c", script, "bash", "troupe " + line], env={**self.daemon.env, "PATH": f"{BIN}:{os.environ['PATH']}"},
                                       capture_output=True, text=True, check=True, timeout=COMMAND_SECONDS).stdout.splitlines()
        return eventually(lambda: list(filter(None, offer())), f"a completion of {line!r}")

    def test_keys_names_and_paths_are_completed(self):
        c1 = self.c1
        self.daemon.troupe("config", "set", c1, "user.mine=1")
        self.daemon.troupe("snapshot", c1, "before")
        for line, word in ((f"config set {c1} ", "limits.memory="), (f"config set {c1} limits.cpu=1 user.m", "user.mine="), ("config set ", c1),
                           ("config set core.https_ad", "core.https_address="), (f"config get {c1} limits.mem", "limits.memory"),
                           ("profile set default security.nes", "security.nesting="), ("project set default features.im", "features.images="),
                           ("storage set default s", "source="), ("profile device set default ", "root"), (f"config device override {c1} ", "root"),
                           (f"restore {c1} ", "before"), ("history ", c1), ("history prof", "profile/"), ("history profile/", "profile/default"),
                           ("file pull ", f"{c1}/"), (f"file pull {c1}/", f"{c1}/etc"), (f"file pull {c1}/et", f"{c1}/etc/"),
                           (f"file push x {c1}/etc/pas", f"{c1}/etc/passwd")):
            with self.subTest(line):
                self.assertIn(word, self.completed(line))
        self.assertEqual(self.completed(f"config unset {c1} user."), ["user.mine"])

    def test_file_names_of_a_guest_are_completed_as_data(self):
        self.daemon.exec(self.c1, "sh", "-c", "mkdir '/root/a b'; cd '/root/a b'; touch '$(id);x' \"$(printf 'e\\033[2J')\"")
        (word,) = self.completed(f"file pull {self.c1}/root/a\\ b/")
        self.assertEqual(shlex.split(word), [f"{self.c1}/root/a b/$(id);x"])
        self.assertNotIn("$(", word)

    def test_yaml_input_takes_merge_keys(self):
        devices = "devices:\n  a: &disk {type: disk, source: /usr/share, path: /a}\n  b: {<<: *disk, path: /b}\n"
        merged = {"type": "disk", "source": "/usr/share", "path": "/b"}
        self.daemon.troupe("create", "busybox", "merged", stdin=devices)
        self.assertEqual(self.daemon.get("/1.0/instances/merged")["devices"]["b"], merged)
        self.daemon.troupe("profile", "create", "merged")
        self.daemon.troupe("profile", "edit", "merged", stdin=devices)
        self.assertEqual(self.daemon.get("/1.0/profiles/merged")["devices"]["b"], merged)
        client = Identity(self.daemon.home, "merged")
        self.daemon.troupe("config", "trust", "add", client.crt)
        shown = self.daemon.troupe("config", "trust", "show", client.fingerprint).stdout
        self.daemon.troupe("config", "trust", "edit", client.fingerprint, stdin=shown.replace("name: merged", "<<: {name: renamed}"))
        self.assertEqual(self.daemon.get(f"/1.0/certificates/{client.fingerprint}")["name"], "renamed")
        self.assertIn("no-break space", self.refused("create", "busybox", "odd", stdin="config:\n  limits.cpu:\u00a02\n"))

    def test_times_in_a_pipe_are_marked_as_utc_except_in_csv(self):
        for command in (("history", self.c1), ("operation", "list", "--all")):
            self.assertRegex(self.daemon.troupe(*command).stdout, r"T\d\d:\d\d:[\d.]+Z \|")
            self.assertRegex(self.daemon.troupe(*command, "-f", "csv").stdout, r"T\d\d:\d\d:[\d.]+[,\n]")

    def test_structures_of_the_bus_are_described(self):
        rows = lambda name: [line.replace("|", " ").split() for line in self.daemon.troupe("bus", "describe", name).stdout.splitlines() if "|" in line]
        self.assertEqual(rows("Power")[1:], [["Power", "timeout", "Int64"], ["Power", "force", "Bool"], ["Power", "stateful", "Bool"]])
        self.assertIn(["InstanceChange", "secrets", "Map(Text)"], rows("InstanceChange"))
        self.assertIn(["InstanceType", "virtual-machine"], rows("InstanceType"))
        self.assertIn("no interface, structure or enum", self.refused("bus", "describe", "Nothing"))


if __name__ == "__main__":
    unittest.main()
