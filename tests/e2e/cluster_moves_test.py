"""Instances between the members of a cluster: moves, copies, evacuation, and a member that is killed during a move."""

import contextlib
import http.client
import itertools
import signal
import socket
import unittest

from cluster_e2e import ClusterTest, read_process
from kept_images import take_image
from machine_e2e import await_agent
from troupe_e2e import eventually

QUICK_STOP = {"boot.host_shutdown_timeout": "0"}
numbers = itertools.count()


class Moves(ClusterTest):
    def setUp(self):
        super().setUp()
        self.m1, self.m2, self.m3 = self.cluster
        self.name = self.m1.name(f"c{next(numbers)}")  # operations are listed by name, and outlive their instance

    def tearDown(self):
        for name in self.m1.locations():
            self.m1.delete(name)
        for kind in ("containers", "virtual-machines", "snapshots"):
            self.assertEqual([one.volumes(kind) for one in self.cluster], 3 * [set()], kind)

    def write(self, text):
        self.m1.must("POST", f"/1.0/instances/{self.name}/files?path=/note", text)

    def read(self, name=None):
        return self.m1.request("GET", f"/1.0/instances/{name or self.name}/files?path=/note")[1]

    def holders(self):
        return [one.member for one in self.cluster if self.name in one.volumes()]

    def move_with_kill(self, here, there, moment, live=False):
        killed = here if moment.startswith("depart") else there
        killed.must("POST", "/internal/faults", {"arm": f"instance.{moment}=kill"})
        self.begin(here, f"/1.0/instances/{self.name}?target={there.member}", {"migration": True, "live": live})
        self.restart_when_killed(killed)

    def begin(self, at, path, body):
        """The daemon may be killed before it answers."""
        with contextlib.suppress(OSError, http.client.HTTPException):
            at.request("POST", path, body)

    def restart_when_killed(self, killed):
        killed.process.wait(60)
        killed.start()
        self.await_operations()

    def await_operations(self):
        self.cluster.await_online()
        eventually(lambda: not any("running" in one.get("/1.0/operations") for one in self.cluster), "the end of all operations")

    def results(self, at, entity, kind):
        """The states of that member's operations, the oldest first."""
        found = [at.get(f"/1.0/operations/{one['id']}?recursion=1") for some in at.get(f"/1.0/operations?all=1&recursion=1&entity={entity}").values() for one in some]
        return [one["state"] for one in sorted(found, key=lambda one: one["id"]) if one["kind"] == kind and one["location"] == at.member]

    def shown(self):
        return {one["name"]: (one["location"], one["status"]) for one in self.m1.get("/1.0/instances?recursion=1")}

    def test_a_container_moves_with_its_snapshots_and_stays_the_same(self):
        self.m1.create(self.name, "m2", start=True)
        self.write(b"old")
        self.m1.lxc("snapshot", self.name, "one")
        self.write(b"new")
        same = lambda: [self.m1.get(f"/1.0/instances/{self.name}?recursion=1")[field] for field in ("config", "created_at", "snapshots")]
        before = same()
        self.refused(self.m1, "move", self.name, "--target", "m3", saying="--stateless")
        self.m1.must("POST", f"/1.0/instances/{self.name}?target=m3", {"migration": True})
        self.assertEqual((self.m1.status(self.name), self.holders(), self.read(), same()), ("Running", ["m3"], b"new", before))
        self.m1.lxc("stop", "--force", self.name)
        self.refused(self.m1, "move", self.name, "--target", "m3", saying="already has the instance")
        self.m1.lxc("move", self.name, "renamed", "--target", "m2")
        self.m1.lxc("restore", "renamed", "one")
        self.assertEqual((self.m1.locations(), self.read("renamed")), ({"renamed": "m2"}, b"old"))

    def test_a_repeated_move_is_one_operation_with_the_changes_of_its_children(self):
        self.m1.create(self.name, "m1", start=True, config=QUICK_STOP)
        move = ("POST", f"/1.0/instances/{self.name}?target=m2", {"migration": True}, {"Idempotency-Key": self.name})
        url = self.m1.request(*move)[1]["operation"]
        ended = self.m1.get(f"{url}/wait?recursion=1")
        self.assertEqual([(step["kind"], step["state"]) for step in ended["steps"]], [("transfer", "done"), ("start", "done")])
        self.assertEqual({one.request(*move)[1]["operation"] for one in self.cluster}, {url})
        changes = self.m1.get(f"/1.0/events/history?type=lifecycle&operation={ended['id']}")
        self.assertLessEqual({"instance-migrated", "instance-started"}, {event["metadata"]["action"] for event in changes})

    def test_copies_of_a_volume_wait_for_their_turn(self):
        volumes = "/1.0/storage-pools/default/volumes/custom"
        self.m1.must("POST", f"{volumes}?target=m1", {"name": "source"})
        names = [f"copy{number}" for number in range(12)]
        source = {"type": "copy", "pool": "default", "name": "source", "location": "m1"}
        begun = [self.m2.request("POST", f"{volumes}?target=m2", {"name": name, "source": source})[1]["operation"] for name in names]
        self.assertEqual({self.m2.get(f"{url}/wait")["err"] for url in begun}, {""})
        for name in ["source", *names]:
            self.m1.must("DELETE", f"{volumes}/{name}")

    def test_nobody_writes_to_the_volume_that_is_left_behind(self):
        self.m1.create(self.name, "m2")
        with socket.socket(socket.AF_UNIX) as session:
            session.settimeout(60)
            session.connect(str(self.m2.dir / "unix.socket"))
            session.sendall(f"GET /1.0/instances/{self.name}/sftp HTTP/1.1\r\nHost: x\r\nUpgrade: sftp\r\nConnection: Upgrade\r\n\r\n".encode())
            self.assertIn(b" 101 ", session.recv(4096))
            self.m1.lxc("move", self.name, "--target", "m3")
            self.assertEqual(session.recv(4096), b"", "the session has been ended")
        move, count = self.m3.request("POST", f"/1.0/instances/{self.name}?target=m2", {"migration": True})[1]["operation"], 0
        while self.m3.get(move)["status_code"] < 200:
            count += self.m3.outcome("POST", f"/1.0/instances/{self.name}/files?path=/note", b"x" * 100_000, {"X-LXD-write": "append"})[0] == 200
        self.assertEqual((self.holders(), len(self.read()) if count else 0), (["m2"], count * 100_000), "all that was acknowledged")

    def test_a_move_that_the_project_would_refuse_does_not_begin(self):
        self.m1.lxc("project", "create", "closed", "-c", "restricted=true", "-c", "features.profiles=false")
        self.m1.create(self.name, "m2", config={"security.privileged": "true"})
        status, error = self.m1.outcome("POST", f"/1.0/instances/{self.name}?target=m3", {"migration": True, "project": "closed"})
        self.assertIn("privileged", error)
        self.assertEqual(self.m1.locations(), {self.name: "m2"})

    def test_a_copy_is_made_beside_its_original_or_where_it_is_asked_for(self):
        self.m1.create(self.name, "m2")
        self.write(b"copied")
        self.m1.lxc("copy", self.name, "beside")
        self.m1.lxc("copy", self.name, "away", "--target", "m3")
        self.assertEqual((self.m1.locations(), self.read("away")), ({self.name: "m2", "beside": "m2", "away": "m3"}, b"copied"))

    def test_a_member_is_evacuated_and_restored(self):
        stays = self.m1.name("stays")
        self.m1.create(self.name, "m2", start=True, config={"boot.host_shutdown_timeout": "1"})
        self.m1.create(stays, "m2", start=True, config={"boot.host_shutdown_timeout": "1"}, devices={"host": {"type": "disk", "source": str(self.m2.conf), "path": "/mnt"}})
        self.m1.create("stopped", "m2")
        before = self.shown()
        self.refused(self.m1, "cluster", "restore", "--force", "m2", saying="is not evacuated")
        self.m1.lxc("cluster", "evacuate", "--force", "m2")
        self.assertEqual(self.shown(), {self.name: ("m1", "Running"), stays: ("m2", "Stopped"), "stopped": ("m3", "Stopped")})
        self.assertEqual(self.m1.members()["m2"]["status"], "Evacuated")
        self.refused(self.m1, "start", stays, saying="is evacuated")
        self.refused(self.m1, "init", "--empty", "new", "--target", "m2", saying="is evacuated")
        self.m2.stop()
        self.m2.start()
        self.m1.lxc("cluster", "restore", "--force", "m2")
        self.assertEqual((self.shown(), self.m1.members()["m2"]["status"]), (before, "Online"))

    def test_a_machine_moves_while_it_runs(self):
        take_image(self.m1, "busybox", "--vm")
        self.m1.troupe("cluster", "group", "set", "default", "instances.vm.cpu.model=common")
        self.addCleanup(self.m1.troupe, "cluster", "group", "unset", "default", "instances.vm.cpu.model")
        eventually(lambda: "sse2" in self.m1.get("/1.0/cluster/groups/default").get("cpu_features", []), "the common CPU model")
        self.m1.lxc("storage", "volume", "create", "default", "data", "--type=block", "size=8MiB", "--target", "m2")
        self.m1.lxc("launch", "busybox-vm", self.name, "--vm", "--target", "m2", "-c", "limits.memory=256MiB", "-c", "migration.stateful=true", "-c", "boot.profile=micro")
        await_agent(self.m1, self.name)
        self.m1.lxc("config", "device", "add", self.name, "data", "disk", "pool=default", "source=data", "io.bus=virtio-blk")
        eventually(lambda: self.m1.exec(self.name, "test", "-b", "/dev/vda", check=False).returncode == 0, "the second disk")
        self.m1.exec(self.name, "sh", "-c", "echo kept >/run/in-memory; dd if=/run/in-memory of=/dev/vda conv=fsync")
        self.m1.lxc("move", self.name, "--target", "m3")
        await_agent(self.m1, self.name)
        self.assertEqual(self.m1.exec(self.name, "cat", "/run/in-memory").stdout, "kept\n")
        self.assertEqual((self.m1.locations(), self.m2.volumes("virtual-machines")), ({self.name: "m3"}, set()))
        # The sender hears no verdict. The machine goes on where the records say, and only there.
        for moment, owner, other in (("committing", self.m3, self.m2), ("committed", self.m2, self.m3)):
            self.move_with_kill(self.m3, self.m2, f"arrive/{moment}", live=True)
            await_agent(self.m1, self.name)
            self.assertEqual(self.m1.exec(self.name, "cat", "/run/in-memory").stdout, "kept\n", moment)
            self.assertEqual((self.m1.locations(), other.volumes("virtual-machines")), ({self.name: owner.member}, set()), moment)
            self.assertEqual(self.m1.exec(self.name, "sh", "-c", "dd if=/dev/vda bs=4k count=1 iflag=direct | head -c 5").stdout, "kept\n", moment)
            self.assertEqual([each["location"] for each in self.m1.get("/1.0/storage-pools/default/volumes/custom?recursion=1")], [owner.member], moment)
            self.assertEqual((len(owner.volumes("disks")), other.volumes("disks")), (1, set()), moment)
        self.m1.delete(self.name)
        self.m1.lxc("storage", "volume", "delete", "default", "data")

    def test_it_runs_on_one_member_whichever_is_killed_whenever(self):
        self.m1.create(self.name, "m2", start=True, config=QUICK_STOP)
        self.write(b"whole")
        self.m1.lxc("snapshot", self.name, "one")
        # The source resumes its move. A move whose target dies before the commit fails.
        moments = {"depart/accepted": True, "depart/instance.depart/begun": True, "depart/instance.depart/acted": True, "depart/committed": True,
                   "arrive/accepted": False, "arrive/instance.receive/acted": False, "arrive/committing": False, "arrive/committed": True,
                   "arrive/instance.settle/acted": True}
        here, there = self.m2, self.m3
        for moment, moves in moments.items():
            self.move_with_kill(here, there, moment)
            self.assertEqual(self.results(here, f"instance/default/{self.name}", "instance.relocate")[-1], "succeeded" if moves else "failed", moment)
            self.assertEqual(self.results(here, f"instance/default/{self.name}", "instance.depart")[-1] == "succeeded", moves, moment)
            here, there = (there, here) if moves else (here, there)
            self.assertEqual((self.shown(), self.holders(), self.read()), ({self.name: (here.member, "Running")}, [here.member], b"whole"), moment)
            self.assertEqual((len(here.volumes("snapshots")), there.volumes("snapshots")), (1, set()), moment)

    def test_the_leader_starts_an_instance_whose_source_stays_dead(self):
        self.m1.lxc("config", "set", "cluster.offline_threshold", "3")
        self.addCleanup(self.m1.lxc, "config", "unset", "cluster.offline_threshold")
        self.m1.create(self.name, "m2", start=True, config=QUICK_STOP)
        self.m2.must("POST", "/internal/faults", {"arm": "instance.depart/committed=kill"})
        self.begin(self.m2, f"/1.0/instances/{self.name}?target=m3", {"migration": True})
        eventually(lambda: self.shown() == {self.name: ("m3", "Running")}, "its start")
        self.restart_when_killed(self.m2)
        self.assertEqual(self.results(self.m2, f"instance/default/{self.name}", "instance.relocate"), ["succeeded"])

    def test_a_copy_and_a_rename_are_completed_after_a_crash(self):
        self.m1.create(self.name, "m2")
        self.write(b"whole")
        self.m2.must("POST", "/internal/faults", {"arm": "instance.create/committed=kill"})
        self.begin(self.m2, "/1.0/instances?target=m3", {"name": "copy", "source": {"type": "copy", "source": self.name}})
        self.restart_when_killed(self.m2)
        self.m2.must("POST", "/internal/faults", {"arm": "instance.depart/accepted=kill"})
        self.begin(self.m2, f"/1.0/instances/{self.name}?target=m1", {"migration": True, "name": "renamed"})
        self.restart_when_killed(self.m2)
        self.assertEqual((self.m1.locations(), self.read("copy"), self.read("renamed")), ({"copy": "m3", "renamed": "m1"}, b"whole", b"whole"))

    def test_an_evacuation_and_a_restore_go_on_after_a_crash(self):
        for word in "abcdef":
            self.m1.create(self.m1.name(word), "m2", start=True, config=QUICK_STOP)
        before = self.shown()
        self.m2.must("POST", "/internal/faults", {"arm": "instance.depart/instance.depart/acted=kill"})
        self.begin(self.m2, "/1.0/cluster/members/m2/state", {"action": "evacuate"})
        self.restart_when_killed(self.m2)
        self.assertEqual(sorted(self.shown().values()), 3 * [("m1", "Running")] + 3 * [("m3", "Running")])
        self.assertEqual((self.m1.members()["m2"]["status"], self.results(self.m2, "cluster-member/m2", "cluster.evacuate")[-1]), ("Evacuated", "succeeded"))
        self.m2.must("POST", "/internal/faults", {"arm": "instance.arrive/committed=kill"})
        self.begin(self.m2, "/1.0/cluster/members/m2/state", {"action": "restore"})
        self.restart_when_killed(self.m2)
        self.assertEqual((self.shown(), self.m1.members()["m2"]["status"]), (before, "Online"))

    def test_a_restore_starts_what_did_not_start_elsewhere(self):
        self.m2.host.ip("link add onlyhere up type bridge")
        self.addCleanup(self.m2.host.ip, "link delete onlyhere")
        self.m1.create(self.name, "m2", start=True, config={**QUICK_STOP, "cluster.evacuate": "migrate"}, devices={"eth0": {"type": "nic", "nictype": "bridged", "parent": "onlyhere"}})
        self.refused(self.m1, "cluster", "evacuate", "--force", "m2", saying="did not start")
        self.m1.troupe("cluster", "restore", "m2")
        self.assertEqual(self.shown(), {self.name: ("m2", "Running")})
        self.m1.troupe("cluster", "evacuate", "m2", "--action", "stop")
        self.m1.troupe("cluster", "restore", "m2", "--action", "skip")
        self.assertEqual((self.shown(), self.m1.members()["m2"]["status"]), ({self.name: ("m2", "Stopped")}, "Online"))

    def test_a_restore_repeats_a_move_that_its_own_crash_has_broken(self):
        """The source is paused, so the broken move has not ended yet when the restore is resumed."""
        self.m1.create(self.name, "m2")
        self.m1.must("POST", "/1.0/cluster/members/m2/state", {"action": "evacuate"})
        source, = (one for one in self.cluster if self.name in one.volumes())
        source.must("POST", "/internal/faults", {"arm": "instance.depart/undoing=stop"})
        self.m2.must("POST", "/internal/faults", {"arm": "instance.arrive/accepted=kill"})
        self.begin(self.m2, "/1.0/cluster/members/m2/state", {"action": "restore"})
        self.m2.process.wait(60)
        eventually(lambda: "T" in read_process(source.process.pid, "stat").split()[2], "the pause of the source")
        log = self.m2.home / "trouped.out"
        earlier = log.read_text().count("Resuming the operation")
        try:
            self.m2.start()
            eventually(lambda: log.read_text().count("Resuming the operation") > earlier, "the resumed restore")
        finally:
            source.process.send_signal(signal.SIGCONT)
        self.await_operations()
        self.assertEqual((self.shown(), self.m1.members()["m2"]["status"]), ({self.name: ("m2", "Stopped")}, "Online"))

    def test_plans_change_nothing(self):
        self.m1.create(self.name, "m2", start=True, config=QUICK_STOP)
        self.m1.create("pinned", "m2", config={"cluster.evacuate": "stop"})
        plan = self.m3.request("POST", f"/1.0/instances/{self.name}?target=m3&plan=true", {"migration": True})[1]["metadata"]
        self.assertEqual([(step["kind"], step["args"].get("to")) for step in plan["steps"]], [("instance.halt", None), ("instance.depart", "m3"), ("instance.boot", None)])
        said = self.m3.troupe("cluster", "evacuate", "m2", "--dry-run").stdout
        self.assertEqual(said, "".join(f"default/{self.name}: {action} (cluster.evacuate is auto)\n" for action in ("stop", "migrate to m1", "start")))
        for other in ("m1", "m3"):
            self.m1.lxc("cluster", "set", other, "scheduler.instance=manual")
            self.addCleanup(self.m1.lxc, "cluster", "unset", other, "scheduler.instance")
        self.assertIn("No cluster member can take", self.m3.troupe("cluster", "evacuate", "m2", "--dry-run", check=False).stderr)
        self.assertEqual((self.shown()[self.name], self.m1.members()["m2"]["status"]), (("m2", "Running"), "Online"))

    def test_a_cancelled_move_leaves_the_instance_running_where_it_was(self):
        self.m1.create(self.name, "m2", start=True, config=QUICK_STOP)
        self.m3.process.send_signal(signal.SIGSTOP)  # so that the transfer has not ended
        try:
            self.cluster.leader([self.m1, self.m2])
            move = self.m2.request("POST", f"/1.0/instances/{self.name}?target=m3", {"migration": True})[1]["operation"]
            eventually(lambda: self.results(self.m2, f"instance/default/{self.name}", "instance.depart") == ["running"], "the transfer")
            self.assertIn("already being moved", self.m2.outcome("POST", f"/1.0/instances/{self.name}?target=m1", {"migration": True})[1])
            self.m2.must("DELETE", move)
        finally:
            self.m3.process.send_signal(signal.SIGCONT)
        self.assertEqual(self.m2.get(move + "/wait")["status"], "Cancelled")
        eventually(lambda: self.shown() == {self.name: ("m2", "Running")}, "its state")
        self.assertEqual(self.holders(), ["m2"])


class RemovedTarget(ClusterTest):
    def test_it_keeps_an_instance_whose_arrival_it_could_not_confirm(self):
        m1, m2, m3 = self.cluster
        m1.lxc("config", "set", "cluster.offline_threshold", "3")
        m1.create("c", "m2")
        m1.must("POST", "/1.0/instances/c/files?path=/note", b"precious")
        m1.lxc("snapshot", "c", "one")
        m3.must("POST", "/internal/faults", {"arm": "instance.arrive/committing=stop"})
        m2.request("POST", "/1.0/instances/c?target=m3", {"migration": True})
        eventually(lambda: "T" in read_process(m3.process.pid, "stat").split()[2], "the stop before its commit")
        m3.host.run("nft", "add table ip deaf; add chain ip deaf in_ { type filter hook input priority 0; policy drop; }")
        m3.process.send_signal(signal.SIGCONT)
        eventually(lambda: m1.locations() == {"c": "m3"}, "the commit, of which m3 does not hear")
        m3.kill()
        eventually(lambda: m1.members()["m3"]["status"] == "Offline" and not m2.volumes(), "the deletion of the source's copy")
        m1.lxc("cluster", "remove", "--force", "--yes", "m3")
        # It can call the others again. For a moment the leader might still call it, and send it the deletion of its records.
        m3.host.run("nft", "insert rule ip deaf in_ tcp dport != 8443 accept; insert rule ip deaf in_ meta l4proto != tcp accept")
        m3.start()
        eventually(lambda: not m3.get("/1.0/cluster")["enabled"] and "running" not in m3.get("/1.0/operations"), "a standalone server")
        m3.lxc("restore", "c", "one")
        self.assertEqual(m3.request("GET", "/1.0/instances/c/files?path=/note")[1], b"precious")


if __name__ == "__main__":
    unittest.main()
