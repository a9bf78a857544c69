"""Cases for a pool without idmapped mounts. A test class mixes them into a DaemonTest, and sets:

    pool    the name of that pool, which its `furnish` creates; the pool "default" must support idmapped mounts

They use only the API, so they run on any driver.
"""

import ctypes
import io
import os
import pathlib
import signal
import struct
import subprocess
import sys
import tarfile

from troupe_e2e import BIN, eventually, run

ACCESS, DEFAULT, CAPABILITY = "system.posix_acl_access", "system.posix_acl_default", "security.capability"
OWNERS = {"/": "0:0 755", "/root/owned": "1000:2000 6755", "/root/linked": "1000:2000 6755", "/root/symlink": "7:8 777"}
CREATE_FILES = """cd /root && echo data > owned && chown 1000:2000 owned && chmod 6755 owned && ln owned linked &&
                  ln -s owned symlink && chown -h 7:8 symlink"""


def acl(user, group):
    entries = ((1, 7, -1), (2, 4, user), (4, 5, -1), (8, 4, group), (16, 5, -1), (32, 5, -1))
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)


def capability(root):
    """CAP_NET_RAW for the user namespace whose root has this ID."""
    return struct.pack("<5I", 0x02000001, 1 << 13, 0, 0, 0) if root == 0 else struct.pack("<6I", 0x03000001, 1 << 13, 0, 0, 0, root)


def attribute(path, key):
    """Linux 6.1 maps the IDs of an ACL only if the buffer's size is that of an ACL, and that of os.getxattr is not."""
    value = ctypes.create_string_buffer(4 + 8 * 32)
    size = ctypes.CDLL(None).getxattr(path.encode(), key.encode(), value, ctypes.c_size_t(len(value)))
    assert size >= 0, f"{path} has no {key}"
    return value.raw[:size]


def members_of(archive):
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        return {member.name: member for member in tar}


def attributes_of(member):
    prefix = "SCHILY.xattr."
    return {key.removeprefix(prefix): value.encode(errors="surrogateescape") for key, value in member.pax_headers.items() if key.startswith(prefix)}


class ShiftedPool:
    def launch(self, word, *options, image="busybox"):
        name = self.daemon.name(word)
        self.addCleanup(self.daemon.delete, name, check=False)
        self.daemon.lxc("launch", image, name, "-s", self.pool, *options)
        return name

    def start_new(self, name):
        self.addCleanup(self.daemon.delete, name, check=False)
        self.daemon.turn("start", name)

    def stop(self, name):
        self.daemon.turn("stop", name, force=True)

    def restart_with(self, name, *settings):
        self.stop(name)
        self.daemon.lxc("config", "set", name, *settings)
        self.daemon.turn("start", name)

    def owner(self, name, path):
        return self.daemon.exec(name, "stat", "-c", "%u:%g %a", path).stdout.strip()

    def proc(self, name):
        return f"/proc/{self.daemon.get(f'/1.0/instances/{name}/state')['pid']}"

    def host_root(self, name):
        with open(self.proc(name) + "/uid_map") as lines:
            return int(lines.read().split()[1])

    def is_idmapped(self, name):
        with open(self.proc(name) + "/mountinfo") as lines:
            return "idmapped" in [line.split() for line in lines if line.split()[4] == "/"][-1][5]

    def create_volume(self, volume):
        self.daemon.lxc("storage", "volume", "create", self.pool, volume)
        self.addCleanup(self.daemon.lxc, "storage", "volume", "delete", self.pool, volume)

    def attach(self, volume, name, check=True, pool=None):
        return self.daemon.lxc("storage", "volume", "attach", pool or self.pool, volume, name, "/mnt", check=check)

    def exported(self, *command):
        """Runs a client command whose last argument is the file to write; its path and its members."""
        path = self.daemon.home / "exported.tar.gz"
        self.addCleanup(path.unlink, missing_ok=True)
        self.daemon.lxc(*command, path)
        return path, members_of(path.read_bytes())


class RootCases(ShiftedPool):
    """Need only owners and modes of the file system."""

    def launch_with_files(self, word, *options):
        name = self.launch(word, *options)
        self.daemon.exec(name, "sh", "-c", CREATE_FILES)
        return name

    def check_files(self, name):
        self.assertEqual({path: self.owner(name, path) for path in OWNERS}, OWNERS)
        self.assertEqual(self.daemon.exec(name, "stat", "-c", "%h", "/root/owned").stdout.strip(), "2")
        self.assertEqual(self.daemon.exec(name, "sh", "-c", "find / -xdev -user 65534 ! -path /dev ! -path /proc ! -path /sys").stdout, "")

    def check_archive(self, members, prefix):
        owners = {name: (member.uid, member.gid) for name, member in members.items()}
        self.assertEqual([owners[prefix + "rootfs" + path] for path in ("", "/root/owned", "/root/symlink")], [(0, 0), (1000, 2000), (7, 8)])
        self.assertEqual([name for name, ids in owners.items() if max(ids) > 2000], [])
        self.assertEqual(members[prefix + "rootfs/root/owned"].mode & 0o7777, 0o6755)
        self.assertEqual([name for name in members if "idmap" in name], [])

    def test_a_container_keeps_its_owners_through_changes_of_its_map(self):
        name = self.launch_with_files("maps")
        self.check_files(name)
        self.assertFalse(self.is_idmapped(name))
        roots = [self.host_root(name)]
        for setting in ("security.idmap.isolated=true", "security.privileged=true", "security.privileged=", "security.idmap.isolated="):
            self.restart_with(name, setting)
            self.check_files(name)
            roots.append(self.host_root(name))
        self.assertEqual((len(set(roots[:3])), roots[2], roots[4]), (3, 0, roots[0]))
        self.restart_with(name, "raw.idmap=uid 4321 1000")
        self.check_files(name)
        self.assertEqual(os.stat(self.proc(name) + "/root/root/owned").st_uid, 4321)

    def test_files_of_a_stopped_container_have_the_guests_ids(self):
        name = self.launch_with_files("files", "-c", "raw.idmap=uid 4321 1000")
        self.stop(name)
        self.daemon.lxc("config", "unset", name, "raw.idmap")  # the disk keeps the old map until the next start
        status, _ = self.daemon.request("POST", f"/1.0/instances/{name}/files?path=/root/posted", b"posted",
                                        {"X-LXD-uid": "1000", "X-LXD-gid": "9", "X-LXD-mode": "0640", "X-LXD-type": "file"})
        self.assertEqual(status, 200)
        self.daemon.troupe("file", "push", "--uid=1000", "--gid=5", "--mode=0600", "-", f"{name}/root/pushed", stdin="pushed")
        self.assertEqual(self.daemon.lxc_out("file", "pull", f"{name}/root/owned", "-"), "data")
        relay = f"{sys.executable} {pathlib.Path(__file__).with_name('sftp_relay.py')} {self.daemon.dir / 'unix.socket'} {name}"
        listing = run("sftp", "-b", "-", "-D", relay, stdin="mkdir /root/made\nchown 1000 /root/made\nchmod 750 /root/made\nls -ln /root/owned\n")
        self.assertRegex(listing.stdout, r" 1000 +2000 ")
        self.daemon.turn("start", name)
        self.assertEqual([self.owner(name, f"/root/{file}") for file in ("posted", "pushed", "made")], ["1000:9 640", "1000:5 600", "1000:0 750"])
        self.check_files(name)

    def test_the_config_has_the_map_of_the_last_start(self):
        config = self.daemon.get(f"/1.0/instances/{self.launch('recorded')}")["config"]
        self.assertEqual(config["volatile.last_state.idmap"], config["volatile.idmap.current"])

    def test_the_recorded_map_follows_the_volume(self):
        name, copy = self.launch("followed"), self.daemon.name("follower")
        self.addCleanup(self.daemon.delete, copy, check=False)
        recorded = lambda each: self.daemon.get(f"/1.0/instances/{each}")["config"]["volatile.last_state.idmap"]
        first = recorded(name)
        self.daemon.lxc("snapshot", name, "one")
        self.restart_with(name, "security.idmap.isolated=true")
        self.stop(name)
        self.daemon.lxc("copy", name, copy)
        self.assertNotEqual(recorded(name), first)
        self.assertEqual(recorded(copy), recorded(name))
        self.daemon.lxc("restore", name, "one")
        self.daemon.lxc("copy", name, copy, "--refresh")
        self.assertEqual((recorded(name), recorded(copy)), (first, first))

    def test_protection_refuses_a_shift(self):
        name = self.launch_with_files("protected")
        self.restart_with(name, "security.protection.shift=true")
        self.stop(name)
        self.daemon.lxc("config", "set", name, "security.idmap.isolated=true")
        self.assertIn("protected against filesystem shifting", self.daemon.lxc("start", name, check=False).stderr)
        self.daemon.lxc("config", "unset", name, "security.idmap.isolated")
        self.daemon.turn("start", name)
        self.check_files(name)

    def test_a_snapshot_keeps_the_map_that_it_was_taken_with(self):
        name = self.launch_with_files("restored")
        self.daemon.lxc("snapshot", name, "shared")
        self.restart_with(name, "security.idmap.isolated=true")
        self.daemon.exec(name, "chown", "1:1", "/root/owned")
        self.daemon.lxc("restore", name, "shared")
        self.check_files(name)
        copy = self.daemon.name("of-snapshot")
        self.daemon.lxc("copy", f"{name}/shared", copy, "-c", "security.idmap.isolated=true")
        self.start_new(copy)
        self.check_files(copy)

    def test_a_copy_runs_on_a_pool_with_idmapped_mounts(self):
        name, copy = self.launch_with_files("original"), self.daemon.name("copy")
        self.stop(name)
        self.daemon.lxc("copy", name, copy, "-s", "default")
        self.start_new(copy)
        self.check_files(copy)
        self.assertFalse(self.is_idmapped(copy))
        self.restart_with(copy, "security.idmap.isolated=true")
        self.check_files(copy)
        self.assertTrue(self.is_idmapped(copy))

    def test_a_backup_has_the_guests_ids(self):
        name = self.launch_with_files("exported")
        self.daemon.lxc("snapshot", name, "shared")
        self.restart_with(name, "security.idmap.isolated=true")
        path, members = self.exported("export", name)
        for prefix in ("backup/container/", "backup/snapshots/shared/"):
            self.check_archive(members, prefix)
        self.daemon.delete(name)
        for pool in (self.pool, "default"):
            self.daemon.lxc("import", path, "-s", pool)
            self.start_new(name)
            self.check_files(name)
            self.daemon.delete(name)

    def test_a_published_image_has_the_guests_ids(self):
        name = self.launch_with_files("published")
        self.stop(name)
        self.daemon.lxc("publish", name, "--alias", "published")
        self.addCleanup(self.daemon.lxc, "image", "delete", "published")
        _, image = self.daemon.request("GET", f"/1.0/images/{self.daemon.get('/1.0/images/aliases/published')['target']}/export")
        self.check_archive(members_of(image), "")
        self.check_files(self.launch("of-image", image="published"))

    def test_initial_options_are_for_the_root_disk(self):
        name = self.launch("initial")
        self.daemon.lxc("config", "device", "set", name, "root", "initial.size=1GiB")  # while it runs
        self.assertIn("root disk only", self.daemon.lxc("config", "device", "add", name, "tmp", "disk", "source=tmpfs:", "path=/mnt",
                                                        "initial.size=1GiB", check=False).stderr)


class AttributeCases(ShiftedPool):
    """Need POSIX ACLs, file capabilities and trusted extended attributes."""

    def set_attributes(self, name, directory):
        self.daemon.exec(name, "sh", "-c", f"mkdir {directory}/d && touch {directory}/f && chown 5:6 {directory}/f")
        for (file, key), value in self.attributes(self.host_root(name)).items():
            os.setxattr(f"{self.proc(name)}/root{directory}/{file}", key, value)

    @staticmethod
    def attributes(root):
        return {("d", DEFAULT): acl(root + 11, root + 12), ("f", ACCESS): acl(root + 13, root + 14), ("f", CAPABILITY): capability(root)}

    def check_attributes(self, name, directory):
        wanted = self.attributes(self.host_root(name))
        self.assertEqual({(file, key): attribute(f"{self.proc(name)}/root{directory}/{file}", key) for file, key in wanted}, wanted)
        self.assertEqual(self.owner(name, directory + "/f"), "5:6 755")

    def check_packed_attributes(self, members, directory):
        wanted = self.attributes(0)
        self.assertEqual({(file, key): attributes_of(members[f"{directory}/{file}"]).get(key) for file, key in wanted}, wanted)
        self.assertEqual([key for member in members.values() for key in attributes_of(member) if "troupe" in key], [])

    def test_acls_and_capabilities_follow_the_map(self):
        name = self.launch("attributes")
        self.set_attributes(name, "/root")
        for setting in ("security.idmap.isolated=true", "security.privileged=true", "security.privileged="):
            self.restart_with(name, setting)
            self.check_attributes(name, "/root")
        self.check_packed_attributes(self.exported("export", name)[1], "backup/container/rootfs/root")

    def test_a_volume_is_shared_only_by_instances_with_one_map(self):
        self.create_volume("shared")
        first, second, isolated = self.launch("first"), self.launch("second"), self.launch("isolated", "-c", "security.idmap.isolated=true")
        self.attach("shared", first)
        self.set_attributes(first, "/mnt")
        self.attach("shared", second)
        self.check_attributes(second, "/mnt")
        self.assertIn("different ID map", self.attach("shared", isolated, check=False).stderr)
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start()
        eventually(lambda: self.daemon.status(isolated) == "Running", "the adoption")
        self.assertIn("different ID map", self.attach("shared", isolated, check=False).stderr)
        self.assertIn("running instances", self.daemon.lxc("storage", "volume", "set", self.pool, "shared", "security.unmapped=true", check=False).stderr)
        self.stop(first)
        self.stop(second)
        self.attach("shared", isolated)
        self.check_attributes(isolated, "/mnt")
        self.assertEqual(self.daemon.exec(isolated, "ls", "-A", "/mnt").stdout.split(), ["d", "f"])
        self.assertIn("different ID map", self.daemon.lxc("start", first, check=False).stderr)

    def test_paths_and_files_of_a_volume_have_the_guests_ids(self):
        self.create_volume("parts")
        name = self.launch("parts")
        command = [BIN / "troupe", "storage", "volume", "file", "sftp", self.pool, "parts"]
        with subprocess.Popen(command, env=self.daemon.env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0) as session:
            session.stdin.write(struct.pack(">IBI", 5, 1, 3))  # SSH_FXP_INIT
            self.assertTrue(session.stdout.read(1))
            self.daemon.troupe("config", "device", "add", name, "part", "disk", f"pool={self.pool}", "source=parts/a", "path=/mnt", "initial.uid=70")
            eventually(session.poll, "the end of the session that has the IDs from before the shift")
        self.daemon.troupe("storage", "volume", "file", "push", "-", self.pool, "parts/a/file", "--uid=5", "--gid=6", stdin="text")
        self.assertEqual((self.owner(name, "/mnt"), self.owner(name, "/mnt/file")), ("70:0 711", "5:6 644"))

    def test_snapshots_copies_and_backups_of_a_volume_keep_the_guests_ids(self):
        self.create_volume("data")
        self.addCleanup(self.daemon.lxc, "storage", "volume", "delete", "default", "data", check=False)
        name, other = self.launch("user"), self.launch("other", "-c", "security.idmap.isolated=true")
        self.attach("data", name)
        self.set_attributes(name, "/mnt")
        self.daemon.lxc("storage", "volume", "snapshot", self.pool, "data", "before")
        self.restart_with(name, "security.privileged=true")
        self.stop(name)
        self.daemon.lxc("storage", "volume", "restore", self.pool, "data", "before")
        self.check_packed_attributes(self.exported("storage", "volume", "export", self.pool, "data")[1], "backup/volume")
        self.daemon.lxc("storage", "volume", "copy", f"{self.pool}/data", "default/data")
        self.attach("data", other, pool="default")
        self.check_attributes(other, "/mnt")
        self.daemon.turn("start", name)
        self.check_attributes(name, "/mnt")


class VmCases(ShiftedPool):
    """Need QEMU, and trusted extended attributes. The guest does not boot."""

    def test_a_vm_has_a_tpm_and_shares_a_volume_with_a_container(self):
        self.create_volume("both")
        container, isolated = self.launch("beside"), self.launch("apart", "-c", "security.idmap.isolated=true")
        vm = self.daemon.name("vm")
        self.daemon.lxc("init", "--empty", "--vm", vm, "-s", self.pool, "-c", "limits.memory=256MiB", "-c", "security.secureboot=false")
        self.daemon.lxc("config", "device", "add", vm, "tpm", "tpm")
        self.attach("both", vm)
        self.start_new(vm)
        self.assertIn("different ID map", self.attach("both", isolated, check=False).stderr)
        self.attach("both", container)
        self.assertEqual(self.owner(container, "/mnt"), "0:0 711")
        self.stop(vm)
        self.daemon.turn("start", vm)


class VolumeKeyCases(ShiftedPool):
    def test_shifted_needs_idmapped_mounts_and_unmapped_needs_nothing(self):
        name = self.launch("keys")
        volume = lambda *words, **more: self.daemon.lxc("storage", "volume", *words, **more)
        self.assertIn("mutually exclusive", volume("create", self.pool, "both", "security.shifted=true", "security.unmapped=true", check=False).stderr)
        for pool in (self.pool, "default"):
            for key in ("shifted", "unmapped"):
                volume("create", pool, f"{key}-{pool}", f"security.{key}=true")
            volume("attach", pool, f"unmapped-{pool}", name, f"/mnt/unmapped-{pool}")
            self.assertEqual(self.owner(name, f"/mnt/unmapped-{pool}"), "65534:65534 711")
        self.assertIn("does not support idmapped mounts", volume("attach", self.pool, f"shifted-{self.pool}", name, "/mnt/shifted", check=False).stderr)
        volume("attach", "default", "shifted-default", name, "/mnt/shifted")
        self.assertEqual(self.owner(name, "/mnt/shifted"), "0:0 711")
