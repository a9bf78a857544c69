"""Transfers between pools of the driver ceph go as RBD diffs: to another Troupe, and to a real LXD where the kernel has RBD."""

import json
import random
import socket
import struct
import subprocess
import unittest

from ceph_e2e import HAS_KERNEL_RBD, PROGRAM, Ceph
from driver_cases import INSTANCES, MIB, Api, disk_content
from identities import free_port
from metered_transfer import MeteredTransfers
from real_lxd import Lxd
from troupe_e2e import BIN, Daemon, DaemonTest, eventually

ceph = None


def setUpModule():
    global ceph
    ceph = Ceph()
    unittest.addModuleCleanup(ceph.close)


def pool_config(osd_pool):
    return json.dumps({"source": osd_pool, "ceph.cluster_name": ceph.name, "ceph.osd.pg_num": "4", "volume.size": "320MiB"})


class Exchange(Api):
    """`peer` is the other server, with its pool in the OSD pool `peers_pool`."""

    driver = "ceph"
    program = PROGRAM

    @classmethod
    def prepare(cls):
        cls.osd_pool, cls.peers_pool = cls.__name__, f"{cls.__name__}-peer"
        cls.pool_config = pool_config(cls.osd_pool)

    @classmethod
    def connect(cls):
        for name, server in (("peer", cls.peer), ("own", cls.daemon)):
            address = f"127.0.0.1:{free_port()}"
            server.lxc("config", "set", f"core.https_address={address}", "core.trust_password=open")
            cls.daemon.lxc("remote", "add", name, f"https://{address}", "--accept-certificate", "--password=open")

    @classmethod
    def tearDownClass(cls):
        problems = cls.peer.close()
        super().tearDownClass()
        assert not problems, problems

    def there_and_back(self, name):
        back = self.fresh("back")
        self.daemon.lxc("copy", f"own:{name}", f"peer:{name}")
        self.addCleanup(self.peer.lxc, "delete", "--force", name)
        self.daemon.lxc("copy", f"peer:{name}", f"own:{back}")
        return back

    def file_system_uuid(self, osd_pool, image):
        """Of its ext4. rsync would have filled a new one."""
        eventually(lambda: image in ceph.images(osd_pool), "its name", 120)
        with subprocess.Popen(["rbd", "--conf", ceph.conf, "export", "--no-progress", f"{osd_pool}/{image}", "-"], stdout=subprocess.PIPE) as export:
            start = export.stdout.read(4096)
            export.kill()
        return start[0x468:0x478]

    def test_a_container_with_a_restored_snapshot_runs_there_and_comes_back(self):
        name = self.history("one", "two", "now")
        self.restore(name, "one")  # the next snapshot is in another image
        self.write(name, "three")
        self.snapshot(name, "three")
        self.write(name, "now")
        back = self.there_and_back(name)
        self.assertEqual(len({self.file_system_uuid(pool, f"container_{each}") for pool, each in ((self.osd_pool, name), (self.peers_pool, name), (self.osd_pool, back))}), 1)
        self.write(name, "refreshed")
        self.daemon.lxc("copy", f"own:{name}", f"peer:{name}", "--refresh")
        self.peer.lxc("start", name)
        self.assertEqual(self.peer.lxc("exec", name, "--", "sh", "-c", "cat /root/file; stat -c ' %u' /root/file").stdout.split(), ["refreshed", "0"])
        self.assert_history(back, "one", "two", "three", "now")

    def test_a_vm_comes_back_with_the_disks_of_its_snapshots(self):
        then, now = disk_content(1), bytes(MIB) + disk_content(2)[MIB:]  # the first block becomes zeros
        self.assert_disks(f"{INSTANCES}/{self.there_and_back(self.vm_with(now, one=then))}", now, one=then)

    def test_an_empty_container_comes_from_there(self):
        name = self.fresh("empty")
        self.peer.lxc("init", "--empty", name)
        self.daemon.lxc("move", f"peer:{name}", f"own:{name}")
        self.snapshot(name, "one")


class WithTroupe(Exchange, MeteredTransfers, DaemonTest):
    @classmethod
    def furnish(cls):
        cls.peer = Daemon("ceph", pool_config(cls.peers_pool))
        cls.peer.program = BIN / PROGRAM
        cls.peer.start().set_up()
        cls.connect()
        cls.near, cls.far = cls.daemon, cls.peer

    def test_a_refresh_builds_on_a_snapshot_that_came_as_a_diff(self):
        name = self.create()
        url = f"{INSTANCES}/{name}"
        self.write(name, random.randbytes(8 * MIB), "/root/large")
        self.snapshot(name, "one")
        self.pull(url)
        self.peer.lxc("file", "push", "-", f"{name}/root/own", stdin="of the target")
        self.write(name, "two")
        self.snapshot(name, "two")
        for text in ("now", "later"):
            self.write(name, text)
            result = self.pull(url, refresh=True)
            self.assertEqual(result.shown["migration_transport"], "rbd")
            self.assertLess(result.bytes, 4 * MIB)
            self.assert_arrived(url)
        for called in ("one", "two"):
            self.peer.lxc("delete", f"{name}/{called}")
        for text in ("without a snapshot", "with snapshots that came by rsync"):
            self.write(name, text)
            self.assertIn("no snapshot in common", self.pull(url, refresh=True).shown["migration_fallback"])
            self.assert_arrived(url)

    def test_a_vm_is_refreshed_by_diffs(self):
        name = self.vm_with(disk_content(2), one=disk_content(1))
        url = f"{INSTANCES}/{name}"
        self.pull(url)
        self.restore(name, "one")
        self.assertEqual(self.pull(url, refresh=True).shown["migration_transport"], "rbd")
        self.assert_arrived(url)

    def test_a_running_container_with_another_file_system(self):
        name = self.history("one", "now", root={"initial.block.filesystem": "btrfs"}, start=True)
        back = self.fresh("back")
        self.daemon.lxc("copy", f"own:{name}", f"peer:{name}", "--stateless")
        self.daemon.lxc("move", f"peer:{name}", f"own:{back}")
        self.assert_history(back, "one", "now")

    def test_a_restricted_client_sends_files_instead_of_a_file_system(self):
        name = self.history("one", "now")
        self.peer.lxc("project", "create", "tenant", "-c", "features.profiles=false", "-c", "features.images=false")
        self.addCleanup(self.peer.lxc, "project", "delete", "tenant")
        client, = self.peer.get("/1.0/certificates")
        self.peer.outcome("PATCH", client, {"restricted": True, "projects": ["tenant"]})
        self.addCleanup(self.peer.outcome, "PATCH", client, {"restricted": False})
        self.daemon.lxc("copy", f"own:{name}", f"peer:{name}", "--target-project", "tenant")
        self.addCleanup(self.peer.lxc, "delete", name, "--project", "tenant")
        self.assertNotEqual(self.file_system_uuid(self.peers_pool, f"container_tenant_{name}"), self.file_system_uuid(self.osd_pool, f"container_{name}"))


@unittest.skipUnless(HAS_KERNEL_RBD, "LXD needs the kernel's RBD")
class WithLxd(Exchange, DaemonTest):
    @classmethod
    def furnish(cls):
        cls.peer = Lxd(cls.daemon.home, "ceph", pool_config=pool_config(cls.peers_pool))
        assert cls.peer.is_ready(), "LXD does not start"
        cls.connect()


class Diffs(unittest.TestCase):
    """The worker's streams against Ceph's own tool."""

    SIZE = 12 * MIB

    @classmethod
    def setUpClass(cls):
        ceph.command("osd", "pool", "create", "diffs", "4")
        ceph.tool("rbd", "pool", "init", "diffs")

    def call(self, name, request, data=b""):
        """Returns the worker's answer, and what the stream's file holds afterwards."""
        ours, theirs = socket.socketpair()
        with ours, theirs, open(ceph.home / "stream", "w+b", buffering=0) as stream:
            stream.write(data)
            stream.seek(0)
            with subprocess.Popen(["sh", "-c", 'exec "$0" 3<&0', BIN / "troupe-ceph"], stdin=theirs):
                text = json.dumps({"call": name, "site": {"cluster": ceph.name, "user": "admin", "pool": "diffs"}, **request}).encode()
                socket.send_fds(ours, [struct.pack("I", len(text)) + text], [stream.fileno()] * 2)
                answer = json.loads(ours.recv(struct.unpack("I", ours.recv(4))[0], socket.MSG_WAITALL))
                ours.close()
            stream.seek(0)
            return answer, stream.read()

    def rbd(self, *args, data=None):
        return subprocess.run(["rbd", "--conf", ceph.conf, "--pool", "diffs", *args], input=data, capture_output=True, check=True).stdout

    def random_diff(self, choices, name):
        out = b"rbd diff v1\nt" + struct.pack("<I", len(name)) + name.encode() + b"s" + struct.pack("<Q", self.SIZE)
        edges = sorted(choices.sample(range(self.SIZE), 8))
        for begin, end in zip(edges[::2], edges[1::2]):
            place = struct.pack("<QQ", begin, end - begin)
            out += choices.choice([b"z" + place, b"w" + place + choices.randbytes(end - begin)])
        return out + b"e"

    def test_random_histories_with_clones_arrive_in_both_directions(self):
        for seed in range(3):
            choices, image, base, snapshots = random.Random(seed), f"source{seed}", {}, []
            theirs, ours = f"theirs{seed}", f"ours{seed}"
            for name in (image, theirs, ours):
                self.rbd("create", "--size", "0", name)
            for step in range(5):
                if step > 0 and choices.random() < 0.5:
                    parent, image = choices.choice(snapshots), f"source{seed}.{step}"
                    self.rbd("clone", "--rbd-default-clone-format=2", parent, f"diffs/{image}")
                snapshots.append(f"{image}@s{step}")
                self.rbd("import-diff", "-", image, data=self.random_diff(choices, f"s{step}"))
                address = {"name": image, "id": json.loads(self.rbd("info", "--format=json", image))["id"],
                           "snapshot": json.loads(self.rbd("snap", "list", "--format=json", image))[-1]["id"]}
                answer, diff = self.call("export_diff", {**address, "to": f"s{step}", **base})
                self.assertEqual(answer["errno"], 0, answer)
                self.rbd("import-diff", "-", theirs, data=diff)
                diff = self.rbd("export-diff", *["--from-snap", f"s{step - 1}"] * (step > 0), f"{theirs}@s{step}", "-")
                self.assertEqual(self.call("import_diff", {"name": ours, "from": base.get("from", ""), "bytes_max": self.SIZE}, diff)[0]["errno"], 0)
                self.assertEqual(len({self.rbd("export", each, "-") for each in (image, theirs, ours)}), 1, f"seed {seed}, step {step}")
                base = {"base": address, "from": f"s{step}"}

    def test_a_damaged_diff_is_refused(self):
        self.rbd("create", "--size", "0", "damaged")
        head = b"rbd diff v1\ns" + struct.pack("<Q", MIB)
        for saying, diff in (("version 1", b"rbd diff v2\n"), ("too early", head), ("too early", head + b"w" + struct.pack("<QQ", 0, 9) + b"short"),
                             ("beyond its size", head + b"z" + struct.pack("<QQ", 1, 2**64 - 1) + b"e"), ("unknown record", head + b"xe"),
                             ("too large", b"rbd diff v1\ns" + struct.pack("<Q", 2 * MIB) + b"e"), ("too long", b"rbd diff v1\nt\xff\xff\xff\xff"),
                             ("does not start from", head + b"f\x01\0\0\0xe")):
            self.assertIn(saying, self.call("import_diff", {"name": "damaged", "from": "", "bytes_max": MIB}, diff)[0]["detail"])


if __name__ == "__main__":
    unittest.main()
