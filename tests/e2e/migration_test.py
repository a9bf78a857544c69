"""Containers between two daemons over HTTPS, as the stock client copies and moves them: pull, push and relay, with snapshots,
refreshed, with overrides; and what a hostile or dying other side can and cannot do."""

import json
import pathlib
import tempfile
import unittest

from foreign_source import Header
from https_e2e import Client
from migration_cases import MODES, Copies, Kills, Pulls
from pair_e2e import Pair
from troupe_e2e import eventually


class BtrfsToDir(Copies, Kills, Pulls, Pair):
    drivers = ("btrfs", "dir")

    def test_only_the_instance(self):
        name = self.stopped("only")
        self.near.lxc("snapshot", name, "one")
        self.copy(name, "--instance-only")
        self.assertEqual((self.read(name), self.snapshots(name)), ("first", []))

    def test_a_snapshot_becomes_an_instance(self):
        name = self.stopped("taken")
        self.near.lxc("snapshot", name, "one")
        self.write(name, "later")
        for mode in MODES:
            target = self.name(f"taken-{mode}")
            self.lxc("copy", f"near:{name}/one", f"far:{target}", "--mode", mode)
            self.assertEqual(self.read(target), "first")

    def test_overrides_reach_the_target(self):
        name = self.stopped("over")
        self.far.lxc("profile", "create", self.far.name("p"))
        self.addCleanup(self.far.lxc, "profile", "delete", self.far.name("p"), check=False)
        self.addCleanup(self.far.delete, name, check=False)
        self.copy(name, "-c", "user.mark=mine", "-d", "eth0,type=none", "-p", "default", "-p", self.far.name("p"))
        spec = self.far.get(f"/1.0/instances/{name}")
        self.assertEqual(spec["config"]["user.mark"], "mine")
        self.assertEqual(spec["profiles"], ["default", self.far.name("p")])
        self.assertEqual(spec["devices"]["eth0"]["type"], "none")

    def test_what_runs_is_copied_as_it_is_or_not_at_all(self):
        name = self.name("runs")
        self.near.lxc("launch", "busybox", name)
        self.near.exec(name, "sh", "-c", "echo first >/root/file")
        live = self.copy(name, check=False)
        self.assertIn("Live migration of containers is not supported", live.stderr)
        for mode in MODES:
            self.copy(name, "--stateless", "--mode", mode)
            self.assertEqual(self.read(name), "first")
            self.far.lxc("delete", name)
        self.lxc("move", f"near:{name}", f"far:{name}", "--stateless")
        self.assertEqual((self.far.status(name), self.is_there(name, self.near)), ("Running", False))

    def test_operations_tell_and_keep_their_secrets(self):
        name = self.stopped("told")
        reply = self.near.request("POST", f"/1.0/instances/{name}", {"migration": True})[1]
        secrets = reply["metadata"]["metadata"]
        self.assertEqual(set(secrets), {"control", "fs"})
        self.assertEqual((reply["metadata"]["class"], reply["metadata"]["description"]), ("websocket", "Migrating instance"))
        seen = json.dumps(self.near.get("/1.0/operations?recursion=1")) + self.near.troupe("history", f"instance/default/{name}").stdout
        for secret in secrets.values():
            self.assertIsInstance(secret, str)
            self.assertNotIn(secret, seen)
        self.near.request("DELETE", reply["operation"])
        eventually(lambda: self.near.get(reply["operation"])["status"] == "Cancelled", "its end")

    def test_only_its_sender_can_read_the_secrets_of_a_push_again(self):
        _, envelope = self.far.request("POST", "/1.0/instances", {"name": self.name("pushed"), "source": {"type": "migration", "mode": "push"}})
        url, secret = envelope["operation"], envelope["metadata"]["metadata"]["control"]
        self.assertEqual(self.far.get(url)["metadata"]["control"], secret)
        self.assertNotIn(secret, self.lxc("query", f"far:{url}").stdout)
        self.far.request("DELETE", url)
        self.far.get(f"{url}/wait")

    def test_the_bus_begins_them(self):
        def call(daemon, path, *options, **params):
            return json.loads(daemon.troupe("bus", "call", path, json.dumps(params), *options).stdout)

        def begun(daemon, name):
            """The URL of the operation that awaits the other side. Its record is committed after the caller has got the secrets."""
            running = lambda: daemon.get(f"/1.0/operations?entity=instance/default/{name}").get("running")
            return daemon.url + eventually(running, f"the operation of {name}")[0]
        certificate = lambda daemon: daemon.get("/1.0")["environment"]["certificate"]
        name, pulled, pushed = self.stopped("bus"), self.name("pulled"), self.name("pushed")
        given = call(self.near, f"instances.get({name}).send", to={"migration": True})["secrets"]
        source = {"type": "migration", "mode": "pull", "operation": begun(self.near, name), "certificate": certificate(self.near), "secrets": given}
        call(self.far, "instances.create", "--wait", name=pulled, source=source)
        self.assertEqual(self.read(pulled), "first")
        given = call(self.far, "instances.create", name=pushed, source={"type": "migration", "mode": "push"})["secrets"]
        target = {"operation": begun(self.far, pushed), "certificate": certificate(self.far), "secrets": given}
        call(self.near, f"instances.get({name}).send", "--wait", to={"migration": True, "target": target})
        eventually(lambda: self.is_there(pushed), "the instance")
        self.assertEqual(self.read(pushed), "first")

    def test_nobody_who_comes_is_not_waited_for(self):
        name = self.stopped("alone")
        before = self.volumes(self.far)
        begun = [self.near.request("POST", f"/1.0/instances/{name}", {"migration": True}),
                 self.far.request("POST", "/1.0/instances", {"name": name, "source": {"type": "migration", "mode": "push"}})]
        for daemon, (status, reply) in zip(self.daemons, begun):
            self.assertEqual(status, 202, reply)
            ended = daemon.get(reply["operation"] + "/wait?timeout=30")
            self.assertEqual((ended["status"], "Timed out" in ended["err"]), ("Failure", True), ended)
        self.assert_nothing_came(name, before)

    def test_cancelling_undoes_it(self):
        name = self.stopped("cancel")
        before = self.volumes(self.far)
        reply = self.far.request("POST", "/1.0/instances", {"name": name, "source": {"type": "migration", "mode": "push"}})[1]
        eventually(lambda: self.far.get(reply["operation"])["may_cancel"], "a step that can be cut off")
        self.assertEqual(self.far.request("DELETE", reply["operation"])[0], 200)
        self.assertEqual(self.far.get(reply["operation"] + "/wait?timeout=30")["status"], "Cancelled")
        self.assert_nothing_came(name, before)

    # --- who may what

    def test_a_restricted_client_moves_within_its_projects(self):
        tenant = Client(self.folder)
        for remote, daemon in zip(("near", "far"), self.daemons):
            daemon.lxc("project", "create", "tenants", "-c", "features.images=false", "-c", "features.profiles=false", "-c", "restricted=true",
                       "-c", "restricted.snapshots=allow")
            self.addCleanup(daemon.lxc, "project", "delete", "tenants", check=False)
            self.join(tenant, remote, daemon, "--restricted", "--projects", "tenants")
            tenant.lxc("remote", "switch", remote)
            tenant.lxc("project", "switch", "tenants")
        name = self.near.name("tenant")
        for daemon in self.daemons:
            self.addCleanup(daemon.lxc, "delete", "-f", name, "--project", "tenants", check=False)
        tenant.lxc("init", "near:busybox", f"near:{name}")
        tenant.lxc("snapshot", f"near:{name}", "one")
        self.assertIn("does not have a public address", tenant.lxc("copy", f"near:{name}", f"far:{name}", check=False).stderr)
        for mode in ("relay", "pull", "push"):
            if mode != "relay":
                dialing, other = (self.far, self.near) if mode == "pull" else (self.near, self.far)
                dialing.lxc("project", "set", "tenants", f"restricted.images.servers=127.0.0.1:{other.port}")
            tenant.lxc("copy", f"near:{name}", f"far:{name}", "--mode", mode)
            self.assertIn("one", tenant.lxc("info", f"far:{name}").stdout)
            tenant.lxc("delete", f"far:{name}")
        refused = tenant.lxc("copy", f"near:{name}", f"far:{name}", "-c", "security.privileged=true", check=False)
        self.assertNotEqual(refused.returncode, 0)
        others = tenant.lxc("copy", f"near:{self.stopped('others')}", f"far:{name}", check=False)
        self.assertIn("not found", others.stderr)

    # --- the other side is not what it says

    def test_only_the_pinned_server_is_spoken_to(self):
        before = self.volumes(self.far)
        source, other = self.source(), self.source()
        right, source.identity = source.identity, other.identity
        status, problem = self.pull(source)
        self.assertIn("cannot be reached", problem)
        source.identity = right
        nobody = self.source()
        nobody.close()
        self.assertIn("cannot be reached", self.pull(nobody)[1], "the same words as for a wrong certificate")
        for answer in ("HTTP/1.1 302 Found\r\nLocation: https://127.0.0.1/\r\n\r\n", "HTTP/1.1 101 x\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
                       "Sec-WebSocket-Accept: wrong\r\n\r\n", "garbage\r\n\r\n", "HTTP/1.1 200 OK\r\n" + "X: y\r\n" * 9000):
            self.assertIn("cannot be reached", self.pull(self.source(answer=answer))[1])
        for url in ("http://127.0.0.1:1/1.0/operations/x", "https://127.0.0.1:1/1.0/operations/../x", "https://127.0.0.1:1/1.0/instances",
                    "https://user@127.0.0.1:1/1.0/operations/x", "https://127.0.0.1:1/1.0/operations/x?y=z", "unix:///x"):
            source.url = url
            status, problem = self.pull(source)
            self.assertEqual(status, 400, url)
        self.assertEqual(self.volumes(self.far), before)

    def test_offers_are_judged_like_creations(self):
        before = self.volumes(self.far)
        snapshot = lambda name, **config: Header.snapshot(name, config=config, profiles=["default"])
        offers = {
            b"\xff\xff\xff\xff": "cannot be parsed",
            Header.make(snapshots=[snapshot("../../x")]): "Snapshot",
            Header.make(snapshots=[snapshot("a/b")]): "Snapshot",
            Header.make(snapshots=[snapshot("a"), snapshot("a")]): "twice",
            Header.make(snapshots=[snapshot("a", **{"no.such.key": "1"})]): "no.such.key",
            Header.make(snapshots=[Header.snapshot("a", profiles=["not-here"])]): "not-here",
            Header.make(snapshots=[Header.snapshot("a", devices={"x": {"type": "nonsense"}})]): "nonsense",
            Header.make(snapshots=[snapshot("a")], names=["b"]): "differ",
            Header.make(live=True): "Live migration",
            Header.make(shifted=True): "ID map",
            Header.make(transport=2, rsync=False): "rsync",
        }
        for offer, words in offers.items():
            with self.subTest(words=words):
                source = self.source(offer=offer)
                name = self.name("offer")
                self.assertIn(words, self.pull(source, name)[1])
                self.assertFalse(self.is_there(name))
        self.assertEqual(self.volumes(self.far), before)

    def test_broken_streams_end_the_transfer(self):
        before = self.volumes(self.far)
        for data in (b"garbage" * 1000, b"", None):
            source = self.source(offer=Header.make(), data=data)
            status, problem = self.pull(source)
            self.assertEqual(status, 400, problem)
        self.assertEqual(self.volumes(self.far), before)

    def test_an_empty_container_of_lxd_arrives(self):
        tree = pathlib.Path(tempfile.mkdtemp(dir=self.folder))
        (tree / "backup.yaml").write_text("{}")
        self.assertEqual(self.pull(self.source(offer=Header.make(), tree=tree)), (200, ""))

    def test_what_is_no_container_is_refused(self):
        tree = pathlib.Path(tempfile.mkdtemp(dir=self.folder))
        (tree / "rootfs").symlink_to("/etc")
        source = self.source(offer=Header.make(), tree=tree)
        self.assertIn("no directory rootfs", self.pull(source)[1])


if __name__ == "__main__":
    unittest.main(verbosity=2)
