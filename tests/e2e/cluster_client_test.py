"""`troupe` sets clusters up and manages them. It runs on the members' own hosts, so multicast DNS reaches no other network."""

import json
import subprocess
import unittest

from cluster_e2e import ClusterTest
from troupe_e2e import BIN, COMMAND_SECONDS, eventually, run


def troupe(member, *words, **more):
    return member.there(BIN / "troupe", *words, **more).stdout.strip()


def refusal(member, *words, **more):
    done = member.there(BIN / "troupe", *words, check=False, **more)
    assert done.returncode == 1, done
    return done.stderr


def rows(member, *words, columns):
    return troupe(member, *words, "-f", "csv", "-c", columns).splitlines()


class Managing(ClusterTest):
    formed = False

    @classmethod
    def furnish(cls):
        cls.m1, cls.m2, cls.m3 = cls.cluster.members
        troupe(cls.m1, "cluster", "enable", "m1")
        for new in (cls.m2, cls.m3):
            troupe(new, "cluster", "join", troupe(cls.m1, "cluster", "add", new.member))
        cls.cluster.await_voters()

    def test_five_commands_find_the_addresses(self):
        self.assertEqual(rows(self.m3, "cluster", "list", columns="nus"), [f"{one.member},https://{one.https},ONLINE" for one in self.cluster])

    def test_members_are_shown_and_changed(self):
        troupe(self.m1, "cluster", "set", "m2", "user.rack=7")
        self.assertEqual(troupe(self.m1, "cluster", "get", "m2", "user.rack"), "7")
        troupe(self.m1, "cluster", "edit", "m2", stdin=troupe(self.m1, "cluster", "show", "m2").replace("user.rack", "user.row"))
        troupe(self.m1, "cluster", "unset", "m2", "user.row")
        self.assertIn('Unknown role "cook"', refusal(self.m1, "cluster", "role", "add", "m2", "cook"))
        self.assertIn("does not have", refusal(self.m1, "cluster", "role", "remove", "m2", "cook"))
        self.assertIn("total_ram", troupe(self.m1, "cluster", "info", "m2"))
        self.assertIn("server_name: m2", troupe(self.m1, "info", "--target", "m2"))
        self.assertEqual(troupe(self.m1, "config", "get", "cluster.https_address", "--target", "m3"), self.m3.https)

    def test_tokens_are_listed_and_revoked(self):
        troupe(self.m2, "cluster", "add", "m4")
        self.assertEqual(rows(self.m2, "cluster", "list-tokens", columns="n"), ["m4"])
        troupe(self.m2, "cluster", "revoke-token", "m4")
        self.assertIn("no token", refusal(self.m2, "cluster", "revoke-token", "m4"))

    def test_groups_steer_the_placement(self):
        for words in ("create quick", "add m2 quick", "assign m3 default,quick", "rename quick fast", "remove m2 fast"):
            troupe(self.m1, "cluster", "group", *words.split())
        self.assertEqual(rows(self.m1, "cluster", "group", "list", columns="nm"), ["default,3", "fast,1"])
        self.assertIn("m3 would get", troupe(self.m1, "placement", "explain", "busybox", "--target", "@fast"))
        troupe(self.m1, "cluster", "group", "edit", "fast", stdin="members: []")
        troupe(self.m1, "cluster", "group", "delete", "fast")

    def test_instances_go_to_their_target(self):
        web, copy = self.m1.name("web"), self.m1.name("webcopy")
        troupe(self.m1, "create", "busybox", web, "--target", "m2", "-c", "user.team=blue")
        self.assertIn("Location: m2", troupe(self.m1, "info", web))
        troupe(self.m1, "copy", web, copy, "--target", "m1")
        self.assertEqual(troupe(self.m1, "config", "get", copy, "user.team"), "blue")
        troupe(self.m1, "move", web, "--target", "m3")
        self.assertEqual(rows(self.m1, "list", columns="nL"), [f"{web},m3", f"{copy},m1"])
        troupe(self.m1, "cluster", "evacuate", "m3", "--action", "migrate")
        self.assertNotIn("m3", rows(self.m1, "list", columns="L"))
        troupe(self.m1, "cluster", "restore", "m3")
        self.assertIn("m3", rows(self.m1, "list", columns="L"))
        troupe(self.m1, "delete", web, copy)

    def test_pools_and_volumes_have_members(self):
        for one in self.cluster:
            (one.home / "more").mkdir()
            troupe(self.m1, "storage", "create", "more", "dir", f"source={one.home}/more", "--target", one.member)
        troupe(self.m1, "storage", "create", "more", "dir")
        self.assertEqual(troupe(self.m1, "storage", "get", "more", "source", "--target", "m2"), f"{self.m2.home}/more")
        troupe(self.m1, "storage", "volume", "create", "more", "data", "--target", "m3")
        self.assertEqual(rows(self.m1, "storage", "volume", "list", "more", columns="nL"), ["data,m3"])

    def test_a_remote_stays_usable_with_a_new_certificate(self):
        certificate, key = self.m1.home / "new.crt", self.m1.home / "new.key"
        run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-384", "-nodes", "-subj", "/CN=new", "-out", certificate, "-keyout", key)
        troupe(self.m2, "remote", "add", "lab", troupe(self.m1, "config", "trust", "add", "--name", "laptop").split()[-1])
        troupe(self.m2, "cluster", "update-certificate", "lab:", certificate, key)
        self.assertEqual(json.loads(troupe(self.m2, "info", "lab:", "-f", "json"))["environment"]["certificate"], certificate.read_text())


class SettingUp(ClusterTest):
    bare = True
    formed = False

    def test_init_sets_up_what_recover_rescues(self):
        m1, m2, m3 = self.cluster.members
        troupe(m1, "init", stdin="yes\nplain\ndir\nno\nno\nno\n")  # a pipe is not asked about clusters
        troupe(m1, "init", "--cluster", stdin="no\n\n\nno\nno\nno\n")
        preseed = json.dumps({"cluster": {"enabled": True, "cluster_token": troupe(m1, "cluster", "add", "m2")},
                              "cluster_groups": [{"name": "fast", "members": ["m2", "m3"]}]})
        for _ in range(2):
            troupe(m2, "init", "--preseed", stdin=preseed)
        self.assertEqual(m2.get("/1.0/cluster/groups/fast")["members"], ["m2"])
        (m3.home / "own").mkdir()
        troupe(m3, "init", "--cluster", stdin=f"yes\nnonsense\n{troupe(m1, 'cluster', 'add', 'm3')}\n\nplain,source={m3.home}/own\n\n\nno\n")
        self.assertEqual(troupe(m3, "storage", "get", "plain", "source", "--target", "m3"), f"{m3.home}/own")
        troupe(m3, "init", "--preseed", stdin=troupe(m3, "init", "--dump"))
        same = json.dumps({"storage_pools": [{"name": "plain", "config": {"source": f"{m3.home}/own"}}]})
        self.assertEqual(m3.troupe("init", "--preseed", stdin=same).stderr, "")

        self.cluster.await_voters()
        self.assertIn("leader", refusal(m1, "cluster", "recover", "--yes"))
        m2.kill()
        m3.kill()
        eventually(lambda: "Nothing was changed" in refusal(m1, "cluster", "recover", stdin="no\n"), "the offer to recover")
        self.assertIn("remove --force m3", troupe(m1, "cluster", "recover", "--yes"))
        for lost in ("m2", "m3"):
            troupe(m1, "cluster", "remove", "--force", lost, stdin="yes\n")
        self.assertEqual(list(m1.members()), ["m1"])


class Conversation:
    """A `troupe cluster` that runs while the test reads and types."""

    def __init__(self, test, member, *words):
        self.process = subprocess.Popen(["timeout", str(COMMAND_SECONDS), *member.host.enter, BIN / "troupe", "cluster", *words], env=member.env,
                                        text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.lines = []
        test.enterContext(self.process)
        test.addCleanup(self.process.terminate)

    def type(self, line):
        print(line, file=self.process.stdin, flush=True)
        return self

    def line_with(self, text):
        while not (found := [line for line in self.lines if text in line]):
            self.lines.append(self.process.stdout.readline())
            assert self.lines[-1], f"it ended without saying {text!r}:\n{''.join(self.lines)}"
        return found[0]

    def succeeds(self):
        assert self.process.wait() == 0, "".join(self.lines) + self.process.stdout.read()


class Forming(ClusterTest):
    bare = True
    formed = False

    def test_picked_servers_that_know_the_passphrase_join(self):
        m1, m2, m3 = self.cluster.members
        form = Conversation(self, m1, "form")
        passphrase = form.line_with("Passphrase:").split()[-1]
        picked, _ = (Conversation(self, one, "join", "--wait").type(passphrase) for one in (m2, m3))
        form.line_with(f"m3  {m3.ip}")
        form.type(form.line_with(f"m2  {m2.ip}").split()[0]).succeeds()
        picked.succeeds()
        self.assertEqual(sorted(m1.members()), ["m1", "m2"])
        self.assertEqual(m2.get("/1.0/profiles/default")["devices"]["eth0"]["network"], "troupefan0")
        eventually(lambda: m2.host.run("ip", "link", "show", "troupefan0-fan", check=False).returncode == 0, "the fan on the new member")

        form = Conversation(self, m2, "form", "--expect", "1")
        form.line_with(f"{m3.ip}: The server does not know the passphrase")  # it still waits with the first one
        Conversation(self, m3, "join", "--wait", "--name", "third", "--address", m3.ip).type(form.line_with("Passphrase:").split()[-1]).succeeds()
        form.succeeds()
        troupe(m2, "cluster", "rename", "third", "m3")
        troupe(m2, "cluster", "remove", "m3")
        self.assertEqual(sorted(m2.members()), ["m1", "m2"])


if __name__ == "__main__":
    unittest.main()
