"""The daemon is killed at each journal point of a job's backup and of a restore. Nothing is left, and the repository stays usable."""

import pathlib
import sys
import unittest
import uuid

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from host_state import Host  # noqa: E402
from jobs_e2e import BackupJob  # noqa: E402
from kill_points import BACK, Case, KillPoints  # noqa: E402
from troupe_e2e import DaemonTest, _command_line, _processes, eventually  # noqa: E402


class BackupKillTest(KillPoints, DaemonTest):
    driver = "dir"
    process_env = {"TROUPE_FAULTS": ""}

    @classmethod
    def furnish(cls):
        cls.name = cls.daemon.launch("running")
        cls.daemon.exec(cls.name, "sh", "-c", "echo kept >/root/file")
        cls.job = BackupJob(cls.daemon, "killed", {"instances": cls.name, "keep.last": "1", "verify.data": "100"})
        cls.host = Host(cls.daemon)

    def must(self, method, path, body=None):
        self.assertEqual(self.daemon.outcome(method, path, body), (200, ""))

    def plan_like_the_last(self, kind):
        last = max(self.operations_of(kind).values(), key=lambda operation: operation["created_at"])
        return {"kind": kind, "steps": last["steps"]}

    def assert_clean(self, point):
        eventually(lambda: not self.host.problems(), f"a clean host after {point}")
        self.assertEqual(list((self.daemon.dir / "storage-pools/default").glob("snapshots/*")), [], point)
        self.assertEqual(self.daemon.status(self.name), "Running", point)

    def test_1_a_backup(self):
        self.job.run()
        case = Case("POST", f"{self.job.url}/state", {"action": "run"}, None)
        for point, again, committed in self.points(self.plan_like_the_last("backup.store"), set()):
            self.assertIn(self.kill_at(case, "backup.store", point, again, is_repeated=True)["state"], ("succeeded",) if committed else BACK, point)
            self.assert_clean(point)
        self.job.run()
        self.job.run("verify")
        self.assertEqual(len(self.job.backups()), 1)

    def test_2_a_kill_while_restic_writes(self):
        self.daemon.exec(self.name, "sh", "-c", "head -c 20000000 /dev/urandom >/root/large")
        self.job.set({"limits.upload": "100kB"})
        run = self.daemon.request("POST", f"{self.job.url}/state", {"action": "run"})[1]["operation"]
        eventually(lambda: list(pathlib.Path(self.job.repository).glob("data/*/*-tmp-*")), "the upload")
        self.job.set({"limits.upload": ""})
        self.daemon.stop(9)
        eventually(lambda: not any(self.name in _command_line(pid) and "restic" in _command_line(pid) for pid in _processes()), "the end of restic")
        self.daemon.start()
        self.assertEqual(self.daemon.get(f"{run}/wait")["err"], "")
        self.assert_clean("the upload")
        self.job.run("verify")

    def test_3_a_restore(self):
        restored = self.daemon.name("restored")
        case = Case("POST", f"{self.job.url}/backups/{self.job.backups()[-1]['id']}/restore", {"name": restored}, None)
        self.must(case.method, case.path, case.body)
        self.daemon.delete(restored)
        for point, again, committed in self.points(self.plan_like_the_last("instance.import"), set()):
            self.kill_at(case, "instance.import", point, again)
            self.assertEqual(self.daemon.lxc("file", "pull", f"{restored}/root/file", "-", check=False).stdout, "kept\n" if committed else "", point)
            self.daemon.delete(restored, check=committed)
            self.assert_clean(point)

    def test_4_the_copies_for_a_replication(self):
        case = Case("POST", f"/1.0/instances/{self.name}?view={uuid.uuid4()}&view-action=open", {"migration": True, "live": False}, None)
        for point in ("instance.view/volume.copy/acted", "instance.view/instance.serve/begun"):
            self.assertIn(self.kill_at(case, "instance.view", f"{point}=kill", [])["state"], BACK, point)
            self.assert_clean(point)
        self.must(case.method, case.path, case.body)
        self.daemon.stop()
        self.daemon.start()
        self.assert_clean("a restart")


if __name__ == "__main__":
    unittest.main(verbosity=2)
