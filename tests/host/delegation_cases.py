"""Containers that manage their own ZFS datasets (zfs.delegate). Runs inside the emulated host, like storage_cases.py."""

import unittest

from driver_cases import INSTANCES, POOL, VOLUMES, Api
from troupe_e2e import DaemonTest, eventually, run

# The container runs the host's zfs command.
ZFS = 'zfs() { /host/lib/x86_64-linux-gnu/ld-linux-x86-64.so.2 --library-path /host/lib/x86_64-linux-gnu /host/sbin/zfs "$@"; }; set -e; '


def datasets():
    return set(run("zfs", "list", "-H", "-r", "-t", "all", "-o", "name", "default").stdout.split())


class WithoutDelegation(Api, DaemonTest):
    driver = "zfs"

    def test_the_key_is_refused(self):
        self.assertIn("needs ZFS 2.2", self.refusal("POST", VOLUMES, {"name": "v", "config": {"zfs.delegate": "true"}}))


class Delegation(Api, DaemonTest):
    driver = "zfs"

    def container(self, delegate=True, **more):
        name = self.create(**more)
        self.must("PATCH", f"{INSTANCES}/{name}", {"devices": {"usr": {"type": "disk", "source": "/usr", "path": "/host", "readonly": "true"}}})
        if delegate:
            self.must("PATCH", f"{POOL}/volumes/container/{name}", {"config": {"zfs.delegate": "true"}})
        return name

    def inside(self, name, script, **more):
        return self.daemon.exec(name, "sh", "-c", f"{ZFS} own=default/containers/{name}; {script}", **more)

    def in_child(self, name, script):
        return self.inside(name, f"mkdir -p /data; mount -t zfs $own/data /data; {script}; umount /data").stdout

    def await_no_trash(self):
        eventually(lambda: not list(self.daemon.dir.glob("storage-pools/default/.catalog/trash/[!.]*")), "an empty trash")

    def test_datasets_are_in_snapshots_and_copies_and_go_with_the_container(self):
        self.daemon.delete(self.create())
        self.await_no_trash()
        before = datasets()
        name = self.container()
        self.daemon.turn("start", name)
        self.inside(name, "zfs create -o mountpoint=legacy $own/data")
        self.in_child(name, "echo then >/data/file")
        self.inside(name, "zfs snapshot $own/data@snapshot-one; zfs clone -o mountpoint=legacy $own/data@snapshot-one $own/layer")
        self.snapshot(name, "one")
        self.in_child(name, "echo now >/data/file")
        self.inside(name, "zfs create -o mountpoint=legacy $own/later")
        self.snapshot(name, "two")
        copy = self.copy(name)
        self.inside(name, "zfs snapshot $own@11111111-2222-4333-8444-555555555555")  # named like one of Troupe's
        self.restore(name, "one")
        self.daemon.stop()
        self.daemon.start()
        self.daemon.turn("start", copy)
        for each, content, children in ((name, "then\n", ["data", "layer"]), (copy, "now\n", ["data", "later", "layer"])):
            own = f"default/containers/{each}"
            self.assertEqual(self.in_child(each, "cat /data/file"), content)
            self.assertEqual(self.inside(each, "zfs list -H -r -o name $own").stdout.split(), [own, *(f"{own}/{child}" for child in children)])
            self.assertEqual(self.inside(each, "zfs get -H -o value origin $own/layer").stdout, f"{own}/data@snapshot-one\n")
        self.restore(name, "two")
        self.assertEqual(self.in_child(name, "cat /data/file"), "now\n")
        self.assertIn("has datasets below it", self.refusal("POST", f"{INSTANCES}/{name}/backups", {"name": "b"}))
        for each in (name, copy):
            self.daemon.delete(each)
        self.await_no_trash()
        self.assertEqual(datasets(), before)

    def test_a_container_reaches_only_its_volumes_also_after_a_reboot(self):
        name, other, volume = self.container(delegate=False), self.container(), self.volume(**{"zfs.delegate": "true"})
        self.attach(name, volume)
        for each in (name, other):
            self.daemon.turn("start", each)
        pid = lambda: self.daemon.get(f"{INSTANCES}/{name}/state")["pid"]
        first = pid()
        self.daemon.exec(name, "reboot", "-f", check=False)
        eventually(lambda: pid() not in (0, -1, first) and self.daemon.status(name) == "Running", "the reboot")
        child = f"default/custom/default_{volume}/child"
        self.inside(name, f"zfs create -u -o mountpoint=/etc {child}")
        for who, dataset in ((name, "$own/x"), (name, f"default/containers/{other}/x"), (other, f"{child}/x"), (other, "default/x")):
            self.assertNotEqual(self.inside(who, f"zfs create -u {dataset}", check=False).returncode, 0, dataset)
        self.daemon.delete(name)
        run("zfs", "mount", "-a")
        self.assertEqual(run("zfs", "list", "-H", "-o", "mounted", child).stdout, "no\n")

    def test_a_privileged_container_does_not_start(self):
        name = self.container(config={"security.privileged": "true"})
        self.assertIn("privileged", self.refusal("PUT", f"{INSTANCES}/{name}/state", {"action": "start"}))

    def test_a_restricted_project_must_allow_it(self):
        self.daemon.lxc("project", "create", "tenant", "-c", "features.images=false", "-c", "restricted=true")
        self.addCleanup(self.daemon.lxc, "project", "delete", "tenant")
        self.daemon.lxc("init", "busybox", "c", "--project=tenant", "--storage=default")
        self.addCleanup(self.daemon.lxc, "delete", "-f", "c", "--project=tenant")
        self.must("PATCH", f"{POOL}/volumes/container/c?project=tenant", {"config": {"zfs.delegate": "true"}})
        self.assertIn("restricted.containers.lowlevel", self.daemon.lxc("start", "c", "--project=tenant", check=False).stderr)


if __name__ == "__main__":
    unittest.main()
