"""Backup jobs with containers and custom volumes: what is stored, how it comes back, and how failures are reported."""

import concurrent.futures
import io
import json
import os
import pathlib
import random
import re
import shutil
import tarfile
import unittest

from identities import free_port
from jobs_e2e import MIB, PASSWORD, SFTP_SERVER, BackupJob, JobTest, job_metric, open_warnings, volume_path
from troupe_e2e import Daemon, eventually, require, run, sha256
from volume_tree import describe, differences, root_of, tree_of

MANUAL = pathlib.Path(__file__).resolve().parents[2] / "docs/how-to/restore.md"


def add_odd_files(root):
    """One of each kind that a backup can lose."""
    (root / "root/random").write_bytes(random.Random(1).randbytes(3 * MIB))
    os.link(root / "root/random", root / "root/hard link")
    os.symlink("/etc/shadow", root / "root/absolute")
    os.mkfifo(root / "root/fifo")
    (root / os.fsdecode(b"root/latin-\xe9\n")).write_text("name")
    (root / "root/owned").write_text("owner")
    facts = (root / "root").stat()
    os.chown(root / "root/owned", facts.st_uid + 1234, facts.st_gid + 56)
    (root / "root/owned").chmod(0o4751)
    os.setxattr(root / "root/owned", "user.colour", b"\0\xff")
    (root / "bin/vi").unlink()


class Contents(JobTest):
    @classmethod
    def furnish(cls):
        cls.daemon.lxc("storage", "create", "plain", "dir")

    def test_a_restored_copy_cannot_write_to_the_volume_of_its_original(self):
        file = self.volume("live") / "file"
        name, copy = self.container("live"), self.name("live-old")
        self.daemon.lxc("storage", "volume", "attach", "default", "live", name, "data", "/data")
        file.write_text("now")
        job = self.job("live")
        job.run()
        self.assertRegex(job.restore(name, copy).stdout, "read-only.*: data")
        self.daemon.turn("start", copy)
        self.assertIn("Read-only", self.daemon.exec(copy, "rm", "-f", "/data/file", check=False).stderr)
        self.assertEqual(file.read_text(), "now")
        self.daemon.delete(name)
        self.assertNotIn("read-only", job.restore(name).stdout)

    def test_a_container_comes_back_with_equal_files_on_each_driver(self):
        names = {pool: self.container(f"on-{pool}", "-s", pool, "-c", "user.note=kept") for pool in ("default", "plain")}
        for name in names.values():
            with root_of(self.daemon, name, writable=True) as root:
                add_odd_files(root)
        job = self.job("contents")
        self.assertEqual(job.run()["metadata"]["stored"], 2)
        for pool, other in (("default", "plain"), ("plain", "default")):
            with self.subTest(pool):
                restored = self.name(f"from-{pool}")
                job.restore(names[pool], restored, "--storage", other)
                self.assertEqual(differences(tree_of(self.daemon, restored), tree_of(self.daemon, names[pool])), [])
                shown = self.daemon.get(f"/1.0/instances/{restored}")
                self.assertEqual((shown["config"]["user.note"], shown["expanded_devices"]["root"]["pool"]), ("kept", other))
                self.daemon.turn("start", restored)
                self.assertEqual(self.daemon.exec(restored, "stat", "-c", "%u:%g", "/root/owned").stdout, "1234:56\n")
        self.assertIn("already exists", job.restore(names["plain"], check=False).stderr)

    def test_points_in_time_single_files_and_retention(self):
        name = self.container("running")
        self.daemon.turn("start", name)
        self.daemon.exec(name, "sh", "-c", "head -c 4000000 /dev/urandom >/root/large; ln -s /root/file /root/link")
        job, added = self.job("times", {"instances": "running-*", "keep.last": "2"}), []
        for text in ("first", "second", "third"):
            self.write(name, text)
            added += [one["added_bytes"] for one in job.stores(job.run())]
        self.assertGreater(added[0], 4_000_000)
        self.assertLess(max(added[1:]), 500_000)
        self.assertEqual(self.daemon.get(f"/1.0/instances/{name}/snapshots"), [])
        older, newer = job.backups()
        pull = lambda *words, **more: self.daemon.troupe("backup", "pull", job.name, name, *words, **more)
        self.assertEqual(pull("/root/file", "-").stdout, "third")
        self.assertEqual(pull("root/../../root/file", "-", "--at", older["created_at"]).stdout, "second")
        self.assertIn("no such backup", pull("/root/file", "-", "--at", "2001-02-03", check=False).stderr)
        self.assertIn("no such file", pull("/root/absent", "-", check=False).stderr)
        self.assertEqual(pull("/root/link", "-").stdout, "third")
        status, archive = self.daemon.request("GET", f"{job.url}/backups/{newer['id']}/files?path=/root")
        with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
            self.assertEqual((status, [tar.extractfile(one).read() for one in tar if one.name.endswith("root/file")]), (200, [b"third"]))
        job.restore(name, self.name("earlier"), "--id", older["id"][:8])
        self.assertEqual(self.read(self.daemon.name("earlier")), "second")
        self.daemon.troupe("backup", "delete", job.name, older["id"])
        self.assertEqual([one["id"] for one in job.snapshots()], [newer["id"]])

    def test_the_selection(self):
        self.volume("attached")
        self.volume("loose")
        self.volume("marked", "user.backup=true")
        chosen = self.container("web", "-c", "user.backup=yes")
        self.container("off", "-c", "user.backup=false")
        self.container("test", "-c", "user.backup=yes")
        self.daemon.lxc("storage", "volume", "attach", "default", "attached", chosen, "/data")
        job = self.job("selection", {"instances": "!test-*", "volumes": "*", "match": "user.backup"})
        self.assertIn("does not apply to the action run", self.daemon.outcome("POST", f"{job.url}/state", {"action": "run", "instances": [chosen]})[1])
        job.run()
        self.assertEqual(sorted(one["name"] for one in job.backups()), ["attached", "marked", chosen])

    def test_a_verification_boots_a_copy_without_a_network(self):
        good, bad = self.container("good"), self.container("bad")
        job = self.job("boots", {"verify.boot": "true", "verify.data": "100"})
        with root_of(self.daemon, bad, writable=True) as root:
            (root / "sbin/init").unlink()
            (root / "sbin/init").write_text("#!/bin/sh\nexit 1\n")
            (root / "sbin/init").chmod(0o755)
        job.run()
        verification = job.act("verify")
        self.assertIn(f"Instance default/{bad}: ", verification["err"])
        self.assertNotIn(good, verification["err"])
        self.assertEqual(verification["metadata"]["booted"], 1)
        self.assertEqual(sorted(self.daemon.get("/1.0/instances")), [f"/1.0/instances/{bad}", f"/1.0/instances/{good}"])
        eventually(lambda: "Backup verification failed" in open_warnings(self.daemon), "the warning")

    def test_the_bus_does_the_same(self):
        name, copy, job = self.container("bus"), self.name("copy"), self.job("bus")
        self.write(name, "by the bus")
        call = lambda method, *options, **params: self.daemon.troupe("bus", "call", f"backupJobs.get(bus).{method}", json.dumps(params), *options).stdout
        call("start", "--wait", action="run")
        self.assertEqual([one["run"]["error"] for one in json.loads(call("state"))["items"]], [""])
        [backup] = json.loads(call("backups"))["items"]
        self.assertIn("by the bus", call("readFile", backup=backup["id"], path="/root/file"))
        call("restore", "--wait", backup=backup["id"], **{"as": {"name": copy}})
        self.assertEqual(self.read(copy), "by the bus")
        call("deleteBackup", "--wait", backup=backup["id"])
        self.assertEqual(job.backups(), [])

    def test_sftp(self):
        require(SFTP_SERVER.exists(), "openssh-sftp-server")
        name = self.container("remote")
        self.write(name, "over SFTP")
        job = self.job("sftp", {"repository": f"sftp:vault:{self.daemon.home}/by-sftp", "sftp.command": str(SFTP_SERVER)})
        job.run()
        self.assertTrue((self.daemon.home / "by-sftp/config").exists())
        self.assertEqual(self.daemon.troupe("backup", "pull", job.name, name, "/root/file", "-").stdout, "over SFTP")
        job.set({"sftp.command": "/bin/false"})
        self.assertIn("cannot be reached", job.act()["err"])

    def test_a_password_from_a_file_is_trimmed_and_stays_out_of_the_history(self):
        job = self.job("secret", {"password": f"\ufeff{PASSWORD}\r\n", "configuration": "true"})
        job.run()
        self.assertEqual(len(job.snapshots()), 1)
        self.assertIn("must be one line", self.daemon.outcome("PATCH", job.url, {"config": {"password": "two\nlines"}})[1])
        for path in ("/1.0/events/history?limit=1000", "/1.0/operations?all=1&recursion=2"):
            self.assertIn(job.url, str(self.daemon.get(path)))
            self.assertNotIn(PASSWORD, str(self.daemon.get(path)))


class Failures(JobTest):
    driver = "dir"

    def assert_fails(self, job, words, action="run"):
        self.assertIn(words, job.act(action)["err"])
        kind = "Backup failed" if action == "run" else "Backup verification failed"
        eventually(lambda: words in open_warnings(self.daemon).get(kind, ""), "the warning")
        self.assertEqual(job_metric(self.daemon, "troupe_job_failed", job.name, action), 1)

    def test_each_fault_of_a_repository_is_named_and_earlier_backups_stay(self):
        disk = self.disk("small", "8m")
        name = self.container("victim")
        self.write(name, "safe")
        job = self.job("faults", {"repository": f"{disk}/repository", "verify.data": "100"})
        job.run()
        [first] = job.backups()

        job.set({"password": "wrong"})
        self.assert_fails(job, "The password of the repository is wrong")
        job.set({"password": PASSWORD})

        (disk / "repository").rename(disk / "away")
        self.assert_fails(job, "The repository does not exist or cannot be reached")
        self.assertFalse((disk / "repository").exists())
        (disk / "away").rename(disk / "repository")

        with root_of(self.daemon, name, writable=True) as root:
            (root / "root/large").write_bytes(random.Random(2).randbytes(12 * MIB))
        self.assert_fails(job, "The disk is full")
        self.assertEqual(job.backups(), [first])
        job.restore(name, self.name("rescued"))
        self.assertEqual(self.read(self.daemon.name("rescued")), "safe")
        self.daemon.delete(self.daemon.name("rescued"))

        run("mount", "-o", "remount,size=64m", disk)
        job.run()
        eventually(lambda: "Backup failed" not in open_warnings(self.daemon), "the end of the warning")
        self.assertEqual(job_metric(self.daemon, "troupe_job_failed", job.name), 0)

        largest = max((disk / "repository/data").glob("*/*"), key=lambda pack: pack.stat().st_size)
        with largest.open("r+b") as pack:
            pack.seek(MIB)
            pack.write(b"damage")
        self.assert_fails(job, "The repository is damaged", "verify")
        self.assertIn("The repository is damaged", job.restore(name, self.name("broken"), check=False).stderr)
        self.assertEqual(self.daemon.get("/1.0/instances"), [f"/1.0/instances/{name}"])
        job.restore(name, self.daemon.name("rescued"), "--id", first["id"])
        self.assertEqual(self.read(self.daemon.name("rescued")), "safe")

    def test_a_schedule_runs_and_a_job_without_success_is_overdue(self):
        self.container("timed")
        paused = self.job("paused", {"schedule": "* * * * *", "paused": "true"})
        good = self.job("good", {"schedule": "* * * * *"})
        bad = self.job("bad", {"schedule": "* * * * *", "schedule.grace": "1S", "repository": "/proc/none"})
        eventually(lambda: job_metric(self.daemon, "troupe_job_last_success_timestamp_seconds", good.name) > 0, "the scheduled run")
        eventually(lambda: "Backup is overdue" in open_warnings(self.daemon), "the warning")
        self.assertEqual([job_metric(self.daemon, "troupe_job_overdue", job.name) for job in (good, bad)], [0, 1])
        self.assertIn("good,OK,", self.daemon.troupe("backup-job", "list", "-f", "csv").stdout)
        self.assertFalse(os.path.exists(paused.repository))
        bad.delete()
        eventually(lambda: not any(kind.startswith("Backup") for kind in open_warnings(self.daemon)), "the end of the warnings")


class Guards(JobTest):
    driver = "dir"

    def test_only_backups_of_the_same_instance_or_volume_expire_a_backup(self):
        name, volume = self.container("db"), self.volume("data")
        job = self.job("namesakes", {"keep.last": "1"})

        def store(text):
            self.write(name, text)
            (volume / "file").write_text(text)
            job.run()

        def recreate():
            self.daemon.delete(name)
            self.daemon.lxc("storage", "volume", "delete", "default", "data")
            self.container("db")
            self.volume("data")

        store("first")
        recreate()
        store("expires")
        # Release 1.0.39 wrote no origins and IDs.
        job.shell("restic tag --remove " + ",".join(tag for one in job.snapshots() for tag in one["tags"] if tag.startswith(("origin=", "id=", "server="))))
        store("second")
        recreate()
        self.assertEqual(job.act("verify")["err"].count("has no backup of it"), 2)
        store("third")
        paths = {"custom": "volume/file", "container": "container/rootfs/root/file"}
        self.assertEqual([job.shell(f"restic dump --no-lock {one['id']} /backup/{paths[one['type']]}") for one in job.backups()],
                         ["first", "first", "second", "second", "third", "third"])

    def test_a_repository_is_created_once(self):
        path = self.daemon.home / "shared"
        config = lambda spelling: {"repository": spelling, "configuration": "true"}
        jobs = [self.job("one", config(str(path))), self.job("two", config(f"{path}/")), BackupJob(self.spare(), "three", config(str(path)))]
        with concurrent.futures.ThreadPoolExecutor() as threads:
            list(threads.map(BackupJob.run, jobs))
        self.assertEqual((len(list(path.glob("keys/*"))), len(jobs[0].backups())), (1, 3))
        jobs[0].shell(f"restic init -r {path}-other; cp {path}-other/keys/* {path}/keys")
        self.assertRegex(jobs[0].act("verify")["err"], "created twice|is damaged")  # by the order of the keys
        path.rename(f"{path}-unmounted")
        self.assertIn("the job one has used it", self.job("four", config(f"{path}/.")).act()["err"])
        self.assertFalse(path.exists())

    def test_a_job_fails_if_its_selection_or_its_backups_are_missing(self):
        name = self.container("db")
        bystander = f"verify-{name}"
        self.daemon.lxc("init", "busybox", bystander)
        self.addCleanup(self.daemon.delete, bystander)
        self.write(bystander, "not a verification")
        job = self.job("gaps", {"instances": "web-*"})
        self.assertIn("selects no instance", job.act()["err"])
        job.set({"instances": f"{name},renamed", "configuration": "true"})
        self.assertIn("do not exist: renamed", job.act()["err"])
        job.set({"instances": name})
        self.assertIn("Backup not found", self.daemon.troupe("backup", "delete", job.name, "0" * 8, check=False).stderr)
        job.run("verify")
        job.shell("rm snapshots/*", job.repository)
        self.assertRegex(job.act("verify")["err"], f"The configuration: .*no backup.*{name}: .*no backup")
        self.assertEqual(self.read(bystander), "not a verification")

    def test_a_recovery_follows_renames_and_restores(self):
        real, spare = self.spare(), self.spare()
        real.lxc("storage", "create", "default", "dir")
        real.lxc("profile", "device", "add", "default", "root", "disk", "path=/", "pool=default")
        for name in ("data", "reused"):
            real.lxc("storage", "volume", "create", "default", name)
        for name in ("next", "web"):
            real.lxc("init", "--empty", name)
            real.lxc("file", "push", "-", f"{name}/file", stdin=name)
        job = BackupJob(real, "nightly", {})
        job.run()
        real.lxc("delete", "web")
        real.lxc("rename", "next", "web")
        real.lxc("storage", "volume", "delete", "default", "data")
        real.troupe("backup", "restore", job.name, "default/data")
        for verb in ("delete", "create"):
            real.lxc("storage", "volume", verb, "default", "reused")
        BackupJob(real, "settings", {"repository": job.repository, "configuration": "true", "instances": "!*"}).run()
        done = spare.troupe("backup", "recover", f"repository={job.repository}", f"password={PASSWORD}", check=False)
        self.assertIn("no backup of: storage volume default/default/reused (it now has the data of an earlier one", done.stderr)
        self.assertEqual((spare.get("/1.0/instances"), spare.lxc_out("file", "pull", "web/file", "-")), (["/1.0/instances/web"], "next"))
        self.assertEqual(spare.get("/1.0/storage-pools/default/volumes/custom/data")["name"], "data")

    def test_a_recovery_names_every_gap_and_pauses_the_jobs(self):
        real, spare = self.spare(), self.spare()
        real.lxc("storage", "create", "default", "dir")
        real.lxc("profile", "device", "add", "default", "root", "disk", "path=/", "pool=default")
        real.add_busybox()
        real.lxc("storage", "volume", "create", "default", "data")
        real.troupe("replication-job", "create", "site", f"source.address=127.0.0.1:{free_port()}", "source.fingerprint=" + "0" * 64)
        job = BackupJob(real, "nightly", {"configuration": "true", "schedule": "0 0 29 2 *"})
        job.run()
        late = real.name("late")
        real.lxc("init", "busybox", late)
        real.lxc("file", "push", "-", f"{late}/root/file", stdin="late")
        BackupJob(real, "hourly", {"repository": job.repository, "instances": late}).run()
        damaged = pathlib.Path(job.repository, "snapshots", job.backups()[0]["id"])
        damaged.write_bytes(damaged.read_bytes()[::-1])
        recover = lambda: spare.troupe("backup", "recover", f"repository={job.repository}", f"password={PASSWORD}", check=False)
        self.assertIn(f"snapshots/{damaged.name}", recover().stderr)
        self.assertEqual(spare.get("/1.0/instances"), [])
        damaged.unlink()
        done = recover()
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("has no backup of: storage volume default/default/data", done.stderr)
        self.assertEqual(spare.lxc_out("file", "pull", f"{late}/root/file", "-"), "late")
        for kind, name in (("backup-job", job.name), ("replication-job", "site")):
            self.assertEqual(spare.troupe(kind, "list", "-c", "sN", "-f", "csv").stdout, "PAUSED,\n")
            self.assertIn("The job is paused", spare.troupe(kind, "run", name, check=False).stderr)
        self.assertEqual(len(job.backups()), 2)
        spare.troupe("backup-job", "set", job.name, "paused=false", "keep.last=1")
        spare.troupe("backup-job", "run", job.name)
        self.assertEqual(len(job.backups()), 4)


class Recovery(JobTest):
    driver = "dir"

    def test_an_empty_server_and_the_repository_bring_everything_back(self):
        lost = Daemon("btrfs")
        self.addCleanup(lost.close)
        lost.start().set_up().add_busybox()
        web, db = lost.name("web"), lost.name("db")
        for command in ("project create shop -c features.images=false -c features.profiles=false", "network acl create closed", "profile create large",
                        "profile set large limits.processes=500", "config set images.auto_update_interval=7", "storage volume create default data",
                        "storage volume create default raw --type block size=24MiB", f"init busybox {web} -p default -p large", f"init busybox {db} --project shop",
                        f"storage volume attach default data {web} /data"):
            lost.lxc(*command.split())
        lost.lxc("file", "push", "-", f"{db}/root/file", "--project", "shop", stdin="orders")
        with root_of(lost, web) as root:
            add_odd_files(root)
        (volume_path(lost, "data") / "table").write_text("rows")
        [disk] = volume_path(lost, "raw").glob("*.img")
        with disk.open("r+b") as file:
            file.seek(7 * MIB)
            file.write(random.Random(3).randbytes(2 * MIB))
        state = lambda: (tree_of(lost, web), describe(volume_path(lost, "data")), sha256(disk), lost.lxc_out("file", "pull", f"{db}/root/file", "-", "--project", "shop"),
                         lost.get("/1.0")["config"], lost.get(f"/1.0/networks/{lost.bridge}")["config"], lost.get("/1.0/network-acls"),
                         lost.get(f"/1.0/instances/{web}")["expanded_devices"], lost.get(f"/1.0/instances/{web}")["config"]["volatile.eth0.hwaddr"])
        job = BackupJob(lost, "all", {"configuration": "true"})
        job.run()
        before, disk_hash = state(), sha256(disk)
        lost.stop()
        run(lost.program, "--clear-host", "--dir", lost.dir)
        shutil.rmtree(lost.dir, ignore_errors=True)
        self.assertEqual(list(lost.dir.glob("*")), [])
        lost.dir.mkdir(mode=0o711, exist_ok=True)
        lost.start()
        recover = lambda: lost.troupe("backup", "recover", f"repository={job.repository}", "password=-", stdin=PASSWORD + "\n").stdout
        self.assertRegex(recover(), f"(?s)Restored instance shop/{db}.*Created backup job all")
        self.assertEqual(state(), before)
        self.assertEqual(lost.get("/1.0/backup-jobs"), ["/1.0/backup-jobs/all"])
        self.assertNotIn("Restored ", recover())
        lost.turn("start", web)
        self.assertEqual(lost.exec(web, "cat", "/data/table").stdout, "rows")
        self.restore_as_the_manual_says(job, web, before[0], disk_hash)
        self.assertEqual(lost.close(), [])

    def restore_as_the_manual_says(self, job, name, tree, disk_hash):
        target = self.daemon.home / "by-hand"
        target.mkdir()
        for_tree, for_disk = re.findall(r"```sh\n(.*?)```", MANUAL.read_text(), re.DOTALL)
        job.shell(for_tree.replace("/mnt/backups/troupe", job.repository).replace("name=c1", f"name={name}"), target)
        self.assertEqual(differences(describe(target / "c1/backup/container/rootfs"), tree), [])
        self.daemon.lxc("profile", "create", "large")
        self.volume("data")
        self.daemon.lxc("import", target / "c1.tar", self.name("by-hand"))
        self.assertEqual(differences(tree_of(self.daemon, self.daemon.name("by-hand")), tree), [])
        job.shell(for_disk.replace("name=v1", "name=raw"), target)
        self.assertEqual(sha256(target / "v1/disk.img"), disk_hash)


if __name__ == "__main__":
    unittest.main(verbosity=2)
