"""What a storage driver must be able to do, through the API alone. Each case backs a row of the table in docs/reference/storage-drivers.md.

A test class mixes these into a DaemonTest, whose pool "default" is the one under test."""

import io
import itertools
import random
import signal
import tarfile

from jobs_e2e import BackupJob
from troupe_e2e import eventually

INSTANCES, POOL = "/1.0/instances", "/1.0/storage-pools/default"
VOLUMES = POOL + "/volumes/custom"
MIB = 1 << 20
_numbers = itertools.count()


def members_of(archive):
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        return {each.name: tar.extractfile(each).read() for each in tar if each.isfile()}


def with_members(archive, replaced):
    out = io.BytesIO()
    with tarfile.open(fileobj=io.BytesIO(archive)) as old, tarfile.open(fileobj=out, mode="w") as new:
        for each in old:
            content = replaced.get(each.name, old.extractfile(each).read() if each.isfile() else None)
            entry = tarfile.TarInfo(each.name)
            entry.type, entry.mode, entry.size = tarfile.REGTYPE if each.isfile() else each.type, each.mode, len(content or b"")
            entry.linkname = each.linkname
            new.addfile(entry, content and io.BytesIO(content))
    return out.getvalue()


def disk_content(seed, mib=8):
    """Data at both ends and in the middle, with zeros between."""
    data = random.Random(seed).randbytes(70_000)
    disk = bytearray(mib * MIB)
    for at in (0, 3 * MIB + 123, len(disk) - len(data)):
        disk[at:at + len(data)] = data
    return bytes(disk)


def counting_disk(boots):
    """Its boot sector adds one to its own byte 256, writes itself back, and prints "~" and that digit on the serial port."""
    code = bytes.fromhex("31c0 8ed8 8ec0"  # xor ax,ax; mov ds,ax; mov es,ax
                         "fe06007d"  # inc byte [0x7d00]
                         "b80103 bb007c b90100 30f6 cd13"  # BIOS call: write one sector from 0x7c00 to the start of the boot disk
                         "baf803 b07e ee a0007d 0430 ee"  # out 0x3f8,'~'; out 0x3f8,'0'+[0x7d00]
                         "f4 ebfd")  # hlt, for ever
    return (code.ljust(256, b"\0") + bytes([boots]).ljust(254, b"\0") + b"\x55\xaa").ljust(8 * MIB, b"\0")


class Api:
    """Short calls of `self.daemon`."""

    def must(self, method, path, body=None, headers=None):
        status, error = self.daemon.outcome(method, path, body, headers)
        self.assertIn(status, (200, 201), f"{method} {path}: {error}")

    def refusal(self, method, path, body=None, headers=None):
        status, error = self.daemon.outcome(method, path, body, headers)
        self.assertGreaterEqual(status, 400, f"{method} {path} succeeded")
        return error

    def fresh(self, word):
        name = self.daemon.name(f"{word}{next(_numbers)}")
        self.addCleanup(self.daemon.delete, name, check=False)
        return name

    def create(self, source=None, root=None, start=False, **more):
        name = self.fresh("c")
        devices = {"root": {"type": "disk", "path": "/", "pool": "default", **(root or {})}}
        self.must("POST", INSTANCES, {"name": name, "source": source or {"type": "image", "alias": "busybox"}, "profiles": [], "devices": devices, **more})
        if start:
            self.daemon.turn("start", name)
        return name

    def copy(self, source, **root):
        return self.create({"type": "copy", "source": source}, root)

    def write(self, name, text, path="/root/file"):
        self.must("POST", f"{INSTANCES}/{name}/files?path={path}", text if isinstance(text, bytes) else text.encode(), {"X-LXD-type": "file"})

    def read(self, name, path="/root/file"):
        status, content = self.daemon.request("GET", f"{INSTANCES}/{name}/files?path={path}")
        self.assertEqual(status, 200, content)
        return content.decode()

    def snapshot(self, name, called):
        self.must("POST", f"{INSTANCES}/{name}/snapshots", {"name": called})

    def restore(self, name, called):
        self.must("PUT", f"{INSTANCES}/{name}", {"restore": called})

    def history(self, *texts, **more):
        """A container with a snapshot named after each text but the last, which it holds now."""
        name = self.create(**more)
        for text in texts:
            self.write(name, text)
            if text != texts[-1]:
                self.snapshot(name, text)
        return name

    def assert_history(self, name, *texts):
        self.assertEqual(self.read(name), texts[-1])
        self.assertEqual([url.rsplit("/", 1)[1] for url in self.daemon.get(f"{INSTANCES}/{name}/snapshots")], list(texts[:-1]))
        for text in texts[:-1]:
            self.restore(name, text)
            self.assertEqual(self.read(name), text)

    def set_root(self, name, **options):
        root = self.daemon.get(f"{INSTANCES}/{name}")["devices"]["root"]
        return self.daemon.outcome("PATCH", f"{INSTANCES}/{name}", {"devices": {"root": {**root, **options}}})

    def volume(self, content_type="filesystem", **config):
        name = f"v{next(_numbers)}"
        self.addCleanup(self.daemon.outcome, "DELETE", f"{VOLUMES}/{name}")
        if content_type:
            self.must("POST", VOLUMES, {"name": name, "content_type": content_type, "config": config})
        return name

    def attach(self, name, volume, path="/data"):
        self.must("PATCH", f"{INSTANCES}/{name}", {"devices": {path.strip("/"): {"type": "disk", "pool": "default", "source": volume, "path": path}}})

    def export(self, url, **options):
        self.must("POST", f"{url}/backups", {"name": "b", "compression_algorithm": "none", **options})
        status, archive = self.daemon.request("GET", f"{url}/backups/b/export")
        self.assertEqual(status, 200)
        self.must("DELETE", f"{url}/backups/b")
        return archive

    def import_instance(self, archive):
        name = self.fresh("i")
        self.must("POST", INSTANCES, archive, {"Content-Type": "application/octet-stream", "X-LXD-name": name})
        return name

    def import_volume(self, archive):
        name = self.volume(None)
        self.must("POST", VOLUMES, archive, {"Content-Type": "application/octet-stream", "X-LXD-name": name})
        return name

    def vm_with(self, disk, **snapshots):
        """A VM whose disk has that content, and whose snapshots have theirs."""
        empty = self.create({"type": "none"}, {"size": str(len(disk))}, type="virtual-machine")
        for called in snapshots:
            self.snapshot(empty, called)
        disks = {f"backup/virtual-machine-snapshots/{called}.img": content for called, content in snapshots.items()}
        archive = with_members(self.export(f"{INSTANCES}/{empty}"), {"backup/virtual-machine.img": disk, **disks})
        self.daemon.delete(empty)
        return self.import_instance(archive)

    def boot_counting_disk(self, name, boots):
        self.must("PATCH", f"{INSTANCES}/{name}", {"config": {"boot.mode": "bios", "limits.memory": "128MiB"}})
        self.daemon.turn("start", name)
        eventually(lambda: b"~%d" % boots in self.daemon.request("GET", f"{INSTANCES}/{name}/console")[1], f"boot {boots}")

    def assert_disks(self, url, disk, **snapshots):
        tree = "backup/volume" if "/volumes/" in url else "backup/virtual-machine"
        found = members_of(self.export(url))
        self.assertTrue(found[tree + ".img"] == disk, "the disk differs")
        for called, content in snapshots.items():
            self.assertTrue(found[f"{tree}-snapshots/{called}.img"] == content, f"the disk of {called} differs")

    def fits(self, name, mib, path="/root/filler"):
        """Whether the running container can write so much more."""
        done = self.daemon.exec(name, "dd", "if=/dev/urandom", f"of={path}", "bs=1M", f"count={mib}", "conv=fsync", check=False)
        self.daemon.exec(name, "rm", "-f", path)
        self.assertTrue(done.returncode == 0 or "No space" in done.stderr or "quota" in done.stderr, done.stderr)
        return done.returncode == 0

    def warnings(self, pool="default"):
        return {each["type"]: each["last_message"] for each in self.daemon.get("/1.0/warnings?recursion=1")
                if each["entity_url"] == f"/1.0/storage-pools/{pool}" and each["status"] != "resolved"}


class DriverCases(Api):
    volume_size = ""  # the pool's own volume.size

    def test_a_backup_job_stores_and_restores_each_kind_of_volume(self):
        container, files, disk = self.create(), self.volume(), disk_content(7)
        self.attach(container, files)
        self.daemon.turn("start", container)
        self.daemon.exec(container, "sh", "-c", "echo kept | tee /root/file >/data/file; chown 5:6 /root/file /data/file")
        vm = self.vm_with(disk)
        job = BackupJob(self.daemon, container, {"instances": f"{container},{vm}"})
        self.addCleanup(job.delete)
        job.run()
        restored = {files: self.volume(None), container: self.fresh("c"), vm: self.fresh("v")}
        for backup in job.backups():
            self.must("POST", f"{job.url}/backups/{backup['id']}/restore", {"name": restored[backup["name"]]})
        self.attach(restored[container], restored[files])
        self.daemon.turn("start", restored[container])
        shown = self.daemon.exec(restored[container], "sh", "-c", "cat /root/file /data/file; stat -c %u:%g /root/file /data/file").stdout
        self.assertEqual(shown.split(), ["kept", "kept", "5:6", "5:6"])
        self.assert_disks(f"{INSTANCES}/{restored[vm]}", disk)
        self.daemon.delete(container)

    def restore_from_trash(self, name, **body):
        entry = eventually(lambda: next((one for one in self.daemon.get("/1.0/trash?recursion=1") if one["name"] == name and one["size"] >= 0), None), "its size")
        self.must("POST", f"/1.0/trash/{entry['id']}/restore", body)

    def test_what_was_pruned_comes_back_from_the_trash(self):
        container, files, disks = self.history("one", "two", "now"), self.volume(), {"disk": disk_content(1), "old": disk_content(2)}
        vm = self.vm_with(**disks)
        self.attach(container, files)
        self.daemon.turn("start", container)
        self.daemon.exec(container, "sh", "-c", "head -c 300000 /dev/urandom | tee /root/random >/data/random")
        self.must("POST", f"{VOLUMES}/{files}/snapshots", {"name": "first"})
        hashes = self.daemon.exec(container, "sha256sum", "/root/random", "/data/random").stdout
        document = {"name": container, "instances": [{"name": container}, {"name": vm}], "storage_volumes": [{"name": files, "pool": "default"}]}
        self.must("POST", "/1.0/apply", {"document": document})
        self.must("POST", "/1.0/apply", {"document": {"name": container}, "prune": True})
        self.must("POST", VOLUMES, {"name": files})  # a successor of the name comes and goes
        self.must("DELETE", f"{VOLUMES}/{files}")
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start()
        for name in (files, container, vm):
            self.restore_from_trash(name)
        self.must("PUT", f"{VOLUMES}/{files}", {"restore": "first"})
        self.daemon.turn("start", container)
        self.assertEqual(self.daemon.exec(container, "sha256sum", "/root/random", "/data/random").stdout, hashes)
        self.daemon.turn("stop", container, force=True)
        self.assert_history(container, "one", "two", "now")
        self.assert_disks(f"{INSTANCES}/{vm}", **disks)
        self.daemon.delete(container)

    def test_the_trash_keeps_what_a_restore_overwrites(self):
        name = self.history("one", "two", "now")
        self.must("PUT", f"{INSTANCES}/{name}?trash=true", {"restore": "one"})
        self.assertEqual(self.read(name), "one")
        self.restore_from_trash(name)
        self.daemon.troupe("trash", "empty", "--yes")
        self.assert_history(name, "one", "two", "now")

    def test_a_container_runs_and_outlives_the_daemon(self):
        name = self.create(start=True)
        self.assertEqual(self.daemon.exec(name, "sh", "-c", "echo one >/root/file; stat -c %u:%g /bin/sh /root/file").stdout.split(), ["0:0", "0:0"])
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start()
        self.assertEqual(self.daemon.exec(name, "sh", "-c", "cat /root/file; echo two >/root/file").stdout, "one\n")
        self.daemon.turn("stop", name, force=True)
        renamed = self.fresh("renamed")
        self.must("POST", f"{INSTANCES}/{name}", {"name": renamed})
        self.assertEqual(self.read(renamed), "two\n")

    def test_any_snapshot_is_restored_and_none_is_lost(self):
        name = self.history("one", "two", "now")
        self.restore(name, "one")
        self.assertEqual(self.read(name), "one")
        self.write(name, "three")
        self.snapshot(name, "three")
        self.write(name, "now")
        self.assert_history(name, "one", "two", "three", "now")
        self.must("DELETE", f"{INSTANCES}/{name}/snapshots/three")
        self.assertEqual(self.read(name), "three")

    def test_a_snapshot_of_a_running_container_has_what_it_wrote(self):
        name = self.create(start=True)
        self.daemon.exec(name, "sh", "-c", "echo then >/root/file")
        self.snapshot(name, "one")
        self.daemon.exec(name, "sh", "-c", "echo now >/root/file")
        self.restore(name, "one")
        self.assertEqual(self.daemon.exec(name, "cat", "/root/file").stdout, "then\n")

    def test_a_copy_and_its_snapshots_outlive_the_original(self):
        name = self.history("one", "two", "now")
        copy, old = self.copy(name), self.copy(f"{name}/one")
        self.write(name, "later")
        self.daemon.delete(name)
        self.assertEqual(self.read(old), "one")
        self.assert_history(copy, "one", "two", "now")

    def test_containers_and_disks_go_to_another_pool_and_back(self):
        self.must("POST", "/1.0/storage-pools", {"name": "other", "driver": "dir"})
        self.addCleanup(self.must, "DELETE", "/1.0/storage-pools/other")
        self.assert_history(self.copy(self.copy(self.history("one", "now"), pool="other")), "one", "now")
        then, now = disk_content(1), disk_content(2)
        away = self.create({"type": "copy", "source": self.vm_with(now, one=then)}, {"pool": "other"}, type="virtual-machine")
        back = self.create({"type": "copy", "source": away}, type="virtual-machine")
        self.assert_disks(f"{INSTANCES}/{back}", now, one=then)

    def test_a_backup_is_exported_and_imported(self):
        self.assert_history(self.import_instance(self.export(f"{INSTANCES}/{self.history('one', 'now')}")), "one", "now")

    def test_an_image_is_published(self):
        name = self.history("published")
        self.must("POST", "/1.0/images", {"source": {"type": "instance", "name": name}, "aliases": [{"name": name}], "compression_algorithm": "none"})
        launched = self.create({"type": "image", "alias": name})
        self.must("DELETE", "/1.0/images/" + self.daemon.get(f"/1.0/images/aliases/{name}")["target"])
        self.assertEqual(self.read(launched), "published")

    def test_a_vm_is_published_and_created_from_its_image(self):
        name = self.vm_with(disk_content(1))
        self.must("POST", "/1.0/images", {"source": {"type": "instance", "name": name}, "aliases": [{"name": name}], "compression_algorithm": "none"})
        self.addCleanup(self.must, "DELETE", "/1.0/images/" + self.daemon.get(f"/1.0/images/aliases/{name}")["target"])
        created = self.create({"type": "image", "alias": name}, {"size": "16MiB"}, type="virtual-machine")
        self.assert_disks(f"{INSTANCES}/{created}", disk_content(1) + bytes(8 * MIB))

    def test_the_disk_of_a_vm_is_copied_restored_and_grown(self):
        then, now = disk_content(1), disk_content(2)
        name = self.vm_with(now, one=then)
        self.snapshot(name, "two")
        copy = self.create({"type": "copy", "source": name}, type="virtual-machine")
        self.restore(name, "one")
        self.assert_disks(f"{INSTANCES}/{name}", then, one=then, two=now)
        self.assertEqual(self.set_root(copy, size="16MiB"), (200, ""))
        self.assertIn("shrink", self.set_root(copy, size="8MiB")[1])
        self.assert_disks(f"{INSTANCES}/{copy}", now + bytes(8 * MIB), one=then)

    def test_a_vm_boots_from_its_disk_and_a_snapshot_has_what_it_wrote(self):
        name = self.vm_with(counting_disk(0))
        for boots in (1, 2):
            self.boot_counting_disk(name, boots)
            self.snapshot(name, f"s{boots}")
            self.daemon.turn("stop", name, force=True)
        self.assert_disks(f"{INSTANCES}/{name}", counting_disk(2), s1=counting_disk(1), s2=counting_disk(2))

    def test_a_new_disk_shows_no_deleted_data(self):
        filled = self.volume("block", size="8MiB")
        archive = with_members(self.export(f"{VOLUMES}/{filled}"), {"backup/volume.img": b"x" * 8 * MIB})
        self.must("DELETE", f"{VOLUMES}/{filled}")
        filled = self.import_volume(archive)
        self.assert_disks(f"{VOLUMES}/{filled}", b"x" * 8 * MIB)
        self.must("DELETE", f"{VOLUMES}/{filled}")
        self.await_tidy()
        self.assert_disks(f"{VOLUMES}/{self.volume('block', size='16MiB')}", bytes(16 * MIB))

    def test_a_custom_volume_is_shared_restored_copied_and_exported(self):
        volume = self.volume()
        first, second = self.create(start=True), self.create()
        for name in (first, second):
            self.attach(name, volume)
        self.daemon.turn("start", second)
        self.daemon.exec(first, "sh", "-c", "echo then >/data/file")
        self.must("POST", f"{VOLUMES}/{volume}/snapshots", {"name": "one"})
        self.assertEqual(self.daemon.exec(second, "sh", "-c", "cat /data/file; echo now >/data/file").stdout, "then\n")
        copy = self.volume(None)
        self.must("POST", VOLUMES, {"name": copy, "source": {"type": "copy", "pool": "default", "name": volume}})
        imported = self.import_volume(self.export(f"{VOLUMES}/{copy}"))
        self.must("PUT", f"{VOLUMES}/{imported}", {"restore": "one"})
        self.daemon.delete(second)
        self.addCleanup(self.daemon.delete, first)
        for each, path in ((copy, "/copy"), (imported, "/imported")):
            self.attach(first, each, path)
        shown = self.daemon.exec(first, "sh", "-c", "cat /copy/file /imported/file; stat -c %u /copy/file /imported/file").stdout
        self.assertEqual(shown.split(), ["now", "then", "0", "0"])

    def test_an_iso_is_uploaded(self):
        name, content = self.volume(None), disk_content(3)
        self.must("POST", VOLUMES, content, {"Content-Type": "application/octet-stream", "X-LXD-name": name, "X-LXD-type": "iso"})
        self.assert_disks(f"{VOLUMES}/{name}", content)

    def test_the_pool_gives_defaults(self):
        self.must("PATCH", POOL, {"config": {"volume.size": "48MiB", "volume.snapshots.expiry": "3d"}})
        self.addCleanup(self.must, "PATCH", POOL, {"config": {"volume.size": self.volume_size, "volume.snapshots.expiry": ""}})
        config = self.daemon.get(f"{VOLUMES}/{self.volume('block')}")["config"]
        self.assertEqual((config["size"], config["snapshots.expiry"]), ("48MiB", "3d"))
        self.assertEqual(self.daemon.get(f"{VOLUMES}/{self.volume('block', size='8MiB')}")["config"]["size"], "8MiB")
        self.assertIn("snapshots.expiry", self.refusal("PATCH", POOL, {"config": {"volume.snapshots.expiry": "soon"}}))
        root = {"type": "disk", "path": "/", "pool": "default", "initial.zfs.colour": "red"}
        self.assertIn("zfs.colour", self.refusal("POST", INSTANCES, {"name": self.fresh("c"), "source": {"type": "none"}, "devices": {"root": root}}))

    def test_a_lost_database_is_recovered(self):
        name, volume = self.history("one", "now"), self.volume("block", size="8MiB")
        self.await_labels(self.daemon.get(f"{INSTANCES}/{name}/snapshots/one"))
        self.daemon.stop()
        database = self.daemon.dir / "database"
        database.rename(database.with_name("kept"))
        try:
            self.daemon.start().troupe("recover", "--auto")
            self.assertEqual(self.daemon.get(f"{VOLUMES}/{volume}")["content_type"], "block")
            self.assertEqual(self.read(name), "now")
            self.assertEqual(self.daemon.get(f"{INSTANCES}/{name}/snapshots"), [f"{INSTANCES}/{name}/snapshots/one"])
        finally:
            self.daemon.stop()
            database.rename(database.with_name(f"recovered{next(_numbers)}"))
            database.with_name("kept").rename(database)
            self.daemon.start()
        self.assert_history(name, "one", "now")

    def await_labels(self, snapshot):
        files = lambda: self.daemon.dir.glob("storage-pools/default/.*/**/snapshots/*")
        eventually(lambda: any(snapshot["created_at"][:19] in each.read_text() for each in files() if each.is_file()), "its labels")

    def await_tidy(self):
        """Until the pool has removed what was deleted."""
        pool = self.daemon.dir / "storage-pools/default"
        eventually(lambda: not [*pool.glob(".trash/*"), *pool.glob(".catalog/trash/[!.]*")], "an empty trash")


class QuotaCases(Api):
    def test_a_root_disk_has_its_size_and_grows_while_it_runs(self):
        name = self.create(root={"size": "32MiB"}, start=True)
        self.assertFalse(self.fits(name, 48))
        self.assertEqual(self.set_root(name, size="128MiB"), (200, ""))
        self.assertTrue(self.fits(name, 48))
        self.assertGreater(self.daemon.get(f"{INSTANCES}/{name}/state")["disk"]["root"]["usage"], 0)

    def test_a_root_disk_shrinks(self):
        name = self.history("kept", root={"size": "128MiB"})
        self.assertEqual(self.set_root(name, size="32MiB"), (200, ""))
        self.daemon.turn("start", name)
        self.assertEqual(self.read(name), "kept")
        self.assertFalse(self.fits(name, 48))

    def test_a_custom_volume_has_its_size_and_grows_while_it_is_used(self):
        volume, name = self.volume(size="16MiB"), self.create(start=True)
        self.attach(name, volume)
        self.assertFalse(self.fits(name, 32, "/data/filler"))
        self.must("PATCH", f"{VOLUMES}/{volume}", {"config": {"size": "96MiB"}})
        self.assertTrue(self.fits(name, 32, "/data/filler"))


class StreamCases(Api):
    def test_optimized_backups(self):
        optimized = {"optimized_storage": True}
        archive = self.export(f"{INSTANCES}/{self.copy(self.history('one', 'two', 'now'))}", **optimized)
        self.assertIn("backup/snapshots/two.bin", members_of(archive))
        self.assert_history(self.import_instance(archive), "one", "two", "now")
        vm = self.vm_with(disk_content(1))
        self.snapshot(vm, "one")
        imported = self.import_instance(self.export(f"{INSTANCES}/{vm}", **optimized))
        self.assert_disks(f"{INSTANCES}/{imported}", disk_content(1), one=disk_content(1))

    def test_optimized_backups_of_custom_volumes(self):
        volume, name = self.volume(), self.create(start=True)
        self.attach(name, volume)
        self.daemon.exec(name, "sh", "-c", "echo then >/data/file")
        self.must("POST", f"{VOLUMES}/{volume}/snapshots", {"name": "one"})
        self.daemon.exec(name, "sh", "-c", "echo now >/data/file")
        archive = self.export(f"{VOLUMES}/{volume}", optimized_storage=True)
        now, then = self.import_volume(archive), self.import_volume(archive)
        self.addCleanup(self.daemon.delete, name)
        self.must("PUT", f"{VOLUMES}/{then}", {"restore": "one"})
        self.attach(name, now, "/now")
        self.attach(name, then, "/then")
        self.assertEqual(self.daemon.exec(name, "sh", "-c", "cat /now/file /then/file; stat -c %u /now/file /then/file").stdout.split(), ["now", "then", "0", "0"])
        disk = self.import_volume(with_members(self.export(f"{VOLUMES}/{self.volume('block', size='8MiB')}"), {"backup/volume.img": disk_content(1)}))
        self.assert_disks(f"{VOLUMES}/{self.import_volume(self.export(f'{VOLUMES}/{disk}', optimized_storage=True))}", disk_content(1))
