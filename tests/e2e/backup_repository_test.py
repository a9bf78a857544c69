"""The upkeep of a repository: retention, pins, passwords, a full disk, stalls and retries."""

import contextlib
import os
import pathlib
import unittest

from jobs_e2e import MIB, PASSWORD, SFTP_SERVER, BackupJob, JobTest
from troupe_e2e import eventually, require


class Repository(JobTest):
    driver = "dir"

    def store(self, job, file, *texts):
        for text in texts:
            file.write_text(text)
            job.run()

    def contents(self, job):
        return [job.shell(f"restic dump --no-lock {one['id']} /backup/volume/file") for one in job.backups()]

    def test_a_dry_run_lists_what_a_run_does_and_changes_nothing(self):
        file, job = self.volume("data") / "file", self.job("dry", {"keep.last": "1"})
        self.assertIn("default/default/data: would store", job.command("run", "--dry-run").stdout)
        self.assertFalse(os.path.exists(job.repository))
        self.store(job, file, "one")
        files = lambda: sorted(pathlib.Path(job.repository).rglob("*"))
        before = files(), self.daemon.get(f"{job.url}/state")
        self.assertRegex(job.command("run", "--dry-run").stdout, "(?s)would store.*would delete")
        self.assertIn("would keep (last)", job.command("prune", "--dry-run").stdout)
        self.volume("later")
        self.assertIn("later: The repository has no backup", self.refusal("backup-job", "verify", job.name, "--dry-run"))
        self.assertEqual((files(), self.daemon.get(f"{job.url}/state")), before)

    def test_a_pinned_backup_stays_and_a_rename_keeps_the_history(self):
        file, job = self.volume("data") / "file", self.job("pins", {"keep.last": "1"})
        self.store(job, file, "pinned")
        self.daemon.troupe("backup", "pin", job.name, job.backups()[0]["id"])
        self.store(job, file, "expires")
        self.daemon.troupe("storage", "volume", "rename", "default", "data", "renamed")
        self.store(job, self.volume_path("renamed") / "file", "last")
        pinned = job.backups()[0]["id"]
        self.assertIn("is pinned", self.refusal("backup", "delete", job.name, pinned))
        self.assertEqual(self.contents(job), ["pinned", "last"])
        self.assertEqual(job.pull("default/renamed", "/file", "--id", pinned), "pinned")
        self.daemon.troupe("backup", "unpin", job.name, pinned)
        job.command("prune")
        self.assertEqual(self.contents(job), ["last"])

    def test_another_server_prunes_an_append_only_repository(self):
        file, job = self.volume("data") / "file", self.job("sealed", {"append_only": "true"})
        self.store(job, file, "one", "two")
        for words in (("backup-job", "set", job.name, "keep.last=1"), ("backup-job", "prune", job.name), ("backup-job", "change-password", job.name),
                      ("backup", "delete", job.name, job.backups()[0]["id"])):
            self.assertIn("append-only", self.refusal(*words, stdin="new"))
        vault = BackupJob(self.spare(), job.name, {"repository": job.repository, "keep.last": "1"})
        self.assertIn("omits 2 backups of another server", vault.command("prune").stderr)
        self.assertEqual(self.contents(job), ["one", "two"])
        vault.set({"claim": "true", "paused": "true"})
        self.assertIn("is paused", vault.command("prune", check=False).stderr)
        self.assertEqual(self.contents(job), ["one", "two"])
        vault.set({"paused": "false"})
        vault.command("prune")
        self.assertEqual(self.contents(job), ["two"])

    def test_a_new_password_replaces_the_old_one_in_all_jobs(self):
        file, job = self.volume("data") / "file", self.job("keys")
        sibling = self.job("sibling", {"repository": job.repository})
        self.store(job, file, "one")
        job.set({"password": "typed"})
        self.assertIn("former one still works", job.act()["err"])
        job.command("change-password", stdin="battery staple\n")
        self.assertEqual([one.pull("default/data", "/file") for one in (job, sibling)], ["one", "one"])
        self.assertIn("wrong password", job.shell("restic snapshots 2>&1 || true"))
        self.assertNotIn("battery", str([self.daemon.get(path) for path in ("/1.0/events/history?limit=1000", "/1.0/operations?all=1&recursion=2", f"{job.url}/state")]))
        other = BackupJob(self.spare(), "other", {"repository": job.repository, "password": "battery staple", "configuration": "true"})
        other.run()
        self.assertIn("Other servers", self.refusal("backup-job", "change-password", job.name, stdin=PASSWORD))
        self.assertEqual(len(other.backups()), 2)

    def test_a_full_repository_can_be_pruned(self):
        require(SFTP_SERVER.exists(), "openssh-sftp-server")
        file = self.volume("data") / "file"
        for word, prefix in (("local", ""), ("sftp", "sftp:vault:")):
            with self.subTest(word):
                disk, texts = self.disk(word, "24m"), [os.urandom(3 * MIB).hex() for _ in range(2)]
                job = self.job(word, {"repository": f"{prefix}{disk}/repository", "sftp.command": str(SFTP_SERVER), "reserve": "2MiB"})
                self.store(job, file, *texts)
                with contextlib.suppress(OSError):
                    (disk / "filler").write_bytes(bytes(24 * MIB))
                self.assertEqual(os.statvfs(disk).f_bavail, 0)
                job.set({"keep.last": "1"})
                job.command("prune")
                self.assertEqual((len(job.backups()), job.pull("default/data", "/file") == texts[1]), (1, True))
                self.assertGreater(os.statvfs(disk).f_bavail, 0)

    def test_a_run_heals_a_repaired_repository(self):
        job, text = self.job("healed"), os.urandom(MIB).hex()
        name = self.container("db")
        self.write(name, text)
        job.run()
        max(pathlib.Path(job.repository).glob("data/*/*"), key=lambda pack: pack.stat().st_size).unlink()
        job.act("verify")
        self.assertEqual(self.daemon.get("/1.0/backup-status")[0]["state"], "damaged")
        job.shell("restic rebuild-index")
        job.run()
        job.run("verify")
        self.daemon.troupe("backup", "status", "--check")
        self.assertTrue(job.pull(name, "/root/file", "--id", job.backups()[0]["id"]) == text)

    def test_a_stalled_repository_fails_the_run(self):
        self.volume("data")
        job = self.job("stalled", {"repository": "sftp:vault:/none", "sftp.command": "tail -f /dev/null", "timeout": "2S"})
        self.assertIn("did not answer within 2 s", job.act()["err"])

    def test_prunes_and_drills_have_schedules_and_a_failed_run_is_repeated(self):
        upkeep = self.job("upkeep", {"keep.last": "1", "prune.schedule": "0 0 29 2 *"})
        self.store(upkeep, self.volume("data") / "file", "expires", "one")
        self.assertEqual(self.contents(upkeep), ["expires", "one"])
        upkeep.set({"prune.schedule": "* * * * *", "drill.schedule": "* * * * *"})
        job = self.job("again", {"instances": "missing", "volumes": "data", "schedule": "* * * * *", "retries": "2", "retries.delay": "1S"})
        runs = lambda: [one for one in self.daemon.get("/1.0/operations?all=1&recursion=2").get("failure", []) if job.url in str(one["resources"])]
        eventually(runs, "the scheduled run")
        job.set({"schedule": "0 0 29 2 *"})
        eventually(lambda: len(runs()) == 3, "two repeats")
        state = lambda: self.daemon.get(f"{upkeep.url}/state")[0]
        eventually(lambda: all(state()[action]["operation"] for action in ("prune", "drill")), "the prune and the drill")
        upkeep.set({"paused": "true"})
        eventually(lambda: not self.daemon.get("/1.0/operations").get("running"), "the end of their repeats")
        self.assertEqual((self.contents(job), self.contents(upkeep), state()["drill"]["error"]), (["one"], ["one"], ""))


if __name__ == "__main__":
    unittest.main(verbosity=2)
