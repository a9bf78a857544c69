"""A server's host: namespaces with an init process, a disk that outlasts them, and a port at the switch."""

import os
import re
import select
import shlex
import signal
import socket
import subprocess
import time
import uuid

from world import cgroups, drivers
from world.api import Api
from world.system import SetUpError, mount_new_disk, namespace_of, processes, read_process, run, socket_in_network_of, within

SWITCH_ADDRESS = "10.77.0.254"
RESOLVER_ADDRESS = ("127.0.0.53", 53)
UPLINK = "eth0"
SPARE_INTERFACES = {"vx0": "link add vx0 type vxlan id 5 dstport 4789", "tap0": "tuntap add tap0 mode tap"}
STATE_DIRECTORY = "/var/lib/explored"  # the tests of the packages look for the usual path among the loop devices of the whole kernel
DISK_MIB = 4096
FAILED_ASSERTION = "Internal error: an invariant is violated"
START_SECONDS = 120

# A sysfs shows the interfaces of the namespace that has mounted it. The kernel lets a container mount /proc or /sys only if one without
# covered files exists. AppArmor is hidden, because instances of one name on two hosts would replace and unload each other's profiles.
# `zpool import` waits 30 seconds for a disk that udev's database lacks.
BOOT = """
set -e
hostname {name}
mount --bind {disk} /var/lib
mount --bind {disk}/srv /srv
mount -t tmpfs -o mode=755 run /run
umount --recursive --lazy /sys
mount -t sysfs sysfs /sys
mount -t tmpfs -o mode=755 cgroup /sys/fs/cgroup
{mount_cgroups}
if [ -d /sys/module/apparmor ]; then mkdir /run/sys; mount -t sysfs sysfs /run/sys; mount -t tmpfs hidden /sys/module/apparmor; fi
if [ -e /sys/fs/cgroup/cgroup.procs ]; then mkdir /sys/fs/cgroup/init; echo 1 >/sys/fs/cgroup/init/cgroup.procs; fi
if [ -e /dev/zfs ]; then mkdir -p /run/udev/data; for number in $(cat /sys/block/*/dev); do echo I:1 >/run/udev/data/b$number; done; fi
mkdir /run/proc
mount -t proc proc /run/proc
echo {boot_id} >/run/boot_id
mount --bind /run/boot_id /proc/sys/kernel/random/boot_id
set +e
echo booted
"""


class Host:
    def __init__(self, world, name, number):
        self.world, self.name, self.address = world, name, f"10.77.0.{number}"
        self.mac = f"02:77:00:00:01:{number:02x}"  # with another after a reboot, its neighbors would not reach it for a while
        self.disk = world.directory / name
        self.log = world.directory / f"{name}.log"
        self._log_bytes_read = 0
        self.state = self.disk / os.path.basename(STATE_DIRECTORY)
        self.api = Api(self.state / "unix.socket")
        self.holder = self.pid = self.resolver = None
        self.is_lost = False  # the cluster has gone on without it, so it must stay off
        self.daemon_started_at = 0.0  # by the monotonic clock
        self.ignored_signals = []  # after which its daemon did not end
        mount_new_disk(self.disk, DISK_MIB)
        for directory in ("one", "two"):
            (self.disk / "srv" / directory).mkdir(parents=True)

    @property
    def is_on(self):
        return self.holder is not None

    def has_process(self, pid):
        return bool(re.search(rf"/{self.world.name}/{self.name}\b", read_process(pid, "cgroup")))

    def entered(self, *words):
        """The command line that runs a program on this host."""
        return ["nsenter", f"--target={self.pid}", "--mount", "--net", "--uts", "--ipc", "--pid", *words]

    def run(self, *words, stdin=""):
        return run(*self.entered(*words), stdin=stdin)

    def power_on(self):
        """The init process is a shell that runs what it reads."""
        join = "".join(f"echo $$ >{directory}/cgroup.procs; " for directory in cgroups.create(self.world.name, self.name))
        unshare = "unshare --mount --net --uts --ipc --cgroup --pid --mount-proc --kill-child bash"
        self.holder = subprocess.Popen(["sh", "-ec", f"{join} exec {unshare} 2>>{self.log}"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        mount_cgroups = "\n".join(hierarchy.mount_command() for hierarchy in cgroups.hierarchies())
        self._tell_init(BOOT.format(name=self.name, disk=self.disk, mount_cgroups=mount_cgroups, boot_id=uuid.uuid4()))
        if self.holder.stdout.readline() != "booted\n":
            raise SetUpError(f"the host {self.name} does not boot")
        own = namespace_of(self.holder.pid, "pid_for_children")
        self.pid = min(pid for pid in processes() if namespace_of(pid, "pid") == own)
        self._make_room_for_controllers()
        self._plug_in()

    def _make_room_for_controllers(self):
        """With cgroup v2 alone, the host's root cgroup must have no process."""
        leaf = cgroups.hierarchies()[0].path / self.world.name / self.name / "init"
        if leaf.exists():
            (leaf / "cgroup.procs").write_text(str(self.holder.pid))

    def _plug_in(self):
        run("ip", "-batch", "-", stdin=f"link add port-{self.name} type veth peer name {UPLINK} address {self.mac} netns {self.pid}\n"
                                       f"link set port-{self.name} master switch up\n")
        commands = ["link set lo up", f"address add {self.address}/24 dev {UPLINK}", f"link set {UPLINK} up",
                    f"route add default via {SWITCH_ADDRESS}", *SPARE_INTERFACES.values()]
        self.run("ip", "-batch", "-", stdin="\n".join(commands))
        self.resolver = self.socket(socket.SOCK_DGRAM)
        self.resolver.bind(RESOLVER_ADDRESS)

    def _tell_init(self, commands):
        self.holder.stdin.write(commands + "\n")
        self.holder.stdin.flush()

    def socket(self, kind):
        return socket_in_network_of(self.pid, kind)

    def power_off(self):
        run("ip", "link", "delete", f"port-{self.name}")
        self.resolver.close()
        drivers.detach_rbd_loops(self.world.name, self.name)
        os.kill(self.pid, signal.SIGKILL)
        cgroups.remove(self.world.name, self.name)
        self.holder.communicate()
        drivers.release_pools(self.world.name, self.name)
        self.holder = self.pid = None

    def spawn_daemon(self):
        variables = [f"{name}={value}" for name, value in self.world.daemon_environment().items()]
        words = ["setsid", "--fork", "env", *variables, str(self.world.daemon), "--dir", STATE_DIRECTORY]
        self._tell_init(f"{shlex.join(words)} </dev/null >>{self.log} 2>&1")

    def new_failed_assertions(self):
        """The daemon only restarts the actor, so its clients may notice nothing."""
        if not self.log.exists():
            return []
        with open(self.log, "rb") as log:
            log.seek(self._log_bytes_read)
            lines = log.read().decode(errors="replace").splitlines()
            self._log_bytes_read = log.tell()
        return [line[line.index(FAILED_ASSERTION):] for line in lines if FAILED_ASSERTION in line]

    def await_daemon(self):
        if not within(START_SECONDS, self.api.answers):
            raise SetUpError(f"the daemon of {self.name} does not start")
        self.daemon_started_at = time.monotonic()

    def end_daemon(self, number):
        """Sends that signal, and waits for the daemon's end. A daemon that ignores it is killed."""
        with open(os.pidfd_open(self.api.daemon_pid())) as daemon:  # it is readable when all threads have ended and released their locks
            signal.pidfd_send_signal(daemon.fileno(), number)
            if not select.select([daemon], [], [], START_SECONDS)[0]:
                self.ignored_signals.append(number)
                signal.pidfd_send_signal(daemon.fileno(), signal.SIGKILL)
                select.select([daemon], [], [], START_SECONDS)
