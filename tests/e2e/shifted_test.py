"""Instances on a pool without idmapped mounts. dir pools on ramfs and tmpfs stand for ZFS 2.1, NFS and CephFS."""

import ctypes
import errno
import os
import pathlib
import struct
import subprocess
import tempfile
import unittest

from shifted_cases import AttributeCases, RootCases, VmCases, VolumeKeyCases
from troupe_e2e import DaemonTest, run

OPEN_TREE, MOVE_MOUNT, MOUNT_SETATTR = 428, 429, 442
AT_FDCWD, AT_EMPTY_PATH, OPEN_TREE_CLONE, MOVE_MOUNT_F_EMPTY_PATH, MOUNT_ATTR_IDMAP = -100, 0x1000, 1, 4, 0x100000


def cover_with_identity_map(path):
    """Mounts `path` on itself with an idmap that changes no ID; such a mount takes no other. False: the file system has no idmapped mounts anyway."""
    def call(*words):
        result = ctypes.CDLL(None, use_errno=True).syscall(*(ctypes.c_long(word) if isinstance(word, int) else word for word in words))
        if result < 0:
            raise OSError(ctypes.get_errno(), f"system call {words[0]}")
        return result

    tree = call(OPEN_TREE, AT_FDCWD, bytes(path), OPEN_TREE_CLONE | os.O_CLOEXEC)
    with subprocess.Popen(["unshare", "--user", "sh", "-c", "echo && read line"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        holder.stdout.readline()
        for kind in ("uid", "gid"):
            pathlib.Path(f"/proc/{holder.pid}/{kind}_map").write_text("0 0 4294967295\n")
        namespace = os.open(f"/proc/{holder.pid}/ns/user", os.O_RDONLY)
    try:
        call(MOUNT_SETATTR, tree, b"", AT_EMPTY_PATH, struct.pack("4Q", MOUNT_ATTR_IDMAP, 0, 0, namespace), 32)
        call(MOVE_MOUNT, tree, b"", AT_FDCWD, bytes(path), MOVE_MOUNT_F_EMPTY_PATH)
        return True
    except OSError as problem:
        if problem.errno != errno.EINVAL:
            raise
        return False
    finally:
        os.close(tree)
        os.close(namespace)


class OnOwnMount(DaemonTest):
    driver = "dir"
    pool = "plain"
    file_system = None

    @classmethod
    def prepare(cls):
        mount = pathlib.Path(tempfile.mkdtemp(prefix="troupe-shifted-", dir="/var/tmp"))
        cls.addClassCleanup(mount.rmdir)
        run("mount", "-t", cls.file_system, "-o", "mode=711", "plain", mount)
        cls.addClassCleanup(run, "umount", "-l", mount)
        if cover_with_identity_map(mount):
            cls.addClassCleanup(run, "umount", "-l", mount)
        cls.source = mount / "pool"

    @classmethod
    def furnish(cls):
        cls.source.mkdir(mode=0o711)
        cls.daemon.lxc("storage", "create", cls.pool, "dir", f"source={cls.source}")


class OnTmpfs(AttributeCases, VmCases, OnOwnMount):
    file_system = "tmpfs"


class OnRamfs(RootCases, VolumeKeyCases, OnOwnMount):
    file_system = "ramfs"

    def test_the_marker_says_how_the_tree_is_stored(self):
        name = self.launch("marked")
        volume = self.source / "containers" / name
        self.assertEqual((volume / "rootfs/root").stat().st_uid, self.host_root(name))
        self.assertEqual((volume / "idmap").read_text(), self.daemon.get(f"/1.0/instances/{name}")["config"]["volatile.idmap.current"])
        self.restart_with(name, "security.privileged=true")
        self.assertEqual(((volume / "rootfs/root").stat().st_uid, list(volume.glob("idmap*"))), (0, []))

    def test_a_volume_without_trusted_attributes_cannot_be_shifted(self):
        name = self.launch("volume")
        self.daemon.lxc("storage", "volume", "create", self.pool, "data")
        self.assertIn("no trusted extended attributes", self.daemon.lxc("storage", "volume", "attach", self.pool, "data", name, "/mnt", check=False).stderr)


if __name__ == "__main__":
    unittest.main()
