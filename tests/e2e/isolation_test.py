"""Nothing of the host is within reach of a process that resolves a container's path.

A file lease stops a process inside open(2) or execve(2). The tests list its descriptors at that moment."""

import contextlib
import fcntl
import os
import pathlib
import signal
import socket
import stat
import struct
import subprocess
import sys
import unittest

from troupe_e2e import BIN, COMMAND_SECONDS, DaemonTest, eventually

HERE = pathlib.Path(__file__).resolve().parent
PROBE = BIN / "isolation_probe"
signal.signal(signal.SIGIO, signal.SIG_IGN)  # announces that somebody waits for a lease


def identity(path):
    found = os.stat(path)
    return found.st_dev, found.st_ino


def descriptors(pid):
    return {int(fd): os.readlink(f"/proc/{pid}/fd/{fd}") for fd in os.listdir(f"/proc/{pid}/fd")}


def leads_to_host(pid, directory):
    """Whether that process gets from a directory to the host's root by ".."."""
    while identity(directory) not in (identity(f"/proc/{pid}/root"), identity(directory + "/..")):
        directory += "/.."
    return identity(directory) == identity("/")


def ways_to_host(pid):
    links = [f"/proc/{pid}/{name}" for name in ("root", "cwd", *(f"fd/{fd}" for fd in descriptors(pid)))]
    return {link: os.readlink(link) for link in links if os.path.isdir(link) and leads_to_host(pid, link)}


def take_lease(file):
    """Fails while another process has the file open."""
    with contextlib.suppress(BlockingIOError):
        return fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK) == 0


def waiting_for(file):
    """The process that waits for our lease on the file."""
    rows = [line.split() for line in pathlib.Path("/proc/locks").read_text().splitlines()]
    ours = [row[0] for row in rows if row[1] == "LEASE" and row[4] == str(os.getpid()) and row[5].endswith(f":{os.fstat(file).st_ino}")]
    return next((int(row[5]) for row in rows if row[0] in ours and row[1] == "->"), None)


class IsolationTest(DaemonTest):
    KINDS = {"plain": (), "privileged": ("security.privileged=true",), "supervised": ("security.syscalls.intercept.mknod=true",)}

    @classmethod
    def furnish(cls):
        cls.daemon.stop()
        cls.daemon.launcher = [PROBE, "service"]
        cls.daemon.start()
        cls.containers = {}
        for kind, keys in cls.KINDS.items():
            keys = (*keys, "limits.kernel.nofile=777", "raw.lxc=lxc.proc.oom_score_adj=123")
            cls.containers[kind] = name = cls.daemon.launch(kind, "busybox", *(f"--config={key}" for key in keys))
            cls.daemon.lxc("file", "push", PROBE, f"{name}/bin/probe", "--mode", "755")
        cls.plain = cls.containers["plain"]

    def for_each(self, check):
        for kind, name in self.containers.items():
            with self.subTest(kind):
                check(name)

    def on_disk(self, name, path):
        [found] = self.daemon.dir.glob(f"storage-pools/default/containers/{name}/rootfs{path}")
        return found

    def client(self, *args):
        return subprocess.Popen(["lxc", *args], env=self.daemon.env, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)

    @contextlib.contextmanager
    def stopped_at(self, file, start):
        """Yields the process that opens the file for the client that `start` returns. That client must succeed afterwards."""
        leased = os.open(file, os.O_RDONLY)
        try:
            eventually(lambda: take_lease(leased), f"a lease on {file}")
            client = start()
            yield eventually(lambda: waiting_for(leased), f"a process that opens {file}")
        finally:
            os.close(leased)
        client.communicate(timeout=COMMAND_SECONDS)
        self.assertEqual(client.returncode, 0)

    def test_a_command_is_resolved_with_its_streams_and_one_socket(self):
        def check(name):
            self.daemon.exec(name, "sh", "-c", "echo '#!/bin/true' >/bin/leased; chmod 755 /bin/leased")
            for terminal, stream in (("-T", "pipe:"), ("-t", "/dev/pts/")):
                with self.stopped_at(self.on_disk(name, "/bin/leased"), lambda: self.client("exec", name, terminal, "--", "leased")) as pid:
                    found = descriptors(pid)
                    self.assertEqual([found.pop(fd)[:len(stream)] for fd in range(3)], [stream] * 3)
                    self.assertEqual([target.split(":")[0] for target in found.values()], ["socket"])
                    self.assertEqual(ways_to_host(pid), {})
        self.for_each(check)

    def test_no_descriptor_is_a_working_directory(self):
        def check(name):
            for fd in range(32):
                status, error = self.daemon.outcome("POST", f"/1.0/instances/{name}/exec", {"command": ["true"], "cwd": f"/proc/self/fd/{fd}"})
                self.assertEqual((status, error), (400, f"The instance has no working directory /proc/self/fd/{fd}"))
        self.for_each(check)

    def test_a_process_that_is_frozen_at_its_creation_has_no_way_to_the_host(self):
        def check(name):
            init = self.daemon.get(f"/1.0/instances/{name}/state")["pid"]
            path = pathlib.Path(f"/proc/{init}/cgroup").read_text().split("0::")[1].strip()
            [cgroup] = [found for top in ("", "/unified") if (found := pathlib.Path(f"/sys/fs/cgroup{top}{path}")).joinpath("cgroup.freeze").exists()]
            members = lambda: {int(pid) for procs in cgroup.rglob("cgroup.procs") for pid in procs.read_text().split()}
            (cgroup / "cgroup.freeze").write_text("1")
            try:
                eventually(lambda: "frozen 1" in (cgroup / "cgroup.events").read_text(), "the freeze")
                before = members()
                client = self.client("exec", name, "--", "true")
                [pid] = eventually(lambda: members() - before, "the command's process")
                self.assertEqual(ways_to_host(pid), {})
                self.assertEqual(sum(target.startswith("socket:") for target in descriptors(pid).values()), 1)
            finally:
                (cgroup / "cgroup.freeze").write_text("0")
            self.assertEqual(client.wait(COMMAND_SECONDS), 0)
        check(self.plain)
        check(self.containers["privileged"])

    def sftp_open(self, name, path):
        relay = subprocess.Popen([sys.executable, HERE / "sftp_relay.py", self.daemon.dir / "unix.socket", name], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        sized = lambda body: struct.pack(">I", len(body)) + body
        relay.stdin.write(sized(b"\1\0\0\0\3") + sized(b"\3\0\0\0\1" + sized(path.encode()) + struct.pack(">II", 1, 0)))  # init, open for reading
        relay.stdin.flush()
        return relay

    def test_file_jobs_and_templates_hold_nothing_of_the_host(self):
        name = self.daemon.launch("files")
        self.addCleanup(self.daemon.delete, name)
        url = f"/1.0/instances/{name}/metadata"
        metadata = self.daemon.get(url)
        metadata["templates"]["/leased"] = {"when": ["start"], "template": "hostname.tpl"}
        self.assertEqual(self.daemon.outcome("PUT", url, metadata), (200, ""))
        self.daemon.exec(name, "touch", "/leased")
        file = self.on_disk(name, "/leased")

        def check(what, start):
            with self.subTest(what), self.stopped_at(file, start) as pid:
                self.assertEqual(ways_to_host(pid), {})
                regular = [fd for fd in descriptors(pid) if stat.S_ISREG(os.stat(f"/proc/{pid}/fd/{fd}").st_mode) and "pidfd" not in descriptors(pid)[fd]]
                self.assertEqual([os.stat(f"/proc/{pid}/fd/{fd}").st_ino for fd in regular], [file.stat().st_ino])

        for state in ("running", "stopped"):
            check(f"pull, {state}", lambda: self.client("file", "pull", f"{name}/leased", "-"))
            check(f"SFTP, {state}", lambda: self.sftp_open(name, "/leased"))
            if state == "running":
                self.daemon.turn("stop", name, force=True)
        check("template", lambda: self.client("start", name))
        self.assertEqual(self.daemon.exec(name, "cat", "/leased").stdout.strip(), name)

    def test_each_command_has_a_session_keyring_of_its_own(self):
        def check(name):
            self.assertEqual(self.daemon.exec(name, "sh", "-c", "probe add mine && probe find mine && probe find of-host").stdout.split(), ["yes", "no"])
            self.assertEqual(self.daemon.exec(name, "probe", "find", "mine").stdout.strip(), "no")
        self.for_each(check)

    def test_the_helper_program_is_read_only_for_containers(self):
        """A command whose interpreter is /proc/self/exe gets the file that its process ran before."""
        name = self.containers["privileged"]
        self.daemon.exec(name, "sh", "-c", "echo '#!/bin/true' >/bin/leased; chmod 755 /bin/leased")
        with self.stopped_at(self.on_disk(name, "/bin/leased"), lambda: self.client("exec", name, "--", "leased")) as pid:
            self.assertEqual(identity(f"/proc/{pid}/exe"), identity(BIN / "troupe-lxc"))
            self.assertTrue(os.statvfs(f"/proc/{pid}/exe").f_flag & os.ST_RDONLY)

    def test_commands_get_the_limits_of_init(self):
        self.for_each(lambda name: self.assertEqual(self.daemon.exec(name, "sh", "-c", "ulimit -n; cat /proc/self/oom_score_adj").stdout.split(), ["777", "123"]))

    def test_commands_can_reopen_their_streams(self):
        self.for_each(lambda name: self.assertEqual(self.daemon.lxc_out("exec", name, "--user=1000", "--cwd=/", "--", "sh", "-c", "echo hi >/proc/self/fd/1"), "hi"))

    def test_a_proxy_follows_no_link_through_proc(self):
        path = self.daemon.home / "proxy.sock"
        self.daemon.exec(self.plain, "probe", "serve", "/real.sock")
        self.daemon.lxc("config", "device", "add", self.plain, "p", "proxy", f"listen=unix:{path}", "connect=unix:/link.sock")
        self.addCleanup(self.daemon.lxc, "config", "device", "remove", self.plain, "p")
        for target, answer in (("/real.sock", b"hello"), ("/proc/1/root/real.sock", b"")):
            self.daemon.exec(self.plain, "ln", "-sfn", target, "/link.sock")
            with socket.socket(socket.AF_UNIX) as client:
                client.settimeout(COMMAND_SECONDS)
                client.connect(str(path))
                self.assertEqual(client.recv(5), answer)


if __name__ == "__main__":
    unittest.main(verbosity=2)
