"""A live migration on a shared pool hands the disks over, under write load and with faults.

TROUPE_ROUNDS is the number of migrations with a fault."""

import contextlib
import os
import signal
import threading
import time
import unittest

from ceph_e2e import PROGRAM, Ceph
from cluster_e2e import SUBNET, ClusterTest, read_process
from kept_images import take_image
from machine_e2e import BOOT_SECONDS, await_agent
from troupe_e2e import eventually, run
from vm_live_migration_test import CHECKSUMS, EXTEND_PCR, READ_PCR, WRITER

VOLUMES = "/1.0/storage-pools/shared/volumes/custom"
# Fault points of the target. With "source", the source's daemon is killed and restarted while the target is down.
FAULTS = (("committed=kill", "source"), ("instance.boot/acted=fail", ""), ("committing=kill", "source"), ("instance.take/acted=kill", ""),
          ("instance.receive/acted=kill", ""), ("instance.wake/acted=kill", "source"), ("instance.boot/acted=kill", ""), ("committed=kill", ""),
          ("instance.settle/acted=kill", ""), ("", "source"))


class Handover:
    """The cases share a VM with a TPM, a snapshot, an ISO, a volume on the shared pool and one on a local pool."""

    @classmethod
    def start_vm(cls):
        first = cls.cluster[0]
        first.must("PATCH", "/1.0", {"config": {"instances.migration.stateful": "true", "cluster.offline_threshold": "10"}})
        take_image(first, "busybox", "--vm")
        cls.vm = first.name("vm")
        first.lxc("init", "busybox-vm", cls.vm, "--vm", "--target=m1", "-s", "shared", "-c", "limits.memory=256MiB", "-d", "root,size=512MiB",
                  "-c", "raw.qemu=-name debug-threads=on")
        (first.home / "cd.iso").write_bytes(b"on the CD".ljust(1 << 20))
        first.troupe("storage", "volume", "import", "shared", first.home / "cd.iso", "cd", "--type=iso")
        for pool, name in (("shared", "data"), ("default", "local")):
            first.lxc("storage", "volume", "create", pool, name, "--target=m1", "--type=block", "size=16MiB")
        first.lxc("storage", "volume", "snapshot", "shared", "data", "empty")
        first.must("PATCH", f"/1.0/instances/{cls.vm}", {"devices": {
            "data": {"type": "disk", "pool": "shared", "source": "data", "io.bus": "virtio-blk", "io.cache": "unsafe"}, "tpm": {"type": "tpm"},
            "local": {"type": "disk", "pool": "default", "source": "local"}, "cd": {"type": "disk", "pool": "shared", "source": "cd"}}})
        first.lxc("snapshot", cls.vm, "first")
        first.turn("start", cls.vm)
        await_agent(first, cls.vm)
        cls.pcr = cls.inside(f"{EXTEND_PCR}; {READ_PCR}")
        cls.inside(f"({WRITER}) </dev/null >/dev/null 2>&1 &")

    @classmethod
    def inside(cls, script):
        return cls.cluster[2].exec(cls.vm, "sh", "-c", script, check=False).stdout.strip()

    def ends(self):
        """The source and the target of the next migration. The third member is never disturbed."""
        return sorted(self.cluster[:2], key=lambda one: one.member != self.cluster[2].locations()[self.vm])

    def qemus(self):
        return run("pgrep", "-f", f"^[^ ]*qemu-system.*guest={self.vm},", check=False).stdout.split()

    @contextlib.contextmanager
    def one_writer(self):
        """A QEMU's vCPU runs only before that of the next one: it is never seen running again afterwards."""
        def ticks(pid):
            threads = [read_process(pid, f"task/{thread}/stat") for thread in os.listdir(f"/proc/{pid}/task")]
            return sum(int(stat.rpartition(")")[2].split()[11]) for stat in threads if "CPU" in stat)

        def watch():
            last = {}
            while not ended.wait(0.3):
                for pid in sorted(self.qemus(), key=lambda pid: pid not in order):
                    with contextlib.suppress(OSError):
                        now = ticks(pid)
                        if now > last.setdefault(pid, now) + 5:
                            last[pid] = now
                            order.extend([pid] * (order[-1:] != [pid]))
        order, ended = [], threading.Event()
        watcher = threading.Thread(target=watch)
        watcher.start()
        try:
            yield
        finally:
            ended.set()
            watcher.join()
        self.assertTrue(order and len(order) == len(set(order)), order)

    def settle(self):
        for one in self.cluster:
            if not one.process or one.process.poll() is not None:
                one.start()
            one.outcome("POST", "/internal/faults", {"arm": ""})
        self.cluster.await_online()
        eventually(lambda: not any("running" in one.get("/1.0/operations") for one in self.cluster), "the end of all operations", BOOT_SECONDS)

    def assert_intact(self):
        eventually(lambda: self.cluster[2].status(self.vm) == "Running" and len(self.qemus()) == 1, "one running QEMU", BOOT_SECONDS)
        await_agent(self.cluster[2], self.vm)
        count = int(eventually(lambda: self.inside("cat /run/count"), "the writer"))
        eventually(lambda: int(self.inside("cat /run/count")) > count + 2, "more writes")
        sums = self.inside(CHECKSUMS).splitlines()
        self.assertEqual((len(sums), len(set(sums)), self.inside(READ_PCR)), (4, 1, self.pcr), sums)

    def test_1_the_disks_stay_and_the_memory_has_its_own_network(self):
        before = self.disks()
        source, target = self.ends()
        source.host.ip(f"link add fast up type veth peer name fast netns {target.host.holder.pid}", "address add 10.79.0.1/24 dev fast")
        target.host.ip("address add 10.79.0.2/24 dev fast", "link set fast up")
        target.must("PATCH", "/1.0", {"config": {"cluster.migration_address": "10.79.0.2", "cluster.migration_bandwidth": "80Mbit"}})
        target.stop()
        target.host.ip("address flush dev fast")
        self.settle()
        self.assertIn("10.79.0.2", source.troupe("move", self.vm, "--target", target.member, timeout=BOOT_SECONDS, check=False).stderr)
        self.settle()
        target.host.ip("address add 10.79.0.2/24 dev fast")
        source.turn("freeze", self.vm)
        began = time.monotonic()
        source.troupe("move", self.vm, "--target", target.member, timeout=BOOT_SECONDS)
        received = int(target.host.run("grep", "fast:", "/proc/net/dev").stdout.split()[1])
        # The interface also counts packet headers, and QEMU does not limit its last round.
        self.assertTrue(20e6 < received < 1.1 * 10e6 * (time.monotonic() - began), received)
        target.must("PATCH", "/1.0", {"config": {"cluster.migration_bandwidth": "1Mbit"}})
        move = target.request("POST", f"/1.0/instances/{self.vm}?target={source.member}", {"migration": True, "live": True})[1]["operation"]
        eventually(lambda: len(self.qemus()) == 2, "QEMU at the target")
        target.must("DELETE", move)
        self.assertEqual(target.get(f"{move}/wait?timeout=60")["status"], "Cancelled")
        target.must("PATCH", "/1.0", {"config": {"cluster.migration_bandwidth": ""}})
        self.assert_intact()
        self.assertIn("on the CD", self.inside("head -c 9 /dev/sr*"))
        self.assertEqual((self.disks(), source.volumes("disks"), self.blocklist()), (before, set(), {}))

    def test_2_faults(self):
        before = self.disks()
        for number in range(int(os.environ.get("TROUPE_ROUNDS", 3))):
            (point, kills_source), (source, target) = FAULTS[number % len(FAULTS)], self.ends()
            with self.one_writer():
                target.must("POST", "/internal/faults", {"arm": point and f"instance.arrive/{point}"})
                move = source.request("POST", f"/1.0/instances/{self.vm}?target={target.member}", {"migration": True, "live": True})[1]
                if point.endswith("fail"):
                    self.assertEqual(source.get(move["operation"] + "/wait")["status"], "Failure")
                elif point:
                    self.assertEqual(target.process.wait(BOOT_SECONDS), -signal.SIGKILL)
                else:
                    eventually(lambda: len(self.qemus()) == 2, "QEMU at the target")
                if kills_source:
                    source.kill()
                    source.start()
                self.settle()
                self.assert_intact()
        self.assertEqual(self.disks(), before)

    def test_3_it_fails_over_to_its_source_and_leaves_nothing(self):
        (source, target), third = self.ends(), self.cluster[2]
        third.lxc("config", "device", "remove", self.vm, "local")
        third.lxc("cluster", "set", third.member, "scheduler.instance=manual")
        self.inside("echo kept >/boot/note; sync")
        target.must("POST", "/internal/faults", {"arm": "instance.arrive/committed=kill"})
        source.request("POST", f"/1.0/instances/{self.vm}?target={target.member}", {"migration": True, "live": True})
        target.process.wait(BOOT_SECONDS)
        eventually(lambda: third.members()[target.member]["status"] == "Offline" and len(self.qemus()) == 1, "the end of the source's QEMU")
        run("kill", "-KILL", *self.qemus())
        third.troupe("cluster", "failover", target.member, "--yes")
        self.settle()
        await_agent(third, self.vm)
        self.assertEqual((third.locations()[self.vm], self.inside("cat /boot/note")), (source.member, "kept"))
        third.turn("stop", self.vm, force=True)
        third.must("PUT", f"{VOLUMES}/data", {"restore": "empty"})
        third.lxc("copy", f"{self.vm}/first", self.vm + "-copy")
        for name in third.locations():
            third.delete(name)
        for name in ("data", "cd"):
            third.must("DELETE", f"{VOLUMES}/{name}")
        eventually(lambda: not self.leftovers(), "an empty pool", 120)


class OnDirectory(Handover, ClusterTest):
    @classmethod
    def furnish(cls):
        cls.cluster.add_shared_pool()
        cls.start_vm()

    def blocklist(self):
        return {}

    def leftovers(self):
        return [path for kind in ("virtual-machines", "disks", "snapshots") for path in self.cluster[0].home.glob(f"share/*/{kind}/*")]

    def disks(self):
        return sorted((path / "root.img").stat().st_ino for path in self.leftovers())


class OnCeph(Handover, ClusterTest):
    program = PROGRAM

    @classmethod
    def furnish(cls):
        cls.cluster.switch.ip(f"address add {SUBNET}.250/24 dev whole")
        cls.ceph = Ceph(f"{SUBNET}.250", cls.cluster.switch.enter)
        cls.addClassCleanup(cls.ceph.close)
        cls.cluster.add_ceph_pool(cls.ceph, "shared")
        cls.cluster[0].lxc("storage", "unset", "shared", "volume.size")
        cls.start_vm()

    def blocklist(self):
        return self.ceph.blocklist()

    def leftovers(self):
        return [name for name in self.ceph.images("shared") if not name.startswith(("lxd_", "image_"))] + list(self.ceph.catalog("shared", ("map/", "fenced/")))

    def disks(self):
        names = (f"virtual-machine_{self.vm}.block", "custom_default_data.block")
        eventually(lambda: {*names, f"virtual-machine_{self.vm}"} <= set(self.ceph.images("shared")), "their names")
        return [self.ceph.tool("rbd", "info", f"shared/{name}").split("id: ")[1].split()[0] for name in names]


if __name__ == "__main__":
    unittest.main(verbosity=2, failfast=True)
