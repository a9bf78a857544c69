"""An operator's tasks in a cluster's later life: monitoring, shutdowns, new addresses, a witness and lost members."""

import json
import pathlib
import re
import signal
import subprocess
import unittest

from cluster_e2e import SUBNET, ClusterTest
from https_e2e import Client
from troupe_e2e import eventually, run


def warnings_of(member):
    """{(type, URL)} of those that are open."""
    return {(one["type"], one["entity_url"]) for one in member.get("/1.0/warnings?recursion=1") if one["status"] != "resolved"}


def cluster_warnings(member):
    return {one for one in warnings_of(member) if one[1].startswith("/1.0/cluster")}


def metrics_of(member):
    lines = member.request("GET", "/1.0/metrics")[1].decode().splitlines()
    return {line.split()[0]: float(line.split()[1]) for line in lines if line.startswith("troupe_cluster")}


def voters(member):
    return {name for name, one in member.members().items() if "database" in one["roles"]}


class Health(ClusterTest):
    @classmethod
    def furnish(cls):
        cls.cluster[0].lxc("config", "set", "cluster.offline_threshold", "3")

    def setUp(self):
        super().setUp()
        self.leader = self.cluster.leader()
        self.near, self.far = (one for one in self.cluster if one is not self.leader)

    def tearDown(self):
        self.cluster.heal()
        for one in self.cluster:
            one.process or one.start()
        self.cluster.await_online()
        eventually(lambda: not any(cluster_warnings(one) for one in self.cluster), "the end of all warnings")
        self.assertIn("Status:      healthy", self.near.troupe("cluster", "health").stdout)

    def test_an_offline_member(self):
        self.assertEqual(metrics_of(self.near)["troupe_cluster_quorum_margin"], 1)
        self.far.kill()
        wanted = {("Offline cluster member", f"/1.0/cluster/members/{self.far.member}"), ("Cluster cannot lose another voter", "/1.0/cluster")}
        eventually(lambda: cluster_warnings(self.near) == wanted, "the warnings")
        shown = self.near.troupe("cluster", "health", "--format", "json", check=False)
        health = json.loads(shown.stdout)
        self.assertEqual((shown.returncode, health["status"], health["leader"], health["quorum_margin"]), (1, "degraded", self.leader.member, 0))
        self.assertEqual({one["name"] for one in health["members"] if one["measured"]}, {self.leader.member, self.near.member})
        self.assertEqual(json.loads(self.near.troupe("bus", "call", "cluster.health").stdout)["status"], "degraded")
        metrics = metrics_of(self.leader)
        self.assertEqual((metrics[f'troupe_cluster_member_online{{member="{self.far.member}"}}'], metrics["troupe_cluster_quorum_margin"]), (0, 0))
        self.assertLess(metrics[f'troupe_cluster_member_lag_entries{{member="{self.near.member}"}}'], 100)

    def test_the_alerts_use_metrics_that_exist(self):
        rules = (pathlib.Path(__file__).resolve().parents[2] / "examples/prometheus/alerts.yml").read_text()
        asked = set(re.findall(r"\btroupe_cluster_\w+", rules))
        self.assertGreater(len(asked), 4)
        self.assertEqual(asked - {name.partition("{")[0] for name in metrics_of(self.leader)}, set())

    def test_a_wrong_clock(self):
        self.far.kill()
        self.far.process_env = {"TROUPE_FAULTS": "member/clock=fail"}
        self.far.start()
        eventually(lambda: ("Cluster member's clock differs", f"/1.0/cluster/members/{self.far.member}") in warnings_of(self.near), "the warning")
        self.assertIn("60 seconds ahead", self.near.troupe("cluster", "health", check=False).stdout)
        self.far.kill()
        self.far.process_env = {"TROUPE_FAULTS": ""}

    def test_a_certificate_that_expires(self):
        def replace(days):
            files = self.near.home / "cluster.crt", self.near.home / "cluster.key"
            run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=cluster", "-days", str(days),
                "-addext", "subjectAltName=DNS:cluster", "-out", files[0], "-keyout", files[1])
            self.near.troupe("cluster", "update-certificate", *files)
        replace(29)
        eventually(lambda: cluster_warnings(self.far) == {("Cluster certificate expires", "/1.0/cluster")}, "the warning")
        replace(31)

    def client_of(self, member):
        """A trusted client on that member's host, with a shell in an instance there."""
        client, name = Client(member.home), self.leader.name(f"on-{member.member}")
        lxc = lambda *args, **more: member.host.run("lxc", *args, env=client.env, **more)
        lxc("remote", "add", "own", member.lxc_out("config", "trust", "add", "--quiet", "--name", name))
        member.create(name, member.member, start=True)
        self.addCleanup(member.delete, name)
        shell = subprocess.Popen([*member.host.enter, "lxc", "exec", f"own:{name}", "--", "cat"], env=client.env, text=True, bufsize=1,
                                 stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        self.addCleanup(shell.communicate)
        self.addCleanup(shell.kill)
        shell.stdin.write("there\n")
        self.assertEqual(shell.stdout.readline(), "there\n")
        return client, lxc, shell, name

    def test_a_member_without_quorum_stops_trusting_remote_clients(self):
        _, lxc, shell, name = self.client_of(self.far)
        self.cluster.cut(self.far)
        eventually(lambda: self.far.get("/1.0/cluster/health")["status"] == "no-quorum", "the loss of the leader")
        lxc("exec", f"own:{name}", "--", "true")
        self.assertNotEqual(shell.wait(60), 0)
        self.assertIn("cannot know whether your permissions", lxc("exec", f"own:{name}", "--", "true", check=False).stderr)
        self.far.exec(name, "true")
        eventually(lambda: ("Cluster member has no quorum", f"/1.0/cluster/members/{self.far.member}") in warnings_of(self.far), "the warning")
        self.assertEqual(metrics_of(self.far)["troupe_cluster_has_quorum"], 0)
        self.far.kill()
        self.far.start()
        self.assertIn("cannot know whether your permissions", lxc("list", "own:", check=False).stderr, "a restart gives no new time")
        self.cluster.heal()
        eventually(lambda: lxc("exec", f"own:{name}", "--", "true", check=False).returncode == 0, "access again")

    def test_a_revocation_ends_a_command_although_its_member_dies(self):
        client, _, shell, _ = self.client_of(self.near)
        self.far.must("POST", "/internal/faults", {"arm": "certificate.delete/committed=kill"})
        self.far.lxc("config", "trust", "remove", client.fingerprint, check=False)
        self.far.process.wait(60)
        self.far.kill()
        self.assertNotEqual(shell.wait(60), 0)


class Shutdowns(ClusterTest):
    count = 5
    bare = True

    def test_two_voters_shut_down_one_after_the_other(self):
        leader = self.cluster.leader()
        other = next(one for one in self.cluster if one is not leader and one.member in voters(leader))
        leader.stop(signal.SIGPWR)
        other.stop()
        rest = [one for one in self.cluster if one.process]
        rest[0].lxc("profile", "create", "after")
        self.assertEqual(voters(rest[0]), {one.member for one in rest})


class TwoMembers(ClusterTest):
    count = 2
    bare = True

    def test_the_vote_is_handed_over_and_a_removed_voter_forms_no_second_cluster(self):
        m1, m2 = self.cluster
        for stops, stays in ((m1, m2), (m2, m1)):
            stops.stop()
            stays.lxc("profile", "create", f"without-{stops.member}")
            stops.start()
            self.cluster.await_online()
        certificate = m1.get("/1.0")["environment"]["certificate"]
        m1.kill()
        eventually(lambda: m2.troupe("cluster", "recover", "--yes", check=False).returncode == 0, "the recovery")
        m2.troupe("cluster", "remove", "m1", "--force", "--yes")
        m1.start()
        m1.lxc("profile", "create", "second", check=False)
        self.assertFalse(m1.get("/1.0/cluster")["enabled"], "it took no change as a member")
        eventually(lambda: m1.get("/1.0")["environment"]["certificate"] != certificate, "a certificate of its own")
        self.assertEqual(m2.get("/1.0")["environment"]["certificate"], certificate)


class Witness(ClusterTest):
    count = 2

    def test_two_servers_and_a_witness_survive_the_loss_of_one(self):
        m1, m2, witness = *self.cluster, self.cluster.add_host()
        witness.there(witness.program.parent / "troupe", "cluster", "join", self.cluster.token("m3"), "--witness")
        self.cluster.await_voters()
        self.assertIn("witness", m1.members()["m3"]["roles"])
        witness.lxc("storage", "create", "more", "dir")
        pool = m1.get("/1.0/storage-pools/more")
        self.assertEqual((pool["status"], pool["locations"]), ("Created", ["m1", "m2"]))
        self.assertEqual((list((witness.dir / "storage-pools").iterdir()), witness.host.run("ip", "-br", "link", "show", "type", "bridge").stdout), ([], ""))
        self.refused(m1, "init", "--empty", "c", "--target", "m3", saying="is a witness")
        self.refused(m1, "cluster", "role", "add", "m2", "witness", saying="only when it joins")
        m1.lxc("config", "set", "cluster.offline_threshold", "3")
        for lost, left in ((m1, m2), (m2, m1)):
            lost.kill()
            eventually(lambda: witness.members()[lost.member]["status"] == "Offline", "its being offline")
            eventually(lambda: self.cluster.leader() is left, "a leader that is no witness")
            witness.create(f"without-{lost.member}")
            self.assertEqual(left.locations()[f"without-{lost.member}"], left.member)
            lost.start()
            self.cluster.await_online()


class Addresses(ClusterTest):
    def renumber(self, member, number):
        member.kill()
        member.ip = f"{SUBNET}.{number}"
        member.https = f"{member.ip}:8443"
        member.host.ip("address flush dev eth0", f"address add {member.ip}/24 dev eth0")
        member.start()

    def check_all_work(self, word):
        wanted = {one.member: f"https://{one.https}" for one in self.cluster}
        for one in self.cluster:
            eventually(lambda: {it["name"]: f"https://{it['address']}" for it in one.get("/1.0/cluster/health")["members"]} == wanted, "the new addresses")
        self.cluster.await_online()
        name = self.cluster[0].name(word)
        self.cluster[0].create(name, "m2")
        self.cluster[1].must("POST", f"/1.0/instances/{name}?target=m3", {"migration": True})
        self.cluster[0].delete(name)
        eventually(lambda: not cluster_warnings(self.cluster[0]), "the end of all warnings")
        self.assertEqual([one.get("/1.0")["config"]["core.https_address"] for one in self.cluster], [one.https for one in self.cluster])

    def test_one_member(self):
        m1, m2, _ = self.cluster
        self.assertIn("cannot both have", m2.troupe("cluster", "set-address", f"m2={m1.ip}", check=False).stderr)
        self.assertIn("not found", m2.troupe("cluster", "set-address", "m9=10.0.0.1", check=False).stderr)
        self.renumber(m2, 52)
        eventually(lambda: ("Cluster address is not on this host", "/1.0/cluster/members/m2") in warnings_of(m2), "the warning")
        m2.lxc("config", "set", f"cluster.https_address={m2.https}", f"core.https_address={m2.https}")
        self.check_all_work("one")

    def test_all_members_at_once(self):
        for number, one in enumerate(self.cluster, 101):
            self.renumber(one, number)
        self.cluster[2].troupe("cluster", "set-address", "m3=" + self.cluster[2].ip)
        for one in self.cluster[:2]:
            one.troupe("cluster", "set-address", *(f"{each.member}={each.ip}" for each in self.cluster))
        self.check_all_work("all")


class PendingPools(ClusterTest):
    count = 2
    bare = True

    def test_a_members_keys_are_validated_and_can_be_corrected(self):
        m1, m2 = self.cluster
        (m2.home / "right").mkdir()
        self.refused(m1, "storage", "create", "p", "dir", "zfs.pool_name=x", "--target", "m2", saying="not valid for the type dir")
        m1.lxc("storage", "create", "p", "dir", f"source={m2.home}/first", "--target", "m2")
        self.refused(m1, "storage", "set", "p", "user.note=x", saying="is pending")
        m1.lxc("storage", "set", "p", f"source={m2.home}/second", "--target", "m2")
        self.refused(m1, "storage", "create", "p", "dir", saying="second")
        m1.lxc("storage", "set", "p", f"source={m2.home}/right", "--target", "m2")
        eventually(lambda: m1.get("/1.0/storage-pools/p")["status"] == "Created", "the pool")
        self.assertEqual(m1.lxc_out("storage", "get", "p", "source", "--target", "m2"), f"{m2.home}/right")


if __name__ == "__main__":
    unittest.main()
