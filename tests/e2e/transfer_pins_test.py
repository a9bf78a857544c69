"""While a transfer reads an instance or a volume, nothing deletes, replaces or writes it; and the target commits only what the source has confirmed."""

import concurrent.futures
import contextlib
import fcntl
import os
import pathlib
import signal
import socket
import struct
import threading
import time
import unittest

from foreign_source import RSYNC_OPTIONS, ForeignSource, Header, relay, start_rsync
from identities import Identity, free_port
from migration_cases import Pulls
from pair_e2e import Pair
from stream import Stream
from troupe_e2e import eventually, packers_of
from volume_tree import add_small_image, differences, root_of, tree_of

IN_USE = "in use by another operation"
# user::rw-, user:7:r--, group::r--, mask::r--, other::---
ACL = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in ((1, 6, -1), (2, 4, 7), (4, 4, -1), (16, 4, -1), (32, 0, -1)))
PAST = {"expires_at": "2020-01-01T00:00:00Z"}


class ConfirmingSource(ForeignSource):
    """Sends a tree and the manifest of `described`; then `last_word` on the control stream, or it leaves without one."""

    def __init__(self, identity, tree, described, last_word):
        self.described, self.last_word, self.sent = described, last_word, threading.Event()
        super().__init__(identity, offer=Header.make() + (Header.int(1001, 1) if described else b""), tree=tree)

    def control(self, stream):
        self.send(stream, self.offer)
        self.receive(stream)
        if self.described:
            self.sent.wait(60)
        if self.last_word is None:
            return stream.close()
        self.send(stream, self.last_word)
        while self.receive(stream):
            pass

    def files(self, stream):
        try:
            self.run_part(stream, "send", self.tree, RSYNC_OPTIONS)
            if self.described:
                self.run_part(stream, "describe", self.described, [])
        finally:
            self.sent.set()
        while self.receive(stream):
            pass

    def run_part(self, stream, verb, tree, options):
        process, wire = start_rsync(verb, tree, options)

        def outwards():
            with contextlib.suppress(OSError):
                while data := wire.recv(1 << 15):
                    self.send(stream, data)
                self.send(stream, b"", 1)
        sending = threading.Thread(target=outwards)
        sending.start()
        try:
            while (frame := self.receive(stream))[0] not in (1, 8):
                if frame[0] == 2:
                    wire.sendall(frame[1])
        finally:
            wire.shutdown(socket.SHUT_WR)
            sending.join()
            wire.close()
            process.wait()


class Pins(Pulls, Pair):
    drivers = ("btrfs", "dir")

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        for daemon in cls.daemons:
            add_small_image(daemon)

    def small(self, word, daemon=None, snapshots=("one",)):
        daemon, name = daemon or self.near, self.name(word)
        daemon.lxc("init", "small", name)
        for snapshot in snapshots:
            self.assertEqual(daemon.outcome("POST", f"/1.0/instances/{name}/snapshots", {"name": snapshot}), (200, ""))
        return name

    @contextlib.contextmanager
    def migrating(self, name):
        """A target has connected to the source, and takes its time."""
        reply = self.near.request("POST", f"/1.0/instances/{name}", {"migration": True})[1]
        streams = [Stream(self.near, reply["operation"], reply["metadata"]["metadata"][which]) for which in ("control", "fs")]
        try:
            self.assertEqual(streams[0].frame()[0], 2, "the offer")
            yield
        finally:
            for each in streams:
                each.close()
            self.near.get(reply["operation"] + "/wait")

    @contextlib.contextmanager
    def packing(self, daemon, url):
        """A backup has begun to pack, and stands still. It must succeed afterwards."""
        status, begun = daemon.request("POST", f"{url}/backups", {"name": "b", "compression_algorithm": "xz-9"})
        self.assertEqual(status, 202, begun)
        packer = eventually(lambda: packers_of(daemon), "the packer")[0]
        os.kill(packer, signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(packer, signal.SIGCONT)
        self.assertEqual(daemon.get(begun["operation"] + "/wait")["err"], "")

    def assert_refused(self, daemon, requests):
        with concurrent.futures.ThreadPoolExecutor(len(requests)) as together:
            for request, (status, error) in zip(requests, together.map(lambda each: daemon.outcome(*each), requests)):
                self.assertEqual((status, IN_USE in error), (409, True), f"{request[:2]}: {error}")

    def test_a_migration_refuses_every_change_of_its_source(self):
        names = [self.small(f"pinned{number}") for number in range(4)]  # the changes of one instance would wait one after the other
        a, b, c, d = (f"/1.0/instances/{name}" for name in names)
        before = [tree_of(self.near, name) for name in names]
        with contextlib.ExitStack() as all_of_them:
            for name in names:
                all_of_them.enter_context(self.migrating(name))
            self.assert_refused(self.near, [
                ("POST", f"{a}/files?path=/root/new", b"x"), ("DELETE", f"{a}/files?path=/etc/a"), ("GET", f"{a}/sftp", None, {"Upgrade": "sftp", "Connection": "Upgrade"}),
                ("PATCH", f"{a}/metadata", {"properties": {"a": "b"}}), ("POST", f"{a}/metadata/templates?path=t.tpl", b"x"), ("PUT", f"{a}/state", {"action": "start"}),
                ("DELETE", b), ("DELETE", f"{b}/snapshots/one"), ("PUT", c, {"restore": "one"}), ("POST", c, {"name": self.name("other")}),
                ("POST", f"{d}/rebuild", {"source": {"type": "none"}}),
                ("POST", "/1.0/instances", {"name": names[3], "source": {"type": "copy", "source": names[0], "refresh": True}})])
            self.assertEqual(self.near.request("GET", f"{a}/files?path=/etc/a"), (200, b"of the image"), "reading is allowed")
            self.assertEqual(self.near.outcome("POST", f"{a}/snapshots", {"name": "two"}), (200, ""), "and so is another transfer")
        self.assertEqual([tree_of(self.near, name) for name in names], before)
        self.assertEqual(self.near.outcome("POST", f"{a}/files?path=/root/new", b"x"), (200, ""))
        self.assertEqual(self.near.outcome("DELETE", b), (200, ""))

    def test_a_write_waits_for_a_short_transfer(self):
        name = self.small("waits")
        with concurrent.futures.ThreadPoolExecutor(1) as beside:
            with self.migrating(name):
                pushed = beside.submit(self.near.outcome, "POST", f"/1.0/instances/{name}/files?path=/root/new", b"x")
                self.assertFalse(concurrent.futures.wait([pushed], 0.5).done)
            self.assertEqual(pushed.result(), (200, ""))

    def test_a_target_that_never_connects_blocks_nothing(self):
        name = self.small("alone")
        self.assertEqual(self.near.request("POST", f"/1.0/instances/{name}", {"migration": True})[0], 202)
        self.assertEqual(self.near.outcome("DELETE", f"/1.0/instances/{name}"), (200, ""))

    @contextlib.contextmanager
    def sftp_session(self, name):
        with socket.socket(socket.AF_UNIX) as session:
            session.settimeout(60)
            session.connect(str(self.near.dir / "unix.socket"))
            session.sendall(f"GET /1.0/instances/{name}/sftp HTTP/1.1\r\nHost: x\r\nUpgrade: sftp\r\nConnection: Upgrade\r\n\r\n".encode())
            self.assertIn(b" 101 ", session.recv(4096))
            yield session

    def test_no_sftp_session_writes_to_a_volume_that_is_sent_or_replaced(self):
        name = self.small("sftp")
        with self.sftp_session(name) as session, self.migrating(name):
            self.assertEqual(session.recv(4096), b"")
        for request in (("PUT", {"restore": "one"}), ("POST", {"name": self.name("renamed")})):
            with self.sftp_session(name) as session:
                self.assertEqual(self.near.outcome(request[0], f"/1.0/instances/{name}", request[1]), (200, ""))
                self.assertEqual(session.recv(4096), b"", request)

    def test_an_ephemeral_instance_is_deleted_after_the_transfer(self):
        name = self.name("ephemeral")
        self.near.lxc("launch", "busybox", name, "--ephemeral")
        with self.migrating(name):
            self.assertEqual(self.near.outcome("POST", f"/1.0/instances/{name}/files?path=/root/new", b"x"), (200, ""), "a running instance can be written")
            self.near.turn("stop", name, force=True)
            self.assert_refused(self.near, [("DELETE", f"/1.0/instances/{name}")])
        eventually(lambda: not self.is_there(name, self.near), "its deletion")

    def test_a_backup_keeps_its_snapshots_and_an_expiry_comes_later(self):
        name = self.small("packed", self.far, snapshots=())
        url = f"/1.0/instances/{name}"
        self.far.outcome("POST", f"{url}/files?path=/root/noise", os.urandom(4 << 20))
        eventually(lambda: self.far.outcome("POST", f"{url}/snapshots", {"name": "one"})[0] == 200, "a snapshot after the write has left its pin")
        with self.packing(self.far, url):
            self.assert_refused(self.far, [("DELETE", f"{url}/snapshots/one"), ("DELETE", url), ("PUT", url, {"restore": "one"})])
            self.assertEqual(self.far.outcome("POST", f"{url}/files?path=/root/later", b"x"), (200, ""), "a copy of the instance is packed")
            self.assertEqual(self.far.outcome("PUT", f"{url}/snapshots/one", PAST), (200, ""))
            eventually(lambda: f"Snapshots and backups of default/{name}" in self.far.log_tail(), "the refusal of the expiry")
            self.assertEqual(self.snapshots(name), ["one"])
        eventually(lambda: self.snapshots(name) == [], "the expiry")

    def test_a_backup_of_a_volume_keeps_its_snapshots(self):
        name = self.far.name("volume")
        url = f"/1.0/storage-pools/default/volumes/custom/{name}"
        self.far.lxc("storage", "volume", "create", "default", name)
        (self.far.dir / f"storage-pools/default/custom/default_{name}/noise").write_bytes(os.urandom(4 << 20))
        self.far.lxc("storage", "volume", "snapshot", "default", name, "one")
        with self.packing(self.far, url):
            self.assert_refused(self.far, [("DELETE", f"{url}/snapshots/one"), ("DELETE", url), ("PUT", url, {"restore": "one"}), ("POST", url, {"name": "other"})])
        self.assertEqual(self.far.outcome("DELETE", url), (200, ""))

    def test_a_move_brings_every_acknowledged_write(self):
        self.near.lxc("storage", "create", "other", "dir")
        for to, daemon in ((("--storage", "other"), self.near), ((), self.far)):
            name, target, count = self.small(f"moved{len(to)}"), self.name(f"arrived{len(to)}"), 0
            append = lambda: self.near.outcome("POST", f"/1.0/instances/{name}/files?path=/root/log", b"x" * 50_000, {"X-LXD-write": "append"})[0] == 200
            count += append()
            moving = self.client.popen("move", f"near:{name}", f"{'near' if to else 'far'}:{target}", *to)
            while moving.poll() is None:
                count += append()
                time.sleep(0.005)
            said = moving.communicate()[0]
            if "has changed since it was copied" in str(said):  # the client's delete came late, and the source stays
                target, daemon = name, self.near
            else:
                self.assertEqual(moving.returncode, 0, said)
            self.assertEqual(len(self.read(target, "root/log", daemon)), count * 50_000, to)

    def copy_while_a_file_vanishes(self, name, *options):
        """A lease stops the sender when it opens the first of two files. It has listed the other one, which the guest then deletes."""
        self.far.exec(name, "sh", "-c", "for f in a b; do head -c 99 /dev/urandom >>/root/$f; done")
        volume = self.far.dir / "storage-pools/default/containers" / name
        with contextlib.ExitStack() as held:
            files = {path.name: held.enter_context(open(path)) for path in volume.glob("rootfs/root/[ab]")}
            for file in files.values():
                fcntl.fcntl(file, fcntl.F_SETSIG, signal.SIGURG)  # which is ignored, unlike SIGIO
                fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
            copying = self.client.popen("copy", f"far:{name}", f"near:{name}", "--stateless", *options)
            opened, = eventually(lambda: [key for key, file in files.items() if fcntl.fcntl(file, fcntl.F_GETLEASE) != fcntl.F_WRLCK], "the sender")
            self.far.exec(name, "rm", "/root/b" if opened == "a" else "/root/a")
        said = copying.communicate()[0]
        return copying.returncode, said, opened

    def test_files_of_a_running_container_may_vanish_only_if_that_is_allowed(self):
        name = self.name("busy")
        self.near.lxc("init", "busybox", name)
        self.lxc("move", f"near:{name}", f"far:{name}")  # not an overlay: the sender's mount of that could still open a deleted file
        self.far.turn("start", name)
        code, said, _ = self.copy_while_a_file_vanishes(name)
        self.assertEqual((code, "--allow-inconsistent" in said), (1, True), said)
        eventually(lambda: "running" not in self.near.get("/1.0/operations"), "the target's rollback")
        code, said, kept = self.copy_while_a_file_vanishes(name, "--allow-inconsistent")
        self.assertEqual(code, 0, said)
        with root_of(self.near, name) as root:
            self.assertEqual([path.name for path in root.glob("root/[ab]")], [kept])
        self.far.delete(name)

    def test_a_running_container_is_sent_from_a_snapshot_if_its_pool_has_them(self):
        name = self.name("churning")
        self.near.lxc("launch", "busybox", name)
        self.near.exec(name, "sh", "-c", "cd /root; mkdir d; (i=0; while :; do i=$((i + 1)); echo x >d/$i; rm -f d/$((i - 5)); done) >/dev/null 2>&1 &")
        self.lxc("copy", f"near:{name}", f"far:{name}", "--stateless", "--refresh", *(["--allow-inconsistent"] if self.near.driver == "dir" else []))
        self.assertEqual(self.far.status(name), "Stopped")
        self.near.delete(name)

    def test_content_and_attributes_arrive_whatever_size_and_time_say(self):
        name = self.small("same", self.far, snapshots=())
        with root_of(self.far, name, writable=True) as root:
            os.link(root / "etc/a", root / "etc/linked")
            (root / "root/kept").touch()
            for directory in ("root/layer", "root/replaced", "root/inherits"):
                (root / directory).mkdir()
            os.setxattr(root / "root/inherits", "system.posix_acl_access", ACL)
            os.setxattr(root / "root", "trusted.gone", b"later")
        self.far.lxc("snapshot", name, "one")
        self.lxc("copy", f"far:{name}", f"near:{name}")
        with root_of(self.far, name, writable=True) as root:
            (root / "etc/linked").unlink()
            (root / "etc/linked").write_bytes(b"of the image")
            (root / "etc/b").rename(root / "etc/c")
            (root / "etc/b").write_bytes(b"of the IMAGE")
            os.utime(root / "etc/b", (0, 0))
            (root / "root/replaced").rmdir()
            os.link(root / "root/kept", root / "root/replaced")
            (root / "root/inherits/plain").write_text("has no ACL")
            os.removexattr(root / "root/inherits", "system.posix_acl_access")
            os.setxattr(root / "root/inherits", "system.posix_acl_default", ACL)
            for path in ("etc/a", "etc/b"):
                os.setxattr(root / path, "system.posix_acl_access", ACL)
            os.removexattr(root / "root", "trusted.gone")
            os.setxattr(root / "root/layer", "trusted.note", b"y")
        self.lxc("copy", f"far:{name}", f"near:{name}", "--refresh")
        self.assertEqual(differences(tree_of(self.near, name), tree_of(self.far, name)), [])

    def test_a_refreshed_directory_does_not_inherit_a_default_acl(self):
        name = self.small("inherit", self.far, snapshots=())
        with root_of(self.far, name, writable=True) as root:
            (root / "root/share").mkdir()
            os.setxattr(root / "root/share", "system.posix_acl_default", ACL)
        self.lxc("copy", f"far:{name}", f"near:{name}")
        with root_of(self.far, name, writable=True) as root:
            (root / "root/private").mkdir(mode=0o750)
            os.mkfifo(root / "root/fifo")
            for moved in ("private", "fifo"):
                (root / "root" / moved).rename(root / "root/share" / moved)
            (root / "root/share/common").mkdir()
            (root / "root/share/common").chmod(0o2770)
        self.lxc("copy", f"far:{name}", f"near:{name}", "--refresh")
        self.assertEqual(differences(tree_of(self.near, name), tree_of(self.far, name)), [])

    def test_an_imported_file_does_not_inherit_a_default_acl(self):
        name, archive = self.stopped("acl"), self.near.home / "acl.tar.gz"
        with root_of(self.near, name, writable=True) as root:
            os.setxattr(root / "root", "system.posix_acl_default", ACL)
        self.near.lxc("export", name, archive)
        self.far.lxc("import", archive)
        with root_of(self.far, name) as root:
            self.assertEqual((os.getxattr(root / "root", "system.posix_acl_default"), os.listxattr(root / "root/file")), (ACL, []))

    def test_overlay_marks_of_a_guest_travel_and_our_own_do_not(self):
        name, restored = self.small("marks"), self.name("restored")
        with root_of(self.near, name) as root:
            os.setxattr(root / "root", "trusted.overlay.opaque", b"y")
            os.setxattr(root / "root", "trusted.troupe.maker", b"somebody")
            os.setxattr(root / "root", "user.rsync.%stat", b"40755 0,0 1:1")
        self.copy(name)
        arrived = [tree_of(self.far, name)]
        for options in ((), ("--optimized-storage",)):
            self.near.lxc("export", name, self.folder / "marks.tar.gz", *options)
            self.near.lxc("import", self.folder / "marks.tar.gz", restored)
            arrived.append(tree_of(self.near, restored))
            self.near.delete(restored)
        self.assertEqual([tree["root"]["attributes"] for tree in arrived], [{"trusted.overlay.opaque": b"y", "user.rsync.%stat": b"40755 0,0 1:1"}] * 3)

    def test_sambas_acls_follow_each_snapshot_and_the_hosts_attributes_stay_behind(self):
        name, long = self.small("samba"), b"n" * 300
        with root_of(self.near, name) as root:
            for each in ("changed", "removed"):
                (root / "root" / each).touch()
                os.setxattr(root / "root" / each, "security.NTACL", long)
            os.setxattr(root / "root/changed", "security.ima", b"\4\4" + b"h" * 32)
            os.setxattr(root / "root/changed", "security.SMACK64", b"label")
            os.setxattr(root / "root/changed", "btrfs.compression", b"zlib")
            os.setxattr(root / "root/changed", "user.after", long)
        self.near.lxc("snapshot", name, "first")
        with root_of(self.near, name) as root:
            os.setxattr(root / "root/changed", "security.NTACL", b"second")
            os.removexattr(root / "root/removed", "security.NTACL")
        self.copy(name)

        def arrived():
            with root_of(self.far, name) as root:
                return [{key: os.getxattr(root / "root" / each, key) for key in os.listxattr(root / "root" / each)} for each in ("changed", "removed")]

        self.assertEqual(arrived(), [{"security.NTACL": b"second", "user.after": long}, {}])
        self.far.lxc("restore", name, "first")
        self.assertEqual(arrived(), [{"security.NTACL": long, "user.after": long}, {"security.NTACL": long}])

    def test_the_manifest_has_the_trusted_attributes_of_the_top_directory(self):
        source, received = self.folder / "top", self.folder / "top-received"
        for path, name in ((source, "trusted.new"), (received, "trusted.old")):
            path.mkdir()
            os.setxattr(path, name, b"1")
            os.setxattr(path, "trusted.troupe.maker", path.name.encode())
        (sender, sent), (receiver, taken) = start_rsync("describe", source, []), start_rsync("verify", received, [])
        with sent, taken, concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(relay, (sent, taken), (taken, sent)))
        self.assertEqual((sender.wait(), receiver.wait()), (0, 0))
        self.assertEqual({name: os.getxattr(received, name) for name in os.listxattr(received)}, {"trusted.new": b"1", "trusted.troupe.maker": b"top-received"})

    def test_what_a_running_guest_renames_before_the_manifest_keeps_its_acl(self):
        source, received = self.folder / "renaming", self.folder / "renamed"
        for path in (source / "plain", source / "new", received / "plain", received / "old"):
            path.mkdir(parents=True)
            (path / "file").touch()
            if path != source / "plain":
                for name in ("system.posix_acl_access", "system.posix_acl_default"):
                    os.setxattr(path, name, ACL)
        os.setxattr(received / "old/file", "system.posix_acl_access", ACL)
        (sender, sent), (receiver, taken) = start_rsync("describe", source, ["--changing", "--acls"]), start_rsync("verify", received, ["--acls"])
        with sent, taken, concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(relay, (sent, taken), (taken, sent)))
        self.assertEqual((sender.wait(), receiver.wait()), (0, 0))
        acls = lambda path: [os.getxattr(received / path, name) for name in os.listxattr(received / path)]
        self.assertEqual([acls(path) for path in ("plain", "old", "old/file")], [[], [ACL, ACL], [ACL]])

    def test_manifests_are_read_under_a_seccomp_filter(self):
        tree = self.folder / "empty"
        tree.mkdir()
        process, wire = start_rsync("verify", tree, [])
        with wire:
            status = pathlib.Path(f"/proc/{process.pid}/status")
            eventually(lambda: "Uid:\t0" not in (text := status.read_text()) and "Seccomp:\t2" in text, "the filter")
        self.assertEqual(process.wait(), 1, "the manifest ends early")

    def test_the_target_commits_only_what_the_source_confirms(self):
        tree, other = self.folder / "sent", self.folder / "described"
        for each, text in ((tree, ""), (other, "third")):
            (each / "rootfs").mkdir(parents=True)
            (each / "rootfs" / "file").write_text(text)
        success, failure = Header.int(1, 1), Header.int(1, 0) + Header.text(2, "its disk broke")
        before, name = self.volumes(self.far), self.name("confirmed")
        pull = lambda *how: self.pull(self.enterContext(contextlib.closing(ConfirmingSource(Identity(self.folder, f"server{free_port()}"), tree, *how))), name)
        for described, last_word, words in ((tree, failure, "its disk broke"), (tree, None, "closed the connection"), (other, None, "differ from the source's"),
                                            (None, failure, "its disk broke")):
            with self.subTest(words, confirms=bool(described)):
                self.assertIn(words, pull(described, last_word)[1])
                self.assert_nothing_came(name, before)
        self.assertEqual(pull(tree, success), (200, ""))


if __name__ == "__main__":
    unittest.main(verbosity=2)
