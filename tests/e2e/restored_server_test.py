"""A server or its database is restored from a copy. The replicas, backups and snapshots that are newer must not be lost."""

import json
import pathlib
import re
import shutil
import unittest
import uuid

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

    def volume(self, *words):
        return self.near.troupe("storage", "volume", *words)

    def id_of(self, name):
        return next(each["id"] for each in self.near.get("/1.0/ids") if each["type"] == "instance" and each["name"] == name)

    def snapshots_at(self, path):
        return [url.rpartition("/")[2] for url in self.near.get(f"/1.0/{path}/snapshots")]

    def set_ephemeral(self, name, value):
        self.near.troupe("query", "-X", "PATCH", f"/1.0/instances/{name}", "-d", json.dumps({"ephemeral": value}))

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

    def test_the_report_of_another_standby_does_not_hide_the_restore(self):
        name = self.stopped("db", "january")
        token = self.near.lxc_out("config", "trust", "add", "--name", "second").splitlines()[-1]
        self.far.troupe("replication-job", "create", "second", f"source.token={token}", f"instances={name}")
        self.addCleanup(self.far.troupe, "replication-job", "delete", "second")
        self.far.troupe("replication-job", "run", "second")
        self.save(self.near.dir)
        self.write(name, "june")
        self.far.troupe("replication-job", "run", "second")
        self.restore(self.near.dir)
        report = {"id": str(uuid.uuid4()), "name": "other/job", "replicas": [{"id": self.id_of(name), "updated_at": "2040-01-01T00:00:00Z"}]}
        self.near.troupe("query", "-X", "POST", "/1.0/replica-reports", "-d", json.dumps(report))
        self.assertIn("restored from a copy", self.far.troupe("replication-job", "run", "second", check=False).stderr)
        self.assertEqual(self.read(name), "june")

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
        away = pathlib.Path(job.repository).rename(self.folder / "away")
        self.assertNotEqual(job.command("run", check=False).returncode, 0)
        away.rename(job.repository)
        self.assertIn("restored from a copy", job.command("run").stderr)
        self.assertEqual(backups(), [("june", True), ("january", False)])

    def test_a_renamed_instance_and_volume_come_back_with_their_snapshots(self):
        former, renamed, rescued = self.stopped("former", "old"), self.name("renamed"), self.name("rescued")
        self.near.troupe("snapshot", former, "monday")
        self.volume("create", "default", "before")
        self.addCleanup(self.volume, "delete", "default", "after")
        self.volume("snapshot", "default", "before", "monday")
        self.save(self.near.dir / "database")
        its_id = self.id_of(former)
        self.write(former, "new")
        self.near.troupe("rename", former, renamed)
        self.volume("rename", "default", "before", "after")
        self.await_label(f"of:.*{renamed}")
        self.await_label("of:.*after")
        self.restore(self.near.dir / "database")
        self.assertIn("not found", self.near.troupe("delete", former, check=False).stderr)
        eventually(lambda: former in str(self.near.get("/1.0/warnings?recursion=1")), "the warning")
        self.near.troupe("recover", "--auto")
        self.assertEqual(self.id_of(renamed), its_id)
        self.near.troupe("copy", f"{renamed}/monday", rescued)
        self.assertEqual([self.read(name, daemon=self.near) for name in (rescued, renamed)], ["old", "new"])
        self.assertEqual(self.snapshots_at("storage-pools/default/volumes/custom/after"), ["monday"])

    def test_an_old_ephemeral_entry_does_not_delete_a_later_disk(self):
        replaced, kept = self.stopped("replaced", "old"), self.stopped("kept", "kept")
        for name in (replaced, kept):
            self.set_ephemeral(name, True)
            self.near.troupe("start", name)
        run("cp", "-a", self.near.dir / "database", self.saved)
        self.set_ephemeral(kept, False)
        self.near.troupe("stop", kept, "--force")
        self.near.troupe("delete", replaced, "--force")
        self.near.troupe("copy", kept, replaced, "--config", "user.note=later")
        self.write(replaced, "new")
        self.await_label("later")
        self.restore(self.near.dir / "database")
        self.near.troupe("recover", "--auto")
        self.assertEqual([self.near.get(f"/1.0/instances/{name}")["ephemeral"] for name in (replaced, kept)], [False, False])
        self.assertEqual([self.read(name, daemon=self.near) for name in (replaced, kept)], ["new", "kept"])

    def test_a_later_namesake_on_another_pool_is_recovered(self):
        self.near.troupe("storage", "create", "other", "dir")
        self.addCleanup(self.near.troupe, "storage", "delete", "other")
        name = self.stopped("twice", "old")
        self.save(self.near.dir / "database")
        self.near.troupe("delete", name)
        self.near.troupe("create", "busybox", name, "--storage", "other")
        self.write(name, "new")
        eventually(lambda: list(self.near.dir.glob("storage-pools/other/.labels/containers/*")), "its label")
        self.restore(self.near.dir / "database")
        self.near.troupe("recover", "--auto")
        self.assertEqual(self.read(name, daemon=self.near), "new")

    def pool_in_directory(self, name):
        source = self.folder / name
        source.mkdir()
        self.near.troupe("storage", "create", name, "dir", f"source={source}")
        return source

    def replace_database(self):
        shutil.rmtree(self.near.dir / "database")
        run("cp", "-a", self.saved, self.near.dir / "database")

    def test_the_daemon_does_not_start_before_it_can_compare_each_pool(self):
        source, name = self.pool_in_directory("late"), self.name("late")
        self.addCleanup(self.near.troupe, "storage", "delete", "late")
        self.addCleanup(self.near.troupe, "delete", name, "--force")
        self.near.troupe("launch", "busybox", name, "--storage", "late", "--ephemeral")
        run("cp", "-a", self.near.dir / "database", self.saved)
        self.set_ephemeral(name, False)
        self.near.troupe("stop", name, "--force")
        self.write(name, "kept")
        eventually(lambda: run("grep", "-rq", "ephemeral: false", source / ".labels", check=False).returncode == 0, "its label")
        self.clear_host()
        self.replace_database()
        away = source.rename(self.folder / "unmounted")
        with self.assertRaisesRegex(AssertionError, "storage pool late: .* Make the pool available"):
            self.near.start()
        away.rename(source)
        self.near.start()
        self.assertEqual(self.read(name, daemon=self.near), "kept")

    def test_the_daemon_starts_without_a_pool_that_is_empty_or_declared_lost(self):
        sources = [self.pool_in_directory(name) for name in ("empty", "lost")]
        self.volume("create", "lost", "files")
        self.save(self.near.dir / "database")
        self.clear_host()
        self.replace_database()
        for source in sources:
            source.rename(source.with_suffix(".away"))
        skip_file = self.near.dir / "database/skip-lost"
        with self.assertRaisesRegex(AssertionError, f"create the file {skip_file}"):
            self.near.start()
        skip_file.touch()
        self.near.start()
        self.assertFalse(skip_file.exists())
        self.near.stop()
        self.near.start()
        self.assertEqual(self.near.get("/1.0/storage-pools/lost/volumes/custom/files")["name"], "files")
        self.near.stop()
        for source in sources:  # an unavailable pool cannot be deleted
            source.with_suffix(".away").rename(source)
        self.near.start()
        self.volume("delete", "lost", "files")
        for name in ("empty", "lost"):
            self.near.troupe("storage", "delete", name)

    def test_an_entry_with_a_damaged_label_stays_beside_a_stray_namesake(self):
        source = self.pool_in_directory("stray")
        self.addCleanup(self.near.troupe, "storage", "delete", "stray")
        name = self.stopped("damaged", "kept")
        self.await_label(name)
        self.save(self.near.dir / "database")
        self.clear_host()
        self.replace_database()
        (self.near.dir / "storage-pools/default/.labels/containers" / name).write_text("")
        (source / "containers" / name).mkdir()
        self.addCleanup((source / "containers" / name).rmdir)
        self.near.start()
        self.assertEqual(self.read(name, daemon=self.near), "kept")

    def test_newer_snapshots_are_listed(self):
        name = self.stopped("web", "old")
        self.volume("create", "default", "files")
        self.addCleanup(self.volume, "delete", "default", "files")
        for snapshot in ("deleted", "renamed"):
            self.near.troupe("snapshot", name, snapshot)
        self.save(self.near.dir / "database")
        self.write(name, "new")
        self.near.troupe("delete", f"{name}/deleted")
        self.near.troupe("rename", f"{name}/renamed", f"{name}/other")
        for snapshot in ("deleted", "renamed", "tuesday"):
            self.near.troupe("snapshot", name, snapshot)
        (volume_path(self.near, "files") / "file").write_text("wednesday")
        self.volume("snapshot", "default", "files", "wednesday")
        (volume_path(self.near, "files") / "file").write_text("later")
        self.await_label("wednesday")
        self.restore(self.near.dir / "database")

        contents = {}
        for snapshot in self.snapshots_at(f"instances/{name}"):
            self.near.troupe("restore", name, snapshot)
            contents[re.sub(r"-\w{8}$", "-SUFFIX", snapshot)] = self.read(name, daemon=self.near)
        self.assertEqual(contents, {"renamed": "old", "deleted": "new", "renamed-SUFFIX": "new", "tuesday": "new"})
        self.volume("restore", "default", "files", "wednesday")
        self.assertEqual((volume_path(self.near, "files") / "file").read_text(), "wednesday")

    def test_a_current_copy_of_the_database_stays_as_it_is(self):
        name = self.stopped("web")
        self.near.troupe("snapshot", name, "monday")
        self.await_label("monday")
        self.save(self.near.dir / "database")
        before = self.near.get("/1.0/ids?all-projects=true")
        self.restore(self.near.dir / "database")
        self.assertEqual(self.near.get("/1.0/ids?all-projects=true"), before)

    def test_recover_says_where_the_snapshots_are_if_the_files_were_overwritten(self):
        former, renamed = self.stopped("former", "old"), self.name("renamed")
        self.near.troupe("snapshot", former, "monday")
        self.save(self.near.dir / "database")
        self.near.troupe("rename", former, renamed)
        self.await_label(renamed)
        self.clear_host()
        shutil.copytree(self.saved, self.near.dir / "database", dirs_exist_ok=True)
        self.near.start()
        said = self.near.troupe("recover", "--auto").stdout
        self.assertRegex(said, rf'older snapshots of the container "{renamed}" .* former name, default/{former}\.')

    def test_the_dry_run_of_recover_names_a_missing_acl(self):
        self.save(self.near.dir / "database")
        name = self.stopped("guarded")
        self.near.troupe("network", "acl", "create", "web")
        self.near.troupe("config", "device", "override", name, "eth0", "security.acls=web")
        self.near.troupe("network", "acl", "create", "all")
        self.near.troupe("network", "create", "guarded0", "security.acls=all", "ipv4.address=10.231.7.1/24", "ipv6.address=none")
        self.addCleanup(self.near.troupe, "network", "delete", "guarded0", check=False)
        self.near.troupe("network", "attach", "guarded0", name, "eth1")
        self.await_label("guarded0")
        self.restore(self.near.dir / "database")
        plan = self.near.troupe("recover", "--dry-run").stdout
        for acl in ("web", "all"):
            self.assertIn(f'until you create its network ACL "{acl}"', plan)
            self.near.troupe("network", "acl", "create", acl)
        self.assertNotIn("ACL", self.near.troupe("recover", "--auto").stdout)
        self.assertEqual(self.read(name, daemon=self.near), "first")
        self.near.troupe("network", "detach", "guarded0", name)


if __name__ == "__main__":
    unittest.main()
