"""The hosts of one run, their switch, their common disks, and the clients that talk to them.

It must be created in a process that has mount, network and process namespaces of its own. Nothing in it has a route out."""

import contextlib
import dataclasses
import glob
import os
import pathlib
import subprocess
import time

from world import drivers, images, vms
from world.host import STATE_DIRECTORY, SWITCH_ADDRESS, Host
from world.system import SetUpError, mount_new_disk, run
from world.witness import Witness

COMMAND_SECONDS = 150
TIMED_OUT = -1
BACKUP_DIRECTORY = pathlib.Path("/mnt/backups")
SWITCH_MAC = "02:00:00:00:00:fe"  # otherwise it has that of a port, and changes when that host goes off


@dataclasses.dataclass(frozen=True)
class Programs:
    directory: pathlib.Path  # of any build
    guest: pathlib.Path
    daemon: str = "trouped"
    vm_kernel: pathlib.Path | None = None  # see vms.kept_kernel

    @staticmethod
    def of_build(directory, own_directory):
        """Only a test program has the random delays of `./dev test --jitter`."""
        return Programs(directory, own_directory / "explorer_guest", "trouped_with_faults" if "TROUPE_JITTER" in os.environ else "trouped")


@dataclasses.dataclass(frozen=True)
class Outcome:
    status: int
    output: str = ""
    errors: str = ""

    @property
    def text(self):
        return self.output + self.errors


class World:
    def __init__(self, name, programs, script):
        assert os.getpid() == 1, "it would hide directories of the real machine"
        self.name, self.has_vms = name, script.has_vms
        self.directory = pathlib.Path("/mnt/hosts")
        self.home = pathlib.Path("/mnt/home")
        self.seconds_ahead = 0
        self.boot_seconds = 90 if self.has_vms else 10  # after which a guest has long started
        vm_image = vms.image(programs.guest, programs.vm_kernel) if self.has_vms else None
        self._mount_disks(programs)
        self.programs = pathlib.Path("/mnt/programs") / programs.directory.name
        self.daemon = self.programs / (drivers.ceph_daemon() if "ceph" in script.drivers else programs.daemon)
        run("ip", "-batch", "-", stdin=f"link set lo up\nlink add switch address {SWITCH_MAC} up type bridge mcast_snooping 0\n"
                                       f"address add {SWITCH_ADDRESS}/24 dev switch\n")
        self._add_files_of_clients(vm_image)
        self.ceph = drivers.start_ceph(self, SWITCH_ADDRESS) if "ceph" in script.drivers else None
        if "lvm" in script.drivers:
            drivers.configure_lvm()
        self.registry_certificate = images.serve_registry(self.directory / "guest", self.directory)
        self.hosts = {host: Host(self, host, number) for number, host in enumerate(script.setting.hosts, 1)}
        self.witness = Witness(self.hosts)

    def _mount_disks(self, programs):
        """All disks are in memory, and vanish with the namespace. The state of a real daemon on this machine is hidden."""
        guest = programs.guest.read_bytes()
        build = os.open(programs.directory.parent, os.O_PATH)  # it can be below a directory that is about to be hidden
        run("mount", "-t", "tmpfs", "-o", "mode=755,size=80%", "explorer", "/mnt")
        for directory in (self.directory, self.home, BACKUP_DIRECTORY, pathlib.Path("/mnt/programs")):
            directory.mkdir()
        run("mount", "--no-canonicalize", "--bind", f"/proc/{os.getpid()}/fd/{build}", "/mnt/programs")
        os.close(build)
        for mount_point in reversed(run("findmnt", "--raw", "--noheadings", "--output=TARGET").split()):
            if mount_point.startswith(("/tmp/", "/var/tmp/", "/var/lib/")):  # a copy here would keep the disk of another test or daemon busy
                subprocess.run(["umount", "--lazy", mount_point], stderr=subprocess.DEVNULL)
        for directory in ("/var/lib", "/run"):
            run("mount", "-t", "tmpfs", "-o", "mode=755", "hidden", directory)
        (self.directory / "guest").write_bytes(guest)
        mount_new_disk(pathlib.Path(drivers.SHARED_POOL_DIRECTORY), 400 * (drivers.VM_FACTOR if self.has_vms else 1))

    def _add_files_of_clients(self, vm_image):
        """A client runs in `files`, and has its archives above that. `lxc` has its own, so that both can write an archive of one name."""
        image = images.system_image(self.directory / "guest")
        for directory in (self.home, self.home / "lxc"):
            (directory / "files/site").mkdir(parents=True)
            for page in ("files/page", "files/site/page"):
                (directory / page).write_text("page\n")
            (directory / "guest.tar").write_bytes(image)
        if vm_image:
            (self.directory / "vm.tar").write_bytes(vm_image)

    @contextlib.contextmanager
    def empty_host(self):
        """A further host with a new daemon. Its guests are not found."""
        hosts, host = self.hosts, Host(self, "new", len(self.hosts) + 1)
        self.hosts = {**hosts, host.name: host}
        host.power_on()
        host.spawn_daemon()
        host.await_daemon()
        yield host
        host.power_off()
        self.hosts = hosts

    def now(self):
        """By the daemons' clocks."""
        return time.time() + self.seconds_ahead

    def daemon_environment(self):
        variables = {"SSL_CERT_FILE": self.registry_certificate, "TROUPE_LXCFS": "none", "TZ": "UTC"}
        if self.seconds_ahead:
            libraries = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
            if not libraries:
                raise SetUpError("time can only pass with Debian's package libfaketime")
            variables |= {"LD_PRELOAD": libraries[0], "FAKETIME": f"+{self.seconds_ahead}", "FAKETIME_DONT_FAKE_MONOTONIC": 1, "NO_FAKE_STAT": 1}
        return variables

    def client(self, user, words, stdin=""):
        """Runs `troupe` or `lxc`. The user is root on the host of that name, or else has a computer and a configuration of their own."""
        variables = {"PATH": f"{self.programs}:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": self.home, "LC_ALL": "C.UTF-8", "TZ": "UTC", "EDITOR": "false"}
        command = ["env", f"--chdir={self.home}/{'lxc/' * (words[0] == 'lxc')}files", *words]
        if user in self.hosts:
            if not self.hosts[user].is_on:
                return Outcome(255, errors=f"Error: the host {user} is off\n")
            command = self.hosts[user].entered(*command)
            variables |= {"TROUPE_DIR": STATE_DIRECTORY, "LXD_DIR": STATE_DIRECTORY}
        variables["LXD_CONF"] = self.home / f".config/{user}"
        try:
            done = subprocess.run(command, input=stdin, capture_output=True, text=True, errors="replace", timeout=COMMAND_SECONDS,
                                  env={name: str(value) for name, value in variables.items()})
        except subprocess.TimeoutExpired:
            return Outcome(TIMED_OUT)
        return Outcome(done.returncode, done.stdout, done.stderr)

    def must(self, user, *words, stdin=""):
        """Runs `troupe` for the set-up, and returns its output."""
        outcome = self.client(user, ["troupe", *words], stdin)
        if outcome.status != 0:
            raise SetUpError(f"troupe {' '.join(words)}: {outcome.text.strip()}")
        return outcome.output
