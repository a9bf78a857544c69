"""`troupe export` and `troupe import`: the archive is streamed, and the server stores no backup."""

import io
import json
import random
import socket
import subprocess
import tarfile
import unittest

from troupe_e2e import BIN, DaemonTest, eventually
from volume_tree import differences, root_of, tree_of


class Export(DaemonTest):
    @classmethod
    def furnish(cls):
        cls.name = cls.daemon.name("source")
        cls.daemon.lxc("init", "busybox", cls.name)
        cls.daemon.lxc("snapshot", cls.name, "early")
        with root_of(cls.daemon, cls.name) as root:
            (root / "root/large").write_bytes(random.Random(1).randbytes(16 << 20))

    def stored(self):
        return [path for path in (self.daemon.dir / "backups").rglob("*") if path.is_file()] + self.daemon.get(f"/1.0/instances/{self.name}/backups")

    def test_an_instance_comes_back_equal(self):
        archive, copy = self.daemon.home / "instance.backup", self.daemon.name("copy")
        for options, client, snapshots in (((), self.daemon.troupe, 1), (("--instance-only", "--compression", "none"), self.daemon.lxc, 0),
                                           (("--optimized-storage", "--compression", "zstd"), self.daemon.troupe, 1)):
            with self.subTest(options):
                self.daemon.troupe("export", self.name, archive, *options)
                client("import", archive, copy)
                try:
                    self.assertEqual(differences(tree_of(self.daemon, copy), tree_of(self.daemon, self.name)), [])
                    self.assertEqual(len(self.daemon.get(f"/1.0/instances/{copy}/snapshots")), snapshots)
                finally:
                    self.daemon.delete(copy)
        self.assertEqual(self.stored(), [])

    def test_a_volume_comes_back(self):
        archive = self.daemon.home / "volume.tar.gz"
        self.daemon.lxc("storage", "volume", "create", "default", "data", "user.note=kept")
        (self.daemon.dir / "storage-pools/default/custom/default_data/table").write_text("rows")
        self.daemon.troupe("storage", "volume", "export", "default", "data", archive)
        with tarfile.open(archive) as tar:
            self.assertEqual(tar.extractfile("backup/volume/table").read(), b"rows")
        self.daemon.troupe("storage", "volume", "import", "default", archive, "copy")
        self.assertEqual(self.daemon.lxc_out("storage", "volume", "get", "default", "copy", "user.note"), "kept")
        self.assertEqual((self.daemon.dir / "storage-pools/default/custom/default_copy/table").read_text(), "rows")

    def test_the_bus_streams_both(self):
        self.daemon.lxc("storage", "volume", "create", "default", "small")
        for handle, last in ((f"instances.get({self.name})", "backup/container/rootfs/root/large"), ("pools.get(default).volume(custom,small)", "backup/volume")):
            packed = subprocess.run([BIN / "troupe", "bus", "call", f"{handle}.export", '{"options": {"compression_algorithm": "none"}}'],
                                    env=self.daemon.env, capture_output=True, check=True).stdout
            with tarfile.open(fileobj=io.BytesIO(packed)) as tar:
                self.assertIn(last, tar.getnames())

    def begin_export(self):
        """The connection, of which only the first bytes have been read, and the URL of the operation."""
        connection = socket.socket(socket.AF_UNIX)
        self.addCleanup(connection.close)
        connection.connect(str(self.daemon.dir / "unix.socket"))
        body = json.dumps({"compression_algorithm": "none"})
        connection.sendall(f"POST /1.0/instances/{self.name}/backups HTTP/1.1\r\nHost: troupe\r\nAccept: application/octet-stream\r\n"
                           f"Content-Length: {len(body)}\r\n\r\n{body}".encode())
        received = b""
        while b"backup/index.yaml" not in received:
            received += connection.recv(4096) or self.fail(received)
        [location] = [line.split()[1] for line in received.partition(b"\r\n\r\n")[0].decode().splitlines() if line.lower().startswith("location:")]
        return connection, location

    def test_a_client_that_leaves_ends_the_export(self):
        connection, operation = self.begin_export()
        self.assertEqual((self.daemon.get(operation)["status"], self.stored()), ("Running", []))
        connection.close()
        self.assertNotEqual(self.daemon.get(f"{operation}/wait")["status"], "Success")
        eventually(lambda: len(list((self.daemon.dir / "storage-pools/default/snapshots").iterdir())) == 1, "the end of the temporary snapshot")

    def test_a_cancelled_export_does_not_look_complete(self):
        connection, operation = self.begin_export()
        self.assertEqual(self.daemon.request("DELETE", operation)[0], 200)
        rest = b"".join(iter(lambda: connection.recv(1 << 20), b""))
        self.assertFalse(rest.endswith(b"\r\n0\r\n\r\n"))

    def test_a_failed_export_keeps_the_old_file(self):
        archive = self.daemon.home / "kept.tar"
        archive.write_text("old")
        self.assertIn("not found", self.daemon.troupe("export", "absent", archive, check=False).stderr)
        self.assertEqual([(path.name, path.read_text()) for path in self.daemon.home.glob("kept*")], [("kept.tar", "old")])


if __name__ == "__main__":
    unittest.main(verbosity=2)
