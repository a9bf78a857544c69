"""Backup jobs with a VM: a later backup reads only the changed blocks, and each backup is the whole disk."""

import signal
import unittest

from jobs_e2e import BackupJob
from machine_e2e import MachineTest, await_agent
from troupe_e2e import sha256

MIB = 1 << 20


class ChangedBlocks(MachineTest):
    @classmethod
    def furnish(cls):
        super().furnish()
        cls.daemon.lxc("storage", "volume", "create", "default", "raw", "--type", "block", "size=128MiB")
        cls.daemon.lxc("storage", "volume", "attach", "default", "raw", cls.vm)
        cls.job = BackupJob(cls.daemon, "machines", {"volumes": "raw", "verify.boot": "true"})

    def disk_of(self, volume):
        [disk] = (self.daemon.dir / "storage-pools/default").glob(f"*/default_{volume}/*.img")
        return disk

    def scribble(self, at, count=1):
        self.daemon.exec(self.vm, "sh", "-c", f"until head -c 1 /dev/sdb >/dev/null; do sleep 0.2; done; dd if=/dev/urandom of=/dev/sdb bs=1M seek={at} count={count} conv=fsync")

    def assert_backed_up(self):
        """Returns the metadata of the backup."""
        [stored] = self.job.stores(self.job.run())
        self.job.restore("default/raw", "restored")
        try:
            self.assertEqual(sha256(self.disk_of("restored")), sha256(self.disk_of("raw")))
        finally:
            self.daemon.lxc("storage", "volume", "delete", "default", "restored")
        return stored

    def test_1_later_backups_read_the_changed_blocks(self):
        self.scribble(0, 64)
        self.assertEqual(self.assert_backed_up()["disk_read_bytes"], 64 * MIB)
        self.scribble(9)
        self.scribble(101)
        stored = self.assert_backed_up()
        self.assertEqual((stored["disk_read_bytes"], stored.get("full_read_reason")), (8 * MIB, None))
        self.assertLess(stored["added_bytes"], 8 * MIB)
        self.assertEqual(self.assert_backed_up()["disk_read_bytes"], 0)

    def test_2_a_restart_of_the_daemon_loses_no_write(self):
        self.scribble(17)
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start()
        self.wait_for_agent()
        self.scribble(33)
        self.assertEqual(self.assert_backed_up()["disk_read_bytes"], 8 * MIB)

    def test_3_a_failed_run_loses_no_write(self):
        self.scribble(41)
        self.job.set({"password": "wrong"})
        self.assertEqual(self.job.act()["status"], "Failure")
        self.job.set({"password": self.job.config["password"]})
        self.scribble(49)
        self.assert_backed_up()

    def test_4_after_a_restart_of_the_vm_the_whole_disk_is_read(self):
        self.scribble(57)
        self.daemon.turn("restart", self.vm, force=True)
        self.wait_for_agent()
        stored = self.assert_backed_up()
        self.assertGreaterEqual(stored["disk_read_bytes"], 64 * MIB)
        self.assertIn("full_read_reason", stored)

    def test_5_a_restored_vm_boots_with_its_files(self):
        self.daemon.lxc("storage", "volume", "detach", "default", "raw", self.vm)
        self.job.set({"volumes": "", "instances": "vm-*"})
        self.job.run()
        self.daemon.exec(self.vm, "sh", "-c", "echo later >/boot/file; sync")
        [stored] = self.job.stores(self.job.run())
        self.assertNotIn("full_read_reason", stored)
        self.daemon.turn("stop", self.vm, force=True)
        self.assertEqual(self.job.run("verify")["metadata"]["booted"], 1)
        restored = self.daemon.name("restored")
        self.job.restore(self.vm, restored)
        self.daemon.turn("start", restored)
        await_agent(self.daemon, restored)
        self.assertEqual(self.daemon.exec(restored, "cat", "/boot/file").stdout, "later\n")
        self.assertIn("ext4", self.daemon.troupe("backup", "pull", self.job.name, self.vm, "/root/file", "-", check=False).stderr)


if __name__ == "__main__":
    unittest.main(verbosity=2)
