"""`troupe backup status`, and the drills that it reports."""

import os
import pathlib
import unittest

from jobs_e2e import MIB, PASSWORD, BackupJob, JobTest, open_warnings
from troupe_e2e import eventually

UNPROTECTED = "Data has no backup or replica"


class Status(JobTest):
    driver = "dir"

    def column(self, letter):
        return dict(row.split(",", 1) for row in self.daemon.troupe("backup", "status", "-c", "n" + letter, "-f", "csv").stdout.splitlines())

    def test_the_status_follows_the_repository(self):
        self.volume("loose")
        name, renamed, job = self.container("web"), self.name("web-2"), self.job("status", {"instances": "web-*"})
        self.daemon.lxc("config", "device", "add", name, "share", "disk", f"source={self.disk('share', '1m')}", "path=/share")
        job.run()
        self.daemon.lxc("rename", name, renamed)
        self.container("web")
        self.assertEqual(self.column("s"), {renamed: "INCOMPLETE", name: "UNPROTECTED", "default/loose": "UNPROTECTED"})
        self.assertIn("(disk share)", self.column("u")[renamed])
        self.assertIn(": 3", self.refusal("backup", "status", "--check"))
        self.assertRegex(self.daemon.request("GET", "/1.0/metrics")[1].decode(), r'troupe_unprotected\{.*"default/loose".*\} 1')
        eventually(lambda: "loose" in open_warnings(self.daemon).get(UNPROTECTED, ""), "the warning")
        job.set({"instances": ""})
        self.assertIn("add /share to backups.exclude", job.command("run").stderr)
        self.assertIn(": 1", self.refusal("backup", "status", "--check"))
        eventually(lambda: open_warnings(self.daemon)[UNPROTECTED].startswith(f"No current and complete copy of default/{renamed};"), "the warning")
        self.daemon.lxc("config", "set", renamed, "backups.exclude=/share")
        self.assertEqual(job.command("run").stderr, "")
        self.daemon.troupe("backup", "status", "--check")
        eventually(lambda: UNPROTECTED not in open_warnings(self.daemon), "the end of the warning")
        job.shell("rm snapshots/*", job.repository)
        job.act("verify")
        self.assertEqual(set(self.column("b").values()), {"never"})

    def test_a_volume_without_a_backup_leaves_its_instance_incomplete(self):
        self.volume("scratch")
        name, job = self.container("db"), self.job("partial", {"volumes": "!scratch", "instances": "db-*"})
        self.daemon.lxc("storage", "volume", "attach", "default", "scratch", name, "/var/scratch")
        self.daemon.lxc("config", "device", "add", name, "docs", "disk", f"source={self.disk('docs', '1m')}", "path=/docs", "readonly=true")
        job.run()
        self.assertEqual(self.column("s"), {name: "INCOMPLETE", "default/scratch": "UNPROTECTED"})
        self.daemon.lxc("config", "set", name, "backups.exclude=/var/scr*")
        self.assertEqual(self.column("s"), {name: "OK", "default/scratch": "EXEMPT"})

    def test_a_block_device_leaves_its_instance_incomplete(self):
        name, job = self.container("raw"), self.job("block")
        self.daemon.lxc("config", "device", "add", name, "data", "unix-block", "source=/dev/troupe-absent", "required=false")
        self.assertIn("No backup has /dev/troupe-absent", job.command("run").stderr)
        self.assertEqual(self.column("s"), {name: "INCOMPLETE"})
        self.daemon.lxc("config", "set", name, "backups.exclude=/dev/troupe-absent")
        self.daemon.troupe("backup", "status", "--check")

    def test_a_restored_copy_leaves_the_volume_in_the_snapshots_and_backups_of_its_original(self):
        file, troupe, volumes = self.volume("data") / "file", self.daemon.troupe, ("--disk-volumes", "all-exclusive")
        name, copy, job = self.container("db"), self.name("old"), self.job("reader", {"instances": "db-*"})
        troupe("storage", "volume", "attach", "default", "data", name, "/data")
        file.write_text("good")
        job.run()
        troupe("backup", "restore", job.name, name, copy)
        job.run()
        self.assertEqual(troupe("snapshot", name, "before", *volumes).stderr, "")
        troupe("stop", "-f", name, check=False)
        for words in (("restore", name, "before", *volumes), ("backup", "restore", job.name, name, "--in-place", "--with-volumes")):
            file.write_text("bad")
            troupe(*words)
            self.assertEqual(file.read_text(), "good", words)
        file.write_text("read")
        troupe("start", copy)
        self.assertIn("shared with another instance", self.refusal("restore", name, "before", *volumes))
        for verb in ("snapshot", "restore"):
            self.assertRegex(troupe(verb, name, "shared", *volumes).stderr, "does not include these disks.*volume data")
        self.assertEqual(self.daemon.exec(copy, "cat", "/data/file").stdout, "read")

    def test_damage_stays_until_all_data_has_been_read(self):
        text, job = os.urandom(MIB).hex(), self.job("damage", {"verify.data": "0"})
        (self.volume("data") / "file").write_text(text)
        job.run()
        pack = max(pathlib.Path(job.repository).glob("data/*/*"), key=lambda one: one.stat().st_size)
        whole = pack.read_bytes()
        pack.write_bytes(whole[:300000] + bytes(8) + whole[300008:])
        self.assertIn("damaged", self.refusal("backup", "restore", job.name, "default/data", "copy"))
        self.assertEqual(self.column("s"), {"default/data": "DAMAGED"})
        job.delete()
        job = self.job("damage", {"verify.data": "0"})
        job.run()
        self.assertIn("damaged", job.act("verify")["err"])
        self.assertIn(": 1", self.refusal("backup", "status", "--check"))
        eventually(lambda: UNPROTECTED in open_warnings(self.daemon), "the warning")
        pack.write_bytes(whole)
        self.assertIn("100 % of its data", job.command("verify").stdout)
        self.daemon.troupe("backup", "status", "--check")
        self.assertTrue(job.pull("default/data", "/file") == text)

    def job_that_lost_its_data(self, name, lost):
        """`lost` chooses from the files of data/, of which the largest comes last."""
        (self.volume("data") / "file").write_bytes(os.urandom(MIB))
        job = self.job(name)
        job.run()
        for pack in sorted(pathlib.Path(job.repository).glob("data/*/*"), key=lambda one: one.stat().st_size)[lost]:
            pack.unlink()
        return job

    def test_a_verification_ends_at_the_first_missing_pack(self):
        job = self.job_that_lost_its_data("emptied", slice(None))
        self.assertRegex(job.act("verify")["err"], r"The repository is damaged: pack \w+: does not exist$")
        self.assertEqual(self.column("s"), {"default/data": "DAMAGED"})

    def test_damage_counts_if_restic_is_interrupted(self):
        job = self.job_that_lost_its_data("interrupted", slice(-1, None))
        job.set({"timeout": "2S"})
        self.refusal("backup", "restore", job.name, "default/data", "copy")
        self.assertEqual(self.column("s"), {"default/data": "DAMAGED"})

    def test_a_missing_repository_protects_nothing(self):
        self.volume("data")
        job = self.job("missing")
        job.run()
        for action in ("run", "verify"):
            os.rename(job.repository, job.repository + "-away")
            self.assertIn("does not exist", job.act(action)["err"])
            self.assertEqual(self.column("s"), {"default/data": "UNAVAILABLE"})
            self.assertIn(": 1", self.refusal("backup", "status", "--check"))
            os.rename(job.repository + "-away", job.repository)
            job.run(action)
            self.daemon.troupe("backup", "status", "--check")

    def test_a_repository_that_cannot_be_opened_protects_nothing(self):
        (self.volume("data") / "file").write_text("orders")
        job = self.job("unopenable")
        job.run()
        repository = pathlib.Path(job.repository)
        for file, words in ((next(repository.glob("keys/*")), ("backup-job", "verify", job.name)), (repository / "config", ("backup-job", "run", job.name)),
                            (next(repository.glob("keys/*")), ("backup", "restore", job.name, "default/data", "copy"))):
            whole = file.read_bytes()
            file.write_bytes(b"")
            self.refusal(*words)
            self.assertEqual(self.column("s"), {"default/data": "UNAVAILABLE"}, words)
            self.assertIn(": 1", self.refusal("backup", "status", "--check"))
            file.write_bytes(whole)
            job.run("verify")
            self.daemon.troupe("backup", "status", "--check")
        self.assertEqual(job.pull("default/data", "/file"), "orders")

    def test_a_recovery_names_the_host_paths_that_it_lacks(self):
        lost, new, data = self.spare(), self.spare(), self.daemon.home / "lost-data"
        data.mkdir()
        for command in ("storage create one dir", "init --empty db -s one", f"config device add db data disk source={data} path=/data required=false"):
            lost.lxc(*command.split())
        job = BackupJob(lost, "all", {"configuration": "true"})
        job.run()
        data.rmdir()
        done = new.troupe("backup", "recover", f"repository={job.repository}", f"password={PASSWORD}", check=False)
        self.assertEqual((done.returncode, new.lxc_out("list", "-c", "n", "-f", "csv")), (1, "db"))
        self.assertIn(f"no backup of: {data} (disk data) of the instance default/db", done.stderr)

    def test_a_drill_cannot_reach_production(self):
        file = self.volume("data") / "file"
        db, web, job = self.container("db"), self.container("web"), self.job("drill")
        self.daemon.lxc("storage", "volume", "attach", "default", "data", db, "/data")
        self.daemon.lxc("config", "device", "add", db, "share", "disk", f"source={self.disk('host', '1m')}", "path=/share")
        self.daemon.turn("start", db)
        self.daemon.exec(db, "sh", "-c", "echo real | tee /data/file >/share/file")
        job.run()
        resources = lambda: self.daemon.get("/1.0/ids?all-projects=true")
        before = resources()
        self.assertEqual(set(self.column("T").values()), {"never"})
        self.addCleanup(job.command, "drill", "--end", check=False)
        job.command("drill", "--keep")
        self.assertIn("earlier drill", self.refusal("backup-job", "drill", job.name))
        [project] = [url.split("/")[-1] for url in self.daemon.get("/1.0/projects") if "drill" in url]
        inside = lambda script: self.daemon.lxc("exec", db, "--project", project, "--", "sh", "-c", script, check=False)
        self.assertEqual(inside("cat /data/file /share/file; echo drill | tee /data/file").stdout, "real\ndrill\n")
        peer = eventually(lambda: self.daemon.lxc_out("list", web, "--project", project, "-c", "4", "-f", "csv"), "an address").split()[0]
        eventually(lambda: inside(f"ping -c1 -W1 {peer}").returncode == 0, "an answer of the other copy")
        for address in (self.daemon.address(db), f"{self.daemon.subnet}.1"):
            self.assertNotEqual(inside(f"ping -c1 -W1 {address}").returncode, 0, address)
        self.assertEqual(job.run()["metadata"]["stored"], 3)
        job.command("drill", "--end")
        self.assertEqual((resources(), file.read_text()), (before, "real\n"))
        self.assertNotIn("never", self.column("T").values())


if __name__ == "__main__":
    unittest.main(verbosity=2)
