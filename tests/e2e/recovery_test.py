"""A pool grows while containers run; and what lies in pools comes back when the daemon's records are lost."""

import os
import pathlib
import shutil
import signal
import threading
import unittest

from troupe_e2e import BIN, Daemon, DaemonTest, eventually, run

GIB = 1 << 30


class Recovery(DaemonTest):
    pool_config = "{size: 1GiB}"

    # ---- pools

    def pool(self, name="default"):
        return self.daemon.get(f"/1.0/storage-pools/{name}")

    def total(self, name="default"):
        return self.daemon.get(f"/1.0/storage-pools/{name}/resources")["space"]["total"]

    def refused(self, *command):
        done = self.daemon.lxc(*command, check=False)
        self.assertNotEqual(done.returncode, 0, command)
        return done.stderr

    def test_1_a_pool_grows_while_a_container_writes_to_it(self):
        name = self.daemon.launch("writer")
        self.addCleanup(self.daemon.lxc, "delete", "-f", name, check=False)
        ended = threading.Event()
        failed = []

        def write():
            while not ended.is_set():
                failed.extend([1] if self.daemon.exec(name, "sh", "-c", "dd if=/dev/zero of=/x bs=1M count=8 2>&1", check=False).returncode else [])
        writer = threading.Thread(target=write)
        writer.start()
        try:
            self.daemon.lxc("storage", "set", "default", "size", "2GiB")
            self.assertEqual((self.pool()["config"]["size"], self.total()), ("2GiB", 2 * GIB))
            self.daemon.troupe("storage", "set", "default", "size=2304MiB", "user.note=x")
            self.daemon.troupe("init", "--preseed", stdin="storage_pools: [{name: default, driver: btrfs, config: {size: 2560MiB}}]")
        finally:
            ended.set()
            writer.join()
        self.assertEqual(failed, [])
        self.assertEqual((self.pool()["config"]["size"], self.pool()["config"]["user.note"], self.total()), ("2560MiB", "x", 2560 << 20))
        self.assertEqual(os.stat(self.daemon.dir / "disks/default.img").st_size, 2560 << 20)

        before = self.pool()
        self.assertIn("can only grow, and it has 2560MiB already", self.refused("storage", "set", "default", "size", "1GiB"))
        self.assertIn("are free in", self.refused("storage", "set", "default", "size", "900TiB"))
        self.assertIn("it must be a size", self.refused("storage", "set", "default", "size", "much"))
        self.assertIn("cannot be changed", self.refused("storage", "set", "default", "source", "/dev/sda"))
        self.assertIn("options", self.refused("storage", "set", "default", "btrfs.mount_options", "nonsense"))
        self.assertEqual(self.pool(), before)
        self.daemon.lxc("storage", "set", "default", "btrfs.mount_options", "user_subvol_rm_allowed,compress=zstd:3")
        mounts = {line.split()[1]: line.split()[3] for line in pathlib.Path("/proc/self/mounts").read_text().splitlines()}
        self.assertIn("compress=zstd:3", mounts[str(self.daemon.dir / "storage-pools/default")])
        self.assertEqual(self.daemon.exec(name, "echo", "still here").stdout, "still here\n")
        # What a client leaves out of a PUT is not changed if the pool has found it out itself.
        self.assertEqual(self.daemon.outcome("PUT", "/1.0/storage-pools/default", {"config": {}, "description": "new"}), (200, ""))
        self.assertEqual({key: self.pool()["config"].get(key) for key in ("size", "source", "user.note")},
                         {"size": "2560MiB", "source": before["config"]["source"], "user.note": None})

        self.daemon.lxc("storage", "create", "flat", "dir")
        self.addCleanup(self.daemon.lxc, "storage", "delete", "flat", check=False)
        self.assertIn("has no size of its own", self.refused("storage", "set", "flat", "size", "1GiB"))
        device = self.block_device()
        self.daemon.lxc("storage", "create", "given", "btrfs", f"source={device}")
        self.addCleanup(self.daemon.lxc, "storage", "delete", "given", check=False)
        self.assertIn(f"as large as its source, {device}", self.refused("storage", "set", "given", "size", "1GiB"))

    def block_device(self):
        file = self.daemon.home / "device.img"
        with open(file, "wb") as disk:
            disk.truncate(GIB // 2)
        device = run("losetup", "--show", "-f", file).stdout.strip()
        self.addCleanup(run, "losetup", "-d", device, check=False)
        return device

    # ---- lost records

    def lose_records(self, *also):
        """The daemon is gone without a word, and its database with it."""
        self.daemon.stop(signal.SIGKILL)
        for folder in ("database", *also):
            shutil.rmtree(self.daemon.dir / folder)
        self.daemon.start()

    def wait_for_label(self, volume, text, pool="default"):
        file = self.daemon.dir / "storage-pools" / pool / ".labels" / volume
        eventually(lambda: file.exists() and text in file.read_text(), f"{text} on the label of {volume}")

    def shown(self, url):
        """All that a client sees, but for what says only when the daemon was told of it."""
        out = self.daemon.get(url)
        for passing in ("last_used_at", "used_by", "expanded_config"):
            out.pop(passing, None)
        return out

    def recover(self):
        """By the program of LXD itself, where Debian's package lxd is installed."""
        if not shutil.which("lxd"):
            return self.daemon.troupe("recover", "--auto", check=False)
        return run("lxd", "recover", env=self.daemon.env, stdin="no\nyes\nyes\n", check=False)

    def test_2_all_comes_back_while_it_runs(self):
        daemon = self.daemon
        daemon.lxc("project", "create", "team", "-c", "features.images=false", "-c", "limits.containers=3")
        daemon.lxc("profile", "create", "extra")
        daemon.lxc("profile", "set", "extra", "user.from", "profile")
        isolated = ("-c", "security.idmap.isolated=true")
        daemon.lxc("init", "--empty", daemon.name("before"), *isolated)
        name = daemon.launch("kept", "busybox", "-p", "default", "-p", "extra", *isolated)
        machine, other = daemon.name("vm"), daemon.name("mate")
        daemon.lxc("delete", daemon.name("before"))  # its ids are free, and would be the next one's
        daemon.lxc("init", "--empty", "--vm", machine, "-d", "root,size=64MiB")
        daemon.lxc("init", "busybox", other, "--project", "team", "--storage", "default")
        daemon.lxc("storage", "volume", "create", "default", "data", "user.mark=1")
        daemon.lxc("storage", "volume", "attach", "default", "data", name, "data", "/data")
        daemon.exec(name, "sh", "-c", "echo one >/data/file; echo one >/root/file")
        daemon.lxc("snapshot", name, "first")
        daemon.lxc("storage", "volume", "snapshot", "default", "data", "first")
        daemon.exec(name, "sh", "-c", "echo two >/data/file; echo two >/root/file")
        daemon.lxc("config", "set", name, "user.last", "said")
        self.wait_for_label(f"containers/{name}", "said")
        daemon.lxc("network", "set", daemon.bridge, "user.last", "of the network")
        self.wait_for_label(f"containers/{name}", "of the network")
        urls = [f"/1.0/instances/{name}", f"/1.0/instances/{name}/snapshots/first", f"/1.0/instances/{machine}", f"/1.0/instances/{other}?project=team",
                "/1.0/storage-pools/default", "/1.0/storage-pools/default/volumes/custom/data", "/1.0/storage-pools/default/volumes/custom/data/snapshots/first",
                f"/1.0/networks/{daemon.bridge}", "/1.0/profiles/extra", "/1.0/profiles/default", "/1.0/projects/team"]
        before = {url: self.shown(url) for url in urls}
        pid, address = daemon.get(f"/1.0/instances/{name}/state")["pid"], daemon.address(name)

        self.lose_records()
        self.assertEqual(daemon.get("/1.0/instances"), [])
        broken = [daemon.dir / "storage-pools/broken", daemon.dir / "disks/broken.img"]
        broken[0].mkdir()
        broken[1].write_text("no file system")
        looked = daemon.troupe("recover", "--dry-run").stdout
        self.assertIn('Storage pool "broken": There is no btrfs on', looked)
        self.assertIn(f'Container "{name}" on pool "default" in project "default" (includes 1 snapshots)', looked)
        self.assertIn('Profile "extra"', looked)
        self.assertEqual(daemon.get("/1.0/storage-pools"), [], "it only looked")
        done = self.recover()
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        after = {url: self.shown(url) for url in urls}
        for url in urls:
            self.assertEqual(after[url], before[url], url)
        self.assertEqual(daemon.get(f"/1.0/instances/{name}/state")["pid"], pid)
        self.assertEqual(daemon.address(name), address)
        self.assertEqual(daemon.exec(name, "cat", "/data/file", "/root/file").stdout, "two\ntwo\n")
        daemon.exec(name, "ping", "-c", "1", "-w", "10", f"{daemon.subnet}.1")
        self.assertIn("Nothing to do", daemon.troupe("recover", "--auto").stdout)
        broken[0].rmdir()
        broken[1].unlink()

        daemon.lxc("restart", "-f", name)
        daemon.lxc("restore", name, "first")
        self.assertEqual(daemon.exec(name, "cat", "/root/file", "/data/file").stdout, "one\ntwo\n")
        daemon.lxc("stop", "-f", name)
        daemon.lxc("storage", "volume", "restore", "default", "data", "first")
        daemon.lxc("start", name)
        self.assertEqual(daemon.exec(name, "cat", "/data/file").stdout, "one\n")
        for project, each in (("team", other), ("default", machine), ("default", name)):
            daemon.lxc("delete", "-f", each, "--project", project)
        daemon.lxc("storage", "volume", "delete", "default", "data")
        daemon.lxc("project", "delete", "team")
        daemon.lxc("profile", "delete", "extra")
        pool = daemon.dir / "storage-pools/default"
        left = [str(each) for folder in ("containers", "virtual-machines", "snapshots", "custom") for each in (pool / ".labels" / folder).glob("*")]
        self.assertEqual(left, [], "labels go with their volumes")

    def test_3_what_cannot_come_back_stays_and_is_told_of(self):
        """On a pool of type dir whose source lies elsewhere, with labels that others have written, and without labels."""
        daemon = self.daemon
        source = daemon.home / "elsewhere"
        source.mkdir()
        daemon.lxc("storage", "create", "far", "dir", f"source={source}")
        names = {word: daemon.name(word) for word in ("plain", "old", "bad", "torn", "sham", "twin")}
        daemon.troupe("image", "build", "busybox")
        for name in names.values():
            daemon.lxc("init", "busybox", name, "--storage", "far")
        for name in names.values():
            self.wait_for_label(f"containers/{name}", name, "far")
        self.lose_records()
        run("umount", daemon.dir / "storage-pools/far")  # as after a boot
        labels, volumes = source / ".labels/containers", source / "containers"
        (labels / names["old"]).unlink()
        (labels / names["bad"]).write_text(f'container: {{name: {names["bad"]}, type: container, profiles: [default], config: {{raw.nonsense: "1"}}}}')
        (labels / names["torn"]).write_text("")
        shutil.move(volumes / names["sham"], volumes / (names["sham"] + "x"))
        (volumes / names["sham"]).symlink_to("/etc")
        self.assertEqual(daemon.troupe("recover", "--auto").returncode, 0)
        for pool, why in ((f"again,dir,{daemon.dir}/storage-pools/default", 'The source is already used by the storage pool "default"'), (f"..,dir,{source}", "Storage pool name must be")):
            done = daemon.troupe("recover", "--auto", "--pool", pool, check=False)
            self.assertIn(why, done.stderr)
        daemon.troupe("image", "build", "busybox")
        daemon.lxc("init", "busybox", names["twin"], "--no-profiles", "--storage", "default")
        done = daemon.troupe("recover", "--auto", "--pool", f"far,dir,{source}", check=False)
        self.assertNotEqual(done.returncode, 0)
        said = done.stdout + done.stderr
        self.assertIn("raw.nonsense", said)
        self.assertIn(f".labels/containers/{names['torn']} in the pool, is empty or damaged", said)
        self.assertIn(names["sham"], said)
        self.assertIn("An instance with that name already exists", said)
        there = {each["name"] for each in daemon.get("/1.0/instances?recursion=1")}
        self.assertEqual(there, {names["plain"], names["old"], names["twin"], names["sham"] + "x"})
        self.assertTrue((volumes / names["bad"]).is_dir() and (volumes / names["twin"]).is_dir(), "nothing that was found is touched")
        for each in ("plain", "old"):
            daemon.lxc("start", names[each])
            self.assertEqual(daemon.exec(names[each], "echo", "up").stdout, "up\n")
        for name in there:
            daemon.lxc("delete", "-f", name)
        self.assertIn("which is not in the database", self.refused("storage", "delete", "far"))
        for name in volumes.iterdir():
            name.unlink() if name.is_symlink() else shutil.rmtree(name)
        daemon.lxc("storage", "delete", "far")

    def test_4_a_new_pool_does_not_hide_a_loop_file(self):
        daemon = Daemon()
        self.addCleanup(lambda: self.assertEqual(daemon.close(), []))
        daemon.start().troupe("storage", "create", "default", "btrfs", "size=300MiB")
        daemon.troupe("storage", "volume", "create", "default", "data")
        daemon.troupe("storage", "volume", "file", "push", "-", "default", "data/file", stdin="rows")
        eventually(lambda: list(daemon.dir.glob("storage-pools/default/.labels/custom/*")), "its label")
        daemon.stop()
        run(BIN / "trouped", "--clear-host", "--dir", daemon.dir)
        shutil.rmtree(daemon.dir / "database")
        daemon.start()
        self.assertIn("troupe recover", daemon.troupe("init", "--auto", check=False).stderr)
        self.assertEqual(daemon.get("/1.0/storage-pools"), [])
        daemon.troupe("storage", "create", "default", "dir")
        self.assertIn("default.img: another pool has its name", daemon.troupe("recover", "--auto").stdout)
        daemon.troupe("storage", "delete", "default")
        daemon.troupe("recover", "--auto")
        self.assertEqual(daemon.troupe("storage", "volume", "file", "pull", "default", "data/file", "-").stdout, "rows")
        daemon.troupe("storage", "create", "sized", "dir", "size=128MiB")
        self.assertNotIn("sized.img", daemon.troupe("recover", "--auto").stdout)


if __name__ == "__main__":
    unittest.main(verbosity=2)
