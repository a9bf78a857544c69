"""What makes a transfer smaller: compression, the changed blocks of a disk, and a refresh by btrfs streams."""

import os
import random
import unittest

from driver_cases import INSTANCES, MIB
from foreign_source import ForeignSource, Header
from identities import Identity
from transfer_sources import Sources, overwrite
from troupe_e2e import run

COMPRESSION = "migration.compression_algorithm"


def text(size):
    return random.randbytes(size // 2).hex().encode()


class Compression:
    def test_either_server_can_ask_for_compression(self):
        disk = self.block_volume(4)
        overwrite(self.disk(disk), 0, text(4 * MIB))
        self.snapshot(disk, "one")
        for url, daemon in ((self.file_volume(text(4 * MIB)), self.near), (disk, self.far)):
            plain = self.pull(url)
            self.must(self.far, "DELETE", url)
            self.configure(daemon, COMPRESSION, "zstd")
            packed = self.pull(url)
            self.configure(daemon, COMPRESSION, "none")
            self.assert_arrived(url)
            self.assertEqual([each.get("migration_compression") for each in (plain.shown, packed.shown, packed.shown_at_source)], [None, "zstd", "zstd"])
            self.assertLess(packed.bytes, plain.bytes * 0.6)

    def test_a_compressed_transfer_resumes(self):
        self.configure(self.near, COMPRESSION, "zstd")
        url = self.file_volume(random.randbytes(12 * MIB))
        self.cut(url, 12 * MIB * 0.9)
        self.assertLess(self.pull(url).bytes, 12 * MIB * 0.2)
        self.assert_arrived(url)


class DirToDir(Compression, Sources):
    drivers = ("dir", "dir")

    def test_a_refresh_sends_the_changed_blocks_of_a_disk(self):
        url = self.block_volume(8)
        self.pull(url)
        overwrite(self.disk(url), MIB, b"changed")
        overwrite(self.disk(url), 4 * MIB, bytes(MIB))
        self.assertLess(self.pull(url, refresh=True).bytes, MIB / 2)
        self.assert_arrived(url)

    def test_a_smaller_snapshot_gets_no_blocks_of_a_larger_base(self):
        url = self.block_volume(4)
        self.snapshot(url, "small")
        self.must(self.near, "PATCH", url, {"config": {"size": "8MiB"}})
        overwrite(self.disk(url), 4 * MIB, random.randbytes(4 * MIB))
        self.pull(url)
        self.must(self.far, "DELETE", f"{url}/snapshots/small")
        self.pull(url, refresh=True)
        arrived, = self.far.dir.glob("storage-pools/default/disks/snapshot-*/root.img")
        self.assertTrue(arrived.read_bytes() == self.disk(url).read_bytes()[:4 * MIB] + bytes(4 * MIB))

    def pull_foreign(self, name, **source):
        source = ForeignSource(Identity(self.folder, name), **source)
        self.addCleanup(source.close)
        reply = self.far.request("POST", INSTANCES, {"name": self.name(name), "source": {
            "type": "migration", "mode": "pull", "operation": source.url, "certificate": source.identity.crt.read_text(), "secrets": {"control": "c", "fs": "f"}}})[1]
        return self.far.get(reply["operation"] + "/wait")

    def test_the_operation_says_that_the_other_server_cannot_compress(self):
        self.configure(self.far, COMPRESSION, "zstd")
        (self.folder / "tree/rootfs").mkdir(parents=True)
        done = self.pull_foreign("plain", offer=Header.make(), tree=self.folder / "tree")
        self.assertEqual((done["err"], done["metadata"]["migration_compression"]), ("", "none: the other server does not support zstd"))

    def test_damaged_and_oversized_messages_are_refused(self):
        frame = lambda window, blocks: bytes.fromhex("28b52ffd00") + bytes([window - 10 << 3]) + blocks * ((128 << 10 << 3 | 2).to_bytes(3, "little") + b"x")
        for name, data in {"garbage": b"garbage", "bomb": frame(21, 100), "window": frame(27, 1)}.items():
            done = self.pull_foreign(name, offer=Header.make() + Header.int(1012, 1), data=data)
            self.assertIn("cannot be decompressed", done["err"], name)


class BtrfsToBtrfs(Compression, Sources):
    drivers = ("btrfs", "btrfs")

    def change(self, url, word):
        with self.files(url) as root:
            overwrite(root / "file", 0, word.encode())
            (root / word).write_text(word)

    def source(self, url=None):
        url = url or self.container()
        with self.files(url) as root:
            (root / "file").write_bytes(random.randbytes(4 * MIB))
        self.snapshot(url, "one")
        return url

    def refresh(self, url, transport, **options):
        result = self.pull(url, refresh=True, **options)
        self.assertEqual([(each["migration_transport"], "migration_fallback" in each) for each in (result.shown, result.shown_at_source)],
                         2 * [(transport, transport == "rsync")])
        return result

    def snapshot_volumes(self):
        return set(self.far.dir.glob("storage-pools/default/snapshots/*"))

    def test_refreshes_build_on_the_newest_common_snapshot(self):
        for url in (self.source(), self.source(self.file_volume(b""))):
            self.pull(url)
            for snapshots in ((), ("two", "three"), ("four",)):
                for name in snapshots:
                    self.change(url, name)
                    self.snapshot(url, name)
                self.change(url, f"now{len(snapshots)}")
                with self.files(url, self.far) as root:
                    overwrite(root / "file", MIB, b"of the target")
                    (root / "own").write_text("of the target")
                self.assertLess(self.refresh(url, "btrfs").bytes, MIB / 4)
                self.assert_arrived(url)
            self.must(self.near, "DELETE", f"{url}/snapshots/four")
            self.must(self.far, "DELETE", f"{url}/snapshots/one")
            self.refresh(url, "btrfs")
            self.assert_arrived(url)

    def test_a_vm_is_refreshed(self):
        url = self.vm(16)
        overwrite(self.disk(url), 0, random.randbytes(8 * MIB))
        self.snapshot(url, "one")
        self.pull(url)
        overwrite(self.disk(url), MIB, b"changed")
        self.snapshot(url, "two")
        overwrite(self.disk(url), 12 * MIB, b"changed")
        self.assertLess(self.refresh(url, "btrfs").bytes, MIB)
        self.assert_arrived(url)

    def test_the_root_of_a_volume_keeps_its_owner_and_mode(self):
        url = self.source(self.file_volume(b""))
        with self.files(url) as ours, self.files(url, self.far) as theirs:
            os.chown(ours, 1000, 1000)
            ours.chmod(0o775)
            self.pull(url)
            self.assertEqual((theirs.stat().st_uid, theirs.stat().st_mode & 0o7777), (1000, 0o775))
        self.pull(container := self.container())
        self.assertEqual((self.far.dir / f"storage-pools/default/containers/{container.rsplit('/', 1)[1]}").stat().st_mode & 0o7777, 0o700)

    def test_without_snapshots_a_refresh_uses_rsync(self):
        url = self.file_volume(b"first")
        self.pull(url)
        self.change(url, "later")
        self.assertIn("no snapshot in common", self.refresh(url, "rsync").shown["migration_fallback"])
        self.assert_arrived(url)

    def test_a_namesake_of_the_same_second_is_no_base(self):
        def twins():
            urls = [self.file_volume(word) for word in (b"first", b"other")]
            for url in urls:
                self.snapshot(url, "one")
            return len({self.near.get(f"{url}/snapshots/one")["created_at"][:19] for url in urls}) == 1 and urls
        first, other = next(filter(None, (twins() for _ in range(50))))
        self.pull(first)
        self.refresh(other, "rsync", name=first.rsplit("/", 1)[1])
        with self.files(first, self.far) as root:
            self.assertEqual((root / "file").read_bytes(), b"other")

    def test_a_snapshot_that_is_writable_or_replaced_is_no_base(self):
        for replaces in (False, True):
            url, before = self.source(), self.snapshot_volumes()
            self.pull(url)
            volume, = self.snapshot_volumes() - before
            run("btrfs", "property", "set", volume, "ro", "false")
            overwrite(volume / "rootfs/file", MIB, b"tampered")
            if replaces:  # by a btrfs snapshot, which inherits the attribute
                run("btrfs", "subvolume", "snapshot", "-r", volume, f"{volume}.new")
                run("btrfs", "subvolume", "delete", volume)
                os.rename(f"{volume}.new", volume)
            self.refresh(url, "rsync")
            with self.files(url) as ours, self.files(url, self.far) as theirs:
                self.assertTrue((ours / "file").read_bytes() == (theirs / "file").read_bytes())


if __name__ == "__main__":
    unittest.main(verbosity=2)
