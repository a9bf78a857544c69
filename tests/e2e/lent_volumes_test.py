"""Containers on a pool whose volumes are mounted only while they are used, as on LVM and ZFS. The driver is in tests/loops."""

import concurrent.futures
import contextlib
import fcntl
import glob
import os
import pathlib
import signal
import unittest

from troupe_e2e import DaemonTest, eventually, run


class LentVolumesTest(DaemonTest):
    driver = "loops"
    pool_config = "{volume.size: 64MiB}"
    program = "trouped_with_loops"

    def mounted(self):
        """The volumes of the pool that are mounted, as KIND/NAME. One without a link has the path of its mount point."""
        pool = self.daemon.dir / "storage-pools/default"
        names = {}
        for name in glob.glob("*/*", root_dir=pool):  # unlike Path.glob, this skips a directory that has just been removed
            with contextlib.suppress(FileNotFoundError):
                names[os.readlink(pool / name)] = name
        mounts = [line.split()[4] for line in pathlib.Path("/proc/self/mountinfo").read_text().splitlines()]
        return sorted(names.get(each, each) for each in mounts if each.startswith(f"{pool}/.mounts/"))

    def assert_mounted(self, volumes):
        """Volumes are unmounted in the background."""
        eventually(lambda: self.mounted() == volumes, f"only {volumes}")

    def devices(self):
        """The pool's files that have a loop device."""
        files = run("losetup", "-l", "-n", "-O", "BACK-FILE").stdout.splitlines()
        return [each for each in files if each.startswith(f"{self.daemon.dir}/disks/default/")]

    def is_idle(self):
        return not self.mounted() and not self.devices()

    def check_idle(self):
        eventually(self.is_idle, f"the end of {self.mounted()} and {self.devices()}", 20)

    def read(self, name, path="/root/file"):
        return self.daemon.exec(name, "cat", path).stdout.strip()

    def write(self, name, text, path="/root/file"):
        self.daemon.exec(name, "sh", "-c", f"echo {text} >{path}")

    def new_daemon(self):
        """The daemon is killed, and another one takes over."""
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start()

    def during_slow_start(self, *calls):
        """Makes the calls while a new daemon is still opening the pool, and returns their results."""
        with concurrent.futures.ThreadPoolExecutor() as threads:
            files = os.open(self.daemon.dir / "disks/default", os.O_RDONLY)
            try:
                fcntl.flock(files, fcntl.LOCK_EX)
                self.new_daemon()
                results = [threads.submit(call) for call in calls]
                concurrent.futures.wait(results, timeout=1)
            finally:
                os.close(files)
            return [each.result() for each in results]

    def leader(self, name):
        return self.daemon.get(f"/1.0/instances/{name}/state")["pid"]

    def test_a_mounted_volume_is_renamed_and_then_holds_the_images(self):
        name = self.daemon.launch("renamer")
        self.addCleanup(self.daemon.delete, name, check=False)
        self.daemon.lxc("storage", "volume", "create", "default", "before")
        self.daemon.lxc("storage", "volume", "attach", "default", "before", name, "data", "/data")
        self.daemon.lxc("storage", "volume", "rename", "default", "before", "after")
        self.write(name, "one", "/data/file")
        self.assert_mounted([f"containers/{name}", "custom/default_after"])
        self.daemon.turn("restart", name, force=True)
        self.assertEqual(self.daemon.exec(name, "sh", "-c", "cat /data/file; rm /data/file").stdout, "one\n")
        self.daemon.delete(name)

        self.daemon.lxc("config", "set", "storage.images_volume", "default/after")
        self.check_idle()
        export = self.daemon.get("/1.0/images")[0] + "/export"
        self.assertEqual(self.during_slow_start(lambda: self.daemon.request("GET", export)[0]), [200])
        self.daemon.lxc("config", "unset", "storage.images_volume")
        self.daemon.lxc("storage", "volume", "delete", "default", "after")
        self.check_idle()

    def test_a_container_has_its_volume_while_it_runs(self):
        name = self.daemon.launch("c1")
        self.addCleanup(self.daemon.delete, name, check=False)
        self.write(name, "one")
        self.assert_mounted([f"containers/{name}"])
        self.daemon.turn("stop", name, force=True)
        self.check_idle()
        self.daemon.lxc("file", "push", "-", f"{name}/root/pushed", stdin="pushed")  # mounted for that alone
        self.check_idle()
        self.daemon.turn("start", name)
        self.assertEqual((self.read(name), self.read(name, "/root/pushed")), ("one", "pushed"))
        self.daemon.turn("restart", name, force=True)
        self.assertEqual(self.read(name), "one")

        self.daemon.lxc("snapshot", name, "snap")
        self.write(name, "two")
        copy, old, moved = (self.daemon.name(word) for word in ("copy", "old", "moved"))
        for other in (copy, old, moved):
            self.addCleanup(self.daemon.delete, other, check=False)
        self.daemon.lxc("copy", name, copy)
        self.daemon.lxc("copy", f"{name}/snap", old)
        self.daemon.lxc("rename", copy, moved)
        for other, text in ((moved, "two"), (old, "one")):
            self.daemon.turn("start", other)
            self.assertEqual(self.read(other), text)
        self.daemon.lxc("restore", name, "snap")
        self.assertEqual(self.read(name), "one")
        self.assert_mounted(sorted(f"containers/{each}" for each in (name, moved, old)))
        self.daemon.lxc("delete", "-f", name, moved, old)
        self.check_idle()

    def test_a_running_container_keeps_its_volume_over_the_end_of_the_daemon(self):
        for options in ((), ("-c", "security.privileged=true")):
            with self.subTest(options=options):
                name = self.daemon.launch(f"c2{len(options)}", "busybox", *options)
                self.addCleanup(self.daemon.delete, name, check=False)
                self.write(name, "before")
                leader = self.leader(name)
                self.new_daemon()
                self.assertEqual((self.leader(name), self.read(name)), (leader, "before"))
                eventually(lambda: self.mounted() == [f"containers/{name}"], "the new daemon's loan")
                self.write(name, "after")
                self.daemon.lxc("snapshot", name)
                self.daemon.exec(name, "reboot", check=False)  # which may be killed by what it began
                eventually(lambda: self.leader(name) not in (0, leader), "the reboot")
                eventually(lambda: self.daemon.status(name) == "Running", "the start after the reboot")
                self.assertEqual(self.read(name), "after")
                self.daemon.stop()  # in order this time
                self.daemon.start()
                self.assertEqual(self.read(name), "after")
                self.daemon.delete(name)
                self.check_idle()

    def test_what_ended_without_a_daemon_is_let_go(self):
        name = self.daemon.launch("c3")
        self.addCleanup(self.daemon.delete, name, check=False)
        leader = self.leader(name)
        self.daemon.stop(signal.SIGKILL)
        os.kill(leader, signal.SIGKILL)
        self.assert_mounted([f"containers/{name}"])
        self.daemon.start()
        eventually(lambda: self.daemon.status(name) == "Stopped", "the news of its end")
        self.check_idle()

    def test_custom_volumes_are_mounted_for_those_who_have_them(self):
        name, data = self.daemon.launch("c4"), self.daemon.name("data")
        self.addCleanup(self.daemon.delete, name, check=False)
        self.daemon.lxc("storage", "volume", "create", "default", data)
        self.addCleanup(self.daemon.lxc, "storage", "volume", "delete", "default", data, check=False)
        self.daemon.lxc("storage", "volume", "attach", "default", data, name, "/srv/data")
        volumes = sorted([f"containers/{name}", f"custom/default_{data}"])
        self.assert_mounted(volumes)
        self.write(name, "mine", "/srv/data/file")
        self.new_daemon()
        eventually(lambda: self.mounted() == volumes, "the new daemon's loans")
        self.daemon.lxc("storage", "volume", "detach", "default", data, name)
        eventually(lambda: self.mounted() == volumes[:1], "the end of the volume")
        self.daemon.lxc("storage", "volume", "attach", "default", data, name, "/srv/data")
        self.daemon.turn("restart", name, force=True)
        self.assertEqual(self.read(name, "/srv/data/file"), "mine")
        self.daemon.delete(name)
        self.check_idle()

    def test_requests_wait_for_a_pool_that_is_being_opened(self):
        name, data = self.daemon.name("c6"), self.daemon.name("waits")
        self.daemon.lxc("init", "busybox", name)
        self.addCleanup(self.daemon.delete, name, check=False)
        self.daemon.lxc("storage", "volume", "create", "default", data)
        self.addCleanup(self.daemon.lxc, "storage", "volume", "delete", "default", data, check=False)
        instance, volume = self.daemon.home / "instance.tar.gz", self.daemon.home / "volume.tar.gz"
        self.during_slow_start(lambda: self.daemon.lxc("export", name, instance),
                               lambda: self.daemon.lxc("storage", "volume", "export", "default", data, volume),
                               lambda: self.daemon.lxc("publish", name, "--alias", "published"))
        self.daemon.lxc("image", "delete", "published")
        self.assertIn("backup/container/rootfs/bin/busybox", run("tar", "-tf", instance).stdout.split())
        self.assertIn("backup/index.yaml", run("tar", "-tf", volume).stdout.split())

    def test_volumes_go_to_other_pools_and_into_backups(self):
        name = self.daemon.launch("c5")
        self.addCleanup(self.daemon.delete, name, check=False)
        self.write(name, "travels")
        self.daemon.lxc("storage", "create", "plain", "dir")
        self.daemon.turn("stop", name, force=True)
        for pool in ("plain", "default"):
            self.daemon.lxc("move", name, "-s", pool)
        backup = self.daemon.home / "backup.tar.gz"
        self.daemon.lxc("export", name, backup)
        self.daemon.lxc("delete", name)
        self.daemon.lxc("import", backup, name)
        self.check_idle()
        self.daemon.turn("start", name)
        self.assertEqual(self.read(name), "travels")
        self.daemon.delete(name)
        self.check_idle()


if __name__ == "__main__":
    unittest.main()
