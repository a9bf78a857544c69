"""A transfer that is cut continues when it is repeated, and what the target keeps for that does no harm."""

import http.client
import json
import os
import random
import signal
import unittest

from driver_cases import INSTANCES, MIB, VOLUMES
from foreign_source import ForeignSource, Header
from identities import Identity, context_of
from metered_transfer import MeteredLink
from transfer_sources import Sources, overwrite, write_small_files
from troupe_e2e import BIN, Daemon, eventually, run


class Resumes:
    """What holds between any two storage drivers."""

    def cut_and_repeat(self, url, meanwhile=lambda: None, **options):
        whole = self.pull(url, **options)
        self.must(self.far, "DELETE", url)
        self.assertIn("resume", self.cut(url, whole.sent * 0.9, **options).error)
        self.assertEqual(self.far.request("GET", url)[0], 404)
        meanwhile()
        again = self.pull(url, **options)
        print(f"{again.bytes} of {whole.bytes} bytes ({again.bytes / whole.bytes:.1%})", end=" ", flush=True)
        self.assert_arrived(url)
        self.assertEqual((again.shown["migration_resumed"], again.shown_at_source["migration_resumed"]), ("true", "true"))
        self.assertLess(again.bytes, whole.bytes * 0.2)
        return whole, again

    def test_a_container_with_many_small_files(self):
        url = self.container()
        with self.files(url) as root:
            write_small_files(root / "root", 2000)
        self.cut_and_repeat(url)

    def test_a_volume_with_one_large_file(self):
        self.cut_and_repeat(self.file_volume(random.randbytes(24 * MIB)))

    def test_a_block_volume(self):
        self.cut_and_repeat(self.block_volume(24))

    def test_snapshots_whose_data_is_gone_from_later_states(self):
        url = self.container()
        for name in ("one", "two", ""):
            with self.files(url) as root:
                (root / "root/file").write_bytes(random.randbytes(8 * MIB))
            if name:
                self.snapshot(url, name)
        self.cut_and_repeat(url)

    def test_a_vm_with_a_snapshot(self):
        url = self.vm(200)
        overwrite(self.disk(url), 0, random.randbytes(8 * MIB))
        self.snapshot(url, "one")
        overwrite(self.disk(url), 0, bytes(MIB))
        overwrite(self.disk(url), 120 * MIB + 512, random.randbytes(16 * MIB))
        whole, _ = self.cut_and_repeat(url)
        self.assertLess(whole.bytes, 26 * MIB, "the snapshot's blocks are sent once")

    def test_files_that_changed_with_equal_size_and_time(self):
        url = self.file_volume(random.randbytes(20 * MIB))
        with self.files(url) as root:
            write_small_files(root / "a", 10)
            (root / "file").rename(root / "a/d00/large")
            (root / "z").write_bytes(random.randbytes(4 * MIB))

            def change():
                overwrite(root / "a/d00/f0001", 0, b"changed")
                overwrite(root / "a/d00/large", MIB, b"changed")
                overwrite(root / "z", 0, b"changed")
                (root / "a/d00/f0002").unlink()
                (root / "a/d00/f0003").chmod(0o600)
            self.cut_and_repeat(url, change)

    def test_blocks_that_changed_or_became_zeros(self):
        url = self.block_volume(24)

        def change():
            overwrite(self.disk(url), 5, b"changed")
            overwrite(self.disk(url), 2 * MIB, bytes(MIB + 100))
        self.cut_and_repeat(url, change)

    def test_a_new_snapshot_uses_what_was_kept(self):
        url = self.file_volume(random.randbytes(24 * MIB))
        self.cut_and_repeat(url, lambda: self.snapshot(url, "new"))

    def test_a_second_cut_loses_nothing(self):
        for url, change in ((self.file_volume(random.randbytes(24 * MIB)), lambda url: self.change_file(url)),
                            (self.block_volume(24), lambda url: overwrite(self.disk(url), 0, random.randbytes(2 * MIB)))):
            self.cut_and_repeat(url, lambda url=url, change=change: (change(url), self.cut(url, 1.5 * MIB)))

    def change_file(self, url):
        with self.files(url) as root:
            overwrite(root / "file", 0, random.randbytes(2 * MIB))

    def test_a_refresh_leaves_the_target_alone_and_continues(self):
        url = self.file_volume(random.randbytes(40 * MIB))
        self.pull(url)
        before = self.data_of(self.far, url)
        with self.files(url) as root:
            overwrite(root / "file", 0, random.randbytes(16 * MIB))
        self.cut(url, 16 * MIB * 0.9, refresh=True)
        self.assertEqual(self.data_of(self.far, url), before)
        self.assertLess(self.pull(url, refresh=True).bytes, 16 * MIB * 0.2)
        self.assert_arrived(url)


class DirToDir(Resumes, Sources):
    drivers = ("dir", "dir")


class BtrfsToBtrfs(Resumes, Sources):
    drivers = ("btrfs", "btrfs")

    def test_the_operation_says_that_rsync_continues_the_streams(self):
        whole, again = self.cut_and_repeat(self.file_volume(random.randbytes(16 * MIB)))
        self.assertEqual((whole.shown["migration_transport"], whole.shown.get("migration_fallback")), ("btrfs", None))
        for shown in (again.shown, again.shown_at_source):
            self.assertEqual((shown["migration_transport"], shown["migration_fallback"]), ("rsync", "Streams cannot resume a cut transfer"))


class DirToBlockDevices(Resumes, Sources):
    """The code that lvm, zfs and ceph share, on the driver of tests/loops."""
    drivers = ("dir", "loops")

    @classmethod
    def make_daemon(cls, driver):
        daemon = Daemon(driver, "{volume.size: 256MiB}" if driver == "loops" else None)
        daemon.program = BIN / "trouped_with_loops"
        return daemon


class Guards(Sources):
    drivers = ("dir", "dir")
    SIZE = 6 * MIB

    def kept(self, pool="default"):
        return sorted(each.name for each in (self.far.dir / "storage-pools" / pool).glob("*/*partial.*"))

    def setUp(self):
        super().setUp()
        self.addCleanup(self.expire_all)

    def expire_all(self):
        self.must(self.far, "PATCH", "/1.0", {"config": {"migration.resume_expiry": "0d"}})
        eventually(lambda: not self.kept(), "the end of the kept data")
        self.must(self.far, "PATCH", "/1.0", {"config": {"migration.resume_expiry": ""}})

    def cut_volume(self, **options):
        url, before = self.block_volume(6), len(self.kept())
        self.cut(url, 5 * MIB, **options)
        self.assertEqual(len(self.kept()), before + 1)
        return url

    def project(self, name, **config):
        self.addCleanup(self.far.outcome, "DELETE", f"/1.0/projects/{name}")
        self.must(self.far, "POST", "/1.0/projects", {"name": name, "config": {"features.storage.volumes": "true", **config}})
        return name

    def assert_sent_whole(self, result):
        self.assertNotIn("migration_resumed", result.shown)
        self.assertGreater(result.sent, self.SIZE)

    def test_another_source_with_the_same_name_and_data_gets_nothing(self):
        content = random.randbytes(self.SIZE)
        url = self.file_volume(content)
        self.cut(url, 5 * MIB)
        self.must(self.near, "POST", url, {"name": "renamed"})
        self.addCleanup(self.near.outcome, "DELETE", f"{VOLUMES}/renamed")
        self.assert_sent_whole(self.pull(self.file_volume(content, url.rsplit("/", 1)[1])))
        self.assertLess(self.pull(f"{VOLUMES}/renamed").bytes, self.SIZE / 3)
        self.assert_arrived(f"{VOLUMES}/renamed")
        self.assertEqual(self.kept(), [])

    def test_another_project_gets_nothing_even_with_the_same_name(self):
        url = self.cut_volume(project=self.project("first"))
        self.assert_sent_whole(self.pull(url))
        self.must(self.far, "POST", "/1.0/projects/first", {"name": "second"})
        self.addCleanup(self.far.outcome, "DELETE", "/1.0/projects/second")
        self.assert_sent_whole(self.pull(url, project=self.project("first")))
        self.assertLess(self.pull(url, project="second").bytes, self.SIZE / 3)
        self.assert_arrived(url, project="second")

    def test_another_client_gets_nothing(self):
        url, other = self.cut_volume(), Identity(self.folder, "other")
        self.must(self.far, "POST", "/1.0/certificates", {"type": "client", "certificate": other.base64, "name": "other"})

        def request(method, path, body):
            connection = http.client.HTTPSConnection("127.0.0.1", self.far.port, context=context_of(other))
            self.addCleanup(connection.close)
            connection.request(method, path, json.dumps(body))
            reply = connection.getresponse()
            return reply.status, json.load(reply)
        self.assert_sent_whole(self.pull(url, request=request))
        self.assert_arrived(url)
        self.assertEqual(len(self.kept()), 1)

    def test_the_data_of_a_refreshed_volume_reaches_no_other(self):
        url = self.block_volume(6)
        self.pull(url)
        overwrite(self.disk(url), 0, random.randbytes(self.SIZE))
        self.cut(url, 5 * MIB, refresh=True)
        self.must(self.far, "DELETE", url)
        self.assert_sent_whole(self.pull(url))
        self.assertEqual(len(self.kept()), 1)

    def test_a_transfer_beside_a_resumed_one_starts_from_the_beginning(self):
        url = self.cut_volume()
        held = self.start_pull(url, MIB / 2, holds=True)
        self.assert_sent_whole(self.pull(url, name="beside"))
        self.assert_arrived(url, f"{VOLUMES}/beside")
        held.link.cut()
        self.finish_pull(held)
        self.assertLess(self.pull(url).bytes, self.SIZE / 3)
        self.assert_arrived(url)

    def test_a_tree_that_would_be_an_overlay_on_an_image_is_not_kept(self):
        tree = self.folder / "tree"
        (tree / "upper").mkdir(parents=True)
        (tree / "lower").symlink_to("0" * 64)
        (tree / "zzz").write_bytes(random.randbytes(self.SIZE))
        features = Header.text(8, b"".join(Header.int(field, 1) for field in (1, 2, 4, 1002)))
        offer = Header.make(rsync=False) + features + Header.int(1001, 1) + Header.text(1010, "11111111-2222-3333-4444-555555555555")
        for kept in (0, 1):
            source = ForeignSource(Identity(self.folder, f"source{kept}"), offer=offer, tree=tree)
            self.addCleanup(source.close)
            port = source.listener.getsockname()[1]
            link = MeteredLink(port, 5 * MIB)
            self.addCleanup(link.close)
            status, error = self.far.outcome("POST", INSTANCES, {"name": self.name("overlay"), "source": {
                "type": "migration", "mode": "pull", "operation": source.url.replace(f":{port}/", f":{link.port}/"),
                "certificate": source.identity.crt.read_text(), "secrets": {"control": "c", "fs": "f"}}})
            self.assertEqual((status, len(self.kept())), (400, kept), error)
            (tree / "rootfs").mkdir(exist_ok=True)

    def test_kept_data_is_no_instance_or_volume(self):
        url = self.container()
        with self.files(url) as root:
            (root / "root/file").write_bytes(random.randbytes(self.SIZE))
        self.snapshot(url, "one")
        self.cut(url, 5 * MIB)
        self.cut(self.file_volume(random.randbytes(self.SIZE)), 5 * MIB)
        self.assertEqual(len(self.kept()), 2)
        self.assertEqual((self.far.get(INSTANCES), self.far.get("/1.0/storage-pools/default/volumes")), ([], []))
        found = self.far.troupe("recover", "--dry-run", check=False)
        self.assertEqual(found.returncode, 0, found.stderr)
        for word in ("partial", "snapshots"):
            self.assertNotIn(word, found.stdout + found.stderr)

    def test_it_survives_a_restart_of_either_server_and_expires(self):
        urls = [self.block_volume(6), self.block_volume(6)]
        for url, daemon, how in zip(urls, self.daemons, (signal.SIGKILL, signal.SIGTERM)):
            pull = self.start_pull(url, 5.5 * MIB, holds=True)
            eventually(lambda: any(each.stat().st_blocks * 512 > 5 * MIB for each in self.far.dir.glob("storage-pools/default/.incomplete/*/root.img")), "the data")
            daemon.stop(how)
            daemon.start()
            pull.link.cut()
            self.assertNotEqual(self.far.get(f"{pull.target}/wait")["err"], "")
        self.assertLess(self.pull(urls[1]).bytes, self.SIZE / 3)
        self.assert_arrived(urls[1])
        self.far.stop()
        self.far.start()
        self.assertEqual(len(self.kept()), 1)
        self.configure(self.far, "migration.resume_expiry", "1S")
        eventually(lambda: not self.kept(), "the expiry")
        self.assert_arrived(urls[1])
        self.assert_sent_whole(self.pull(urls[0]))

    def test_nothing_is_kept_after_a_cancellation_or_without_an_expiry(self):
        url = self.cut_volume()
        pull = self.start_pull(url, MIB / 2, holds=True)
        self.must(self.far, "DELETE", pull.target)
        self.assertEqual((self.far.get(f"{pull.target}/wait")["status"], self.kept()), ("Cancelled", []))
        pull.link.cut()
        self.configure(self.far, "migration.resume_expiry", "0d")
        self.assertNotIn("resume", self.cut(url, 5 * MIB).error)
        self.assertEqual(self.kept(), [])

    def test_a_project_keeps_eight_transfers_and_takes_them_along(self):
        own, project = self.cut_volume(), self.project("many")
        for _ in range(9):
            self.cut(self.block_volume(6), 5 * MIB, project=project)
        eventually(lambda: len(self.kept()) == 1 + 8, "the end of the oldest")
        self.must(self.far, "DELETE", f"/1.0/projects/{project}")
        eventually(lambda: len(self.kept()) == 1, "the end of the project's")
        self.assertLess(self.pull(own).bytes, self.SIZE / 3)
        self.assert_arrived(own)

    def test_it_cannot_be_used_to_pass_a_quota(self):
        project = self.project("limited", **{"limits.disk": "8MiB"})
        self.cut_volume(project=project)
        newer = self.block_volume(6)
        self.cut(newer, 5 * MIB, project=project)
        eventually(lambda: len(self.kept()) == 1, "the end of the older one")
        self.addCleanup(self.far.outcome, "DELETE", f"{VOLUMES}/real?project={project}")
        self.must(self.far, "POST", f"{VOLUMES}?project={project}", {"name": "real", "content_type": "block", "config": {"size": "6MiB"}})
        eventually(lambda: not self.kept(), "its giving way to a volume")


class SmallPool(Sources):
    drivers = ("dir", "btrfs")

    def kept(self):
        return list(self.far.dir.glob("storage-pools/default/*/*partial.*"))

    def test_it_gives_way_to_a_full_pool_before_the_trash(self):
        url = self.file_volume(random.randbytes(6 * MIB))
        self.pull(url)
        self.must(self.far, "PATCH", "/1.0/projects/default", {"config": {**self.far.get("/1.0/projects/default")["config"], "trash.mode": "all"}})
        self.must(self.far, "DELETE", url)
        self.pull(url)
        self.cut(self.block_volume(6), 5 * MIB)
        self.assertEqual(len(self.kept()), 1)
        with self.files(url, self.far) as root:
            space = os.statvfs(root)
            run("fallocate", "-l", str(int((space.f_bavail - space.f_blocks * 0.17) * space.f_frsize)), root / "filler")
            eventually(lambda: not self.kept(), "its giving way")
            (root / "filler").unlink()
        self.assertEqual(len(self.far.get("/1.0/trash")), 1)
        self.assert_arrived(url)

    def test_it_does_not_keep_a_pool_from_being_deleted(self):
        for daemon in self.daemons:
            self.addCleanup(daemon.outcome, "DELETE", "/1.0/storage-pools/other")
            self.must(daemon, "POST", "/1.0/storage-pools", {"name": "other", "driver": "dir"})
        url = self.create("/1.0/storage-pools/other/volumes/custom", "v")
        (self.near.dir / "storage-pools/other/custom/default_v/file").write_bytes(random.randbytes(6 * MIB))
        self.assertIn("resume", self.cut(url, 5 * MIB).error)
        self.must(self.far, "DELETE", "/1.0/storage-pools/other")
        self.assertFalse((self.far.dir / "storage-pools/other").exists())


if __name__ == "__main__":
    unittest.main(verbosity=2)
