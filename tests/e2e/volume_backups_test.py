"""Backups of custom volumes: exported and imported by the stock client, kept on the server, and hostile ones. See docs/how-to/backups.md."""

import gzip
import json
import os
import tarfile
import unittest

from backup_file import HEADERS, archive, backup, description, link
from troupe_e2e import DaemonTest, eventually


def volume_backup(name, more=(), config=None, **fields):
    """A whole backup of an empty volume."""
    config = config or {"volume": {"name": name, "type": "custom", "content_type": "filesystem", "config": {}}}
    index = {"name": name, "backend": "dir", "pool": "default", "type": "custom", "optimized": False, "config": config, **fields}
    return archive([("backup/index.yaml", json.dumps(index).encode()), ("backup/volume", None), *more])


class VolumeBackups:
    """What must hold on every storage driver."""
    made = 0

    def new_name(self, word, pool="default"):
        type(self).made += 1
        name = self.daemon.name(f"{word}{self.made}")
        self.addCleanup(self.daemon.lxc, "storage", "volume", "delete", pool, name, check=False)
        return name

    def volume(self, word, *options):
        name = self.new_name(word)
        self.daemon.lxc("storage", "volume", "create", "default", name, *options)
        return name

    def path(self, name, pool="default"):
        return f"/1.0/storage-pools/{pool}/volumes/custom/{name}"

    def on_disk(self, name, kind="custom", pool="default"):
        return self.daemon.dir / "storage-pools" / pool / kind / f"default_{name}"

    def left(self):
        """All that backups and imports may leave behind."""
        count = lambda folder: len(list((self.daemon.dir / folder).iterdir())) if (self.daemon.dir / folder).is_dir() else 0
        return {folder: count(folder) for folder in ("backups", "spool", "storage-pools/default/custom", "storage-pools/default/disks",
                                                     "storage-pools/default/.incomplete")}

    def write(self, name, text):
        (self.on_disk(name) / "file").write_text(text)

    def read(self, name, pool="default"):
        return (self.on_disk(name, pool=pool) / "file").read_text()

    def post(self, data, pool="default", **headers):
        headers = {f"X-LXD-{key}": value for key, value in headers.items()}
        return self.daemon.outcome("POST", f"/1.0/storage-pools/{pool}/volumes/custom", data, {**HEADERS, **headers})

    def test_an_exported_volume_comes_back_with_its_snapshots(self):
        name, file = self.volume("there", "user.mark=1"), self.daemon.home / "there.tar.gz"
        root = self.on_disk(name)
        self.write(name, "then")
        self.daemon.lxc("storage", "volume", "snapshot", "default", name, "one")
        self.write(name, "now")
        (root / "rootfs").mkdir()                     # names that mean something elsewhere
        (root / "backup.yaml").write_text("a guest's own")
        os.link(root / "file", root / "rootfs/same")
        os.symlink("/etc/shadow", root / "link")
        os.chown(root / "file", 7, 8)
        os.chown(root, 5, 6)
        os.chmod(root, 0o1751)
        before = self.left()
        self.daemon.lxc("storage", "volume", "export", "default", name, file)
        self.assertEqual((self.daemon.get(f"{self.path(name)}/backups"), self.left()), ([], before), "the client deletes the server's copy")
        with tarfile.open(file) as tar:
            names = tar.getnames()
        self.assertEqual(names[0], "backup/index.yaml")
        for wanted in ("backup/volume", "backup/volume/file", "backup/volume-snapshots/one/file"):
            self.assertIn(wanted, names)
        self.assertIn("already exists", self.daemon.lxc("storage", "volume", "import", "default", file, check=False).stderr)
        self.daemon.lxc("storage", "volume", "delete", "default", name)
        self.daemon.lxc("storage", "volume", "import", "default", file)
        copy = self.new_name("copy", "second")
        self.daemon.lxc("storage", "volume", "import", "second", file, copy)
        for each, pool in ((name, "default"), (copy, "second")):
            shown = self.daemon.get(self.path(each, pool))
            self.assertEqual((shown["content_type"], shown["config"]), ("filesystem", {"user.mark": "1"}))
            root = self.on_disk(each, pool=pool)
            self.assertEqual((self.read(each, pool), (root / "backup.yaml").read_text()), ("now", "a guest's own"))
            facts = [(info.st_uid, info.st_gid, info.st_mode & 0o7777) for info in (root.stat(), (root / "file").stat())]
            self.assertEqual(facts, [(5, 6, 0o1751), (7, 8, 0o644)])
            self.assertEqual((os.readlink(root / "link"), (root / "rootfs/same").stat().st_ino), ("/etc/shadow", (root / "file").stat().st_ino))
            self.daemon.lxc("storage", "volume", "restore", pool, each, "one")
            self.assertEqual(self.read(each, pool), "then")

    def test_a_disk_comes_back_with_its_size_and_its_holes(self):
        name, copy, file = self.volume("disk", "--type=block", "size=64MiB"), self.new_name("diskcopy"), self.daemon.home / "disk.tar"
        with open(self.on_disk(name, "disks") / "root.img", "r+b") as disk:
            disk.seek(40 << 20)
            disk.write(b"here")
        self.daemon.lxc("storage", "volume", "snapshot", "default", name, "one")
        self.daemon.lxc("storage", "volume", "export", "default", name, file, "--compression", "none")
        self.assertLess(file.stat().st_size, 1 << 20)
        self.daemon.lxc("storage", "volume", "import", "default", file, copy)
        shown = self.daemon.get(self.path(copy))
        self.assertEqual((shown["content_type"], shown["config"]["size"]), ("block", "64MiB"))
        with open(self.on_disk(copy, "disks") / "root.img", "rb") as disk:
            disk.seek(40 << 20)
            self.assertEqual(disk.read(4), b"here")
            info = os.fstat(disk.fileno())
        self.assertEqual(info.st_size, 64 << 20)
        self.assertLess(info.st_blocks, 2000)
        self.assertEqual(len(self.daemon.get(f"{self.path(copy)}/snapshots")), 1)

    def test_backups_are_kept_renamed_and_go_with_their_end_and_their_volume(self):
        name, before = self.volume("kept"), self.left()["backups"]
        url = f"{self.path(name)}/backups"
        self.assertEqual(self.daemon.outcome("POST", url, {}), (200, ""))
        self.assertEqual(self.daemon.outcome("POST", url, {"name": "mine", "volume_only": True, "compression_algorithm": "zstd"}), (200, ""))
        self.assertEqual(self.daemon.get(url), [f"{url}/backup0", f"{url}/mine"])
        self.assertEqual(self.left()["backups"], before + 2)
        shown = self.daemon.get(f"{url}/mine")
        self.assertEqual((shown["name"], shown["volume_only"], shown["expires_at"]), ("mine", True, "0001-01-01T00:00:00Z"))
        for method, path, body, code in (("POST", url, {"name": "mine"}, 409), ("POST", url, {"name": "a/b"}, 400), ("GET", f"{url}/none", None, 404),
                                         ("POST", url, {"compression_algorithm": "sh -c id"}, 400),
                                         ("POST", f"{url}/mine", {"name": "backup0"}, 409), ("POST", f"{url}/mine", {"name": ""}, 400),
                                         ("DELETE", f"{url}/none", None, 404), ("POST", f"{self.path('none')}/backups", {}, 404),
                                         ("POST", "/1.0/storage-pools/default/volumes/image/x/backups", {}, 400)):
            self.assertEqual(self.daemon.outcome(method, path, body)[0], code, (method, path, body))
        self.assertEqual(self.daemon.outcome("POST", f"{url}/mine", {"name": "other"}), (200, ""))
        self.assertEqual(self.daemon.outcome("DELETE", f"{url}/backup0", None), (200, ""))
        self.assertEqual(self.daemon.outcome("POST", url, {"name": "old", "expires_at": "2001-01-01T00:00:00Z"}), (200, ""))
        eventually(lambda: self.daemon.get(url) == [f"{url}/other"], "the end of what has expired")
        renamed = self.new_name("rekept")
        self.daemon.lxc("storage", "volume", "rename", "default", name, renamed)
        self.assertEqual(self.daemon.get(f"{self.path(renamed)}/backups"), [f"{self.path(renamed)}/backups/other"])
        self.daemon.lxc("storage", "volume", "delete", "default", renamed)
        eventually(lambda: self.left()["backups"] == before, "the files to go with their volume")

    def test_the_bus_does_the_same(self):
        name, before = self.volume("bus"), self.left()
        at = f"pools.get(default).volume(custom,{name})"
        call = lambda verb, **params: self.daemon.troupe("bus", "call", f"{at}.{verb}", json.dumps(params), "--wait")
        call("backup", name="kept")
        call("renameBackup", backup="kept", name="other")
        shown = json.loads(self.daemon.troupe("bus", "call", f"{at}.backups").stdout)["items"]
        self.assertEqual([each["spec"]["name"] for each in shown], ["other"])
        call("deleteBackup", backup="other")
        self.assertEqual(self.left(), before)

    def test_what_is_no_backup_of_a_volume_is_refused_and_leaves_nothing(self):
        before, name = self.left(), self.new_name("bad")
        volume = lambda **more: {"volume": {"name": name, "type": "custom", "content_type": "filesystem", "config": {}, **more}}
        block = volume(content_type="block", config={"size": "1MiB"})
        cases = (
            (b"x" * 5000, "not a tarball"),
            (volume_backup(name, type="container"), "not of a custom volume"),
            (volume_backup(name, optimized=True), "optimized"),
            (volume_backup(name, config={"volume_snapshots": []}), "which volume"),
            (volume_backup(name, config=volume(config={"no.such": "key"})), "no.such"),
            (volume_backup(name, config=volume(config={"volatile.idmap.last": '[{"Isuid":true}]'})), "ID map"),
            (volume_backup(name, snapshots=["one"], config={**volume(), "volume_snapshots": [{"name": "one", "config": {"odd.key": "x"}}]}), "odd.key"),
            (volume_backup("../x"), "name"),
            (volume_backup(name, snapshots=["one"]), "two snapshot lists"),
            (volume_backup(name, [("backup/volume-snapshots/two/file", b"x")]), "does not list"),
            (volume_backup(name, [("backup/volume/../../x", b"x")]), "points outside of it"),
            (volume_backup(name, [link("backup/volume/x", "backup/index.yaml", tarfile.LNKTYPE)]), "outside of its tree"),
            (volume_backup(name, [link("backup/volume/way", "/etc"), ("backup/volume/way/file", b"x")]), "not a directory"),
            (volume_backup(name, config=block), "no disk"),
            (volume_backup(name, [("backup/volume.img", b"x" * (2 << 20))], config=block), "larger than the size"),
            (archive([("backup/index.yaml", json.dumps({"name": name, "type": "custom", "config": volume()}).encode())]), "missing"),
        )
        for data, word in cases:
            status, problem = self.post(data)
            self.assertNotEqual(status, 200, word)
            self.assertIn(word, problem)
            self.assertEqual(self.daemon.request("GET", self.path(name))[0], 404, word)
        status, problem = self.daemon.outcome("POST", "/1.0/instances", volume_backup(name), HEADERS)
        self.assertEqual((status, "custom" in problem), (400, True), problem)
        eventually(lambda: self.left() == before, "all to be as it was")
        self.assertEqual(self.post(volume_backup(name)), (200, ""), "a good one is taken")

    def test_a_restricted_project_keeps_none_unless_it_may(self):
        project, name = self.daemon.name(f"tenant{self.made}"), "inside"
        self.daemon.lxc("project", "create", project, "-c", "features.images=false", "-c", "features.profiles=false",
                        "-c", "features.storage.volumes=true", "-c", "restricted=true")
        self.addCleanup(self.daemon.lxc, "project", "delete", project, check=False)
        self.daemon.lxc("storage", "volume", "create", "default", name, "--project", project)
        self.addCleanup(self.daemon.lxc, "storage", "volume", "delete", "default", name, "--project", project)
        url = f"{self.path(name)}/backups?project={project}"
        self.assertEqual(self.daemon.outcome("POST", url, {})[0], 403)
        self.daemon.lxc("project", "set", project, "restricted.backups", "allow")
        self.assertEqual(self.daemon.outcome("POST", url, {}), (200, ""))


class OnBtrfs(VolumeBackups, DaemonTest):
    driver = "btrfs"

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.daemon.lxc("storage", "create", "second", "dir")

    def test_an_index_above_one_mebibyte_is_imported(self):
        archive, notes = self.daemon.home / "large.tar", "user.notes=" + "x" * 100_000
        volume, instance = self.volume("notes", notes), self.daemon.name("notes")
        self.daemon.troupe("create", "busybox", instance, "-c", notes)
        self.daemon.troupe("file", "push", "-", f"{instance}/root/file", stdin="kept")
        self.write(volume, "kept")
        for _ in range(11):
            self.assertEqual(self.daemon.outcome("POST", f"{self.path(volume)}/snapshots", {}), (200, ""))
        for _ in range(6):
            self.assertEqual(self.daemon.outcome("POST", f"/1.0/instances/{instance}/snapshots", {}), (200, ""))
        for options in ((), ("--optimized-storage",)):
            self.daemon.troupe("storage", "volume", "export", "default", volume, archive, *options)
            volume = self.new_name("notes")
            self.daemon.troupe("storage", "volume", "import", "default", archive, volume)
            self.assertEqual((self.read(volume), len(self.daemon.get(f"{self.path(volume)}/snapshots"))), ("kept", 11))
            self.daemon.troupe("export", instance, archive, *options)
            self.daemon.delete(instance)
            self.daemon.lxc("import", archive)
            self.assertEqual(self.daemon.lxc_out("file", "pull", f"{instance}/root/file", "-"), "kept")
            self.assertEqual(len(self.daemon.get(f"/1.0/instances/{instance}/snapshots")), 6)
        self.daemon.delete(instance)

    def test_snapshots_of_one_second_keep_their_order(self):
        """An instance has such dates after LXD has migrated it."""
        instance, names = self.daemon.name("order"), ["snap9", "snap10", "last"]
        index = description(instance)
        index["snapshots"] = [{**index["container"], "name": name, "created_at": "2024-05-06T07:08:09Z"} for name in names]
        data = backup(instance, index, snapshots=names, more=[(f"backup/snapshots/{name}/rootfs", None) for name in names])
        self.assertEqual(self.daemon.outcome("POST", "/1.0/instances", data, HEADERS), (200, ""))
        self.addCleanup(self.daemon.delete, instance)
        self.assertEqual([url.rsplit("/", 1)[1] for url in self.daemon.get(f"/1.0/instances/{instance}/snapshots")], names)

    def test_a_large_hostile_index_is_refused(self):
        aliases = b"a: &a " + b"x" * (2 << 20) + b"\nb: [" + b"*a," * 1000 + b"]"
        directives = b"".join(b"%%TAG !t%d! x\n" % number for number in range(200_000))
        for index, why in ((b"a" * (65 << 20), "larger than 64 MiB"), (b"a: [" + b"0," * (1 << 20), "too many values"),
                           (aliases, "aliases are expanded"), (directives, "does not start with a key"),
                           (b"snapshots: [" + b"s," * 20_000 + b"]", "more than 16384 snapshots")):
            self.assertIn(why, self.post(gzip.compress(archive([("backup/index.yaml", index)]), 1))[1])


class OnDir(VolumeBackups, DaemonTest):
    driver = "dir"

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.daemon.lxc("storage", "create", "second", "btrfs", "size=1GiB")


if __name__ == "__main__":
    unittest.main()
