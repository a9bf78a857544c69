"""Support for tests of clouds: bare hosts with their own /run, /etc/ceph and logs, disks, and an uplink with a gateway."""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import unittest
import uuid

from ceph_e2e import PROGRAM
from cluster_e2e import Cluster, living_processes
from troupe_e2e import BIN, eventually, has_failed, require, require_root, run

GATEWAY = "203.0.113.1"
OVN = {"ipv4_gateway": f"{GATEWAY}/24", "ipv4_range": "203.0.113.100-203.0.113.199"}
CLOUD_SECONDS = int(os.environ.get("TROUPE_CLOUD_SECONDS", 400))  # bounds one command

# Without /run/systemd, Troupe runs Open vSwitch itself.
PRIVATE_PATHS = """set -e
for path in /run /etc/ceph /var/log; do mkdir -p "$0/private$path"; mount --bind "$0/private$path" $path; done
mkdir -p /run/lock"""

# Writes objects of seeded random bytes, or counts those that read back unchanged.
OBJECTS = """
import random, sys, rados
with rados.Rados(conffile="", conf={"rados_osd_op_timeout": "120"}) as ceph, ceph.open_ioctx("lxd_remote") as pool:
    contents = {f"data{number}": random.Random(f"{sys.argv[3]} {number}").randbytes(1 << 16) for number in range(int(sys.argv[2]))}
    if sys.argv[1] == "write":
        for name, content in contents.items():
            pool.write_full(name, content)
    print(sum(pool.read(name, 1 << 17) == content for name, content in contents.items()))
"""


def head_of(device):
    """The first MiB of a disk, read past the page cache."""
    with open(device, "rb") as disk:
        os.posix_fadvise(disk.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        return disk.read(1 << 20)


def is_osd(device):
    return head_of(device).startswith(b"bluestore block device")


class Cloud(Cluster):
    """Each host has the interfaces `eth0` and `ext`. The switch is the gateway of `ext`."""

    def __init__(self, count):
        self.loops = []
        super().__init__(0, program=PROGRAM)
        self.add_segment("outside")
        self.switch.ip(f"address add {GATEWAY}/24 dev outside")
        for _ in range(count):
            self.add_host()

    def prepare_host(self, member):
        member.host.run("sh", "-c", PRIVATE_PATHS, member.home)
        port = f"ext{len(self.members)}"
        self.switch.ip(f"link add {port} type veth peer name ext netns {member.host.holder.pid}", f"link set {port} master outside up")
        self.switch.run("ethtool", "-K", port, "tx", "off")  # the userspace datapath does not complete checksums
        member.disk = self.add_disk(member)

    def add_disk(self, member, size="8G"):
        file = member.home / f"disk{len(self.loops)}"
        run("truncate", "--size", size, file)
        self.loops.append(run("losetup", "--find", "--show", "--direct-io=on", file).stdout.strip())
        return self.loops[-1]

    def preseed(self, members=None, ceph=True, uplink="ext", ceph_options=None, **more):
        """As MicroCloud's without multicast. JSON is YAML."""
        systems = [{"name": one.member, "address": one.ip, "ovn_uplink_interface": uplink, "storage": {"ceph": [{"path": one.disk}] if ceph else []}} for one in members or self]
        return {"initiator_address": self[0].ip, "session_passphrase": "one two three", "systems": systems, "ceph": ceph_options or {}, "ovn": OVN if uplink else {}} | more

    def begin(self, member, *args, stdin=""):
        """Starts `troupe cloud` on that host."""
        process = subprocess.Popen([*member.host.enter, BIN / "troupe", "cloud", *args], env=member.env, text=True,
                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        process.stdin.write(stdin)
        process.stdin.close()
        process.stdin = None
        return process

    def begin_dhcp(self):
        """A DHCP server on the gateway."""
        return subprocess.Popen([*self.switch.enter, "dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--pid-file=", "--port=0", "--leasefile-ro", "--no-ping",
                                 "--interface=outside", "--dhcp-range=203.0.113.50,203.0.113.99"])

    def apply(self, preseed, verb="init", *args, check=True):
        """Runs the preseed on its systems, and returns the initiator's process with its output."""
        names = {one["name"] for one in preseed["systems"]}
        others = [self.begin(one, verb, "--preseed", stdin=json.dumps(preseed)) for one in self[1:] if one.member in names and one.process]
        try:
            return self.command(self[0], verb, "--preseed", *args, stdin=json.dumps(preseed), check=check)
        finally:
            for process in others:
                process.terminate()
                process.communicate()

    def command(self, member, *args, **more):
        return member.there(BIN / "troupe", "cloud", *args, timeout=CLOUD_SECONDS, **more)

    def status(self, at=None):
        return (at or self[0]).get("/1.0/cloud")

    def services(self, at=None):
        return {one["name"]: one["services"] for one in self.status(at)["members"]}

    def ceph(self, *args, at=None):
        return json.loads((at or self[0]).there("ceph", "--format", "json", "--connect-timeout", "60", *args).stdout.strip() or "null")

    def objects(self, verb, count, seed=0, at=None):
        """`verb`: "write" or "read". Returns how many of the objects have their content."""
        return int((at or self[0]).there("/usr/bin/python3", "-c", OBJECTS, verb, str(count), str(seed), timeout=CLOUD_SECONDS).stdout)

    def hold_recovery(self, holds):
        for flag in ("norecover", "nobackfill"):
            self.ceph("osd", "set" if holds else "unset", flag)

    def await_progress(self, words):
        """Returns the URL of the running operation once its progress has these words."""
        def found():
            running = self[0].get("/1.0/operations?recursion=1").get("running", [])
            return next((one["id"] for one in running if words in (one["metadata"] or {}).get("cloud_progress", "")), None)
        return "/1.0/operations/" + eventually(found, f"the progress {words!r}", CLOUD_SECONDS)

    def ovn_servers(self, at=None):
        """The addresses of the members of both databases' clusters."""
        found = [(at or self[0]).there("ovs-appctl", "-t", f"/run/ovn/troupe-{word}.ctl", "cluster/status", name).stdout
                 for word, name in (("nb", "OVN_Northbound"), ("sb", "OVN_Southbound"))]
        return [sorted(line.split(" at ssl:")[1].split(":")[0] for line in status.splitlines() if " at ssl:" in line) for status in found]

    def await_clean(self, at=None):
        """Every placement group has all its copies."""
        def is_clean():
            groups = self.ceph("status", at=at)["pgmap"].get("pgs_by_state", [])
            return groups and all(one["state_name"].startswith("active+clean") for one in groups)
        eventually(is_clean, "a clean Ceph", CLOUD_SECONDS)

    @staticmethod
    def processes_on(member):
        """Also those of its containers, whose parent is on the host."""
        own, parents = os.readlink(f"/proc/{member.host.holder.pid}/ns/net"), living_processes()
        found = set()
        for pid in parents:
            with contextlib.suppress(OSError):
                if os.readlink(f"/proc/{pid}/ns/net") == own:
                    found.add(pid)
        while children := {pid for pid, parent in parents.items() if parent in found} - found:
            found |= children
        return found - {member.host.holder.pid}

    def cut_power(self, *members):
        """Ends everything on these hosts at once, and takes away what a reboot would."""
        def signal_all(how):
            found = [pid for one in members for pid in self.processes_on(one)]
            for pid in found:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, how)
            return found
        signal_all(signal.SIGSTOP)
        eventually(lambda: not signal_all(signal.SIGKILL), "the end of all processes")
        for one in members:
            if one.process:
                one.process.wait()
                one.process = None
            self._forget_boot(one)

    def _forget_boot(self, member):
        mounts = member.host.run("findmnt", "-rno", "TARGET").stdout.split()
        exports = [path for path in mounts if path.startswith("/etc/ceph/")]
        for path in sorted((path for path in mounts if path.startswith(f"{member.dir}/")), reverse=True):
            member.host.run("umount", "--lazy", path, check=False)
        for backing in pathlib.Path("/sys/block").glob("loop*/loop/backing_file"):
            with contextlib.suppress(OSError):
                if any(path.split("/")[-2] in backing.read_text() for path in exports):
                    run("losetup", "--detach", f"/dev/{backing.parts[3]}", check=False)
        for path in exports:
            member.host.run("umount", "--lazy", path, check=False)
        for path in ("run/openvswitch", "run/ovn", "run/ceph", "etc/ceph/ceph.exports"):
            shutil.rmtree(member.home / "private" / path, ignore_errors=True)
        for name in self.interfaces(member) - {"lo", "eth0", "ext"}:
            member.host.run("ip", "link", "delete", name, check=False)

    @staticmethod
    def renew_boot_id(member):
        """A container may mount /proc only if the host has a mount of it in which nothing is covered."""
        (member.home / "boot_id").write_text(f"{uuid.uuid4()}\n")
        member.host.run("sh", "-ec", "mkdir -p /run/proc; mount -t proc proc /run/proc; mount --bind $0 /proc/sys/kernel/random/boot_id", member.home / "boot_id")

    @staticmethod
    def replace_program(member, path, script):
        """On that host only."""
        file = member.home / os.path.basename(path)
        file.write_text(f"#!/bin/sh\n{script}\n")
        file.chmod(0o755)
        member.host.run("mount", "--bind", file, path)

    @staticmethod
    def interfaces(member):
        return {one["ifname"] for one in json.loads(member.host.run("ip", "-json", "link").stdout)}

    def footprint(self, member):
        """All that `cloud init` may change on a server."""
        facts = member.get("/1.0")
        is_blank = not any(head_of(member.disk))
        return {"clustered": facts["environment"]["server_clustered"], "config": facts["config"], "cloud": member.get("/1.0/cloud")["state"],
                "pools": member.get("/1.0/storage-pools"), "instances": member.get("/1.0/instances"), "profile": member.get("/1.0/profiles/default")["devices"],
                "networks": [one["name"] for one in member.get("/1.0/networks?recursion=1") if one["managed"]],
                "interfaces": self.interfaces(member), "addresses": member.host.run("ip", "-4", "-brief", "address", "show", "eth0").stdout,
                "disk": (is_blank, os.stat(member.disk).st_uid), "files": sorted(path.name for path in (member.home / "private/etc/ceph").glob("ceph.c*")),
                "directory": (member.dir / "cloud").exists(),
                "services": sorted(name for pid in self.processes_on(member) if (name := _name_of(pid)).startswith(("ceph", "ov")))}

    def close(self):
        """Instances are stopped while Ceph still runs."""
        for member in self.members:
            with contextlib.suppress(Exception):
                for one in member.get("/1.0/instances?recursion=1") if member.process else ():
                    if one["location"] == member.member:
                        member.outcome("PUT", f"/1.0/instances/{one['name']}/state", {"action": "stop", "force": True})
        self.cut_power(*self.members)
        for device in self.loops:
            run("chown", "root", device)
            run("losetup", "--detach", device, check=False)
        return super().close()


def _name_of(pid):
    with contextlib.suppress(OSError):
        return os.path.basename(os.readlink(f"/proc/{pid}/exe"))
    return ""


class CloudTest(unittest.TestCase):
    def new_cloud(self, count):
        require_root()
        require(shutil.which("ceph-osd") and shutil.which("ovn-northd"), "the packages of Ceph and OVN")
        cloud = Cloud(count)
        self.addCleanup(lambda: self.assertEqual(cloud.close(), []))
        self.addCleanup(lambda: has_failed(self) and sys.stderr.write(cloud.logs()))
        return cloud

    def launch(self, member, word, target):
        """A container with a file that is on its disk. Returns its name and address."""
        name = member.name(word)
        member.create(name, target, start=True, devices={"root": {"type": "disk", "path": "/", "pool": "remote", "size": "128MiB"}})
        self.inside(member, name, f"echo {name} | dd of=/kept conv=fsync")
        return name, member.address(name, CLOUD_SECONDS)

    def inside(self, member, name, script):
        return member.troupe("exec", name, "--", "sh", "-c", script, timeout=CLOUD_SECONDS).stdout.strip()

    def assert_works(self, member, name, address):
        """It runs with its file and its address, and reaches the uplink."""
        eventually(lambda: member.status(name) == "Running", f"the start of {name}", CLOUD_SECONDS)
        self.assertEqual(member.address(name, CLOUD_SECONDS), address)
        self.assertEqual(self.inside(member, name, "date | dd of=/more conv=fsync; cat /kept"), name)
        eventually(lambda: self.inside(member, name, f"ping -c 1 -W 1 {GATEWAY} >/dev/null && echo reached; true"), f"the gateway of {name}", CLOUD_SECONDS)
