"""Runs the cases of the drivers zfs, lvm and btrfs in emulated Debian hosts."""

import unittest

from real_host import RealHostTest

HOUR = 3600


class WithStorage(RealHostTest):
    cpus = 1

    @classmethod
    def prepare(cls, daemon, work, payload):
        daemon.add_busybox()

    def run_cases(self, **classes_of_file):
        for file, classes in classes_of_file.items():
            with self.subTest(file):
                self.run_inside(f"host/{file}.py", *classes.split(), seconds=HOUR)


class Btrfs(WithStorage):
    """The ordinary tests run on the build machine's kernel, whose btrfs may differ from Debian's."""

    def test_btrfs(self):
        for file, cases in (("snapshots", "OnBtrfs"), ("migration_streams", "BtrfsToBtrfs"), ("copies", "CopiesTest"), ("quota", "OnBtrfs"),
                            ("volumes", "OnBtrfs"), ("backups", "OnBtrfs")):
            with self.subTest(file):
                self.run_inside(f"e2e/{file}_test.py", cases, seconds=HOUR)


class ZfsCases:
    def test_zfs(self):
        self.run_cases(storage_cases="OnZfs OnZvols", pool_cases="ZfsPools", zfs_cases="SharedZpools", lxd_storage_cases="OnZfs VolumesOnZfs", storage_fault_cases="OnZfs")

    def test_identity(self):
        self.run_cases(zfs_identity_cases="Identity ServerRestore")

    def test_random_history(self):
        self.run_cases(zfs_identity_cases="RandomHistory")

    def test_a_container_keeps_its_data_on_a_first_day(self):
        """By the packaged service and client alone."""
        self.addCleanup(self.host.run, "troupe delete -f web copy imported; troupe image delete busybox; troupe storage delete first")
        self.host.run("""troupe init --auto; troupe storage create first zfs; troupe image build busybox; troupe launch busybox web -s first
            troupe exec web -- sh -c 'echo before >/root/file'; troupe snapshot create web one
            troupe exec web -- sh -c 'echo after >/root/file'; troupe copy web copy
            troupe restore web one; troupe export web /root/web.tar.gz; troupe import /root/web.tar.gz imported -s first""")
        read = "for name in web copy imported; do troupe file pull $name/root/file -; done; troupe restore -q copy one; troupe file pull copy/root/file -"
        self.assertEqual(self.host.run(read).split(), ["before", "after", "before", "before"])


class StableHost(ZfsCases, WithStorage):
    """Debian 12's own ZFS is 2.1, which has no idmapped mounts."""

    variant = "zfs"
    disks = 1

    def test_a_reboot_with_an_encrypted_dataset(self):
        self.host.run("""head -c 32 /dev/urandom >/root/key; modprobe zfs
            zpool create -m none -O encryption=on -O keyformat=raw -O keylocation=file:///root/key safe /dev/vdc
            troupe storage create safe zfs source=safe/troupe; troupe image build busybox; troupe launch busybox kept -s safe
            troupe exec kept -- sh -c 'echo orders >/root/file'""")
        self.addCleanup(self.host.run, "troupe delete -f kept; troupe image delete busybox; troupe storage delete safe; zpool destroy safe")
        self.host.reboot()
        self.assertEqual(self.host.run("troupe wait kept running --timeout 300; troupe exec kept cat /root/file"), "orders")

    def test_shifted_ids(self):
        self.run_cases(storage_cases="ShiftedOnZfs")

    def test_delegation(self):
        self.run_cases(delegation_cases="WithoutDelegation")

    def test_dir_in_a_loop_file(self):
        self.run_cases(storage_cases="OnDirInLoopFile")

    def test_lvm(self):
        both = "OnThinLvm OnThickLvm"
        self.run_cases(storage_cases=both, pool_cases="LvmPools", lxd_storage_cases="OnLvm VolumesOnLvm", storage_fault_cases=both)


class LvmHost(WithStorage):
    variant = "lvm"

    def test_shared_groups(self):
        self.run_cases(lvm_cases="SharedGroups ServerRestore")


class BackportsHost(ZfsCases, WithStorage):
    variant = "zfs-backports"

    def test_delegation(self):
        self.run_cases(delegation_cases="Delegation", delegation_fault_cases="OnZfs")


if __name__ == "__main__":
    unittest.main(verbosity=2)
