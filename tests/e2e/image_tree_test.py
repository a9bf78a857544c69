"""Images for rooms without internet: `troupe image tree` writes them into a folder, `troupe image serve` offers it to stock
clients, and a daemon that has nothing but images shares them itself."""

import contextlib
import hashlib
import http.client
import io
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import tarfile
import tempfile
import time
import unittest

from identities import Identity, context_of, free_port
from image_server import exported, split_image
from real_lxd import Lxd
from troupe_e2e import BIN, COMMAND_SECONDS, Daemon, DaemonTest, run


def metadata(architecture="x86_64", **properties):
    """The first file of an image of two."""
    text = json.dumps({"architecture": architecture, "creation_date": 1706687000, "properties": properties}).encode()
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w:xz") as tar:
        entry = tarfile.TarInfo("metadata.yaml")
        entry.size = len(text)
        tar.addfile(entry, io.BytesIO(text))
    return out.getvalue()


class Server:
    """`troupe image serve` of a folder."""

    def __init__(self, folder, *options):
        self.port = free_port()
        self.process = subprocess.Popen([BIN / "troupe", "image", "serve", folder, "--listen", f"127.0.0.1:{self.port}", *options],
                                        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.said = self.process.stdout.readline()
        while "Serving at" not in self.said and self.process.poll() is None:
            self.said += self.process.stdout.readline()
        self.url = re.search(r"https?://\S+", self.said)[0]

    def connect(self):
        kind = http.client.HTTPSConnection if self.url.startswith("https") else http.client.HTTPConnection
        more = {"context": context_of()} if self.url.startswith("https") else {}
        return kind("127.0.0.1", self.port, timeout=COMMAND_SECONDS, **more)

    def get(self, path, method="GET", **headers):
        """(status, headers, body)."""
        with contextlib.closing(self.connect()) as connection:
            connection.request(method, path, headers={name.replace("_", "-"): value for name, value in headers.items()})
            reply = connection.getresponse()
            return reply.status, reply.headers, reply.read()

    def close(self):
        self.process.send_signal(signal.SIGINT)
        code = self.process.wait(COMMAND_SECONDS)
        self.process.stdout.close()
        return code


class RoomTest(DaemonTest):
    """`self.source` has images, and neither pools nor networks; `self.daemon` has those, and no image."""

    @classmethod
    def furnish(cls):
        cls.daemon.outcome("DELETE", f"/1.0/images/{cls.daemon.get('/1.0/images?recursion=1')[0]['fingerprint']}")
        cls.source = Daemon("dir")
        try:
            cls.source.start()
            cls.source.add_busybox()
            cls.folder = pathlib.Path(tempfile.mkdtemp(dir=cls.source.home))
            _, cls.rootfs = split_image(exported(cls.source), "")
        except BaseException:
            cls.source.close()
            raise

    @classmethod
    def tearDownClass(cls):
        problems = cls.source.close()
        super().tearDownClass()
        if problems:
            raise AssertionError("\n".join(problems))

    def add(self, alias, root=None, name="root.tar.gz", public=True, **facts):
        """An image of two files on the source; its fingerprint. It goes with the test."""
        files = {"meta.tar.xz": metadata(name=alias, **facts), name: root or self.rootfs}
        for file, content in files.items():
            (self.folder / file).write_bytes(content)
        self.source.lxc("image", "import", *(self.folder / file for file in files), "--alias", alias, *(["--public"] if public else []))
        fingerprint = hashlib.sha256(b"".join(files.values())).hexdigest()
        self.addCleanup(self.source.request, "DELETE", f"/1.0/images/{fingerprint}")
        return fingerprint

    def setUp(self):
        super().setUp()
        self.tree = pathlib.Path(tempfile.mkdtemp(dir=self.folder)) / "images"

    def launch(self, word, image):
        name = self.daemon.launch(word, image)
        self.addCleanup(self.daemon.lxc, "delete", "-f", name)
        self.assertEqual(self.daemon.exec(name, "echo", "here").stdout, "here\n")
        return self.daemon.lxc_out("config", "get", name, "volatile.base_image")

    def forget_images(self):
        for image in self.daemon.get("/1.0/images?recursion=1"):
            self.assertEqual(self.daemon.outcome("DELETE", f"/1.0/images/{image['fingerprint']}"), (200, ""))

    def write(self, *images, **more):
        return self.source.troupe("image", "tree", self.tree, *images, **more)

    def serve(self):
        server = Server(self.tree)
        self.addCleanup(lambda: self.assertEqual(server.close(), 0))
        return server

    def products(self):
        return json.loads((self.tree / "streams/v1/images.json").read_text())["products"]

    def assert_whole(self):
        """Every file that the list names is there; the fingerprints."""
        found = set()
        for product in self.products().values():
            for version in product["versions"].values():
                for item in version["items"].values():
                    content = (self.tree / item["path"]).read_bytes()
                    self.assertEqual((len(content), hashlib.sha256(content).hexdigest()), (item["size"], item["sha256"]))
                    found.add(pathlib.Path(item["path"]).name[:64])
        return found

    def remote(self, name, server, client=None):
        """Has a stock client know the server, as that has told us to."""
        client = client or self.daemon
        certificates = client.conf / "servercerts"
        certificates.mkdir(exist_ok=True)
        shutil.copy(f"{self.tree}.crt", certificates / f"{name}.crt")
        client.lxc("remote", "add", name, server.url, "--protocol=simplestreams")
        self.addCleanup(client.lxc, "remote", "remove", name)

    def listed(self, remote):
        return {image["fingerprint"]: image for image in json.loads(self.daemon.lxc_out("image", "list", f"{remote}:", "--format=json"))}

    def test_stock_clients_read_images_of_every_kind(self):
        tarball, squashfs = self.folder / "whole.tar.gz", self.folder / "whole.squashfs"
        tarball.write_bytes(self.rootfs)
        run("sh", "-c", f"gunzip -c {tarball} | sqfstar -quiet {squashfs}")
        disk = self.folder / "disk.qcow2"
        run("qemu-img", "create", "-f", "qcow2", disk, "1M")
        made = {
            "plain": self.add("plain", os="Busybox", release="1"),
            "squashed": self.add("squashed", squashfs.read_bytes(), "root.squashfs"),
            "machine": self.add("machine", disk.read_bytes(), "disk.qcow2", **{"requirements.secureboot": "false"}),
            "plain/arm64": self.add("plain/arm64", architecture="aarch64"),
        }
        self.source.lxc("image", "alias", "create", "whole", self.source.get("/1.0/images/aliases/busybox")["target"])
        self.addCleanup(self.source.lxc, "image", "alias", "delete", "whole")
        made["whole"] = self.source.get("/1.0/images/aliases/whole")["target"]
        self.write(*made)
        self.assertEqual(self.assert_whole(), set(made.values()))
        self.remote("tree", self.serve())
        listed = self.listed("tree")
        self.assertEqual(set(listed), set(made.values()))
        self.assertEqual(listed[made["machine"]]["type"], "virtual-machine")
        self.assertEqual(listed[made["machine"]]["properties"]["requirements.secureboot"], "false")
        self.assertEqual(listed[made["plain/arm64"]]["architecture"], "aarch64")
        self.assertEqual(self.daemon.lxc_out("image", "info", "tree:plain/arm64").splitlines()[0], f"Fingerprint: {made['plain/arm64']}")
        for alias in ("plain", "squashed", "whole"):
            self.assertEqual(self.launch(alias, f"tree:{alias}"), made[alias])
        self.daemon.lxc("image", "copy", "tree:machine", "local:", "--vm", "--alias", "machine")
        self.assertEqual(self.daemon.get("/1.0/images/aliases/machine")["target"], made["machine"])
        self.forget_images()

    @unittest.skipUnless(shutil.which("incus"), "needs incus-client")
    def test_incus_reads_them_too(self):
        fingerprint = self.add("plain")
        self.write()
        server = self.serve()
        conf = self.folder / "incus"
        (conf / "servercerts").mkdir(parents=True)
        shutil.copy(f"{self.tree}.crt", conf / "servercerts/tree.crt")
        env = {**self.daemon.env, "INCUS_CONF": str(conf)}
        run("incus", "remote", "add", "tree", server.url, "--protocol=simplestreams", env=env)
        self.assertEqual([each["fingerprint"] for each in json.loads(run("incus", "image", "list", "tree:", "--format=json", env=env).stdout)],
                         [fingerprint])

    @unittest.skipUnless(shutil.which("lxd"), "the package lxd is not installed")
    def test_a_real_lxd_takes_images_from_a_tree(self):
        lxd = Lxd(self.folder)
        self.addCleanup(lxd.close)
        if not lxd.is_ready():
            self.skipTest("LXD does not start on this host")
        disk = self.folder / "disk.qcow2"
        run("qemu-img", "create", "-f", "qcow2", disk, "1M")
        made = {"plain": self.add("plain"), "machine": self.add("machine", disk.read_bytes(), "disk.qcow2"),
                "busybox": self.source.get("/1.0/images/aliases/busybox")["target"]}
        self.write(*made)
        self.remote("tree", self.serve(), lxd)
        for alias, fingerprint in made.items():
            lxd.lxc("image", "copy", f"tree:{alias}", "local:", *(["--vm"] if alias == "machine" else []))
            self.assertIn(f"Fingerprint: {fingerprint}", lxd.lxc("image", "info", fingerprint).stdout)

    def test_only_public_images_go_by_themselves(self):
        hidden = self.add("hidden", public=False)
        self.assertIn("no public images", self.write(check=False).stderr)
        self.assertFalse(self.tree.exists())
        shown = self.add("shown")
        self.write()
        self.assertEqual(self.assert_whole(), {shown})
        self.write("hidden", shown[:12])
        self.assertEqual(self.assert_whole(), {hidden, shown})
        self.assertIn("nobody: ", self.write("nobody", check=False).stderr)
        self.assertEqual(self.assert_whole(), {hidden, shown})

    def test_a_second_run_changes_what_has_changed(self):
        stays, goes = self.add("stays"), self.add("goes")
        self.write()
        before = {path.name: path.stat() for path in (self.tree / "images").iterdir()}
        self.source.lxc("image", "delete", "goes")
        self.source.lxc("image", "alias", "rename", "stays", "renamed")
        comes = self.add("comes")
        self.assertIn("has 2 images; new: 1, files removed: 2", self.write().stdout)
        self.assertEqual(self.assert_whole(), {stays, comes})
        after = {path.name: path.stat() for path in (self.tree / "images").iterdir()}
        self.assertEqual({name for name in before if name in after}, {name for name in before if name.startswith(stays)})
        for name in before.keys() & after.keys():
            self.assertEqual(before[name].st_ino, after[name].st_ino)
        self.assertNotIn(goes, str(sorted(after)))
        self.assertEqual(sorted(product["aliases"] for product in self.products().values()), ["comes", "renamed"])

    def test_a_newer_image_comes_by_a_refresh(self):
        self.add("moving", serial="20240101_01:00")
        self.write()
        self.remote("fresh", self.serve())
        self.daemon.lxc("image", "copy", "fresh:moving", "local:", "--alias", "mine", "--auto-update")
        self.source.lxc("image", "delete", "moving")
        newer = self.add("moving", serial="20240201_01:00")
        self.write()
        self.assertIn("refreshed successfully", self.daemon.lxc_out("image", "refresh", "mine"))
        self.assertEqual(self.daemon.get("/1.0/images/aliases/mine")["target"], newer)
        self.forget_images()

    def test_a_full_disk_leaves_the_old_tree(self):
        small = self.add("small")
        disk = self.tree.parent
        run("mount", "-t", "tmpfs", "-o", f"size={2 * len(self.rootfs) + (64 << 10)}", "none", disk)
        self.addCleanup(run, "umount", disk)
        self.write()
        self.add("large", self.rootfs + os.urandom(2 * len(self.rootfs)))
        self.assertIn("No space left", self.write(check=False).stderr)
        self.assertEqual(self.assert_whole(), {small})
        self.assertEqual({path.name[:64] for path in (self.tree / "images").iterdir()}, {small})

    def test_a_killed_run_leaves_a_whole_tree(self):
        small = self.add("small")
        self.write()
        large = self.add("large", self.rootfs + os.urandom(64 << 20))
        for how in (signal.SIGINT, signal.SIGKILL):
            writer = subprocess.Popen([BIN / "troupe", "image", "tree", self.tree], env=self.source.env, stdout=subprocess.DEVNULL,
                                      stderr=subprocess.DEVNULL)
            arriving = lambda: writer.poll() is not None or any(path.stat().st_size > 1 << 20 for path in (self.tree / "images").glob(".*.1"))
            deadline = time.monotonic() + COMMAND_SECONDS
            while not arriving() and time.monotonic() < deadline:
                pass
            writer.send_signal(how)
            self.assertNotEqual(writer.wait(COMMAND_SECONDS), 0)
            self.assertEqual(self.assert_whole(), {small})
            self.assertEqual(bool(list((self.tree / "images").glob(".*"))), how == signal.SIGKILL)
        self.write()
        self.assertEqual(self.assert_whole(), {small, large})
        self.assertEqual(list((self.tree / "images").glob(".*")), [])


    def test_a_daemon_with_nothing_but_images_shares_them(self):
        """LXD's way for such rooms: who listens shows his public images to everybody."""
        shown, hidden = self.add("shown"), self.add("hidden", public=False)
        port = free_port()
        self.source.lxc("config", "set", f"core.https_address=127.0.0.1:{port}")
        self.addCleanup(self.source.lxc, "config", "unset", "core.https_address")
        self.assertEqual(self.source.get("/1.0/storage-pools"), [])
        self.assertFalse(any(network["managed"] for network in self.source.get("/1.0/networks?recursion=1")))
        self.daemon.lxc("remote", "add", "room", f"https://127.0.0.1:{port}", "--public", "--accept-certificate")
        self.addCleanup(self.daemon.lxc, "remote", "remove", "room")
        self.assertEqual(set(self.listed("room")), {shown})
        self.assertEqual(self.launch("shared", "room:shown"), shown)
        self.assertNotEqual(self.daemon.lxc("image", "copy", f"room:{hidden}", "local:", check=False).returncode, 0)
        self.forget_images()


class ServeTest(unittest.TestCase):
    """The web server alone, with a tree made by hand."""

    def setUp(self):
        folder = tempfile.TemporaryDirectory(dir="/var/tmp", prefix="troupe-serve-")
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)
        self.tree = self.folder / "tree"
        self.write("streams/v1/index.json", b"{}")
        self.write("images/file", b"0123456789")
        (self.folder / "secret").write_text("secret")

    def write(self, name, content):
        path = self.tree / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)

    def serve(self, *options):
        server = Server(self.tree, *options)
        self.addCleanup(lambda: self.assertEqual(server.close(), 0))
        return server

    def talk(self, server, text):
        """All that comes back for these bytes, in the clear."""
        with socket.create_connection(("127.0.0.1", server.port), timeout=COMMAND_SECONDS) as raw:
            raw.sendall(text)
            raw.shutdown(socket.SHUT_WR)
            return b"".join(iter(lambda: raw.recv(65536), b""))

    def test_ranges_and_conditions(self):
        server = self.serve()
        status, headers, body = server.get("/images/file")
        self.assertEqual((status, headers["Content-Length"], body), (200, "10", b"0123456789"))
        self.assertEqual(server.get("/images/file", "HEAD")[0::2], (200, b""))
        self.assertEqual(server.get("/images/file", Range="bytes=3-5")[0::2], (206, b"345"))
        self.assertEqual(server.get("/images/file", Range="bytes=10-")[0], 416)
        self.assertEqual(server.get("/images/file", If_None_Match=headers["ETag"])[0::2], (304, b""))
        self.assertEqual(server.get("/images/file", If_Modified_Since=headers["Last-Modified"])[0], 304)
        self.assertEqual(server.get("/images/file", "DELETE")[0], 405)

    def test_nothing_but_the_tree(self):
        server = self.serve("--http")
        for path in ("/", "/images/", "/images/../../secret", "/%2e%2e/secret", "/images/%2e%2e/%2e%2e/secret", "/tree.key", "//secret",
                     "/images/..%2f..%2fsecret", f"/images/{self.folder}/secret"):
            got = self.talk(server, f"GET {path} HTTP/1.1\r\nHost: a\r\n\r\n".encode())
            self.assertTrue(got.startswith(b"HTTP/1.1 404 "), (path, got))
            self.assertNotIn(b"secret", got)

    def test_requests_follow_each_other_on_one_connection(self):
        server = self.serve("--http")
        one = b"GET /images/file HTTP/1.1\r\nHost: a\r\n\r\n"
        self.assertEqual(self.talk(server, 3 * one).count(b"0123456789"), 3)
        self.assertEqual(self.talk(server, one.replace(b"\r\n\r\n", b"\r\nConnection: close\r\n\r\n") + one).count(b"0123456789"), 1)
        self.assertEqual(self.talk(server, one.replace(b"\r\n\r\n", b"\r\nContent-Length: 5\r\n\r\nhello") + one).count(b"0123456789"), 1)

    def test_requests_that_are_none(self):
        server = self.serve("--http")
        self.assertTrue(self.talk(server, b"GET / HTTP/1.1\r\nX: " + b"x" * 20000 + b"\r\n\r\n").startswith(b"HTTP/1.1 431 "))
        self.assertTrue(self.talk(server, b"\x16\x03\x01 this is TLS\r\n\r\n").startswith(b"HTTP/1.1 400 "))
        self.assertEqual(self.talk(server, b"GET /images/fi"), b"")

    def test_slow_clients_keep_nobody_waiting_and_take_no_memory(self):
        size = 256 << 20
        self.write("images/large", b"")
        os.truncate(self.tree / "images/large", size)
        server = self.serve()
        slow = [server.connect() for _ in range(50)]
        for each in slow:
            self.addCleanup(each.close)
            each.request("GET", "/images/large")  # and reads nothing
        with contextlib.closing(server.connect()) as connection:
            connection.request("GET", "/images/large")
            reply = connection.getresponse()
            got = sum(iter(lambda: len(reply.read(1 << 20)), 0))
        self.assertEqual(got, size)
        peak = int(re.search(r"VmHWM:\s+(\d+) kB", pathlib.Path(f"/proc/{server.process.pid}/status").read_text())[1]) >> 10
        self.assertLess(peak, 64)

    def test_more_clients_than_it_has_places_for(self):
        server = self.serve("--http")
        idle = [socket.create_connection(("127.0.0.1", server.port)) for _ in range(450)]
        self.addCleanup(lambda: [each.close() for each in idle])
        self.assertEqual(server.get("/images/file")[0], 200)  # once those who ask for nothing are hung up on

    def test_its_certificate_stays_and_can_be_given(self):
        server = self.serve()
        made = pathlib.Path(f"{self.tree}.crt").read_text()
        self.assertEqual(pathlib.Path(f"{self.tree}.key").stat().st_mode & 0o777, 0o600)
        self.assertIn(f"{self.tree}.crt", server.said)
        self.serve()
        self.assertEqual(pathlib.Path(f"{self.tree}.crt").read_text(), made)
        own = Identity(self.folder, "own")
        server = self.serve("--certificate", own.crt, "--key", own.key)
        self.assertNotIn(".crt", server.said)
        with contextlib.closing(server.connect()) as connection:
            connection.connect()
            self.assertEqual(connection.sock.getpeercert(True), own.der)

    def test_what_makes_no_sense_is_refused(self):
        refused = lambda *options: run(BIN / "troupe", "image", "serve", *options, check=False).stderr
        self.assertIn("was not created by", refused(self.folder))
        self.assertIn("must be used together", refused(self.tree, "--key", "x"))
        self.assertIn("is not a listen address", refused(self.tree, "--listen", "somewhere"))
        server = self.serve()
        self.assertIn("Address already in use", refused(self.tree, "--listen", f"127.0.0.1:{server.port}"))


if __name__ == "__main__":
    unittest.main()
