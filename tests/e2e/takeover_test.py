"""`troupe takeover` of a real LXD and a real Incus. tests/host/takeover_test.py has the other storage drivers."""

import json
import shutil
import unittest

import takeover_cases
from identities import free_port
from real_lxd import Incus
from troupe_e2e import run


class LxdOnBtrfs(takeover_cases.TakeoverCases):
    pass


class LxdOnDir(takeover_cases.TakeoverCases):
    driver = "dir"


class IncusOnBtrfs(takeover_cases.TakeoverCases):
    kind = Incus


class IncusOnDir(takeover_cases.TakeoverCases):
    kind, driver = Incus, "dir"


class Continuity(takeover_cases.FurnishedServer):
    driver, count, has_extras = "dir", 1, False

    def test_a_dry_run_has_the_validation_of_the_switch(self):
        name, key = self.daemon.name("static"), f"ipv4.address={self.daemon.subnet}"
        self.lxc("init", "busybox", name)
        self.addCleanup(self.lxc, "delete", name)
        self.lxc("config", "device", "override", name, "eth0", f"{key}.200")
        self.lxc("network", "set", self.daemon.bridge, f"{key}.1/25")
        self.addCleanup(self.lxc, "network", "set", self.daemon.bridge, f"{key}.1/24")
        self.assertRegex(self.takeover("--dry-run", check=False).stdout, f"(?s)prevent the takeover.*{name}")
        self.assert_troupe_is_empty()

    def test_the_id_map_stays_and_an_undo_returns_the_description(self):
        description = self.old.dir / "storage-pools/default/containers" / self.first / "backup.yaml"
        id_map = lambda: self.inside(self.running[0], "cat /proc/self/uid_map /proc/self/gid_map")
        before = id_map()
        self.takeover()
        self.assertEqual(id_map(), before)
        self.daemon.turn("stop", self.first, force=True)
        self.takeover("--undo")
        self.assertIn(f"name: {self.first}", description.read_text())


class Refusals(takeover_cases.FurnishedServer):
    """The server is taken over once. The last case finishes that."""

    driver = "dir"

    @classmethod
    def furnish(cls):
        cls.one, cls.two = cls.daemon.name("one"), cls.daemon.name("two")
        for name in (cls.one, cls.two):
            cls.lxc("init", "--empty", name, "-c", f"security.privileged={name == cls.one}")
            (cls.old.dir / "storage-pools/default/containers" / name / "rootfs").mkdir(exist_ok=True)
            cls.lxc("storage", "volume", "create", "default", name)
        cls.lxc("storage", "create", "spare", "dir")
        cls.takeover()

    def refusal(self, option):
        done = self.takeover(option, check=False)
        self.assertEqual((done.returncode, self.is_troupe()), (1, True), done.stdout + done.stderr)
        return done.stdout + done.stderr

    def test_a_swap_of_names_prevents_the_undo(self):
        def swap():
            for old, new in ((self.one, "aside"), (self.two, self.one), ("aside", self.two)):
                self.daemon.troupe("rename", old, new)
                self.daemon.troupe("storage", "volume", "rename", "default", old, new)
        swap()
        self.assertEqual(self.refusal("--undo").count("not the one that had this name"), 4)
        swap()
        self.takeover("--undo", "--dry-run")

    def test_an_undo_names_what_it_deletes_or_makes_privileged(self):
        self.daemon.troupe("config", "set", self.one, "security.privileged=false")
        self.daemon.lxc("query", "--wait", "-X", "POST", f"/1.0/instances/{self.two}/backups", "-d", json.dumps({"name": "kept"}))
        self.daemon.add_busybox()
        self.assertRegex(self.takeover("--undo", "--dry-run").stdout, f"(?s)will be deleted.*backup kept.*image .*privileged again.*{self.one}")

    def test_b_a_reused_name_prevents_the_undo(self):
        for command in (f"delete {self.one}", f"init --empty {self.one}", f"storage volume delete default {self.two}", f"storage volume create default {self.two}",
                        "storage delete spare", "storage create spare btrfs size=256MiB"):
            self.daemon.lxc(*command.split())
        said = self.refusal("--undo")
        for title in (f"instance default/{self.one},", f"volume default/default/{self.two},", "storage pool spare"):
            self.assertIn(title, said)

    def test_c_a_cluster_prevents_the_undo(self):
        self.daemon.lxc("config", "set", f"core.https_address=127.0.0.1:{free_port()}")
        self.daemon.lxc("cluster", "enable", "first")
        self.assertIn("cluster member", self.refusal("--undo"))

    def test_d_data_that_the_purge_deletes_prevents_the_finish(self):
        self.addCleanup(self.old.unmount)
        inside, home, lxc = self.old.dir / "my data", self.daemon.home, self.daemon.lxc
        for directory in (inside / "pool", inside / "share", home / "bound here", home / "lxd-safe"):
            directory.mkdir(parents=True)
        (home / "link").symlink_to(inside / "share")
        run("mount", "--bind", inside / "share", home / "bound here")
        files = [self.old.dir / "backups/old", self.old.dir / "disks/other.img", inside / "loop.img"]
        for file in files:
            file.write_bytes(bytes(4096))
        loop = run("losetup", "--find", "--show", files[2]).stdout.strip()
        lxc("storage", "create", "inside", "dir", f"source={inside}/pool")
        lxc("profile", "device", "add", "default", "link", "disk", f"source={home}/link", "path=/link")
        for name in ("bound here", "lxd-safe"):
            lxc("config", "device", "add", self.two, name[:3], "disk", f"source={home / name}", f"path=/{name}")
        said = self.refusal("--finish")
        self.assertCountEqual([line[3:].partition(" (")[0] for line in said.splitlines() if line.startswith(" - ")],
                              map(str, [*files, inside / "pool", home / "link", home / "bound here"]), said)
        lxc("storage", "delete", "inside")
        run("losetup", "--detach", loop)
        run("umount", home / "bound here")
        for file in files:
            file.unlink()
        shutil.rmtree(inside)
        self.takeover("--finish")


if __name__ == "__main__":
    unittest.main(verbosity=2)
