"""Runs inside the emulated host: a shared pool on NFS. Each member has its own NFS client, and so its own page cache.

The watchdog is the kernel's softdog. It only logs that it fires, because all members share the host."""

import os
import pathlib
import signal
import unittest

from cluster_e2e import SUBNET, ClusterTest
from troupe_e2e import eventually, run

SERVER, EXPORT, MOUNT = f"{SUBNET}.254", "/srv/share", "/srv/mounted"
LEASE_SECONDS = 60
NO_WATCHDOG = "Watchdog device is not usable"


def resets():
    return run("dmesg").stdout.count("Triggered - Reboot ignored")


def softdog():
    """Its directory in sysfs. The emulated chipset has a watchdog too, which would reset the host."""
    return next(one for one in pathlib.Path("/sys/class/watchdog").iterdir() if (one / "identity").read_text() == "Software Watchdog\n")


def is_armed():
    return (softdog() / "state").read_text().strip() == "active"


class Failover(ClusterTest):
    @classmethod
    def furnish(cls):
        run("modprobe", "softdog", "soft_noboot=1")
        run("mkdir", "-p", EXPORT, MOUNT)
        run("sh", "-ec", "nfsconf --set nfsd lease-time 10; nfsconf --set nfsd grace-time 10; systemctl restart nfs-server")
        run("exportfs", "-o", "rw,no_root_squash,no_subtree_check,fsid=0", f"{SUBNET}.0/24:{EXPORT}")
        run("ip", "link", "add", "storage", "type", "veth", "peer", "name", "nfs", "netns", str(cls.cluster.switch.holder.pid))
        run("ip", "-batch", "-", stdin=f"address add {SERVER}/24 dev storage\nlink set storage up")
        cls.cluster.switch.ip("link set nfs master whole up")
        for one in cls.cluster:
            one.host.run("mount", "-t", "nfs4", "-o", "hard", f"{SERVER}:/", MOUNT)
        cls.cluster.add_shared_pool(MOUNT)
        cls.cluster[0].must("PATCH", "/1.0", {"config": {"cluster.offline_threshold": "20", "cluster.healing_threshold": str(LEASE_SECONDS)}})

    def setUp(self):
        super().setUp()
        self.cluster.await_online()
        self.near = self.cluster.leader()
        self.lost, self.far = (one for one in self.cluster if one is not self.near)
        self.name = self.cluster[0].name("c")
        self.near.create(self.name, self.lost.member, start=True, profiles=["default", "shared"])
        self.near.exec(self.name, "sh", "-c", "echo kept >/note; sync")
        self.resets = resets()

    def tearDown(self):
        self.cluster.heal()
        if not self.lost.process:
            self.lost.start()
        self.cluster.await_online()
        self.lost.must("PATCH", "/1.0", {"config": {"cluster.watchdog": ""}})
        eventually(lambda: not is_armed(), "the disarmed watchdog")
        self.near.delete(self.name)

    def warnings(self, kind):
        return [one["last_message"] for one in self.near.get("/1.0/warnings?recursion=1")
                if one["type"] == kind and one["status"] != "resolved" and (kind != NO_WATCHDOG or one["location"] == self.lost.member)]

    def arm(self):
        self.lost.must("PATCH", "/1.0", {"config": {"cluster.watchdog": f"/dev/{softdog().name}"}})
        eventually(is_armed, "the armed watchdog")
        for _ in range(2):  # the second renewal has told the cluster
            until = os.readlink(self.lost.dir / "fence/until")
            eventually(lambda: os.readlink(self.lost.dir / "fence/until") != until, "a renewal")
        self.assertEqual(self.warnings(NO_WATCHDOG), [])

    def await_heir(self):
        heir, = eventually(lambda: self.cluster.runners(self.name) - {self.lost}, "its start on another member")
        eventually(lambda: heir.exec(self.name, "cat", "/note", check=False).stdout == "kept\n", "its files")

    def test_a_member_that_cannot_write_its_data_is_reset_before_the_failover(self):
        self.arm()
        self.near.exec(self.name, "sh", "-c", "(while echo line; do sleep 1; done) >/log 2>/dev/null </dev/null &")
        self.cluster.cut(self.lost)
        eventually(lambda: self.near.locations()[self.name] != self.lost.member, "the takeover")
        self.assertGreater(resets(), self.resets)
        self.await_heir()

    def test_a_member_that_has_written_its_data_is_not_reset(self):
        self.arm()
        guard, = self.lost.processes("troupe-fence")
        os.kill(guard, signal.SIGKILL)
        eventually(lambda: self.lost.processes("troupe-fence") - {guard}, "a new guard")
        self.lost.kill()
        self.await_heir()
        self.assertEqual((resets(), is_armed()), (self.resets, True))

    def test_files_that_only_their_owner_can_read_are_copied_and_backed_up(self):
        self.near.exec(self.name, "sh", "-c", "chmod 600 /note")
        copy, imported, local = map(self.cluster[0].name, ("copy", "imported", "local"))
        file = self.near.home / "backup.tar"
        self.near.lxc("copy", self.name, copy)
        self.near.lxc("export", self.name, file, "--compression", "none")
        self.near.lxc("import", file, imported, "--storage", "shared")
        self.near.lxc("copy", self.name, local, "--storage", "default", "--target", self.far.member)
        for name in (copy, imported, local):
            self.assertEqual(self.near.request("GET", f"/1.0/instances/{name}/files?path=/note")[1], b"kept\n")
            self.near.delete(name)

    def test_a_transfer_by_rsync_is_refused_with_its_reason(self):
        for one in self.cluster:
            one.host.run("mkdir", f"{MOUNT}/{one.member}")
            self.near.must("POST", f"/1.0/storage-pools?target={one.member}", {"name": "own", "driver": "dir", "config": {"source": f"{MOUNT}/{one.member}"}})
        self.near.must("POST", "/1.0/storage-pools", {"name": "own", "driver": "dir"})
        self.addCleanup(self.near.must, "DELETE", "/1.0/storage-pools/own")
        self.near.lxc("copy", self.name, "moved", "--storage", "own")
        self.addCleanup(self.near.delete, "moved")
        self.refused(self.near, "move", "moved", "--target", self.far.member, saying="The NFS server refuses")
        self.assertEqual(self.near.locations()["moved"], self.lost.member)

    def test_without_a_watchdog_only_an_operator_fails_it_over(self):
        self.assertIn("network file system: shared", eventually(lambda: self.warnings(NO_WATCHDOG), "the warning")[0])
        self.lost.kill()
        refusal, = eventually(lambda: self.warnings("Instance of a lost member is not started elsewhere"), "the refusal")
        self.assertIn(f"troupe cluster failover {self.lost.member}", refusal)
        self.assertEqual(self.near.locations()[self.name], self.lost.member)
        self.near.troupe("cluster", "failover", self.lost.member, "--yes")
        self.await_heir()


if __name__ == "__main__":
    unittest.main()
