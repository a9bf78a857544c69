"""Replication jobs between two servers: `near` is the source, and `far` the standby."""

import os
import random
import signal
import time
import unittest

from identities import free_port
from jobs_e2e import BackupJob, job_metric, open_warnings
from pair_e2e import Pair
from real_lxd import Lxd
from troupe_e2e import eventually, sha256
from volume_tree import differences, tree_of


class Replication(Pair):
    def job(self, instances, token=None):
        token = token or self.near.lxc_out("config", "trust", "add", "--name", "standby").splitlines()[-1]
        self.far.troupe("replication-job", "create", "standby", f"source.token={token}", f"instances={instances}")
        self.addCleanup(self.far.outcome, "DELETE", "/1.0/replication-jobs/standby")

    def replicate(self, **more):
        return self.far.troupe("replication-job", "run", "standby", **more)

    def fail_over(self, *words):
        return self.far.troupe("replication-job", "failover", "standby", *words).stdout

    def refusal(self):
        return self.replicate(check=False).stderr

    def volume_file(self, daemon, volume, pool="default"):
        return next((daemon.dir / "storage-pools" / pool).glob(f"*/default_{volume}")) / "file"

    def attach_new_volume(self, name, volume, text, pool="default"):
        self.near.lxc("storage", "volume", "create", pool, volume)
        self.near.lxc("storage", "volume", "attach", pool, volume, name, "/data")
        self.volume_file(self.near, volume, pool).write_text(text)

    def test_a_failover_follows_renames_deletions_and_creations(self):
        one, two, gone = (self.stopped(f"name-{word}", word) for word in ("one", "two", "gone"))
        self.near.turn("start", gone)
        self.job("name-*")
        self.replicate()
        for old, new in ((one, "aside"), (two, one), ("aside", two)):
            self.near.lxc("rename", old, new)
        self.near.delete(gone)
        late = self.stopped("name-late", "late")
        self.near.turn("start", late)
        self.assertEqual(self.fail_over("--dry-run").count("would fail over"), 3)
        self.assertEqual((self.near.status(late), self.is_there(late), self.read(one)), ("Running", False, "one"))
        self.assertIn("was deleted on the source", self.fail_over())
        self.assertEqual([(self.read(name), self.far.status(name)) for name in (one, two, gone, late)],
                         [("two", "Stopped"), ("one", "Stopped"), ("gone", "Stopped"), ("late", "Running")])

    def test_a_failback_keeps_the_other_copy_in_the_trash(self):
        name, former = self.stopped("home"), self.name("former")
        self.near.lxc("config", "set", name, "security.idmap.isolated=true")
        self.attach_new_volume(name, "home", "first")
        identity = lambda daemon: [daemon.lxc_out("config", "get", name, f"volatile.{key}") for key in ("uuid", "cloud-init.instance-id", "eth0.hwaddr", "idmap.next")]
        before = identity(self.near)
        self.job("home-*")
        self.replicate()
        self.write(name, "never replicated")
        self.near.lxc("snapshot", name, "late")
        self.fail_over("--force")
        self.far.turn("start", name)
        self.far.exec(name, "sh", "-c", "rm /data/file; printf standby | tee /root/file >/data/file")
        back = lambda verb, *words, **more: self.near.troupe("replication-job", verb, "back", *words, **more)
        back("create", "instances=home-*", "source.token=" + self.far.lxc_out("config", "trust", "add", "--name", "home").splitlines()[-1])
        self.addCleanup(back, "delete")
        self.assertIn("--overwrite", back("run", check=False).stderr)
        self.assertIn("snapshots that the source lacks", back("run", "--overwrite", check=False).stderr)
        self.assertEqual((self.read(name, daemon=self.near), self.snapshots(name, self.near)), ("never replicated", ["late"]))
        self.near.lxc("delete", f"{name}/late")
        back("run", "--overwrite")
        self.far.turn("stop", name, force=True)
        back("failover")
        self.assertEqual((self.read(name, daemon=self.near), self.volume_file(self.near, "home").read_text()), ("standby", "standby"))
        self.assertEqual((identity(self.near), identity(self.far)), (before, before))
        for entry in self.near.get("/1.0/trash?recursion=1"):
            self.near.troupe("trash", "restore", entry["id"], former if entry["name"] == name else "former")
        self.assertEqual((self.read(former, daemon=self.near), self.volume_file(self.near, "former").read_text()), ("never replicated", "first"))
        self.write(name, "home again")
        self.far.troupe("replication-job", "run", "standby", "--overwrite")
        self.assertEqual(self.read(name), "home again")
        for entry in self.far.get("/1.0/trash"):
            self.far.outcome("DELETE", entry)

    def test_a_source_from_a_backup_does_not_overwrite_its_replica(self):
        name, backup, archive = self.stopped("older"), BackupJob(self.near, "older", {"instances": "older-*"}), self.near.home / "older.tar.gz"
        self.addCleanup(backup.delete)
        backup.run()
        self.near.lxc("export", name, archive)
        self.write(name, "newer")
        self.job("older-*")
        self.replicate()
        for words in (("import", archive), ("backup", "restore", backup.name, name)):
            self.near.delete(name)
            self.near.troupe(*words)
            self.assertIn("may have newer data", self.refusal())
            self.assertEqual(self.read(name), "newer")
        self.far.troupe("replication-job", "run", "standby", "--overwrite")
        self.replicate()
        self.assertEqual(self.read(name), "first")
        [entry] = self.far.get("/1.0/trash")
        self.far.outcome("DELETE", entry)

    def test_replicas_follow_the_settings_of_volumes_and_stay_in_their_pool(self):
        name = self.stopped("moved")
        self.attach_new_volume(name, "moved", "first")
        self.near.troupe("storage", "volume", "set", "default", "moved", "backups.exclude=/db")
        self.job("moved-*")
        self.replicate()
        self.near.troupe("storage", "volume", "set", "default", "moved", "backups.exclude=", "snapshots.expiry=1y")
        self.near.lxc("storage", "create", "second", "dir")
        self.near.lxc("move", name, "--storage", "second")
        self.write(name, "second")
        self.fail_over()
        config = self.far.get("/1.0/storage-pools/default/volumes/custom/moved")["config"]
        self.assertEqual((self.read(name), config.get("backups.exclude"), config["snapshots.expiry"]), ("second", None, "1y"))

    def test_the_snapshots_of_a_replica_follow_their_expiry_and_their_volumes(self):
        name = self.stopped("history")
        self.attach_new_volume(name, "before", "monday")
        self.near.troupe("snapshot", name, "monday", "--disk-volumes", "all-exclusive")
        self.far.troupe("storage", "create", "standby", "dir")
        self.job("history-*")
        self.far.troupe("replication-job", "set", "standby", "pool=standby")
        self.replicate()
        self.near.troupe("storage", "volume", "rename", "default", "before", "after")
        self.volume_file(self.near, "after").write_text("tuesday")
        [of_volume] = self.near.get("/1.0/storage-pools/default/volumes/custom/after/snapshots")
        urls = [f"/1.0/instances/{name}/snapshots/monday", of_volume]
        for expiry in ("2099-01-01T00:00:00Z", "0001-01-01T00:00:00Z"):
            for url in urls:
                self.assertEqual(self.near.outcome("PUT", url, {"expires_at": expiry}), (200, ""))
            self.replicate()
            shown = [self.far.get(url.replace("/default/", "/standby/"))["expires_at"] for url in urls]
            self.assertEqual(shown, [self.near.get(url)["expires_at"] for url in urls])
        self.fail_over()
        self.far.troupe("restore", name, "monday", "--disk-volumes", "all-exclusive")
        disks = [(disk["pool"], disk["source"]) for disk in self.far.get(f"/1.0/instances/{name}")["devices"].values() if "source" in disk]
        self.assertEqual((disks, self.volume_file(self.far, "after", "standby").read_text()), ([("standby", "after")], "monday"))

    def test_a_run_fails_while_an_outdated_replica_would_block_the_failover(self):
        name = self.stopped("wandering")
        self.attach_new_volume(name, "luggage", "packed")
        for daemon in self.daemons:
            daemon.troupe("project", "create", "abroad", "features.images=false", "features.profiles=false")
        self.job("wandering-*")
        self.replicate()
        self.near.troupe("storage", "volume", "detach", "default", "luggage", name)
        self.near.troupe("move", name, "--target-project", "abroad")
        self.near.troupe("storage", "volume", "move", "default/luggage", "default/luggage", "--target-project", "abroad")
        self.near.troupe("storage", "volume", "attach", "default", "luggage", name, "/data", "--project", "abroad")
        self.replicate(check=False)
        self.assertIn(f"default/{name}: It is an outdated replica of abroad/{name}", self.refusal())
        self.far.delete(name)
        self.replicate()
        self.assertIn(f"abroad/{name}", self.fail_over())
        for daemon in self.daemons:
            daemon.troupe("delete", name, "--project", "abroad")
            daemon.troupe("storage", "volume", "delete", "default", "luggage", "--project", "abroad")
            daemon.troupe("project", "delete", "abroad")

    def test_a_running_container_and_its_volume_are_from_one_instant(self):
        count = "while i=$((i + 1)); do for f in /data/file /root/a /root/z; do printf %09d $i 1<>$f; done; usleep 2000; done"
        self.near.lxc("storage", "create", "plain", "dir", "size=128MiB")
        names = {pool: self.name(f"instant-{pool}") for pool in ("default", "plain")}
        for pool, name in names.items():
            self.near.lxc("launch", "busybox", name, "--storage", pool)
            self.attach_new_volume(name, f"log-{pool}", "", pool)
            self.near.exec(name, "sh", "-c", f"head -c 3000000 /dev/urandom >/root/m; setsid sh -c '{count}' >/dev/null 2>&1 </dev/null &")
        self.job("instant-*")
        self.far.troupe("replication-job", "set", "standby", "pool=default")

        def counters(pool):
            return [int(self.volume_file(self.far, f"log-{pool}").read_text()), *(int(self.read(names[pool], f"root/{file}")) for file in "az")]

        for _ in range(2):
            self.replicate()
            for pool in names:
                first, second, last = counters(pool)
                self.assertTrue(last + 1 >= first >= second >= last, (pool, first, second, last))
                self.assertEqual(self.near.exec(names[pool], "echo", "runs").stdout, "runs\n")
                eventually(lambda: not list((self.near.dir / "storage-pools" / pool).glob("custom/backup-*")), "the end of the copies")
        before = counters("plain")
        self.near.exec(names["plain"], "sh", "-c", "head -c 55000000 /dev/zero >/root/large; sync /root/large")
        self.assertIn("no space for the temporary copy", self.refusal())
        self.assertEqual(counters("plain"), before)

    def test_a_volume_stays_of_its_writers_instant_when_another_instance_reads_it(self):
        count = "while i=$((i + 1)); do for f in /data/file /root/a; do printf %09d $i 1<>$f; done; usleep 2000; done"
        writer, reader = self.name("ledger-1"), self.stopped("ledger-2")
        self.near.lxc("launch", "busybox", writer)
        self.attach_new_volume(writer, "ledger", "")
        self.near.troupe("config", "device", "add", reader, "ledger", "disk", "pool=default", "source=ledger", "path=/data", "readonly=true")
        self.near.exec(writer, "sh", "-c", f"setsid sh -c '{count}' >/dev/null 2>&1 </dev/null &")
        self.job("ledger-*")
        self.replicate()
        on_volume, on_root = int(self.volume_file(self.far, "ledger").read_text()), int(self.read(writer, "root/a"))
        self.assertIn(on_volume - on_root, (0, 1))
        self.assertEqual(self.far.get(f"/1.0/instances/{reader}")["devices"]["ledger"]["source"], "ledger")

    def test_a_protected_instance_is_refreshed_only_from_its_original(self):
        original, other, copy = self.stopped("original"), self.stopped("other", "unrelated"), self.name("copy")
        self.near.troupe("copy", original, "unnamed")
        self.near.troupe("rename", "unnamed", copy)
        self.copy(original)
        self.near.lxc("snapshot", original, "one")
        for daemon, name in ((self.near, original), (self.near, copy), (self.far, original)):
            daemon.lxc("config", "set", name, "security.protection.delete=true")
            self.addCleanup(daemon.lxc, "config", "unset", name, "security.protection.delete")
        self.write(original, "second")
        self.near.troupe("copy", original, copy, "--refresh")
        self.copy(original, "--refresh")
        self.write(original, "third")
        refused = [self.near.troupe("rebuild", "busybox", copy, check=False),
                   self.near.troupe("copy", other, copy, "--refresh", check=False),
                   self.near.lxc("copy", copy, original, "--refresh", check=False),
                   *(self.lxc("copy", f"near:{other}", f"far:{original}", "--refresh", "--mode", mode, check=False) for mode in ("pull", "push", "relay"))]
        for each in refused:
            self.assertIn("security.protection.delete", each.stderr)
        self.assertEqual([(self.read(name, daemon=daemon), self.snapshots(name, daemon)) for daemon, name in ((self.near, original), (self.near, copy), (self.far, original))],
                         [("third", ["one"]), ("second", ["one"]), ("second", ["one"])])

    def test_a_protected_volume_without_a_recorded_original_needs_a_shared_snapshot(self):
        name, archive = self.stopped("shared"), self.near.home / "kept.tar"
        self.attach_new_volume(name, "kept", "first")
        self.near.lxc("storage", "volume", "create", "default", "sibling")
        self.near.lxc("storage", "volume", "attach", "default", "sibling", name, "/sibling")
        self.assertEqual(self.near.outcome("POST", f"/1.0/instances/{name}/snapshots", {"disk_volumes_mode": "all-exclusive"}), (200, ""))
        self.near.lxc("storage", "volume", "snapshot", "default", "kept", "own")
        self.near.lxc("storage", "volume", "export", "default", "kept", archive)
        self.volume_file(self.near, "kept").write_text("second")
        for remote, daemon in (("near", self.near), ("far", self.far)):
            daemon.lxc("storage", "volume", "import", "default", archive, "imported")
            daemon.lxc("storage", "volume", "set", "default", "imported", "security.protection.delete=true")
            self.addCleanup(daemon.lxc, "storage", "volume", "unset", "default", "imported", "security.protection.delete")
            refresh = lambda source, **more: self.lxc("storage", "volume", "copy", f"near:default/{source}", f"{remote}:default/imported", "--refresh", **more)
            self.assertIn("security.protection.delete", refresh("sibling", check=False).stderr)
            self.assertEqual(self.volume_file(daemon, "imported").read_text(), "first")
            refresh("kept")
            self.assertEqual(self.volume_file(daemon, "imported").read_text(), "second")

    def test_a_protected_original_is_not_refreshed_from_its_import(self):
        name, old, archive, near = self.stopped("exported"), self.name("old"), self.near.home / "exported.tar", self.near
        near.lxc("snapshot", name, "shared")
        near.lxc("export", name, archive)
        near.lxc("import", archive, old)
        self.far.lxc("import", archive)
        self.write(name, "second")
        for one in (name, old):
            near.lxc("config", "set", one, "security.protection.delete=true")
            self.addCleanup(near.lxc, "config", "unset", one, "security.protection.delete")
        self.assertIn("security.protection.delete", near.troupe("copy", old, name, "--refresh", check=False).stderr)
        time.sleep(1)  # the times of snapshots are compared in seconds
        near.lxc("snapshot", name, "later")
        self.assertIn("security.protection.delete", self.lxc("copy", f"far:{name}", f"near:{name}", "--refresh", check=False).stderr)
        near.troupe("copy", name, old, "--refresh")
        self.assertEqual([(self.read(one, daemon=near), self.snapshots(one, near)) for one in (name, old)], [("second", ["shared", "later"])] * 2)

    def test_the_source_of_a_failover_stays_fenced_through_a_restore_and_an_apply(self):
        name = self.stopped("fenced")
        document = f"name: fenced\ninstances: [{{name: {name}, state: running}}]"
        self.near.troupe("apply", "-f", "-", stdin=document)
        self.near.lxc("snapshot", name, "before")
        self.job("fenced-*")
        self.replicate()
        self.fail_over()
        self.assertIn("security.protection.start", self.near.troupe("apply", "-f", "-", stdin=document, check=False).stderr)
        self.near.lxc("restore", name, "before")
        self.assertIn("security.protection.start", self.near.lxc("start", name, check=False).stderr)
        self.assertEqual((self.near.status(name), self.far.status(name)), ("Stopped", "Running"))

    def test_a_drill_leaves_the_replica_as_it_is_and_the_source_shows_both(self):
        name = self.stopped("tried")
        self.attach_new_volume(name, "tried", "first")
        self.job("tried-*")
        self.replicate()
        self.far.troupe("replication-job", "drill", "standby")
        self.assertEqual(differences(tree_of(self.far, name), tree_of(self.near, name)), [])
        self.replicate()
        for shown in (name, "default/tried"):
            self.assertRegex(self.near.troupe("backup", "status", "-c", "nsrT", "-f", "csv").stdout, f"{shown},OK,.* ago,.* ago")

    def test_a_source_with_another_certificate_is_not_taken_for_dead(self):
        name = self.stopped("cert")
        self.near.turn("start", name)
        self.job("cert-*")
        self.replicate()
        self.far.troupe("replication-job", "set", "standby", "source.fingerprint=" + "0" * 64)
        self.assertIn("--force", self.refused_failover())
        self.assertEqual((self.near.status(name), self.far.status(name)), ("Running", "Stopped"))

    def test_keys_do_not_make_an_instance_a_replica(self):
        name, aside = self.stopped("forged"), self.name("aside")
        self.job("forged-*")
        self.replicate()
        keys = [f"{key}={value}" for key, value in self.far.get(f"/1.0/instances/{name}")["config"].items() if key.startswith(("user.", "security."))]
        for words in (("copy", name, aside), ("delete", name), ("rename", aside, name), ("config", "set", name, *keys)):
            self.far.lxc(*words)
        self.write(name, "own", daemon=self.far)
        self.assertIn("is not a replica of this job", self.refusal())
        self.assertEqual(self.read(name), "own")

    def test_a_namesake_does_not_overwrite_a_replica(self):
        name = self.stopped("same")
        self.attach_new_volume(name, "same", "first")
        self.job("same-*")
        self.replicate()
        urls = "/1.0/storage-pools/default/volumes/custom/same", f"/1.0/instances/{name}"
        # These keys only show the state.
        unmark = lambda url: self.far.outcome("PATCH", url, {"config": {"user.troupe.replica.origin": ""}})
        for url in urls:
            self.assertEqual(unmark(url), (200, ""))
        self.near.lxc("snapshot", name, "one")
        self.replicate()
        self.assertTrue(all(self.far.get(url)["config"]["user.troupe.replica.origin"] for url in urls))
        self.near.lxc("restore", name, "one")
        self.replicate()
        self.near.lxc("storage", "volume", "detach", "default", "same", name)
        self.near.lxc("storage", "volume", "delete", "default", "same")
        self.attach_new_volume(name, "same", "new")
        for _ in range(2):
            self.assertIn("another volume of that name", self.refusal())
            unmark(urls[0])
        self.near.delete(name)
        self.assertIn("selects no instance", self.refusal())
        self.stopped("same", "new")
        for _ in range(2):
            self.assertIn("another instance of that name", self.refusal())
            unmark(urls[1])
        self.assertIn("another instance of that name", self.far.troupe("replication-job", "failover", "standby", check=False).stderr)
        self.assertEqual((self.read(name), self.volume_file(self.far, "same").read_text()), ("first", "first"))

    def test_the_cloud_init_id_lasts_through_a_failover_and_a_backup(self):
        name, archive = self.stopped("seeded"), self.far.home / "seeded.tar.gz"
        def known_as(daemon):
            return daemon.get(f"/1.0/instances/{name}")["config"]["volatile.cloud-init.instance-id"]
        self.job("seeded-*")
        self.replicate()
        self.near.lxc("config", "set", name, "cloud-init.user-data=#cloud-config")
        self.fail_over()
        for words in (("export", name, archive), ("delete", name), ("import", archive), ("config", "set", name, "limits.memory=99MiB"), ("start", name)):
            self.far.lxc(*words)
        self.assertEqual(known_as(self.far), known_as(self.near))
        self.far.lxc("config", "unset", name, "cloud-init.user-data")
        self.assertNotEqual(known_as(self.far), known_as(self.near))

    def test_replicas_grow_with_their_sources(self):
        name, vm = self.stopped("grown-c"), self.name("grown-v")
        self.attach_new_volume(name, "grown", "first")
        self.near.lxc("init", "--empty", "--vm", vm, "-d", "root,size=8MiB")
        self.job("grown-*")
        for mib in (8, 24):
            self.near.lxc("config", "device", "set", vm, "root", f"size={mib}MiB")
            self.near.lxc("storage", "volume", "set", "default", "grown", f"size={mib}MiB")
            self.volume_file(self.near, "grown").write_bytes(os.urandom(mib << 19))
            self.replicate()
        self.assertEqual((self.far.dir / "storage-pools/default/virtual-machines" / vm / "root.img").stat().st_size, 24 << 20)
        self.assertEqual(sha256(self.volume_file(self.far, "grown")), sha256(self.volume_file(self.near, "grown")))

    def test_an_instance_that_cannot_start_on_the_standby_returns(self):
        name = self.stopped("back")
        self.attach_new_volume(name, "back", "first")
        self.near.turn("start", name)
        self.job("back-*")
        self.replicate()
        self.far.lxc("profile", "device", "add", "default", "gone", "unix-char", "source=/dev/missing")
        said = self.far.troupe("replication-job", "failover", "standby", check=False).stderr
        self.far.lxc("profile", "device", "remove", "default", "gone")
        self.assertIn("back on the source", said)
        self.assertIn("protect", self.far.lxc("start", name, check=False).stderr)
        self.near.exec(name, "sh", "-c", "printf second >/data/new")
        self.fail_over()
        self.assertEqual(self.far.exec(name, "cat", "/data/new").stdout, "second")

    def test_two_volumes_are_not_merged(self):
        self.near.lxc("storage", "create", "fast", "dir")
        for pool in ("default", "fast"):
            self.attach_new_volume(self.stopped(f"twin-{pool}"), "twin", pool, pool)
        self.job("twin-*")
        self.far.troupe("replication-job", "set", "standby", "pool=default")
        self.assertEqual(self.refusal().count("would have the same replica"), 2)
        self.far.troupe("replication-job", "set", "standby", "instances=twin-fast-*")
        self.replicate()
        self.far.troupe("replication-job", "set", "standby", "instances=twin-default-*")
        self.assertIn("another volume of that name", self.refusal())
        self.assertEqual(self.volume_file(self.far, "twin").read_text(), "fast")

    def test_a_used_replica_and_its_volume_are_not_overwritten(self):
        name, other, copy = self.stopped("used-a"), self.stopped("used-b"), self.name("copy")
        self.attach_new_volume(name, "used", "first")
        self.near.lxc("storage", "volume", "attach", "default", "used", other, "/data")
        self.job("used-*")
        self.replicate()
        self.far.lxc("config", "unset", name, "security.protection.start")
        self.assertIn("no longer protected", self.refusal())
        self.far.turn("start", name)
        self.far.exec(name, "sh", "-c", "rm /data/file; printf own | tee /root/file >/data/file")
        self.far.turn("stop", name, force=True)
        self.far.lxc("config", "set", name, "security.protection.start=true")
        self.assertEqual(self.refusal().count("was started here"), 2)
        self.far.lxc("copy", other, copy)
        self.assertNotIn(copy, self.fail_over("--force"))
        self.assertEqual((self.read(name), self.volume_file(self.far, "used").read_text()), ("own", "own"))

    def test_replicas_follow_their_sources_and_cannot_start(self):
        name, other = self.stopped("web"), self.stopped("other")
        self.near.lxc("snapshot", name, "one")
        self.job("web-*")
        self.replicate()
        self.assertEqual((self.read(name), self.snapshots(name), self.is_there(other)), ("first", ["one"], False))
        self.assertIn("protected", self.far.lxc("start", name, check=False).stderr)
        self.write(name, "second")
        self.near.lxc("snapshot", name, "two")
        self.near.lxc("delete", f"{name}/one")
        self.near.lxc("config", "set", name, "limits.processes=77")
        self.replicate()
        self.assertEqual(differences(tree_of(self.far, name), tree_of(self.near, name)), [])
        self.assertEqual((self.snapshots(name), self.far.lxc_out("config", "get", name, "limits.processes")), (["two"], "77"))
        self.assertGreater(job_metric(self.far, "troupe_job_last_success_timestamp_seconds", "standby"), 0)

    def test_an_instance_of_the_standby_is_never_overwritten(self):
        name = self.stopped("clash")
        self.copy(name)
        self.write(name, "the standby's own", daemon=self.far)
        self.job("clash-*")
        self.assertIn("is not a replica of this job", self.replicate(check=False).stderr)
        self.assertEqual(self.read(name), "the standby's own")

    def test_a_run_and_a_failover_name_a_host_directory(self):
        name, title = self.stopped("db"), f"{self.near.home} (disk data)"
        self.near.troupe("config", "device", "add", name, "data", "disk", f"source={self.near.home}", "path=/data")
        self.job("db-*")
        ran = self.replicate()
        self.assertIn(f"The replica lacks {title}", ran.stdout + ran.stderr)
        self.assertIn(f"except {title}", self.fail_over("--dry-run"))
        said = self.fail_over()
        self.assertIn(f"lacks the source's data in {title}", said)
        self.assertNotIn("no data was lost", said)

    def test_a_planned_failover_loses_nothing(self):
        for daemon in self.daemons:
            self.addCleanup(daemon.lxc, "storage", "volume", "delete", "default", "data", check=False)
        name = self.stopped("db")
        self.near.lxc("storage", "volume", "create", "default", "data")
        self.near.lxc("storage", "volume", "attach", "default", "data", name, "/data")
        self.near.turn("start", name)
        self.job("db-*")
        self.replicate()
        self.near.exec(name, "sh", "-c", "echo last | tee /root/file >/data/table")
        self.assertIn("no data was lost", self.fail_over())
        self.assertEqual(self.far.exec(name, "cat", "/root/file", "/data/table").stdout, "last\nlast\n")
        self.assertEqual(*(daemon.lxc_out("config", "get", name, "volatile.eth0.hwaddr") for daemon in self.daemons))
        self.assertIn("protected", self.near.lxc("start", name, check=False).stderr)
        self.far.exec(name, "sh", "-c", "echo newer | tee /root/file >/data/table")
        self.far.turn("stop", name, force=True)
        self.replicate()
        self.far.turn("start", name)
        self.assertEqual(self.far.exec(name, "cat", "/root/file", "/data/table").stdout, "newer\nnewer\n")

    def test_instances_that_share_a_volume_fail_over_together(self):
        for daemon in self.daemons:
            self.addCleanup(daemon.lxc, "storage", "volume", "delete", "default", "common", check=False)
        names = [self.stopped("pair-a"), self.stopped("pair-b")]
        self.near.lxc("storage", "volume", "create", "default", "common")
        for name in names:
            self.near.lxc("storage", "volume", "attach", "default", "common", name, "/data")
            self.near.turn("start", name)
        self.job("pair-*")
        self.replicate()
        self.near.exec(names[1], "sh", "-c", "echo last >/data/table")
        refused = lambda *words: self.far.troupe("replication-job", "failover", "standby", *words, check=False).stderr
        self.assertIn("can only fail over together", refused(names[0]))
        self.near.lxc("query", "-X", "PATCH", f"/1.0/instances/{names[1]}", "-d", '{"ephemeral": true}')
        self.assertIn("can only fail over together", refused())
        self.assertEqual([(self.near.status(name), self.far.status(name)) for name in names], [("Running", "Stopped")] * 2)
        self.near.lxc("query", "-X", "PATCH", f"/1.0/instances/{names[1]}", "-d", '{"ephemeral": false}')
        self.assertEqual(self.fail_over().count("no data was lost"), 2)
        self.assertEqual([(self.near.status(name), self.far.exec(name, "cat", "/data/table").stdout) for name in names], [("Stopped", "last\n")] * 2)

    def refused_failover(self, *words):
        return self.far.troupe("replication-job", "failover", "standby", *words, check=False).stderr

    def test_a_failover_looks_beyond_the_selection(self):
        for daemon in self.daemons:
            self.addCleanup(daemon.lxc, "storage", "volume", "delete", "default", "wide", check=False)
        name, other = self.stopped("chosen"), self.stopped("other")
        self.attach_new_volume(name, "wide", "first")
        self.near.lxc("storage", "volume", "attach", "default", "wide", other, "/data")
        for each in (name, other):
            self.near.turn("start", each)
        self.job("chosen-*")
        self.replicate()
        self.far.troupe("replication-job", "set", "standby", "instances=nothing-*")
        self.assertIn(f"no such replica: {other}, typo", self.refused_failover(name, other, "typo"))
        self.assertIn(f"{other} would go on using the volume wide", self.refused_failover(name))
        self.near.exec(name, "sh", "-c", "echo last >/data/file")
        self.near.turn("stop", other, force=True)
        self.assertIn("no data was lost", self.fail_over())
        self.assertEqual((self.near.status(name), self.far.exec(name, "cat", "/data/file").stdout), ("Stopped", "last\n"))

    def test_the_repeat_of_a_cancelled_failover_starts_the_replica(self):
        name = self.stopped("again")
        self.near.turn("start", name)
        self.job("again-*")
        self.replicate()
        init = self.near.get(f"/1.0/instances/{name}/state")["pid"]
        os.kill(init, signal.SIGSTOP)
        url = self.far.request("POST", "/1.0/replication-jobs/standby/state", {"action": "failover"})[1]["operation"]
        eventually(lambda: "Stopping instance" in str(self.near.get("/1.0/operations?recursion=1").get("running")), "the stop")
        self.far.request("DELETE", url)
        self.assertEqual(self.far.get(url + "/wait")["status"], "Cancelled")
        os.kill(init, signal.SIGKILL)
        eventually(lambda: self.near.status(name) == "Stopped", "its end")
        self.replicate()
        self.fail_over()
        self.assertEqual(self.far.status(name), "Running")

    def test_force_separates_instances_that_share_a_volume(self):
        for daemon in self.daemons:
            self.addCleanup(daemon.lxc, "storage", "volume", "delete", "default", "split", check=False)
        names = [self.stopped("split-a"), self.stopped("split-b")]
        self.near.lxc("storage", "volume", "create", "default", "split")
        for name in names:
            self.near.lxc("storage", "volume", "attach", "default", "split", name, "/data")
        self.job("split-*")
        self.replicate()
        self.fail_over(names[0], "--force")
        self.assertEqual([self.far.lxc_out("config", "get", name, "security.protection.start") for name in names], ["", "true"])

    def test_a_vm_and_its_block_volume_follow_their_sources(self):
        for daemon in self.daemons:
            self.addCleanup(daemon.lxc, "storage", "volume", "delete", "default", "raw", check=False)
        name, chance = self.name("vm"), random.Random(1)
        self.near.lxc("init", "--empty", "--vm", name, "-d", "root,size=16MiB")
        self.near.lxc("storage", "volume", "create", "default", "raw", "--type=block", "size=16MiB")
        self.near.lxc("storage", "volume", "attach", "default", "raw", name)
        disks = lambda daemon: [next((daemon.dir / "storage-pools/default").glob(f"*/{volume}/*.img")) for volume in (name, "default_raw")]
        self.job("vm-*")
        for transfer in (self.replicate, self.replicate, self.fail_over):
            for disk in disks(self.near):
                with disk.open("r+b") as file:
                    file.seek(chance.randrange(15 << 20))
                    file.write(chance.randbytes(1 << 20))
            transfer()
            self.assertEqual(*([sha256(disk) for disk in disks(daemon)] for daemon in self.daemons))

    @unittest.skipUnless(Lxd.is_installed(), "the package lxd is not installed")
    def test_a_failover_from_lxd(self):
        lxd, name = Lxd(self.near.home), self.name("lxd")
        self.addCleanup(lxd.close)
        self.assertTrue(lxd.is_ready())
        lxd.lxc("config", "set", "core.https_address", f"127.0.0.1:{free_port()}")
        self.near.lxc("image", "export", "busybox", self.near.home / "image")
        lxd.lxc("image", "import", *self.near.home.glob("image.*"), "--alias", "busybox")
        lxd.lxc("launch", "busybox", name)
        lxd.lxc("snapshot", name, "one")
        self.job("lxd-*", token=lxd.lxc("config", "trust", "add", "--name", "standby").stdout.split()[-1])
        self.replicate()
        lxd.lxc("exec", name, "--", "sh", "-c", "echo last >/root/file; chown 7:8 /root/file")
        self.assertIn("no data was lost. The source cannot refuse a start", self.fail_over())
        self.assertEqual(lxd.lxc("list", "-c", "s,boot.autostart", "-f", "csv").stdout, "STOPPED,false\n")
        self.assertEqual((self.far.exec(name, "sh", "-c", "cat /root/file; stat -c %u:%g /root/file").stdout, self.snapshots(name)), ("last\n7:8\n", ["one"]))

    def test_a_failover_from_a_dead_source(self):
        name, idle = self.stopped("app"), self.stopped("app-idle")
        self.near.turn("start", name)
        self.job("app-*")
        self.replicate()
        self.write(name, "not replicated")
        self.near.stop(signal.SIGKILL)
        try:
            self.assertIn("does not answer", self.replicate(check=False).stderr)
            eventually(lambda: "Replication failed" in open_warnings(self.far), "the warning")
            self.assertIn("make sure that it does not run on the source", self.fail_over())
        finally:
            self.near.start()
        self.assertEqual((self.far.status(name), self.far.status(idle), self.read(name)), ("Running", "Stopped", "first"))
        self.assertIn("also runs on the source", self.replicate(check=False).stderr)
        self.assertEqual(self.read(name), "first")


if __name__ == "__main__":
    unittest.main(verbosity=2)
