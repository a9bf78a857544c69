"""The power fails within a second after an operation on volumes was acknowledged: a daemon on what the disk holds then finds all
there. The disk is a file on a btrfs, which copies it whole in one moment; on the disk lie the state folder, a dir pool, and a btrfs
pool in a loop file.
"""

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from power_supply import PowerSupply  # noqa: E402
from troupe_e2e import Daemon, eventually, require_root  # noqa: E402

INSTANCES = "/1.0/instances"


def volumes(pool):
    return f"/1.0/storage-pools/{pool}/volumes/custom"


def root(pool):
    return {"root": {"type": "disk", "path": "/", "pool": pool}}


class PowerCutTest(PowerSupply, unittest.TestCase):
    def setUp(self):
        require_root()
        self.daemon = Daemon("dir")
        self.addCleanup(self.daemon.close)  # tells nothing here: whoever makes a mount namespace meanwhile keeps the disk for a while
        self.install_disk()
        self.daemon.start()
        for pool, config in (("btrfs", {"size": "1GiB"}), ("dir", {})):
            self.must("POST", "/1.0/storage-pools", {"name": pool, "driver": pool, "config": config})
        self.daemon.add_busybox()

    def must(self, method, path, body=None, headers=None):
        status, error = self.daemon.outcome(method, path, body, headers)
        self.assertIn(status, (200, 201), f"{method} {path}: {error}")

    def file(self, name, path):
        return self.daemon.request("GET", f"{INSTANCES}/{name}/files?path=/{path}")

    def write(self, name, path):
        self.must("POST", f"{INSTANCES}/{name}/files?path=/{path}", b"precious", {"X-LXD-type": "file"})

    def has_mark(self, name):
        return lambda: self.assertEqual(self.file(name, "mark"), (200, b"precious"), name)

    def has_volume(self, pool, name, kind="custom", content="mark"):
        def look():
            self.daemon.get(f"{volumes(pool)}/{name}")
            folder = self.daemon.dir / f"storage-pools/{pool}/{kind}/default_{name}"
            self.assertEqual((folder / content).read_text(), "precious")
        return look

    # --- the operations, in this order; each says what must be there after it

    def create(self, pool):
        name = f"c-{pool}"
        self.must("POST", INSTANCES, {"name": name, "source": {"type": "image", "alias": "busybox"}, "devices": root(pool)})
        return lambda: self.assertEqual(self.file(name, "bin")[0], 200)

    def create_empty(self, pool):
        self.must("POST", INSTANCES, {"name": f"empty-{pool}", "source": {"type": "none"}, "devices": root(pool)})
        return lambda: self.assertTrue((self.daemon.dir / f"storage-pools/{pool}/containers/empty-{pool}/rootfs").is_dir())

    def copy(self, pool):
        self.write(f"c-{pool}", "mark")
        self.must("POST", INSTANCES, {"name": f"d-{pool}", "source": {"type": "copy", "source": f"c-{pool}"}, "devices": root(pool)})
        return self.has_mark(f"d-{pool}")

    def rename(self, pool):
        self.must("POST", f"{INSTANCES}/d-{pool}", {"name": f"e-{pool}"})
        return self.has_mark(f"e-{pool}")

    def snapshot(self, pool):
        self.must("POST", f"{INSTANCES}/c-{pool}/snapshots", {"name": "s"})
        return lambda: self.must("POST", INSTANCES, {"name": f"of-{pool}", "source": {"type": "copy", "source": f"c-{pool}/s"}, "devices": root(pool)})

    def restore(self, pool):
        self.write(f"c-{pool}", "later")
        self.must("PUT", f"{INSTANCES}/c-{pool}", {"restore": "s"})

        def look():
            self.has_mark(f"c-{pool}")()
            self.assertEqual(self.file(f"c-{pool}", "later")[0], 404)
        return look

    def move_to_pool(self, pool):
        other = {"btrfs": "dir", "dir": "btrfs"}[pool]
        self.must("POST", f"{INSTANCES}/e-{pool}", {"name": f"e-{pool}", "migration": True, "pool": other})
        return self.has_mark(f"e-{pool}")

    def publish(self, pool):
        before = set(self.daemon.get("/1.0/images"))
        self.must("POST", "/1.0/images", {"source": {"type": "instance", "name": f"c-{pool}"}})
        image, = set(self.daemon.get("/1.0/images")) - before
        return lambda: self.assertEqual(self.daemon.request("GET", f"{image}/export")[0], 200)

    def back_up(self, pool):
        self.must("POST", f"{INSTANCES}/c-{pool}/backups", {"name": "b", "instance_only": True, "compression_algorithm": "none"})
        return lambda: self.assertEqual(self.daemon.request("GET", f"{INSTANCES}/c-{pool}/backups/b/export")[0], 200)

    def import_backup(self, pool):
        _, backup = self.daemon.request("GET", f"{INSTANCES}/c-{pool}/backups/b/export")
        self.must("POST", INSTANCES, backup, {"Content-Type": "application/octet-stream", "X-LXD-name": f"f-{pool}", "X-LXD-pool": pool})
        return self.has_mark(f"f-{pool}")

    def create_volume(self, pool):
        self.must("POST", volumes(pool), {"name": "v"})
        return lambda: self.assertTrue((self.daemon.dir / f"storage-pools/{pool}/custom/default_v").is_dir())

    def copy_volume(self, pool):
        (self.daemon.dir / f"storage-pools/{pool}/custom/default_v/mark").write_text("precious")
        self.must("POST", volumes(pool), {"name": "w", "source": {"type": "copy", "name": "v", "pool": pool}})
        return self.has_volume(pool, "w")

    def rename_volume(self, pool):
        self.must("POST", f"{volumes(pool)}/w", {"name": "x"})
        return self.has_volume(pool, "x")

    def restore_volume(self, pool):
        self.must("POST", f"{volumes(pool)}/v/snapshots", {"name": "s"})
        self.must("PUT", f"{volumes(pool)}/v", {"restore": "s"})
        return self.has_volume(pool, "v")

    def move_volume(self, pool):
        other = {"btrfs": "dir", "dir": "btrfs"}[pool]
        self.must("POST", f"{volumes(pool)}/x", {"name": f"from-{pool}", "pool": other})
        return self.has_volume(other, f"from-{pool}")

    def import_iso(self, pool):
        self.must("POST", volumes(pool), b"precious", {"Content-Type": "application/octet-stream", "X-LXD-name": "i", "X-LXD-type": "iso"})
        return lambda: self.assertTrue((self.daemon.dir / f"storage-pools/{pool}/disks/default_i/root.img").read_bytes().startswith(b"precious"))

    def delete(self, pool):
        self.must("DELETE", f"{INSTANCES}/f-{pool}")
        return lambda: self.assertFalse((self.daemon.dir / f"storage-pools/{pool}/containers/f-{pool}").exists())

    def test_what_was_acknowledged_is_there(self):
        cuts = []
        for operation in (self.create, self.create_empty, self.copy, self.rename, self.snapshot, self.restore, self.move_to_pool, self.publish, self.back_up,
                          self.import_backup, self.create_volume, self.copy_volume, self.rename_volume, self.restore_volume,
                          self.move_volume, self.import_iso, self.delete):
            # The dir pool comes last: a sync for the other's loop file would bring its names to the disk.
            looks = [operation(pool) for pool in ("btrfs", "dir")]
            cuts.append((self.cut_power(f"after-{operation.__name__}"), looks))
        for cut, looks in cuts:
            with self.subTest(cut.name):
                self.boot_from(cut)
                eventually((self.daemon.dir / "storage-pools/btrfs").is_mount, "the pool in the loop file")
                self.must("POST", volumes("btrfs"), {"name": "ready"})  # waits for the redo log, which is replayed after the mount
                for look in looks:
                    look()
            cut.unlink()


if __name__ == "__main__":
    unittest.main()
