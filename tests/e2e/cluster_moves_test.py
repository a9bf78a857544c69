"""Instances between the members of a cluster: moves, copies, evacuation, and a member that is killed at each moment of a move."""

import contextlib
import http.client
import socket
import unittest

from cluster_e2e import ClusterTest
from kept_images import take_image
from machine_e2e import await_agent
from troupe_e2e import eventually


class Moves(ClusterTest):
    def setUp(self):
        super().setUp()
        self.m1, self.m2, self.m3 = self.cluster
        self.name = self.m1.name("c")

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
        with contextlib.suppress(OSError, http.client.HTTPException):
            here.request("POST", f"/1.0/instances/{self.name}?target={there.member}", {"migration": True, "live": live})
        killed.process.wait(60)
        killed.start()
        self.cluster.await_online()
        eventually(lambda: not any("running" in one.get("/1.0/operations") for one in self.cluster), f"the end of all after {moment}")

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
        shown = lambda: {one["name"]: (one["location"], one["status"]) for one in self.m1.get("/1.0/instances?recursion=1")}
        before = shown()
        self.refused(self.m1, "cluster", "restore", "--force", "m2", saying="is not evacuated")
        self.m1.lxc("cluster", "evacuate", "--force", "m2")
        self.assertEqual(shown(), {self.name: ("m1", "Running"), stays: ("m2", "Stopped"), "stopped": ("m3", "Stopped")})
        self.assertEqual(self.m1.members()["m2"]["status"], "Evacuated")
        self.refused(self.m1, "start", stays, saying="is evacuated")
        self.refused(self.m1, "init", "--empty", "new", "--target", "m2", saying="is evacuated")
        self.m2.stop()
        self.m2.start()
        self.m1.lxc("cluster", "restore", "--force", "m2")
        self.assertEqual((shown(), self.m1.members()["m2"]["status"]), (before, "Online"))

    def test_a_machine_moves_while_it_runs(self):
        take_image(self.m1, "busybox", "--vm")
        self.m1.lxc("launch", "busybox-vm", self.name, "--vm", "--target", "m2", "-c", "limits.memory=256MiB", "-c", "migration.stateful=true", "-c", "boot.profile=micro")
        await_agent(self.m1, self.name)
        self.m1.exec(self.name, "sh", "-c", "echo kept >/run/in-memory")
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

    def test_it_is_on_one_member_whichever_is_killed_whenever(self):
        self.m1.create(self.name, "m2")
        self.write(b"whole")
        self.m1.lxc("snapshot", self.name, "one")
        moments = {"depart/accepted": False, "depart/instance.depart/begun": False, "depart/instance.depart/acted": True, "depart/committed": True,
                   "arrive/accepted": False, "arrive/instance.receive/acted": False, "arrive/committing": False, "arrive/committed": True,
                   "arrive/instance.settle/acted": True}
        here, there = self.m2, self.m3
        for moment, moves in moments.items():
            self.move_with_kill(here, there, moment)
            here, there = (there, here) if moves else (here, there)
            self.assertEqual((self.m1.locations(), self.holders(), self.read()), ({self.name: here.member}, [here.member], b"whole"), moment)
            self.assertEqual((len(here.volumes("snapshots")), there.volumes("snapshots")), (1, set()), moment)


if __name__ == "__main__":
    unittest.main()
