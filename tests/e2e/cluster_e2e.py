"""Support for tests of clusters: daemons on hosts of their own, which are namespaces at a switch that can be cut in parts."""

import atexit
import base64
import contextlib
import hashlib
import json
import os
import signal
import subprocess
import sys
import unittest

from event_stream import EventStream
from troupe_e2e import BIN, Daemon, eventually, has_failed, require_root, run

SUBNET = "10.77.0"  # seen by these hosts only
ONLINE = {"Online", "Evacuating", "Evacuated", "Restoring"}

# The mounts of other tests would be kept busy by their copies here. A sysfs shows the links of whoever mounted it.
HOST_SCRIPT = """set -e
findmnt -rno TARGET | grep -E '^(/var)?/tmp/' | sort -r | xargs -r umount -l 2>/dev/null || true
hostname "$0"
mount -t sysfs sysfs /mnt
for below in fs/cgroup kernel/security; do [ ! -d /sys/$below ] || mount --rbind /sys/$below /mnt/$below; done
umount -l /sys
mount --move /mnt /sys
ip link set lo up
echo up
exec cat"""


def read_process(pid, file):
    with contextlib.suppress(OSError), open(f"/proc/{pid}/{file}", errors="replace") as opened:
        return opened.read()
    return ""


def living_processes():
    """{pid: its parent's}"""
    facts = ((pid, read_process(pid, "stat").rpartition(")")[2].split()) for pid in os.listdir("/proc") if pid.isdigit())
    return {int(pid): int(fields[1]) for pid, fields in facts if fields and fields[0] != "Z"}


class Host:
    """A network, mounts and a name of its own. It ends with this process."""

    def __init__(self, name):
        self.holder = subprocess.Popen(["unshare", "--net", "--mount", "--uts", "sh", "-c", HOST_SCRIPT, name], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.holder.stdout.readline() == b"up\n", f"host {name} did not come up"
        self.enter = ["nsenter", f"--target={self.holder.pid}", "--net", "--mount", "--uts"]

    def run(self, *argv, **more):
        return run(*self.enter, *argv, **more)

    def ip(self, *commands):
        self.run("ip", "-batch", "-", stdin="\n".join(commands))

    def close(self):
        self.holder.communicate()


class Member(Daemon):
    """A daemon on a host of its own, which is called m1, m2 and so on. Clients reach it by its unix socket."""

    def __init__(self, cluster, number):
        super().__init__(cluster.driver)
        self.program = BIN / cluster.program
        self.member = f"m{number}"
        self.ip = f"{SUBNET}.{number}"
        self.https = f"{self.ip}:8443"
        self.port = f"port{number}"
        self.host = Host(self.member)
        self.launcher = self.host.enter
        self.process_env = {"TROUPE_FAULTS": ""}
        cluster.switch.ip(f"link add {self.port} type veth peer name eth0 netns {self.host.holder.pid}", f"link set {self.port} master whole up")
        self.host.ip(f"address add {self.ip}/24 dev eth0", "link set eth0 up", "route add 224.0.0.0/4 dev eth0")

    def there(self, *argv, **more):
        """Runs a program on its host, where the other members can be reached."""
        return self.host.run(*argv, env=self.env, **more)

    def must(self, method, path, body=None):
        status, error = self.outcome(method, path, body)
        assert status in (200, 201), f"{self.member}: {method} {path}: {status} {error}"

    def kill(self):
        self.stop(signal.SIGKILL)

    def members(self):
        return {one["server_name"]: one for one in self.get("/1.0/cluster/members?recursion=1")}

    def create(self, name, target=None, start=False, **more):
        """A container with nothing in it, or if it is to run with busybox."""
        source = {"type": "image", "alias": "busybox"} if start else {"type": "none"}
        self.must("POST", "/1.0/instances" + (f"?target={target}" if target else ""), {"name": name, "source": source, "start": start, **more})

    def locations(self):
        return {one["name"]: one["location"] for one in self.get("/1.0/instances?recursion=1")}

    def volumes(self, kind="containers", pool="default"):
        """Names of what its pool holds."""
        return set(self.host.run("ls", self.dir / "storage-pools" / pool / kind, check=False).stdout.split())

    def processes(self, *words, among=None):
        """Those of its own with these words in their command line, as the host says."""
        lines = ((pid, read_process(pid, "cmdline")) for pid in among or living_processes())
        return {pid for pid, line in lines if all(word in line for word in (str(self.dir), *words))}

    def events(self):
        """All that its log has of the cluster's members: {origin: [(number, frame)]}."""
        found = {}
        with EventStream(self.dir, 60, since="beginning", filter=">", type="lifecycle,operation,security") as stream:
            for frame in stream:
                if frame["type"] == "bookmark":
                    return found
                if "origin" in frame:
                    origin, number = map(int, frame["origin"].split(":"))
                    found.setdefault(origin, []).append((number, frame))

    def _delete_objects(self):
        """Needs no majority, which the last members do not have."""
        code = self.process.poll() if self.process else None
        self.kill()
        self.host.run(self.program, "--clear-host", "--dir", self.dir)
        self.host.close()
        assert code is None, f"the daemon had ended by itself with {code}"


class Cluster:
    """Hosts with a daemon each; `form` makes a cluster of them."""

    def __init__(self, count, driver="dir", program="trouped"):
        self.driver, self.program = driver, program
        self.switch = Host("switch")
        self.add_segment("whole")
        self.add_segment("apart")
        self.members = []
        atexit.register(self.close)
        for _ in range(count):
            self.add_host()

    def __getitem__(self, index):
        return self.members[index]

    def add_segment(self, name):
        """A bridge of the switch. Without a MAC address of its own, it would take that of a port that is added later."""
        self.switch.ip(f"link add {name} address 02:{hashlib.sha256(name.encode()).digest()[:5].hex(':')} up type bridge mcast_snooping 0")

    def add_host(self):
        self.members.append(Member(self, len(self.members) + 1))
        self.prepare_host(self.members[-1])
        return self.members[-1].start()

    def prepare_host(self, member):
        """Before its daemon starts."""

    def form(self):
        first = self[0]
        first.must("PATCH", "/1.0", {"config": {"core.https_address": first.https}})
        first.must("PUT", "/1.0/cluster", {"server_name": first.member, "enabled": True})
        for other in self[1:]:
            self.join(other)
        self.await_voters()
        return self

    def token(self, name, at=None):
        status, envelope = (at or self[0]).request("POST", "/1.0/cluster/members", {"server_name": name})
        assert status == 202, envelope
        made = envelope["metadata"]["metadata"]
        token = {"server_name": name, "expires_at": made["expiresAt"]} | {key: made[key] for key in ("fingerprint", "addresses", "secret")}
        return base64.b64encode(json.dumps(token).encode()).decode()

    def join(self, new, at=None, member_config=()):
        new.must("PUT", "/1.0/cluster", {"enabled": True, "server_address": new.https, "cluster_token": self.token(new.member, at),
                                         "member_config": list(member_config)})

    def await_voters(self, count=3):
        if len(self.members) >= count:
            eventually(lambda: all(sum("database" in one["roles"] for one in each.members().values()) == count for each in self[:count]), f"{count} voters")

    def add_shared_pool(self, share=None):
        """The pool "shared", and a profile of that name which puts instances there. The default directory goes with the first host."""
        if not share:
            share = self[0].home / "share"
            share.mkdir()
        self._add_pool("dir", str(share), {"dir.shared": "true"})

    def add_ceph_pool(self, ceph, osd_pool):
        """The same on Ceph."""
        self._add_pool("ceph", osd_pool, {"ceph.cluster_name": ceph.name, "ceph.osd.pg_num": "4", "volume.size": "128MiB"})

    def add_pool(self, name, driver, source, config):
        for one in self.members:
            self[0].must("POST", f"/1.0/storage-pools?target={one.member}", {"name": name, "driver": driver, "config": {"source": source}})
        self[0].must("POST", "/1.0/storage-pools", {"name": name, "driver": driver, "config": config})

    def _add_pool(self, driver, source, config):
        self.add_pool("shared", driver, source, config)
        self[0].must("POST", "/1.0/profiles", {"name": "shared", "devices": {"root": {"type": "disk", "path": "/", "pool": "shared"}}})

    def runners(self, name):
        """The members on which the container runs at one and the same moment."""
        def look():
            parents = set(living_processes().values())
            return {(one, pid) for one in self.members for pid in one.processes("[lxc monitor]", name, among=parents)}
        found = look()
        return {one for one, _ in (found & look() if len(found) > 1 else found)}

    def leader(self, among=None):
        """The one of those members that all of them take for the leader."""
        among = among or [one for one in self.members if one.process]

        def agreed():
            named = {next((name for name, it in one.members().items() if "database-leader" in it["roles"]), None) for one in among}
            return next((one for one in among if named == {one.member}), None)
        return eventually(agreed, "a leader")

    def cut(self, *members):
        """Those reach each other only."""
        self.switch.ip(*(f"link set {one.port} master apart" for one in members))

    def heal(self):
        self.switch.ip(*(f"link set {one.port} master whole" for one in self.members))

    def await_online(self):
        """Every member sees all online, and has all that was changed by now."""
        for one in self.members:
            eventually(lambda: {it["status"] for it in one.members().values()} <= ONLINE, f"all online for {one.member}", 60)
            eventually(lambda: one.outcome("PATCH", "/1.0", {"config": {"user.seen": os.urandom(8).hex()}})[0] == 200, f"a change by {one.member}")

    def logs(self):
        return "".join(f"\n--- the log of {one.member}:\n{one.log_tail()}" for one in self.members)

    def close(self):
        atexit.unregister(self.close)
        problems = [problem for one in reversed(self.members) for problem in one.close()]  # instances bear the first one's tag
        self.switch.close()
        return problems


class ClusterTest(unittest.TestCase):
    """A test case whose class owns a cluster. Its first member had a pool, a bridge and an image before the others joined."""

    count = 3
    driver = "dir"
    program = "trouped"
    bare = False  # True: neither pool nor network nor image
    formed = True

    @classmethod
    def setUpClass(cls):
        require_root()
        cls.cluster = Cluster(cls.count, cls.driver, cls.program)
        try:
            if not cls.bare:
                cls.cluster[0].set_up().add_busybox()
            if cls.formed:
                cls.cluster.form()
            cls.furnish()
        except BaseException:
            sys.stderr.write(cls.cluster.logs())
            cls.cluster.close()
            raise

    @classmethod
    def furnish(cls):
        """What the tests find in the cluster."""

    @classmethod
    def tearDownClass(cls):
        if problems := cls.cluster.close():
            raise AssertionError("\n".join(problems))

    def setUp(self):
        self.addCleanup(lambda: has_failed(self) and sys.stderr.write(self.cluster.logs()))

    def refused(self, member, *args, saying):
        done = member.lxc(*args, check=False)
        self.assertNotEqual(done.returncode, 0, args)
        self.assertIn(saying, done.stderr)
