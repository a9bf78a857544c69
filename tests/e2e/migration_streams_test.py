"""Migrations between btrfs pools, by streams of btrfs send."""

import json
import os
import unittest

import send_stream as btrfs
from foreign_source import Header
from migration_cases import Copies, Kills, Pulls
from pair_e2e import Pair
from transfer_pins_test import ACL
from troupe_e2e import eventually, run


class BtrfsToBtrfs(Copies, Kills, Pulls, Pair):
    """By streams of btrfs send; refreshed by rsync."""
    drivers = ("btrfs", "btrfs")

    def listed(self, *snapshots):
        return json.dumps({"subvolumes": [{"path": "/", "snapshot": s, "readonly": bool(s), "uuid": ""} for s in (*snapshots, "")]}).encode()

    def test_each_stream_builds_on_the_one_before(self):
        name = self.name("streams")
        self.near.lxc("launch", "busybox", name)
        shared = lambda: self.near.exec(name, "sh", "-c", "cd /root; mkdir -p a/b; ln -s x a/l; mkfifo a/p; mknod a/s p; echo 1 >a/b/f; ln a/b/f a/h; "
                                        "dd if=/dev/urandom of=big bs=64k count=50 2>/dev/null; chmod 4750 a/b/f; chown -h 5:6 a/l")
        shared()
        self.near.lxc("snapshot", name, "one")
        self.near.exec(name, "sh", "-c", "cd /root; mv a/b c; rm a/l; cp big bigger; echo 2 >>c/f; touch -d '2001-02-03 04:05:06' c")
        self.near.lxc("snapshot", name, "two")
        self.near.exec(name, "sh", "-c", "cd /root; mv c a/c; rm big; truncate -s 100k bigger")
        self.copy(name, "--stateless")
        self.near.turn("stop", name, force=True)
        look = "cd /root; find . | sort | xargs stat -c '%n %F %u:%g %a %h %s' | grep -v directory; find . -type f | sort | xargs md5sum; find . -name c -exec stat -c '%n %Y' {} +"
        for state in (None, "two", "one"):
            if state:
                for daemon in self.daemons:
                    daemon.lxc("restore", name, state)
            for daemon in self.daemons:
                daemon.turn("start", name)
            seen = [daemon.exec(name, "sh", "-c", look).stdout for daemon in self.daemons]
            self.assertEqual(seen[0], seen[1], state)
            for daemon in self.daemons:
                daemon.turn("stop", name, force=True)
        for daemon in self.daemons:
            left = lambda: [each.name for each in (daemon.dir / "storage-pools/default/.incomplete").iterdir()]
            eventually(lambda: not left(), f"the end of the copy that was sent: {left()}, {daemon.process.pid}")

    def transport_to_far(self):
        received = [one for some in self.far.get("/1.0/operations?recursion=1").values() for one in some]
        return max(received, key=lambda one: one["created_at"])["metadata"]["migration_transport"]

    def test_imported_snapshots_are_no_parents_of_streams(self):
        def volume(daemon, *words):
            return daemon.troupe("storage", "volume", *words)

        def states(daemon, name):
            top = daemon.dir / f"storage-pools/default/custom/default_{name}"
            present = (os.readlink(top / "current"), sorted(os.listdir(top)))
            volume(daemon, "restore", "default", name, "before")
            return present, (os.readlink(top / "current"), sorted(os.listdir(top)))

        name, archive = self.name("imported"), self.near.home / "imported.tar"
        volume(self.near, "create", "default", name)
        top = self.near.dir / f"storage-pools/default/custom/default_{name}"
        (top / "current").symlink_to("v1")
        (top / "old").touch()
        volume(self.near, "snapshot", "default", name, "before")
        (top / "current").unlink()
        (top / "current").symlink_to("v2")
        (top / "old").unlink()
        (top / "new").mkdir()
        volume(self.near, "export", "default", name, archive)
        volume(self.near, "import", "default", archive, f"{name}-moved")
        volume(self.near, "snapshot", "default", f"{name}-moved", "later")
        volume(self.near, "export", "default", f"{name}-moved", archive, "--optimized-storage")
        volume(self.far, "import", "default", archive, f"{name}-optimized")
        self.lxc("storage", "volume", "move", f"near:default/{name}-moved", f"far:default/{name}-moved")
        self.assertEqual(self.transport_to_far(), "rsync")
        for copy in (f"{name}-moved", f"{name}-optimized"):
            self.assertEqual(states(self.far, copy), (("v2", ["current", "new"]), ("v1", ["current", "old"])), copy)

    def test_streams_need_one_history_and_not_only_one_image(self):
        name, twin, other = self.stopped("history"), self.name("twin"), self.stopped("other")
        for snapshot in ("one", "two"):
            self.near.lxc("snapshot", name, snapshot)
            self.write(name, f"after {snapshot}")
        self.near.lxc("restore", name, "one")
        self.write(name, "restored")
        self.near.lxc("copy", name, twin)
        for each in (name, twin):
            self.copy(each)
            self.assertEqual((self.transport_to_far(), self.read(each)), ("btrfs", "restored"))
        self.near.lxc("snapshot", other, "own")
        self.write(twin, "at the same time", "root/twin")
        self.near.troupe("copy", twin, other, "--refresh", "--instance-only")
        self.copy(other)
        self.assertEqual((self.transport_to_far(), self.read(other, "root/twin")), ("rsync", "at the same time"))

    def test_nothing_inherits_the_default_acl_of_a_volumes_root(self):
        name, archive = self.name("acl"), self.near.home / "acl.tar"
        self.near.lxc("storage", "volume", "create", "default", name)
        here, there = (daemon.dir / f"storage-pools/default/custom/default_{name}" for daemon in self.daemons)
        (here / "directory").mkdir(mode=0o750)
        (here / "directory/file").write_text("private")
        (here / "link").symlink_to("directory")
        os.setxattr(here, "system.posix_acl_default", ACL)
        (here / "shared").touch()
        self.near.lxc("storage", "volume", "export", "default", name, archive, "--optimized-storage")
        self.far.lxc("storage", "volume", "import", "default", archive)
        access = lambda root: {path: ((root / path).stat().st_mode, {key: os.getxattr(root / path, key) for key in os.listxattr(root / path) if "acl" in key})
                               for path in (".", "directory", "directory/file", "shared")}
        self.assertEqual(access(there), access(here))

    def test_a_volumes_root_keeps_its_modification_time(self):
        name, archive = self.name("time"), self.near.home / "time.tar"
        self.near.lxc("storage", "volume", "create", "default", name)
        here, there = (daemon.dir / f"storage-pools/default/custom/default_{name}" for daemon in self.daemons)
        (here / "directory").mkdir()
        (here / "directory/first").touch()
        os.utime(here, (1e9, 1e9))
        self.near.lxc("storage", "volume", "snapshot", "default", name)
        (here / "directory/second").touch()
        self.near.lxc("storage", "volume", "export", "default", name, archive, "--optimized-storage")
        self.far.lxc("storage", "volume", "import", "default", archive)
        self.assertEqual(there.stat().st_mtime, 1e9)

    def test_setuid_bits_outlast_a_new_owner_and_sambas_acl_is_kept(self):
        name, archive = self.name("setuid"), self.near.home / "setuid.tar"
        self.near.lxc("storage", "volume", "create", "default", name)
        tool = self.near.dir / f"storage-pools/default/custom/default_{name}/tool"
        tool.touch()
        os.setxattr(tool, "security.NTACL", b"samba")
        for owner in (1, 2):
            os.chown(tool, owner, owner)
            tool.chmod(0o6755)
            self.near.lxc("storage", "volume", "snapshot", "default", name)
        for number, options in enumerate(((), ("--optimized-storage",))):
            self.near.lxc("storage", "volume", "export", "default", name, archive, *options)
            self.far.lxc("storage", "volume", "import", "default", archive, f"{name}{number}")
            there = self.far.dir / f"storage-pools/default/custom/default_{name}{number}/tool"
            self.assertEqual((there.stat().st_uid, there.stat().st_mode & 0o7777, os.getxattr(there, "security.NTACL")), (2, 0o6755, b"samba"), options)

    def test_a_hole_that_was_punched_after_a_snapshot_stays_a_hole(self):
        name, mib = self.name("hole"), 1 << 20
        self.near.lxc("storage", "volume", "create", "default", name)
        here, there = (daemon.dir / f"storage-pools/default/custom/default_{name}/file" for daemon in self.daemons)
        here.write_bytes(os.urandom(8 * mib))
        self.near.lxc("storage", "volume", "snapshot", "default", name)
        run("fallocate", "--punch-hole", "--offset", "1048577", "--length", "6MiB", here)
        with here.open("ab") as file:
            file.write(bytes(100_001))
        self.near.lxc("storage", "volume", "export", "default", name, self.near.home / "hole.tar", "--optimized-storage")
        self.far.lxc("storage", "volume", "import", "default", self.near.home / "hole.tar")
        self.assertTrue(there.read_bytes() == here.read_bytes())
        self.assertLess(there.stat().st_blocks * 512, 3 * mib)

    def test_an_optimized_backup_with_a_huge_sparse_file_is_restored(self):
        name, offset = self.name("lastlog"), 292 * 1234567890
        self.near.lxc("storage", "volume", "create", "default", name)
        here, there = (daemon.dir / f"storage-pools/default/custom/default_{name}/lastlog" for daemon in self.daemons)
        with here.open("wb") as file:
            file.seek(offset)
            file.write(b"login")
        self.near.lxc("storage", "volume", "export", "default", name, self.near.home / "lastlog.tar", "--optimized-storage")
        self.far.lxc("storage", "volume", "import", "default", self.near.home / "lastlog.tar")
        with there.open("rb") as file:
            file.seek(offset)
            self.assertEqual(file.read(), b"login")

    def test_a_backup_of_a_disk_above_one_tebibyte_is_restored(self):
        name, archive, offset = self.name("vast"), self.near.home / "vast.tar", (2 << 40) - 4096
        self.near.lxc("storage", "volume", "create", "default", name, "--type=block", "size=2TiB")
        disk_of = lambda daemon, volume: next(daemon.dir.glob(f"storage-pools/default/*/default_{volume}/root.img"))
        with disk_of(self.near, name).open("r+b") as disk:
            disk.seek(offset)
            disk.write(b"last")
        for number, options in enumerate(((), ("--optimized-storage",))):
            self.near.lxc("storage", "volume", "export", "default", name, archive, *options)
            self.far.lxc("storage", "volume", "import", "default", archive, f"{name}{number}")
            with disk_of(self.far, f"{name}{number}").open("rb") as disk:
                disk.seek(offset)
                self.assertEqual(disk.read(4), b"last", options)

    def test_a_backup_whose_snapshots_add_up_to_over_one_tebibyte_is_restored(self):
        name, archive, offset = self.name("history"), self.near.home / "history.tar", 60 << 30
        self.near.lxc("storage", "volume", "create", "default", name)
        here, there = (daemon.dir / f"storage-pools/default/custom/default_{name}/sparse" for daemon in self.daemons)
        with here.open("wb") as file:
            file.seek(offset)
            file.write(b"last")
        for number in range(18):
            self.near.lxc("storage", "volume", "snapshot", "default", name, f"s{number}")
        self.near.lxc("storage", "volume", "export", "default", name, archive)
        self.far.lxc("storage", "volume", "import", "default", archive)
        self.far.lxc("storage", "volume", "restore", "default", name, "s17")
        with there.open("rb") as file:
            file.seek(offset)
            self.assertEqual(file.read(), b"last")

    def test_a_container_with_subvolumes_inside_goes_by_rsync(self):
        name = self.stopped("nested")
        run("btrfs", "subvolume", "create", self.near.dir / f"storage-pools/default/containers/{name}/rootfs/root/inner")
        self.write(name, "inside", path="root/inner/file")
        self.copy(name)
        self.assertEqual(self.read(name, "root/inner/file"), "inside")

    def test_crafted_streams_reach_nothing(self):
        before = self.volumes(self.far)
        c, whole, path = btrfs.command, btrfs.stream, btrfs.PATH
        way_out = c(btrfs.SYMLINK, [(path, "rootfs/l"), (btrfs.PATH_LINK, str(self.far.dir))])
        clone = c(btrfs.CLONE, [(path, "rootfs/x"), (btrfs.OFFSET, 0), (btrfs.CLONE_SIZE, 4), (btrfs.CLONE_ID, b"9" * 16), (btrfs.CLONE_TRANSACTION, 1),
                                (btrfs.CLONE_PATH, "rootfs/y"), (btrfs.CLONE_OFFSET, 0)])
        one, fine = self.listed(), whole(btrfs.file("rootfs/x"))
        cases = {
            "no list": [b"garbage", fine],
            "no subvolumes": [b"{}", fine],
            "more subvolumes": [self.listed("a"), fine],
            "subvolumes inside": [one.replace(b'"/"', b'"/x"'), fine],
            "no stream": [one, b"garbage"],
            "nothing": [one, b""],
            "an end too early": [one, fine[:-10]],
            "something behind": [one, fine + b"x"],
            "through a link": [one, whole(way_out, btrfs.file("rootfs/l/x"))],
            "dots": [one, whole(btrfs.file("rootfs/../../x"))],
            "a foreign clone": [one, whole(btrfs.file("rootfs/x"), clone)],
            "a foreign base": [one, whole(first=btrfs.later(base=b"9" * 16))],
            "no root": [one, whole(first=btrfs.begin())],
        }
        for what, parts in cases.items():
            with self.subTest(what):
                status, problem = self.pull(self.source(offer=Header.make(btrfs=True), data=parts))
                self.assertEqual(status, 400, (what, problem))
                eventually(lambda: self.volumes(self.far) == before, "nothing left")
        name = self.name("crafted")
        snapshots = [Header.snapshot("one", profiles=["default"])]
        good = [self.listed("one"), fine, btrfs.HEAD + btrfs.later() + btrfs.file("rootfs/z") + c(btrfs.END)]
        self.assertEqual(self.pull(self.source(offer=Header.make(snapshots=snapshots, btrfs=True), data=good), name), (200, ""))
        self.assertEqual((self.read(name, "x"), self.read(name, "z"), self.snapshots(name)), ("text", "text", ["one"]))


if __name__ == "__main__":
    unittest.main(verbosity=2)
