"""Instances on shared storage when their member is lost: it stops them, and only then another one starts them."""

import os
import signal
import threading
import unittest

from cluster_e2e import ClusterTest, living_processes
from troupe_e2e import BIN, eventually


class Healing(ClusterTest):
    @classmethod
    def furnish(cls):
        cls.cluster.add_shared_pool()
        cls.cluster[0].lxc("config", "set", "cluster.offline_threshold", "3")

    def setUp(self):
        super().setUp()
        self.cluster.await_online()
        self.lost = self.cluster.leader()
        self.near, self.far = (one for one in self.cluster if one is not self.lost)
        self.name = self.shared("c", start=True)
        self.near.exec(self.name, "sh", "-c", "echo kept >/note")
        self.twice, self.over = [], threading.Event()
        self.watcher = threading.Thread(target=self.watch, daemon=True)
        self.watcher.start()

    def tearDown(self):
        self.over.set()
        self.watcher.join()
        self.mend()
        self.near.must("PATCH", "/1.0", {"config": {"cluster.healing_threshold": ""}})
        for one in self.cluster:
            eventually(lambda: not one.processes("troupe-fence"), f"the end of the guard on {one.member}")
        self.await_operations()
        for name in self.near.locations():
            self.near.delete(name)
        self.await_operations()  # the deletion of an ephemeral instance removes its volume after its record
        for kind in ("containers", "snapshots"):
            self.assertEqual([one.volumes(kind, "shared") for one in self.cluster], 3 * [set()], kind)
        self.assertEqual(self.twice, [], "it ran on two members at once")

    def await_operations(self):
        eventually(lambda: not any("running" in one.get("/1.0/operations") for one in self.cluster), "the end of all operations")

    def watch(self):
        while not self.over.wait(0.5):
            if len(runners := self.cluster.runners(self.name)) > 1:
                self.twice.append([one.member for one in runners])

    def shared(self, word, **more):
        name = self.cluster[0].name(word)
        self.near.create(name, self.lost.member, profiles=["default", "shared"], **more)
        return name

    def turn_healing_on(self, seconds=10):
        self.near.must("PATCH", "/1.0", {"config": {"cluster.healing_threshold": str(seconds)}})
        for one in self.cluster:  # the end of the lease moves on after its first commit
            until = one.dir / "fence/until"
            first = eventually(lambda: until.is_symlink() and os.readlink(until), f"a fence on {one.member}")
            eventually(lambda: os.readlink(until) != first, f"a lease for {one.member}")

    def mend(self):
        self.cluster.heal()
        for one in self.cluster:
            one.process.send_signal(signal.SIGCONT) if one.process and one.process.poll() is None else one.start()
        self.cluster.await_online()

    def await_heir(self, among=None):
        among = set(among or (self.near, self.far))
        heir, = eventually(lambda: self.cluster.runners(self.name) & among, "its start on another member")
        eventually(lambda: heir.exec(self.name, "cat", "/note", check=False).stdout == "kept\n", "its files")
        return heir

    def actions(self):
        return [frame["metadata"].get("action") for some in self.near.events().values() for _, frame in some]

    def power_off(self):
        self.lost.kill()
        for pid in self.lost.processes("[lxc monitor]"):
            for child, parent in living_processes().items():
                if parent == pid:
                    os.kill(child, signal.SIGKILL)
        eventually(lambda: not self.cluster.runners(self.name), "the end of its container")
        eventually(lambda: self.near.members()[self.lost.member]["status"] == "Offline", "its being offline")

    def test_an_operator_fails_a_member_over_without_leases(self):
        failover = lambda *args, **more: self.near.troupe("cluster", "failover", self.lost.member, *args, **more)
        self.assertIn("is online", failover("--yes", check=False).stderr)
        first = self.shared("first", config={"boot.autostart.priority": "5"})
        self.power_off()
        self.assertEqual([line.split(":")[0] for line in failover("--dry-run").stdout.splitlines()], [f"default/{self.name}", f"default/{first}"])  # running ones come first
        self.assertEqual(self.cluster.runners(self.name), set())
        failover("--yes")
        heir = self.await_heir()
        self.assertEqual(heir.status(first), "Stopped")
        self.mend()
        eventually(lambda: "cluster-member-lease-regained" in self.actions(), "its return")
        self.assertEqual(self.cluster.runners(self.name), {heir})

    def test_a_watchdog_that_cannot_be_armed_raises_a_warning(self):
        def warnings():
            return [one["last_message"] for one in self.near.get("/1.0/warnings?recursion=1") if "Watchdog" in one["type"] and one["status"] != "resolved"]
        self.turn_healing_on()
        self.assertEqual(warnings(), [])
        self.lost.must("PATCH", "/1.0", {"config": {"cluster.watchdog": "/dev/null"}})
        self.assertEqual(eventually(warnings, "the warning"), ["/dev/null is not a watchdog device"])
        self.lost.must("PATCH", "/1.0", {"config": {"cluster.watchdog": ""}})
        eventually(lambda: not warnings(), "its end")

    def test_an_operator_cannot_cut_a_lease_short(self):
        self.turn_healing_on(60)
        self.cluster.cut(self.lost)
        eventually(lambda: self.near.members()[self.lost.member]["status"] == "Offline", "its being offline")
        self.assertIn("still has a lease", self.near.troupe("cluster", "failover", self.lost.member, "--yes", check=False).stderr)
        self.assertEqual(self.cluster.runners(self.name), {self.lost})

    def test_a_takeover_completes_a_restore_that_was_committed(self):
        self.near.lxc("snapshot", self.name, "one")
        self.near.exec(self.name, "sh", "-c", "echo later >/note")
        self.lost.must("POST", "/internal/faults", {"arm": "instance.restore/committed=kill"})
        _, accepted = self.near.request("PUT", f"/1.0/instances/{self.name}?trash=true", {"restore": "one"})
        self.lost.process.wait(60)
        self.power_off()
        self.near.troupe("cluster", "failover", self.lost.member, "--yes")
        self.assertEqual(self.near.request("GET", f"/1.0/instances/{self.name}/files?path=/note")[1], b"kept\n")
        self.mend()
        self.assertEqual(self.lost.get(accepted["operation"] + "/wait")["status"], "Success")
        self.assertEqual(self.near.request("GET", f"/1.0/instances/{self.name}/files?path=/note")[1], b"kept\n")
        former = self.cluster[0].name("former")
        eventually(lambda: self.near.troupe("trash", "restore", self.name, former, check=False).returncode == 0, "the overwritten data")
        self.assertEqual(self.near.request("GET", f"/1.0/instances/{former}/files?path=/note")[1], b"later\n")
        self.near.delete(former)

    def test_a_member_that_is_cut_off_stops_them_first(self):
        self.near.lxc("snapshot", self.name, "one")
        stopped, stays = self.shared("stopped"), self.shared("stays", start=True, config={"cluster.evacuate": "stop"})
        bound = self.shared("bound", devices={"host": {"type": "disk", "source": str(self.lost.conf), "path": "/mnt"}})
        local = self.cluster[0].name("local")
        self.near.create(local, self.lost.member, start=True)
        self.turn_healing_on()
        self.cluster.cut(self.lost)
        heir = self.await_heir()
        self.assertEqual((self.cluster.runners(stays), self.cluster.runners(local)), (set(), {self.lost}))
        self.assertIn("has no lease", self.lost.outcome("PUT", f"/1.0/instances/{stays}/state", {"action": "start"})[1])
        eventually(lambda: self.near.locations()[stopped] != self.lost.member, "the stopped one on another member")
        self.assertEqual(self.near.status(stopped), "Stopped")
        warning, = eventually(lambda: [one for one in self.near.get("/1.0/warnings?recursion=1") if one["entity_url"].endswith(bound)], "a warning")
        self.assertIn("uses a host device", warning["last_message"])
        heir.lxc("restore", self.name, "one")
        self.mend()
        eventually(lambda: self.near.status(stays) == "Running", "the start of the one that has stayed")
        eventually(lambda: not (self.lost.dir / "logs" / self.name).exists(), "that its old member forgets it")
        self.assertEqual((self.cluster.runners(self.name), self.lost.volumes(pool="shared")), ({heir}, {stays, bound}))
        self.assertLessEqual({"cluster-member-lease-revoked", "instance-healed", "cluster-member-lease-regained"}, set(self.actions()))
        self.near.turn("stop", self.name, force=True)
        self.near.lxc("move", self.name, "--target", self.lost.member)
        self.near.turn("start", self.name)

    def test_they_end_without_the_daemon_and_a_killed_heir_completes_the_takeover(self):
        self.turn_healing_on()
        guard, = self.lost.processes("troupe-fence")
        os.kill(guard, signal.SIGKILL)
        eventually(lambda: self.lost.processes("troupe-fence") - {guard}, "a new guard")
        for one in (self.near, self.far):
            one.must("POST", "/internal/faults", {"arm": "instance.takeover/committed=kill"})
        self.lost.process.send_signal(signal.SIGSTOP)
        killed, = eventually(lambda: [one for one in (self.near, self.far) if one.process.poll() is not None], "the heir's commit")
        self.assertEqual(self.cluster.runners(self.name), set())
        (self.far if killed is self.near else self.near).must("POST", "/internal/faults", {"arm": ""})
        killed.start()
        self.await_heir()

    def test_a_member_that_cannot_start_its_guard_stops_them_itself(self):
        self.turn_healing_on()
        guard, = self.lost.processes("troupe-fence")
        self.lost.host.run("mount", "--bind", "/dev/null", BIN / "troupe-fence")
        try:
            os.kill(guard, signal.SIGKILL)
            self.await_heir()
        finally:
            self.lost.host.run("umount", BIN / "troupe-fence")

    def test_without_any_majority_they_stop_and_start_again(self):
        ephemeral = self.shared("ephemeral", start=True, ephemeral=True)
        self.turn_healing_on()
        self.near.kill()
        self.far.kill()
        eventually(lambda: not self.cluster.runners(self.name) and not self.cluster.runners(ephemeral), "their end")
        self.mend()
        self.await_heir(self.cluster)
        eventually(lambda: self.near.status(ephemeral) == "Running", "the start of the ephemeral one")

    def test_those_of_a_host_that_was_shut_down_run_elsewhere(self):
        self.near.must("PATCH", f"/1.0/instances/{self.name}", {"config": {"boot.host_shutdown_timeout": "0"}})
        self.turn_healing_on()
        self.lost.stop(signal.SIGPWR)
        heir = self.await_heir()
        self.mend()
        eventually(lambda: not (self.lost.dir / "logs" / self.name).exists(), "that its old member forgets it")
        self.assertEqual(self.cluster.runners(self.name), {heir})


if __name__ == "__main__":
    unittest.main()
