"""Backup jobs and replication jobs in a cluster with local pools."""

import unittest

from cluster_e2e import Cluster, ClusterTest
from jobs_e2e import PASSWORD, BackupJob, open_warnings
from troupe_e2e import eventually

HASH = "sha256sum /bin/busybox /root/* /data/*"


class Jobs(ClusterTest):
    @classmethod
    def furnish(cls):
        cls.names = [cls.cluster[0].name(f"c{number}") for number in (1, 2, 3)]
        for name, member in zip(cls.names, ("m1", "m2", "m3")):
            cls.cluster[0].create(name, member, start=True)
            cls.cluster[0].lxc("file", "push", "-", f"{name}/root/file", stdin=member)

    def read(self, name):
        return self.cluster[0].lxc_out("file", "pull", f"{name}/root/file", "-")

    def test_1_each_member_stores_its_instances_in_one_repository(self):
        first = self.cluster[0]
        job = BackupJob(first, "all", {"configuration": "true", "keep.last": "1"})
        self.assertIn("does not exist", job.act("verify")["err"])
        self.cluster[1].troupe("backup-job", "run", job.name)
        self.assertEqual(sorted(one["name"] for one in job.backups()), ["", *self.names])
        self.assertEqual([(one["location"], one["run"]["error"]) for one in first.get(f"{job.url}/state")], [("m1", ""), ("m2", ""), ("m3", "")])
        self.assertEqual(len(job.shell("ls keys", job.repository).split()), 1)
        first.troupe("backup-job", "verify", job.name)
        self.assertEqual(job.command("drill").stdout.count(": boot"), 3)
        self.assertEqual(first.get("/1.0/projects"), ["/1.0/projects/default"])
        first.turn("stop", self.names[1], force=True)
        first.lxc("file", "push", "-", f"{self.names[1]}/root/file", stdin="later")
        job.restore(self.names[1], "--in-place", "--no-trash")
        first.turn("start", self.names[1])
        self.assertEqual(self.read(self.names[1]), "m2")
        restored = first.name("restored")
        job.restore(self.names[2], restored, "--target", "m2")
        self.assertEqual((first.locations()[restored], self.read(restored)), ("m2", "m3"))
        self.assertEqual(first.troupe("backup", "pull", job.name, self.names[1], "/root/file", "-", "--target", "m3").stdout, "m2")
        first.delete(restored)

    def test_2_an_export_is_streamed_through_another_member(self):
        first, archive = self.cluster[0], self.cluster[0].home / "streamed.tar.gz"
        first.troupe("export", self.names[1], archive)
        first.troupe("import", archive, first.name("imported"), "--target", "m3")
        self.assertEqual((first.locations()[first.name("imported")], self.read(first.name("imported"))), ("m3", "m2"))
        first.delete(first.name("imported"))

    def test_3_a_member_takes_over_from_replicas(self):
        first, _, third = self.cluster[0], self.cluster[1], self.cluster[2]
        first.troupe("replication-job", "create", "standby", "member=m2")
        first.lxc("cluster", "rename", "m2", "renamed")
        first.troupe("replication-job", "run", "standby")
        first.lxc("cluster", "rename", "renamed", "m2")
        evacuation = first.troupe("cluster", "evacuate", "m2", "--dry-run").stdout
        self.assertEqual((self.names[1] in evacuation, "-replica" in evacuation), (True, False))
        replicas = {name: member for name, member in first.locations().items() if name.endswith("-replica")}
        self.assertEqual(replicas, {f"{self.names[0]}-replica": "m2", f"{self.names[2]}-replica": "m2"})
        first.lxc("file", "push", "-", f"{self.names[0]}/root/file", stdin="last")
        self.assertIn("no data was lost", first.troupe("replication-job", "failover", "standby", self.names[0]).stdout)
        self.assertEqual((first.status(self.names[0]), self.read(f"{self.names[0]}-replica")), ("Stopped", "last"))
        third.turn("stop", self.names[2], force=True)
        third.kill()
        eventually(lambda: first.members()["m3"]["status"] == "Offline", "that m3 is offline")
        self.assertIn("has the data of", first.troupe("replication-job", "failover", "standby", self.names[2]).stdout)
        self.assertEqual(first.exec(f"{self.names[2]}-replica", "cat", "/root/file").stdout, "m3")


class Removal(ClusterTest):
    bare = True

    def test_a_removed_member_leaves_the_repository_alone(self):
        first, leaving, lost = self.cluster
        job, exposed = BackupJob(first, "all", {"configuration": "true", "keep.last": "1"}), "Removed cluster member may know a backup password"
        job.run()
        self.cluster.cut(lost)
        eventually(lambda: first.members()["m3"]["status"] == "Offline", "that m3 is offline")
        job.set({"keep.last": "30"})
        job.run()
        stored = [one["id"] for one in job.backups()]
        status, envelope = lost.request("POST", f"{job.url}/state", {"action": "run"})
        self.assertEqual(lost.get(envelope["operation"] + "/wait")["status"], "Failure", status)
        first.troupe("cluster", "remove", "m3", "--force", "--yes")
        eventually(lambda: exposed in open_warnings(first), "the advice")
        lost.kill()
        self.cluster.heal()
        lost.start()
        job.command("change-password", stdin="fresh")
        eventually(lambda: exposed not in open_warnings(first), "the end of the advice")
        first.troupe("cluster", "remove", "m2")
        for former in (leaving, lost):
            eventually(lambda: not former.get("/1.0/cluster")["enabled"], "its departure")
            self.assertEqual(former.get("/1.0/backup-jobs"), [])
        again = BackupJob(leaving, "all", {**first.get(job.url)["config"], "password": "fresh", "keep.last": "1"})
        self.assertIn("omits 2 backups of another server", again.command("prune").stderr)
        self.assertEqual([one["id"] for one in job.backups()], stored)
        eventually(lambda: exposed in open_warnings(first), "the advice after an orderly removal")


class Recovery(ClusterTest):
    count, bare = 3, True

    def test_a_new_cluster_and_the_repository_bring_everything_back(self):
        lost, first = Cluster(3), self.cluster[0]
        self.addCleanup(lost.close)
        for cluster in (lost.form(), self.cluster):
            cluster.add_pool("default", "dir", "", {})
        lost[0].lxc("profile", "device", "add", "default", "root", "disk", "path=/", "pool=default")
        lost[0].add_busybox()
        lost[0].lxc("project", "create", "shop", "-c", "limits.containers=5")
        names, hashes = {member: first.name(member) for member in ("m1", "m2", "m3")}, {}
        for member, name in names.items():
            lost[0].lxc("init", "busybox", name, "--target", member)
            lost[0].lxc("file", "push", "-", f"{name}/root/file", stdin=member)
            lost[0].lxc("storage", "volume", "create", "default", member, "--target", member)
            lost[0].lxc("storage", "volume", "attach", "default", member, name, "/data")
            lost[0].turn("start", name)
            hashes[name] = lost[0].exec(name, "sh", "-ec", f"for d in root data; do head -c 3000000 /dev/urandom >/$d/random; done; {HASH}").stdout
        job = BackupJob(lost[0], "all", {"configuration": "true", "repository": str(first.home / "repository")})
        lost[0].troupe("backup-job", "run", job.name)
        self.assertEqual(lost.close(), [])
        first.troupe("backup", "recover", f"repository={job.repository}", "password=-", stdin=PASSWORD + "\n")
        places = {"m1": "m1", "m2": "m2", "m3": "m3" if self.count == 3 else "m1"}
        self.assertEqual(first.locations(), {names[member]: place for member, place in places.items()})
        self.assertEqual({one["name"]: one["location"] for one in first.get("/1.0/storage-pools/default/volumes/custom?recursion=1")}, places)
        for member, name in names.items():
            first.turn("start", name)
            self.assertEqual((first.exec(name, "cat", "/root/file").stdout, first.exec(name, "sh", "-ec", HASH).stdout), (member, hashes[name]))
        self.assertEqual(first.lxc_out("project", "get", "shop", "limits.containers"), "5")


class RecoveryOnFewerMembers(Recovery):
    count = 2


if __name__ == "__main__":
    unittest.main(verbosity=2)
