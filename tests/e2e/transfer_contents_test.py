"""What a transfer must bring besides plain files, and what a move must not delete."""

import concurrent.futures
import os
import pathlib
import stat
import subprocess
import unittest

from pair_e2e import Pair
from troupe_e2e import Daemon, eventually
from volume_tree import add_small_image, differences, root_of, tree_of

CHANGED = "has changed since it was copied"


def add_docker_layer(root):
    layer = root / "root/layer"
    (layer / "opaque").mkdir(parents=True)
    os.setxattr(layer / "opaque", "trusted.overlay.opaque", b"y")
    os.mknod(layer / "deleted", stat.S_IFCHR, 0)
    (layer / "link").symlink_to("opaque")
    os.mkfifo(layer / "fifo")
    for name in ("link", "fifo", "deleted"):
        os.setxattr(layer / name, "trusted.overlay.origin", name.encode(), follow_symlinks=False)


def skipped_in(daemon, url):
    """The message of the warning about what was not unpacked."""
    return eventually(lambda: [each["last_message"] for each in daemon.get("/1.0/warnings?recursion=1")
                               if (each["type"], each["entity_url"]) == ("Image or backup not unpacked completely", url)], f"a warning about {url}")[0]


class Contents(Pair):
    drivers = ("btrfs", "dir")

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        add_small_image(cls.near)
        cls.far.add_busybox()
        cls.near.lxc("storage", "create", "plain", "dir")

    def small(self, word):
        name = self.name(word)
        self.near.lxc("init", "small", name)
        return name

    def restored(self, name, pool):
        copy, file = self.name(f"restored-{pool}"), self.folder / "backup.tar"
        self.near.lxc("export", name, file, "--compression=none")
        self.near.lxc("import", file, copy, "-s", pool)
        return copy

    def test_docker_layers_survive_backups_and_images(self):
        name = self.small("layers")
        with root_of(self.near, name) as root:
            add_docker_layer(root)
        wanted = tree_of(self.near, name)
        self.near.lxc("publish", name, "--alias", "layers", "--compression=none")
        for pool in ("default", "plain"):
            launched = self.name(f"launched-{pool}")
            self.near.lxc("init", "layers", launched, "-s", pool)
            for copy in (launched, self.restored(name, pool)):
                self.assertEqual(differences(tree_of(self.near, copy), wanted), [], copy)
                self.near.delete(copy)

    def test_a_backup_brings_device_nodes_that_open_no_device(self):
        name = self.stopped("nodes")
        with root_of(self.near, name) as root:
            os.mknod(root / "root/kmsg", stat.S_IFCHR | 0o644, os.makedev(1, 11))
            os.mknod(root / "root/loop", stat.S_IFBLK | 0o644, os.makedev(7, 0))
        copy = self.restored(name, "plain")
        self.near.lxc("start", copy)
        self.assertEqual(self.near.exec(copy, "stat", "-c", "%F %t:%T", "/root/kmsg", "/root/loop").stdout.splitlines(),
                         ["character special file 1:b", "block special file 7:0"])
        for node in ("kmsg", "loop"):
            self.assertRegex(self.near.exec(copy, "head", "-c1", f"/root/{node}", check=False).stderr, "not permitted|denied")
            self.assertNotEqual(self.near.request("GET", f"/1.0/instances/{copy}/files?path=/root/{node}")[0], 200)

    def with_device_nodes(self, word, *paths):
        name = self.small(word)
        with root_of(self.near, name) as root:
            for path in paths:
                (root / path).parent.mkdir(exist_ok=True)
                os.mknod(root / path, stat.S_IFCHR | 0o644, os.makedev(1, 3))
        return name

    def test_skipped_device_nodes_of_an_image_raise_a_warning(self):
        self.near.lxc("publish", self.with_device_nodes("published", "dev/null", "root/null"), "--alias", "nodes", "--compression=none")
        self.near.lxc("init", "nodes", self.name("unpacked"))
        url = "/1.0/images/" + self.near.get("/1.0/images/aliases/nodes")["target"]
        self.assertRegex(skipped_in(self.near, url), 'device nodes.*: 1, the first at "rootfs/root/null"')

    def daemon_in_user_namespace(self):
        daemon = Daemon("dir")
        self.addCleanup(lambda: self.assertEqual(daemon.close(), []))
        holder = self.enterContext(subprocess.Popen(["unshare", "--user", "--mount", "--net", "sh", "-c", "echo; exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        holder.stdout.readline()
        for ids in ("uid_map", "gid_map"):
            pathlib.Path(f"/proc/{holder.pid}/{ids}").write_text("0 0 4294967294\n")  # with all IDs, the daemon would take it for the host's namespace
        daemon.launcher = ["nsenter", f"--target={holder.pid}", "--user", "--mount", "--net"]
        daemon.start()
        daemon.lxc("storage", "create", "default", "dir")
        daemon.lxc("profile", "device", "add", "default", "root", "disk", "path=/", "pool=default")
        return daemon

    def test_skipped_device_nodes_of_a_backup_raise_a_warning(self):
        name, file = self.with_device_nodes("exported", "root/a", "root/b"), self.folder / "nodes.tar"
        self.near.lxc("export", name, file, "--compression=none")
        nested = self.daemon_in_user_namespace()
        nested.lxc("import", file)
        self.assertEqual(sorted(tree_of(nested, name)), ["etc", "etc/a", "etc/b", "root"])
        self.assertRegex(skipped_in(nested, f"/1.0/instances/{name}"), 'device nodes.*: 2, the first at "rootfs/root/[ab]"')

    def test_a_running_container_is_copied_as_it_was_at_one_moment(self):
        name, copy = self.name("renames"), self.name("renames-copy")
        self.far.lxc("launch", "busybox", name)
        self.far.exec(name, "sh", "-c", "cd /root; mkdir a z; for i in $(seq 400); do echo >a/$i; echo >z/$i; done; echo >a/wanders\n"
                                        "(while :; do mv a/wanders z; mv z/wanders a; done) >/dev/null 2>&1 &")
        with concurrent.futures.ThreadPoolExecutor(1) as beside:
            for _ in range(8):
                copied = beside.submit(self.far.outcome, "POST", "/1.0/instances", {"name": copy, "source": {"type": "copy", "source": name}})
                while not copied.done():
                    self.far.exec(name, "true")  # waits while the container is frozen
                self.assertEqual(copied.result(), (200, ""))
                self.assertEqual(len([path for path in tree_of(self.far, copy) if path.endswith("/wanders")]), 1)
                self.far.delete(copy)
        self.assertEqual(self.far.status(name), "Running")

    @staticmethod
    def volume(daemon, name, pool="default"):
        return daemon.dir / "storage-pools" / pool / "containers" / name

    def test_the_state_of_a_tpm_travels_but_is_not_published(self):
        name, copy, other, nested, launched = (self.name(word) for word in ("tpm", "tpm-copy", "tpm-other", "tpm-nested", "tpm-launched"))
        self.near.lxc("init", "busybox", name, "-s", "plain")
        state = self.volume(self.near, name, "plain") / "tpm.t/state"  # beside the overlay's layers, where older releases kept it
        state.mkdir(parents=True)
        (state / "tpm2-00.permall").write_text("keys")
        self.near.lxc("snapshot", name, "one")
        self.near.lxc("restore", name, "one")
        self.near.lxc("copy", name, copy)
        self.near.lxc("copy", name, other, "-s", "default")
        self.near.lxc("copy", name, nested, "-c", "security.nesting=true")
        self.near.lxc("start", nested)
        self.copy(name, "-s", "default")
        self.near.lxc("publish", name, "--alias", "tpm", "--compression=none")
        self.near.lxc("init", "tpm", launched)
        states = lambda *place: [file.read_text() for pattern in ("", "upper/") for file in self.volume(*place).glob(pattern + "tpm.t/state/*")]
        for place in ((self.near, name, "plain"), (self.near, copy, "plain"), (self.near, nested, "plain"), (self.near, other), (self.far, name),
                      (self.near, self.restored(name, "default"))):
            self.assertEqual(states(*place), ["keys"], place[1:])
        self.assertEqual(states(self.near, launched), [])

    def test_links_beside_a_vms_disk_are_not_followed(self):
        """As another server, or a btrfs stream in a backup, can send them."""
        name, outside = self.name("links"), self.folder / "outside"
        outside.mkdir()
        (outside / "kernel").write_text("of the host")
        self.near.lxc("init", "--empty", "--vm", name, "-c", "boot.profile=micro", "-c", "limits.memory=128MiB")
        volume = self.near.dir / "storage-pools/default/virtual-machines" / name
        for link in ("boot", "tpm.t"):
            (volume / link).symlink_to(outside)
        self.assertIn('"boot" is not a directory', self.near.lxc("start", name, check=False).stderr)
        self.near.lxc("config", "device", "add", name, "t", "tpm")
        self.assertIn("tpm.t/state", self.near.lxc("start", name, check=False).stderr)
        self.assertEqual(os.listdir(outside), ["kernel"])

    def test_the_notes_of_a_volume_travel(self):
        name, copy = self.small("notes"), self.name("notes-copy")
        volume = lambda instance, pool="default": f"/1.0/storage-pools/{pool}/volumes/container/{instance}"
        self.assertEqual(self.near.outcome("PATCH", volume(name), {"description": "früher", "config": {"user.a": "1"}}), (200, ""))
        self.near.lxc("snapshot", name, "one")
        self.near.lxc("storage", "volume", "set", "default", f"container/{name}", "user.a=2")
        self.near.lxc("copy", name, copy)
        self.copy(name)
        for daemon, url in ((self.near, volume(copy)), (self.far, volume(name)), (self.near, volume(self.restored(name, "plain"), "plain"))):
            notes = [(each["description"], each["config"]) for each in (daemon.get(url), daemon.get(f"{url}/snapshots/one"))]
            self.assertEqual(notes, [("früher", {"user.a": "2"}), ("früher", {"user.a": "1"})], url)

    def send(self, name, moves):
        """The first half of `lxc move`, or `lxc copy`."""
        source = self.near.get(f"/1.0/instances/{name}")
        config = {key: value for key, value in source["config"].items() if moves or not key.startswith("volatile.")}
        offer = self.near.request("POST", f"/1.0/instances/{name}", {"migration": True})[1]
        pull = {"type": "migration", "mode": "pull", "operation": self.near.url + offer["operation"], "secrets": offer["metadata"]["metadata"],
                "certificate": self.near.get("/1.0")["environment"]["certificate"]}
        self.assertEqual(self.far.outcome("POST", "/1.0/instances", {"name": name, "config": config, "source": pull}), (200, ""))
        self.assertEqual(self.near.get(offer["operation"] + "/wait")["err"], "")

    def test_a_move_does_not_delete_what_changed_after_its_copy(self):
        changes = {"file": [("POST", "/files?path=/root/late", b"x")], "config": [("PATCH", "", {"config": {"user.late": "x"}})],
                   "snapshot": [("POST", "/snapshots", {"name": "late"})], "backup": [("POST", "/backups", {"name": "late"})],
                   "restore": [("PUT", "", {"restore": "early"})],
                   "start": [("PUT", "/state", {"action": "start"}), ("PUT", "/state", {"action": "stop", "force": True})],
                   "stop": [("PUT", "/state", {"action": "stop", "force": True})], "nothing": [], "expiry": [("DELETE", "/snapshots/early", None)], "copy": [("POST", "/files?path=/root/late", b"x")]}

        def move(what, name):
            url = f"/1.0/instances/{name}"
            self.near.lxc("snapshot", name, "early")
            if what == "stop":
                self.near.lxc("config", "device", "add", name, "eth0", "none")  # or its guest would write its DHCP lease
                self.near.lxc("start", name)
            self.send(name, moves=what != "copy")
            for method, below, body in changes[what]:
                self.assertIn(self.near.outcome(method, url + below, body)[0], (200, 201), what)
            status, error = self.near.outcome("DELETE", url)
            if what in ("stop", "nothing", "expiry", "copy"):
                return self.assertEqual((status, error), (200, ""), what)
            self.assertIn(CHANGED, error, what)
            self.assertEqual(self.near.outcome("DELETE", url), (200, ""), "the second time")

        with concurrent.futures.ThreadPoolExecutor(3) as together:
            list(together.map(move, changes, [self.stopped(what) for what in changes]))
        eventually(lambda: not self.near.get("/1.0/instances"), "the end of the sources")


if __name__ == "__main__":
    unittest.main(verbosity=2)
