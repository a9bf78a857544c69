"""Guards of docs/internals/data-safety.md: each case provokes a refusal, and reads the data back."""

import concurrent.futures
import datetime
import os
import pathlib
import signal
import time
import unittest

from driver_cases import Api
from identities import free_port
from troupe_e2e import BIN, DaemonTest, eventually, run

POOLS = "/1.0/storage-pools"
VOLUMES = f"{POOLS}/default/volumes/custom"
SOURCES = pathlib.Path(__file__).resolve().parents[2]


def precious(file):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text("precious")
    return file


class Guards(Api, DaemonTest):
    driver = "dir"

    def assert_kept(self, file):
        self.assertEqual(file.read_text(), "precious")

    def new_volume(self, name):
        """Returns a file in it."""
        self.must("POST", VOLUMES, {"name": name})
        return precious(self.daemon.dir / f"storage-pools/default/custom/default_{name}/file")

    def new_disk(self, name):
        run("truncate", "-s", "256M", self.daemon.home / name)
        device = run("losetup", "--find", "--show", self.daemon.home / name).stdout.strip()
        self.addCleanup(run, "losetup", "--detach", device)
        return device


class Storage(Guards):
    process_env = {"TROUPE_FAULTS": ""}

    def test_a_new_pool_keeps_an_existing_loop_file(self):
        file = precious(self.daemon.dir / "disks/lost.img")
        for driver in ("btrfs", "dir"):
            self.assertIn("troupe recover", self.refusal("POST", POOLS, {"name": "lost", "driver": driver, "config": {"size": "256MiB"}}))
            self.assert_kept(file)

    def test_a_new_pool_keeps_a_disk_that_has_data_or_is_mounted(self):
        device, mounted = self.new_disk("used"), self.daemon.home / "mounted"
        run("mkfs.ext4", "-q", "-d", precious(self.daemon.home / "content/file").parent, device)
        self.refusal("POST", POOLS, {"name": "disk", "driver": "btrfs", "config": {"source": device}})
        run("mount", "--mkdir", device, mounted)
        self.addCleanup(run, "umount", mounted)
        self.refusal("POST", POOLS, {"name": "disk", "driver": "btrfs", "config": {"source": device, "source.wipe": "true"}})
        self.assertIn('TYPE="ext4"', run("blkid", "-p", device).stdout)
        self.assert_kept(mounted / "file")

    def test_a_pool_with_foreign_files_is_not_deleted(self):
        for driver in ("btrfs", "dir"):
            self.must("POST", POOLS, {"name": driver, "driver": driver, "config": {"size": "256MiB"}})
            file = precious(self.daemon.dir / "storage-pools" / driver / "mine/file")
            self.assertIn(str(file), self.refusal("DELETE", f"{POOLS}/{driver}"))
            self.assert_kept(file)
            file.unlink()
            self.must("DELETE", f"{POOLS}/{driver}")

    def test_foreign_files_in_a_pools_own_directories_stay(self):
        self.must("POST", POOLS, {"name": "isos", "driver": "dir", "config": {"size": "256MiB"}})
        for path in ("images/my.iso", "lost+found/#12"):
            file = precious(self.daemon.dir / "storage-pools/isos" / path)
            self.daemon.stop()
            self.daemon.start()
            self.assertIn(path, self.refusal("DELETE", f"{POOLS}/isos"))
            self.assert_kept(file)
            file.unlink()
        self.must("DELETE", f"{POOLS}/isos")

    def test_an_image_whose_volume_is_lost_is_unpacked_again(self):
        self.daemon.lxc("storage", "create", "lossy", "dir")
        self.daemon.lxc("init", "busybox", "first-of-lossy", "-s", "lossy")
        self.daemon.delete("first-of-lossy")
        (volume,) = (path for path in (self.daemon.dir / "storage-pools/lossy/images").iterdir() if path.is_dir())
        volume.rename(self.daemon.home / "lost-image")
        self.daemon.lxc("launch", "busybox", "second-of-lossy", "-s", "lossy")
        self.assertEqual(self.daemon.exec("second-of-lossy", "echo", "runs").stdout.strip(), "runs")
        self.daemon.lxc("delete", "--force", "second-of-lossy")
        self.daemon.lxc("storage", "delete", "lossy")

    def test_a_pool_is_not_created_in_a_volume(self):
        source = self.new_volume("outer").with_name("pool")
        source.mkdir()
        self.assertIn("is in a volume", self.refusal("POST", POOLS, {"name": "inner", "driver": "dir", "config": {"source": str(source)}}))

    def test_what_an_instance_uses_is_not_deleted_or_replaced(self):
        self.new_volume("used")
        self.must("POST", f"{VOLUMES}/used/snapshots", {"name": "old"})
        name, other = self.daemon.launch("user"), self.daemon.name("other")
        url = f"/1.0/instances/{name}"
        self.daemon.lxc("init", "--empty", other)
        self.must("PATCH", url, {"ephemeral": True, "devices": {"used": {"type": "disk", "pool": "default", "source": "used", "path": "/used"}}})
        self.daemon.exec(name, "sh", "-c", "echo new | tee /root/new /used/new")
        for reason, *request in (("running", "DELETE", url), ("running", "POST", f"{url}/rebuild", {"source": {"type": "none"}}),
                                 ("running", "POST", "/1.0/instances", {"name": name, "source": {"type": "copy", "source": other, "refresh": True}}),
                                 ("in use", "POST", f"/1.0/instances/{other}", {"name": name}), ("exists", "POST", VOLUMES, {"name": "used"}),
                                 ("in use", "DELETE", f"{VOLUMES}/used"), ("running", "PUT", f"{VOLUMES}/used", {"restore": "old"}), ("in use", "DELETE", f"{POOLS}/default")):
            self.assertIn(reason, self.refusal(*request))
        self.assertIn("ephemeral", self.daemon.troupe("publish", name, "--force", check=False).stderr)
        self.assertEqual(self.daemon.exec(name, "cat", "/root/new", "/used/new").stdout, "new\nnew\n")
        self.daemon.delete(name)

    def user_of_changed_volume(self, volume):
        """A stopped instance with the volume at /data, and the volume's directory. Its file has changed since the snapshot "old"."""
        file, name = self.new_volume(volume), self.create()
        self.must("POST", f"{VOLUMES}/{volume}/snapshots", {"name": "old"})
        file.write_text("changed")
        self.must("PATCH", f"/1.0/instances/{name}", {"devices": {"data": {"type": "disk", "pool": "default", "source": volume, "path": "/data"}}})
        return name, file.parent

    def test_no_instance_starts_between_the_commit_of_a_restore_and_its_last_step(self):
        name, directory = self.user_of_changed_volume("restored")
        run("mount", "--bind", directory, directory)  # a mount point cannot be replaced
        try:
            self.refusal("PUT", f"{VOLUMES}/restored", {"restore": "old"})
            self.assertIn("has not finished", self.refusal("PUT", f"/1.0/instances/{name}/state", {"action": "start"}))
        finally:
            run("umount", "--lazy", directory)
        eventually(lambda: self.daemon.outcome("PATCH", f"{VOLUMES}/restored", {"description": "next"})[0] == 200, "a change, which completes the restore")
        self.daemon.turn("start", name)
        self.assertEqual(self.daemon.exec(name, "cat", "/data/file").stdout, "precious")

    def test_a_volume_is_not_restored_during_its_hot_plug(self):
        name, _ = self.user_of_changed_volume("plugged")
        url = f"/1.0/instances/{name}"
        with_volume = self.daemon.get(url)["devices"]
        self.must("PUT", url, self.daemon.get(url) | {"devices": {"root": with_volume["root"]}})
        self.daemon.turn("start", name)
        helper = int(run("pgrep", "--oldest", "--parent", self.daemon.process.pid, "troupe-lxc").stdout)
        os.killpg(helper, signal.SIGSTOP)  # with its idle workers, so that the hot-plug waits
        try:
            plug = self.daemon.request("PUT", url, self.daemon.get(url) | {"devices": with_volume})[1]["operation"]
            self.assertIn("being attached", self.refusal("PUT", f"{VOLUMES}/plugged", {"restore": "old"}))
        finally:
            os.killpg(helper, signal.SIGCONT)
        self.assertEqual(self.daemon.get(f"{plug}/wait")["status"], "Success")
        self.assertEqual(self.daemon.exec(name, "cat", "/data/file").stdout, "changed")

    def test_a_failed_snapshot_keeps_the_one_that_it_replaces(self):
        name = self.daemon.name("reuse")
        snapshots = lambda: [(each["name"], each["created_at"]) for each in self.daemon.get(f"/1.0/instances/{name}/snapshots?recursion=1")]
        self.daemon.lxc("init", "--empty", name)
        command = ("snapshot", "create", name, "nightly", "--reuse")
        self.daemon.troupe(*command)
        before = snapshots()
        self.assertEqual(self.daemon.troupe(*command, "--stateful", check=False).returncode, 1)
        self.assertEqual(snapshots(), before)
        self.daemon.troupe(*command)
        (kept, created), = snapshots()
        self.assertEqual((kept, created == before[0][1]), ("nightly", False))

    def test_a_failed_move_keeps_its_source(self):
        name = self.create()
        file, url = self.new_volume(name), f"/1.0/instances/{name}"
        self.must("POST", f"{url}/files?path=/file", b"precious")
        self.must("POST", POOLS, {"name": "target", "driver": "dir"})
        self.must("POST", "/internal/faults", {"arm": "volume.move/volume.copy/acted=fail,instance.move/volume.copy/acted=fail"})
        self.assertIn("fault injection", self.refusal("POST", f"{VOLUMES}/{name}", {"name": name, "pool": "target"}))
        self.assertIn("fault injection", self.refusal("POST", url, {"migration": True, "pool": "target"}))
        self.assert_kept(file)
        self.assertEqual(self.daemon.request("GET", f"{url}/files?path=/file")[1], b"precious")

    def test_only_expired_backups_are_deleted(self):
        name = self.create()
        self.new_volume(name)
        for url in (f"/1.0/instances/{name}/backups", f"{VOLUMES}/{name}/backups"):
            for year in ("0001", "2200", "2020"):
                self.must("POST", url, {"name": f"y{year}", "expires_at": f"{year}-01-01T00:00:00Z", "compression_algorithm": "none"})
            eventually(lambda: self.daemon.request("GET", f"{url}/y2020")[0] == 404, "the expiry")
            self.assertEqual([self.daemon.request("GET", f"{url}/{kept}/export")[0] for kept in ("y0001", "y2200")], [200, 200])

    def extend_at_expiry(self, collection, name):
        """Queues a later expiry, and then the scheduler's deletion, behind a refresh whose source never connects. False if they came in another order."""
        refusals = lambda: (self.daemon.home / "trouped.out").read_text().count("its expiry has changed")
        url, before, due = f"{collection}/{name}", refusals(), int(time.time()) + 2
        self.must("POST", f"{url}/snapshots", {"name": f"s{due}", "expires_at": datetime.datetime.fromtimestamp(due, datetime.timezone.utc).isoformat()})
        status, refresh = self.daemon.request("POST", collection, {"name": name, "source": {"type": "migration", "mode": "push", "refresh": True}})
        self.assertEqual(status, 202, refresh)
        with concurrent.futures.ThreadPoolExecutor() as threads:
            update = threads.submit(self.daemon.outcome, "PUT", f"{url}/snapshots/s{due}", {"expires_at": "2200-01-01T00:00:00Z"})
            eventually(lambda: time.time() > due + 1.2, "the expiry")
            self.daemon.request("DELETE", refresh["operation"])
        self.must("PATCH", url, {"description": "waits for the deletion"})
        self.assertEqual(self.daemon.request("GET", f"{url}/snapshots/s{due}")[0], update.result()[0])
        return refusals() > before

    def test_an_extended_snapshot_does_not_expire(self):
        name = self.create()
        self.new_volume(name)
        for collection in ("/1.0/instances", VOLUMES):
            eventually(lambda: self.extend_at_expiry(collection, name), "a refused expiry")

    def test_an_instance_that_is_no_longer_ephemeral_stays(self):
        name = self.daemon.launch("ephemeral", "busybox", "--ephemeral")
        url = f"/1.0/instances/{name}"
        self.daemon.exec(name, "sh", "-c", "echo kept >/note")
        os.kill(self.daemon.get(f"{url}/state")["pid"], signal.SIGSTOP)  # so that the shutdown waits
        self.daemon.request("PUT", f"{url}/state", {"action": "stop", "timeout": 600})
        with concurrent.futures.ThreadPoolExecutor() as threads:
            update = threads.submit(self.daemon.outcome, "PATCH", url, {"ephemeral": False})
            self.assertRaises(concurrent.futures.TimeoutError, update.result, 3)
            self.daemon.turn("stop", name, force=True)
        self.assertEqual(update.result(), (200, ""))
        self.must("PATCH", url, {"description": "waits for the deletion"})
        self.assertEqual(self.daemon.request("GET", f"{url}/files?path=/note")[1], b"kept\n")


class Host(Guards):
    bare = True

    def test_a_foreign_spool_is_not_emptied(self):
        file = precious(self.daemon.home / "var/spool/mail")
        self.assertIn("not a state directory", run(BIN / "trouped", "--dir", file.parents[1], check=False).stderr)
        self.assert_kept(file)

    def test_a_purge_keeps_what_is_mounted_or_linked(self):
        state, file = self.daemon.home / "purged", precious(self.daemon.home / "outside/file")
        precious(state / "own/file")
        (state / "link").symlink_to(file.parent)
        run("mount", "--mkdir", "--bind", file.parent, state / "my mount")
        self.addCleanup(run, "umount", state / "my mount")
        run("sh", "-c", '. "$0"; delete_state "$1"', SOURCES / "packaging/delete_state.sh", state)
        self.assertEqual(os.listdir(state), ["my mount"])
        self.assert_kept(file)

    def test_dev_down_purges_only_a_state_directory(self):
        file = precious(self.daemon.home / "documents/file")
        self.assertIn("not a state directory", run(SOURCES / "dev", "down", "--purge", env={**os.environ, "TROUPE_DIR": str(file.parent)}, check=False).stderr)
        self.assert_kept(file)

    def test_a_cluster_restore_does_not_wipe_a_disk_again(self):
        daemon, device = self.daemon, self.new_disk("reused")
        daemon.lxc("config", "set", f"core.https_address=127.0.0.1:{free_port()}")
        self.must("POST", POOLS, {"name": "disk", "driver": "btrfs", "config": {"source": device, "source.wipe": "true"}})
        daemon.lxc("cluster", "enable", "first")
        hidden = precious(daemon.home / ".backup")
        daemon.troupe("cluster", "backup", daemon.home / "backup")
        self.must("DELETE", f"{POOLS}/disk")
        run("mkfs.ext4", "-q", "-F", "-d", precious(daemon.home / "content/file").parent, device)
        done = daemon.troupe("cluster", "restore", "--file", daemon.home / "backup", "--yes", check=False)
        self.assertEqual(run("debugfs", "-R", "cat file", device).stdout, "precious")
        self.assertIn(device, done.stdout + done.stderr)
        self.assert_kept(hidden)


if __name__ == "__main__":
    unittest.main(verbosity=2)
