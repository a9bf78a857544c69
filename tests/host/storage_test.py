"""Runs the cases of the drivers zfs, lvm and btrfs in emulated Debian hosts."""

import unittest

from real_host import RealHostTest


class WithStorage(RealHostTest):
    cpus = 1

    @classmethod
    def prepare(cls, daemon, work, payload):
        daemon.add_busybox()


class PlainHost(WithStorage):
    def test_btrfs(self):
        """The ordinary tests run on the build machine's kernel, whose btrfs may differ from Debian's."""
        for file, cases in (("e2e/snapshots_test.py", "OnBtrfs"), ("e2e/migration_streams_test.py", "BtrfsToBtrfs"), ("e2e/copies_test.py", "CopiesTest"),
                            ("e2e/quota_test.py", "OnBtrfs"), ("e2e/volumes_test.py", "OnBtrfs"), ("e2e/backups_test.py", "OnBtrfs")):
            with self.subTest(file):
                self.run_inside(file, cases)

    def test_dir_in_a_loop_file(self):
        self.run_inside("host/storage_cases.py", "OnDirInLoopFile")


class ZfsCases:
    disks = 1

    def test_datasets(self):
        self.run_inside("host/storage_cases.py", "OnZfs")

    def test_zvols(self):
        self.run_inside("host/storage_cases.py", "OnZvols")

    def test_pools(self):
        self.run_inside("host/pool_cases.py", "ZfsPools")

    def test_shared_zpools(self):
        self.run_inside("host/zfs_cases.py", "SharedZpools")

    def test_disks(self):
        self.run_inside("host/pool_disk_cases.py", "OnZfs")

    def test_exchange_with_lxd(self):
        self.run_inside("host/lxd_storage_cases.py", "OnZfs", "VolumesOnZfs")

    def test_kills_and_power_cuts(self):
        self.run_inside("host/storage_fault_cases.py", "OnZfs")

    def test_identity(self):
        self.run_inside("host/zfs_identity_cases.py", "Identity", "ServerRestore")

    def test_random_history(self):
        self.run_inside("host/zfs_identity_cases.py", "RandomHistory")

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

    def test_a_reboot_with_an_encrypted_dataset(self):
        self.host.run("""head -c 32 /dev/urandom >/root/key; modprobe zfs
            zpool create -m none -O encryption=on -O keyformat=raw -O keylocation=file:///root/key safe /dev/vdc
            troupe storage create safe zfs source=safe/troupe; troupe image build busybox; troupe launch busybox kept -s safe
            troupe exec kept -- sh -c 'echo orders >/root/file'""")
        self.addCleanup(self.host.run, "troupe delete -f kept; troupe image delete busybox; troupe storage delete safe; zpool destroy safe")
        self.host.reboot()
        self.assertEqual(self.host.run("troupe wait kept running --timeout 300; troupe exec kept cat /root/file"), "orders")

    def test_shifted_ids(self):
        self.run_inside("host/storage_cases.py", "ShiftedOnZfs")

    def test_delegation(self):
        self.run_inside("host/delegation_cases.py", "WithoutDelegation")

    def test_exchange_with_lxd_on_lvm(self):
        """This variant has LXD."""
        self.run_inside("host/lxd_storage_cases.py", "OnLvm", "VolumesOnLvm")


class BackportsHost(ZfsCases, WithStorage):
    variant = "zfs-backports"

    def test_delegation(self):
        self.run_inside("host/delegation_cases.py", "Delegation")
        self.run_inside("host/delegation_fault_cases.py", "OnZfs")


class LvmHost(WithStorage):
    variant = "lvm"

    def test_thin_volumes(self):
        self.run_inside("host/storage_cases.py", "OnThinLvm")

    def test_thick_volumes(self):
        self.run_inside("host/storage_cases.py", "OnThickLvm")

    def test_pools(self):
        self.run_inside("host/pool_cases.py", "LvmPools")

    def test_shared_groups(self):
        self.run_inside("host/lvm_cases.py", "SharedGroups", "ServerRestore")

    def test_disks(self):
        self.run_inside("host/pool_disk_cases.py", "OnLvm")

    def test_thin_kills(self):
        self.run_inside("host/storage_fault_cases.py", "ThinLvmKills")

    def test_thin_power_cuts(self):
        self.run_inside("host/storage_fault_cases.py", "ThinLvmPowerCuts")

    def test_thick_kills(self):
        self.run_inside("host/storage_fault_cases.py", "ThickLvmKills")

    def test_thick_power_cuts(self):
        self.run_inside("host/storage_fault_cases.py", "ThickLvmPowerCuts")


if __name__ == "__main__":
    unittest.main(verbosity=2)
