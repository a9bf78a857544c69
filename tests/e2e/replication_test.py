"""Replication jobs between two servers: `near` is the source, and `far` the standby."""

import signal
import unittest

from jobs_e2e import job_metric, open_warnings
from pair_e2e import Pair
from troupe_e2e import eventually
from volume_tree import differences, tree_of


class Replication(Pair):
    def job(self, instances):
        token = self.near.lxc_out("config", "trust", "add", "--name", "standby").splitlines()[-1]
        self.far.troupe("replication-job", "create", "standby", f"source.token={token}", f"instances={instances}")
        self.addCleanup(self.far.outcome, "DELETE", "/1.0/replication-jobs/standby")

    def replicate(self, **more):
        return self.far.troupe("replication-job", "run", "standby", **more)

    def fail_over(self, *words):
        return self.far.troupe("replication-job", "failover", "standby", *words).stdout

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
