"""`troupe takeover` on ZFS, LVM and Ceph. takeover_test.py runs this inside the emulated host."""

import json
import re
import unittest

import takeover_cases
from ceph_e2e import Ceph
from real_lxd import Incus
from troupe_e2e import run


class LxdOnZfs(takeover_cases.TakeoverCases):
    driver = "zfs"

    def assert_no_traces(self):
        self.assertNotIn("troupe", run("zfs", "get", "-r", "-s", "local", "-o", "name,property", "all", "lxd").stdout)

    def finish_and_keep_foreign_snapshots(self):
        mine = f"lxd/containers/{self.first}@backup-monday"
        run("zfs", "snapshot", mine)
        super().finish_and_keep_foreign_snapshots()
        self.assertNotIn("troupe", run("zfs", "get", "-s", "local", "-o", "property", "all", mine).stdout)
        run("zfs", "destroy", mine)

    def assert_pool_is_gone(self):
        self.assertNotIn("lxd", run("zpool", "list").stdout)


class LxdOnLvm(takeover_cases.TakeoverCases):
    driver = "lvm"

    def assert_no_traces(self):
        self.assertNotIn("troupe", run("lvs", "-o", "lv_name,lv_tags,vg_tags", "lxd").stdout)


class LxdOnThickLvm(LxdOnLvm):
    pool_config = "{size: 4GiB, lvm.vg_name: lxd, lvm.use_thinpool: 'false', volume.size: 64MiB}"


class IncusOnZfs(LxdOnZfs):
    kind = Incus


class IncusOnLvm(LxdOnLvm):
    kind = Incus


class LxdOnCeph(takeover_cases.TakeoverCases):
    """It also has a CephFS volume."""

    driver = "ceph"

    @classmethod
    def setUpClass(cls):
        cls.ceph = Ceph(ports=(3300, 6789))
        cls.addClassCleanup(cls.ceph.close)
        # For CephFS, LXD 5.0 needs a monitor's address without ports, and a keyring with one key in its usual place.
        cls.ceph.conf.write_text(re.sub("mon_host = .*", f"mon_host = {cls.ceph.address}", cls.ceph.conf.read_text()))
        keyring = cls.ceph.conf.with_suffix(".client.admin.keyring")
        keyring.write_text(cls.ceph.tool("ceph", "auth", "get", "client.admin"))
        cls.addClassCleanup(keyring.unlink)
        cls.ceph.start_file_system()
        cls.pool_config = json.dumps({"source": "lxd", "ceph.cluster_name": cls.ceph.name, "ceph.osd.pg_num": "4", "volume.size": "64MiB"})
        super().setUpClass()

    @classmethod
    def furnish(cls):
        cls.lxc("storage", "create", "files", "cephfs", "source=files/lxd", f"cephfs.cluster_name={cls.ceph.name}")
        cls.lxc("storage", "volume", "create", "files", "shared", "size=64MiB")
        super().furnish()
        cls.lxc("storage", "volume", "attach", "files", "shared", cls.first, "/files")
        cls.inside(cls.running[0], "echo kept >/files/file; chown 5:6 /files/file")

    @classmethod
    def state(cls):
        return super().state() | {"cephfs": cls.inside(cls.running[0], "cat /files/file; stat -c %u:%g /files/file; df -k /files | awk 'END { print $(NF-4) }'")}

    def delete_other_pools(self):
        self.daemon.lxc("storage", "volume", "delete", "files", "shared")
        self.daemon.lxc("storage", "delete", "files")

    def assert_pool_is_gone(self):
        self.assertNotIn("lxd", self.ceph.tool("ceph", "osd", "pool", "ls").split())


if __name__ == "__main__":
    unittest.main(verbosity=2)
