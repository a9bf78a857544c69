"""A server or its database is restored from a copy. The replicas, backups and snapshots that are newer must not be lost."""

import shutil
import unittest

from jobs_e2e import BackupJob, volume_path
from pair_e2e import Pair
from troupe_e2e import BIN, eventually, run


class RestoredServer(Pair):
    """`near` is restored, and `far` is its standby."""

    drivers = ("dir", "dir")

    def setUp(self):
        super().setUp()
        self.saved = self.folder / "saved"
        self.addCleanup(shutil.rmtree, self.saved, ignore_errors=True)

    def clear_host(self):
        self.near.stop()
        run(BIN / "trouped", "--clear-host", "--dir", self.near.dir)

    def save(self, directory):
        self.clear_host()
        run("cp", "-a", directory, self.saved)
        self.near.start()

    def restore(self, directory):
        self.clear_host()
        shutil.rmtree(directory)
        run("cp", "-a", self.saved, directory)
        self.near.start()

    def await_label(self, text):
        labels = self.near.dir / "storage-pools/default/.labels"
        eventually(lambda: run("grep", "-rq", text, labels, check=False).returncode == 0, f"a label with {text}")

    def test_older_data_does_not_overwrite_a_replica(self):
        name = self.stopped("db", "january")
        self.near.troupe("storage", "volume", "create", "default", "data")
        self.near.troupe("storage", "volume", "attach", "default", "data", name, "/data")
        (volume_path(self.near, "data") / "file").write_text("january")
        token = self.near.lxc_out("config", "trust", "add", "--name", "standby").splitlines()[-1]

        def job(verb, *words, **more):
            return self.far.troupe("replication-job", verb, "standby", *words, **more)

        def replicated(instance=name, volume="data"):
            return self.read(instance), (volume_path(self.far, volume) / "file").read_text()

        job("create", f"source.token={token}", f"instances={name}")
        self.addCleanup(job, "delete")
        job("run")
        self.save(self.near.dir)
        self.write(name, "june")
        (volume_path(self.near, "data") / "file").write_text("june")
        job("run")
        self.restore(self.near.dir)
        for words in (["run", "--dry-run"], ["run"], ["run"], ["failover"]):
            self.assertIn("restored from a copy", job(*words, check=False).stderr, words)
            self.assertEqual(replicated(), ("june", "june"))

        job("run", "--overwrite")
        job("run")
        self.assertEqual(replicated(), ("january", "january"))
        kept = self.name("kept")
        for entry in self.far.get("/1.0/trash?recursion=1"):
            self.assertIn("It is a replica now", self.far.troupe("trash", "restore", entry["id"], check=False).stderr)
            self.far.troupe("trash", "restore", entry["id"], kept if entry["type"] == "instance" else "kept")
        job("run")
        self.assertEqual(replicated(kept, "kept"), ("june", "june"))

    def test_a_backup_of_older_data_does_not_replace_the_latest_one(self):
        name = self.stopped("web", "january")
        job = BackupJob(self.near, "nightly", {"instances": name, "keep.last": "1"})
        self.addCleanup(job.delete)

        def backups():
            return [(job.pull(name, "/root/file", "--id", one["id"]), one["pinned"]) for one in job.backups()]

        job.run()
        self.save(self.near.dir)
        self.write(name, "june")
        job.run()
        self.assertEqual(backups(), [("june", False)], "a restart alone pins nothing")
        self.restore(self.near.dir)
        self.assertIn("restored from a copy", job.command("run").stderr)
        self.assertEqual(backups(), [("june", True), ("january", False)])

    def test_recover_says_where_the_snapshots_are(self):
        former, renamed, other, rescued = self.stopped("former", "old"), self.name("renamed"), self.stopped("other"), self.name("rescued")
        self.near.troupe("snapshot", former, "monday")
        self.save(self.near.dir / "database")
        self.write(former, "new")
        self.near.troupe("rename", former, renamed)
        self.near.troupe("snapshot", other, "tuesday")
        self.await_label(renamed)
        self.await_label("tuesday")
        self.restore(self.near.dir / "database")
        said = self.near.troupe("recover", "--auto").stdout
        self.assertRegex(said, rf'older snapshots of the container "{renamed}" .* former name, default/{former}\.')
        self.assertRegex(said, rf'1 snapshots .* "{other}" .* newer than the database')
        self.near.troupe("copy", f"{former}/monday", rescued)
        self.near.troupe("delete", former)
        self.assertEqual([self.read(name, daemon=self.near) for name in (rescued, renamed)], ["old", "new"])
        [unlisted] = (self.near.dir / "storage-pools/default/snapshots").iterdir()
        shutil.rmtree(unlisted)  # it would keep the pool from being deleted

    def test_the_dry_run_of_recover_names_a_missing_acl(self):
        self.save(self.near.dir / "database")
        name = self.stopped("guarded")
        self.near.troupe("network", "acl", "create", "web")
        self.near.troupe("config", "device", "override", name, "eth0", "security.acls=web")
        self.await_label("security.acls")
        self.restore(self.near.dir / "database")
        self.assertIn('until you create its network ACL "web"', self.near.troupe("recover", "--dry-run").stdout)
        self.near.troupe("network", "acl", "create", "web")
        self.assertNotIn("ACL", self.near.troupe("recover", "--auto").stdout)
        self.assertEqual(self.read(name, daemon=self.near), "first")


if __name__ == "__main__":
    unittest.main()
