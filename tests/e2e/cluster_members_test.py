"""Members that fail, are cut off, leave and join: what docs/how-to/high-availability.md promises for each."""

import concurrent.futures
import json
import shutil
import signal
import socket
import subprocess
import time
import unittest

from cluster_e2e import ClusterTest
from event_stream import EventStream, Refused
from troupe_e2e import eventually


class Failures(ClusterTest):
    @classmethod
    def furnish(cls):
        first = cls.cluster[0]
        cls.names = {one: first.name(f"on-{one.member}") for one in cls.cluster}
        for one, name in cls.names.items():
            first.create(name, one.member, start=True)
        first.lxc("config", "set", "cluster.offline_threshold", "3")

    def setUp(self):
        super().setUp()
        self.cluster.await_online()
        self.leader = self.cluster.leader()
        self.near, self.far = (one for one in self.cluster if one is not self.leader)

    def tearDown(self):
        self.cluster.heal()
        for one in self.cluster:
            one.process.send_signal(signal.SIGCONT) if one.process else one.start()
        self.cluster.await_online()
        for origin, one in enumerate(self.cluster, 1):
            last = one.events()[origin][-1][0]
            for other in self.cluster:
                numbers = lambda: [number for number, _ in other.events().get(origin, [])]
                eventually(lambda: last in numbers(), f"the events of {one.member} at {other.member}")
                self.assertEqual(found := numbers(), list(range(found[0], found[-1] + 1)), "each once and in order")

    def test_the_leader_is_killed(self):
        shell = subprocess.Popen(["lxc", "exec", self.names[self.far], "--", "cat"], env=self.near.env, text=True, bufsize=1, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.addCleanup(shell.kill)
        shell.stdin.write("before\n")
        self.assertEqual(shell.stdout.readline(), "before\n")
        lost = self.names[self.leader]
        command = self.near.request("POST", f"/1.0/instances/{lost}/exec", {"command": ["sh", "-c", "touch /begun; until [ -e /end ]; do sleep 1; done; exit 7"]})[1]["operation"]
        eventually(lambda: self.near.exec(lost, "test", "-e", "/begun", check=False).returncode == 0, "the command's beginning")
        eventually(lambda: command in self.far.get("/1.0/operations").get("running", []), "the operation in another member's list")
        self.leader.kill()
        self.near.lxc("profile", "create", "after-the-leader")
        self.assertEqual((shell.communicate("after\n", 60)[0], shell.returncode), ("after\n", 0))
        eventually(lambda: self.near.members()[self.leader.member]["status"] == "Offline", "its end")
        self.assertIn(f"{lost},ERROR", self.near.lxc_out("list", "-c", "ns4", "-f", "csv"))
        self.assertEqual(self.near.get(command)["status"], "Running", "its last known state")
        self.refused(self.near, "exec", lost, "--", "true", saying="is offline")
        self.near.lxc("network", "create", "meanwhile", "ipv4.address=10.88.1.1/24", "ipv6.address=none")
        self.leader.start()
        eventually(lambda: self.leader.host.run("ip", "link", "show", "meanwhile", check=False).returncode == 0, "the network that it has missed")
        eventually(lambda: self.near.status(lost) == "Running", "its instance")
        self.near.lxc("network", "delete", "meanwhile")
        self.near.exec(lost, "touch", "/end")
        self.assertEqual(self.near.get(command + "/wait")["metadata"]["return"], 7, "the command has outlived its daemon")

    def test_a_member_is_cut_off(self):
        alone, own = self.leader, self.names[self.leader]
        self.cluster.cut(alone)
        self.near.lxc("profile", "create", "by-the-majority")
        eventually(lambda: alone.members()[alone.member]["status"] == "Blocked", "the end of its lead")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            change = pool.submit(alone.outcome, "POST", "/1.0/profiles", {"name": "by-one"})
            alone.lxc("restart", "--force", own)
            self.assertEqual(alone.exec(own, "hostname").stdout.strip(), own)
            alone.lxc("pause", own)
            self.assertEqual(change.result(), (503, "This member has no quorum: it does not reach a majority of the cluster's voters; nothing was changed"))
        self.cluster.heal()
        eventually(lambda: self.near.status(own) == "Frozen", "what has happened there")
        self.near.lxc("start", own)
        self.assertEqual([name for name in alone.get("/1.0/profiles") if "/by-" in name], ["/1.0/profiles/by-the-majority"])

    def test_a_stream_to_a_member_that_has_gone_ends(self):
        with socket.socket(socket.AF_UNIX) as session:
            session.settimeout(60)
            session.connect(str(self.near.dir / "unix.socket"))
            session.sendall(f"GET /1.0/instances/{self.names[self.far]}/sftp HTTP/1.1\r\nHost: x\r\nUpgrade: sftp\r\nConnection: Upgrade\r\n\r\n".encode())
            self.assertIn(b" 101 ", session.recv(4096))
            self.cluster.cut(self.far)
            self.assertEqual(session.recv(4096), b"")

    def test_what_a_member_does_by_itself_waits_for_a_majority(self):
        starts, ends = (self.cluster[0].name(word) for word in ("starts", "ends"))
        self.near.must("POST", f"/1.0/instances?target={self.far.member}", {"name": starts, "source": {"type": "image", "alias": "busybox"}, "config": {"boot.autostart": "true"}})
        self.near.create(ends, self.far.member, start=True, ephemeral=True)
        self.far.stop()
        self.cluster.cut(self.far)
        self.far.start().turn("stop", ends, force=True)
        eventually(lambda: f"{starts} did not start or stop with the host" in self.far.log_tail(), "the refusal of its first start")
        time.sleep(1)  # the deletion began a moment later
        self.cluster.heal()
        eventually(lambda: self.near.status(starts) == "Running" and ends not in self.near.locations(), "the start and the deletion")
        self.near.delete(starts)

    def test_a_running_ephemeral_instance_moves_with_its_data(self):
        name = self.cluster[0].name("ephemeral")
        self.near.create(name, self.far.member, start=True, ephemeral=True)
        self.near.exec(name, "sh", "-c", "echo work >/root/file")
        self.near.must("POST", f"/1.0/instances/{name}?target={self.near.member}", {"migration": True})
        self.assertEqual((self.near.locations()[name], self.near.exec(name, "cat", "/root/file").stdout), (self.near.member, "work\n"))
        self.near.turn("stop", name, force=True)
        eventually(lambda: name not in self.near.locations(), "its deletion")

    def test_a_frozen_member_holds_up_no_list(self):
        self.far.process.send_signal(signal.SIGSTOP)
        self.assertEqual(len(self.near.get("/1.0/instances?recursion=2")), 3)
        self.assertEqual(self.near.outcome("GET", f"/1.0/instances/{self.names[self.far]}/logs")[0], 503)

    def test_all_are_killed(self):
        pids = lambda: [self.near.get(f"/1.0/instances/{name}/state")["pid"] for name in self.names.values()]
        before = pids()
        self.near.must("POST", "/1.0/profiles", {"name": "acknowledged"})
        for one in self.cluster:
            one.kill()
        self.far.start()
        self.far.exec(self.names[self.far], "true")
        self.leader.start()
        eventually(lambda: self.far.outcome("GET", "/1.0/profiles/acknowledged")[0] == 200, "the last change, without who made it")
        self.near.start()
        self.cluster.await_online()
        self.assertEqual(pids(), before)

    def test_a_reader_goes_on_at_another_member(self):
        position, seen = {}, []

        def read(member, count, begun=lambda: None):
            with EventStream(member.dir, 60, position=",".join(map(":".join, position.items())) or "now", filter="default.profile.*.created") as stream:
                begun()
                for frame in stream:
                    self.assertNotEqual(frame["type"], "gap")
                    position.update(one.split(":") for one in frame.get("position", frame.get("origin", "")).split(",") if one)
                    seen.extend([frame["metadata"]["source"]] if "origin" in frame else [])
                    if len(seen) == count:
                        return
        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            read(self.leader, 10, lambda: list(pool.map(lambda i: self.cluster[i % 3].must("POST", "/1.0/profiles", {"name": f"read{i}"}), range(30))))
        self.leader.stop()
        self.assertIn(self.cluster.leader(), (self.near, self.far))
        self.leader.start()
        read(self.near, 20)
        read(self.far, 30)
        self.assertCountEqual(seen, [f"/1.0/profiles/read{i}" for i in range(30)])
        with EventStream(self.cluster[2].dir, 60, position="1:0") as stream:
            self.assertEqual([frame["type"] for frame, _ in zip(stream, range(2))], ["position", "gap"], "it joined later")
        for wrong in ("1", "1:x", "1:2,1:3", "-1:2"):
            self.assertRaisesRegex(Refused, "A position must be", EventStream, self.near.dir, position=wrong)

    def test_actors_fail(self):
        for one in (self.near, self.leader):
            for kind in ("news", "members", "follower", "lease", "store"):
                one.must("POST", "/internal/faults", {"kill": {"kind": kind, "name": ""}})
                self.cluster.await_online()


class ComingAndGoing(ClusterTest):
    count = 4
    bare = True

    @classmethod
    def furnish(cls):
        cls.cluster[0].lxc("storage", "create", "default", "dir")
        cls.cluster[0].lxc("profile", "device", "add", "default", "root", "disk", "path=/", "pool=default")
        cls.cluster[0].lxc("config", "set", "cluster.offline_threshold", "3")

    def setUp(self):
        super().setUp()
        self.cluster.await_online()
        self.cluster.await_voters()
        self.leader = self.cluster.leader()
        self.voter, self.other = (one for one in self.cluster if one.member in self.voters(self.leader) and one is not self.leader)
        self.spare, = (one for one in self.cluster if one.member not in self.voters(self.leader))

    @staticmethod
    def voters(member):
        return {name for name, one in member.members().items() if "database" in one["roles"]}

    def await_single(self, member):
        eventually(lambda: not member.get("/1.0/cluster")["enabled"], f"that {member.member} knows")

    def test_the_leader_is_removed_and_joins_again(self):
        gone = self.leader
        gone.create("kept", gone.member)
        self.refused(self.voter, "cluster", "remove", gone.member, saying='still has instance "default/kept"')
        gone.delete("kept")
        self.voter.lxc("cluster", "remove", gone.member)
        self.assertFalse(gone.get("/1.0/cluster")["enabled"])
        eventually(lambda: self.spare.member in self.voters(self.voter), "another voter")
        self.cluster.join(gone, self.voter)
        self.voter.lxc("init", "--empty", "again", "--target", gone.member)
        self.voter.lxc("delete", "again")

    def test_a_join_resumes_after_a_crash(self):
        new = self.spare
        self.leader.lxc("cluster", "remove", new.member)
        new.must("POST", "/internal/faults", {"arm": "cluster.join/enter/acted=kill"})
        url = new.request("PUT", "/1.0/cluster", {"enabled": True, "server_address": new.https, "cluster_token": self.cluster.token(new.member, self.leader)})[1]["operation"]
        new.process.wait(60)
        self.assertEqual([one["name"] for one in self.leader.get("/1.0/cluster/health")["members"] if one["joining"]], [new.member])
        new.start()
        ended = new.get(f"{url}/wait?recursion=1")
        self.assertEqual((ended["state"], [(one["kind"], one["state"]) for one in ended["steps"]]),
                         ("succeeded", [("listen", "done"), ("enter", "done"), ("catch-up", "done")]), ended["err"])
        new.create("joined", new.member)
        new.delete("joined")

    def test_tokens(self):
        new, join = self.spare, lambda token, **more: new.outcome("PUT", "/1.0/cluster", {"enabled": True, "cluster_token": token, **more})[1]
        new.lxc("cluster", "remove", new.member)
        self.refused(self.leader, "cluster", "add", self.voter.member, saying="already")
        self.assertIn("Invalid join token", join("secret"))
        revoked = self.cluster.token(new.member, self.leader)
        eventually(lambda: new.member in self.voter.lxc_out("cluster", "list-tokens"), "the token in another member's list")
        self.voter.lxc("cluster", "revoke-token", new.member)
        before = new.get("/1.0")["config"]
        self.assertIn("not valid", join(revoked, server_address=f"{new.ip}:8444"))
        self.assertEqual(new.get("/1.0")["config"], before)
        token = self.cluster.token(new.member, self.leader)
        self.assertIn("is for a member named", join(token, server_name="other"))
        self.assertIn("no storage-pool", join(token, member_config=[{"entity": "storage-pool", "name": "none", "key": "source", "value": "/srv"}]))
        new.create("own")
        self.assertIn("must have no instances", join(token))
        new.delete("own")
        self.assertEqual(join(f" {token[:70]}\r\n{token[70:]}\n"), "")
        self.leader.lxc("cluster", "remove", new.member)
        self.assertIn("not valid", join(token), "it is good once")
        self.cluster.join(new, self.leader)

    def test_a_lost_voter_is_replaced_and_removed_by_force(self):
        lost = self.voter
        lost.create("left", lost.member)
        lost.kill()
        eventually(lambda: self.voters(self.leader) == {self.leader.member, self.other.member, self.spare.member}, "another voter")
        self.refused(self.leader, "cluster", "remove", lost.member, saying="--force")
        self.leader.lxc("cluster", "remove", "--force", "--yes", lost.member)
        self.assertEqual(self.leader.locations(), {})
        self.await_single(lost.start())
        self.assertEqual((lost.locations(), lost.volumes()), ({"left": "none"}, {"left"}), "it keeps what it had")
        lost.delete("left")
        self.cluster.join(lost, self.leader)

    def test_votes_are_spread_over_failure_domains(self):
        url = f"/1.0/cluster/members/{self.spare.member}"
        self.leader.must("PATCH", url, {"failure_domain": "cellar"})
        eventually(lambda: len(voters := self.voters(self.leader)) == 3 and self.spare.member in voters, "a vote in the cellar")
        self.leader.must("PATCH", url, {"failure_domain": "default"})

    def test_a_member_that_was_long_away_gets_all_records_at_once(self):
        self.spare.kill()
        self.leader.must("POST", "/1.0/profiles", {"name": "long", "config": {f"user.{i}": 30_000 * "x" for i in range(30)}})
        for count in range(3200):  # more than the log keeps
            self.leader.must("PATCH", "/1.0/cluster/groups/default", {"description": str(count)})
        self.spare.start()
        eventually(lambda: self.spare.get("/1.0/cluster/groups/default")["description"] == "3199", "the last change", 60)
        self.assertEqual(len(self.spare.get("/1.0/profiles/long")["config"]), 30)
        updates = lambda: sum(frame["metadata"].get("action") == "cluster-group-updated" for some in self.spare.events().values() for _, frame in some)
        eventually(lambda: updates() == 3200, "all events")

    def test_a_lost_majority_is_recovered(self):
        recover = lambda at, **body: at.request("POST", "/internal/cluster/recover", body)[1]
        self.assertIn("has a leader", recover(self.spare)["error"])
        self.spare.kill()
        self.voter.must("POST", "/1.0/profiles", {"name": "last"})
        lost = [self.leader, self.other]
        for one in lost:
            one.kill()
        self.spare.start()
        eventually(lambda: f'"{self.voter.member}" has newer' in recover(self.spare)["error"], "where to recover")
        self.assertEqual(recover(self.voter, confirm=True, lost=[self.other.member])["error_code"], 412)
        self.assertEqual(recover(self.voter, confirm=True, lost=[one.member for one in lost])["error"], "")
        eventually(lambda: self.spare.outcome("DELETE", "/1.0/profiles/last")[0] == 200, "changes again")
        for one in lost:
            self.await_single(one.start())
            self.voter.lxc("cluster", "remove", "--force", "--yes", one.member)
            self.cluster.join(one, self.voter)


@unittest.skipUnless(shutil.which("lxd"), "needs Debian's package lxd")
class ByLxdInit(ClusterTest):
    bare = True
    formed = False

    def test_preseed_and_questions(self):
        m1, m2, m3 = self.cluster
        m1.there("lxd", "init", "--preseed", stdin=f"config: {{core.https_address: '{m1.https}'}}\nstorage_pools: [{{name: local, driver: dir}}]\n"
                                                   "cluster: {server_name: m1, enabled: true}\n")
        (m2.home / "pool").mkdir()
        m2.there("lxd", "init", "--preseed", stdin=f"""cluster:
  enabled: true
  server_address: {m2.https}
  cluster_token: {self.cluster.token("m2")}
  member_config: [{{entity: storage-pool, name: local, key: source, value: {m2.home}/pool}}]
""")
        m3.there("lxd", "init", stdin="\n".join(["yes", m3.ip, "yes", self.cluster.token("m3"), "yes", "", "", "", ""]))
        m1.lxc("config", "set", "core.trust_password", "secret")
        m4, m5 = self.cluster.add_host(), self.cluster.add_host()
        preseed = lambda password: json.dumps({"cluster": {"enabled": True, "server_name": "m4", "server_address": m4.https, "cluster_address": m1.https,
                                                           "cluster_certificate": m1.get("/1.0")["environment"]["certificate"], "cluster_password": password}})
        self.assertIn("not authorized", m4.there("lxd", "init", "--preseed", stdin=preseed("wrong"), check=False).stderr)
        m4.there("lxd", "init", "--preseed", stdin=preseed("secret"))
        # It reads a password only from a terminal.
        m5.there("script", "--quiet", "--return", "--command=lxd init", "/dev/null", stdin="\n".join(["yes", m5.ip, "yes", "no", "m5", m2.ip, "yes", "secret", "yes", "", "", "", ""]))
        self.assertEqual(list(m1.members()), ["m1", "m2", "m3", "m4", "m5"])
        self.assertEqual(m3.lxc_out("storage", "get", "local", "source", "--target", "m2"), f"{m2.home}/pool")


if __name__ == "__main__":
    unittest.main()
