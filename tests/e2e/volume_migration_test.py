"""Custom volumes between two daemons, to and from a real LXD, and between the members of a cluster."""

import contextlib
import http.client
import json
import shutil
import signal
import unittest

from cluster_e2e import ClusterTest
from driver_cases import VOLUMES, disk_content
from https_e2e import Client
from pair_e2e import Pair
from troupe_e2e import BIN, DaemonTest, eventually, run
from volume_migration_cases import IDMAP, MODES, LxdVolumeExchange, Volumes


def stored(daemon):
    pool = daemon.dir / "storage-pools/default"
    return sorted(each.name for kind in ("custom", "disks", ".incomplete") if (pool / kind).is_dir() for each in (pool / kind).iterdir())


def is_idle(daemon):
    return "running" not in daemon.get("/1.0/operations")


class BetweenDaemons(Volumes):
    servers = ("near", "far")

    @property
    def daemon(self):
        return self.near

    def test_copies_keep_their_snapshots_in_every_mode(self):
        name = self.with_history()
        dates = lambda remote: [each["created_at"] for each in self.query(remote, f"{name}/snapshots?recursion=1")]
        for mode in MODES:
            with self.subTest(mode):
                self.send(f"near:{name}", f"far:{name}", "--mode", mode)
                self.assert_history_arrived("far", name)
                self.assertEqual(dates("far"), dates("near"))
                self.lxc("storage", "volume", "delete", "far:default", name)

    def test_a_disk_is_copied_and_grows_at_a_refresh(self):
        old, new, larger = disk_content(1), disk_content(2), disk_content(3, 16)
        name = self.with_history(old, new, block=True)
        self.send(f"near:{name}", f"far:{name}")
        self.assert_history_arrived("far", name, old, new)
        self.replace(name, larger)
        self.send(f"near:{name}", f"far:{name}", "--refresh")
        self.assert_contents("far", name, {"zulu": old, "alpha": new, "": larger})
        self.assertEqual(self.query("far", name)["config"]["size"], str(len(larger)))

    def test_a_refresh_follows_the_source(self):
        before = stored(self.far)
        name = self.with_history()
        self.send(f"near:{name}", f"far:{name}", "--refresh")
        self.lxc("storage", "volume", "set", "far:default", name, "user.state=own")
        self.must("DELETE", f"{VOLUMES}/{name}/snapshots/alpha")
        self.replace(name, b"NEW")
        self.snapshot_volume(name, "third")
        self.send(f"near:{name}", f"far:{name}", "--refresh", "--volume-only")
        self.assert_contents("far", name, {"zulu": b"old", "alpha": b"new", "": b"NEW"})
        self.send(f"near:{name}", f"far:{name}", "--refresh", "--mode=push")
        self.assert_contents("far", name, {"zulu": b"old", "third": b"NEW", "": b"NEW"})
        self.assertEqual(self.query("far", name)["config"]["user.state"], "own")
        self.lxc("storage", "volume", "delete", "far:default", name)
        eventually(lambda: stored(self.far) == before, "the end of all its volumes")

    def test_a_shifted_volume_keeps_its_id_map(self):
        name = self.with_file(b"shifted", 3_000_005, IDMAP)
        self.snapshot_volume(name, "one")
        self.send(f"near:{name}", f"far:{name}")
        with self.exported("far", name) as tar:
            self.assertEqual([each.uid for each in tar if each.name.endswith("/file")], [5, 5])

    def test_a_volume_in_use_is_copied(self):
        name, user = self.with_file(b"old"), self.create(start=True)
        self.attach(user, name)
        self.write(user, "live", "/data/file")
        self.send(f"near:{name}", f"far:{name}")
        self.assert_contents("far", name, {"": b"live"})


class BtrfsToBtrfs(BetweenDaemons, Pair):
    drivers = ("btrfs", "btrfs")


class DirToBtrfs(BetweenDaemons, Pair):
    drivers = ("dir", "btrfs")

    def troupe(self, *args, **more):
        return run(BIN / "troupe", "storage", "volume", *args, env=self.client.env, **more)

    def test_our_client_copies_refreshes_and_moves(self):
        name, old, moved = self.with_history(), self.volume_name(), self.volume_name()
        self.troupe("copy", f"near:default/{name}", f"far:default/{name}", "--mode=push", "--volume-only", "user.more=1")
        self.assert_contents("far", name, {"": b"new"})
        self.assertEqual(self.query("far", name)["config"], {"user.state": "new", "user.more": "1"})
        self.troupe("copy", f"near:default/{name}", f"far:default/{name}", "--refresh")
        self.assert_history_arrived("far", name)
        self.troupe("copy", f"near:default/{name}/zulu", f"far:default/{old}")
        self.assert_contents("far", old, {"": b"old"})
        self.assertIn("already exists", self.troupe("move", f"near:default/{name}", f"far:default/{old}", check=False).stderr)
        self.troupe("move", f"near:default/{name}", f"far:default/{moved}")
        self.assert_history_arrived("far", moved)
        self.assertEqual(self.near.request("GET", f"{VOLUMES}/{name}")[0], 404)

    def test_our_client_does_not_begin_to_move_what_is_protected(self):
        volume, instance = self.with_history(), self.name("protected")
        self.near.lxc("init", "--empty", instance)
        for noun, name, url in ((["storage", "volume"], f"default/{volume}", f"{VOLUMES}/{volume}"), ([], instance, f"/1.0/instances/{instance}")):
            with self.subTest(name):
                self.near.outcome("PATCH", url, {"config": {"security.protection.delete": "yes"}})
                self.addCleanup(self.near.outcome, "PATCH", url, {"config": {"security.protection.delete": "no"}})
                refused = run(BIN / "troupe", *noun, "move", f"near:{name}", f"far:{name}", env=self.client.env, check=False)
                self.assertIn("is protected by security.protection.delete", refused.stderr)
                self.assertEqual([daemon.request("GET", url)[0] for daemon in self.daemons], [200, 404])

    def test_a_move_that_may_not_delete_its_source_names_the_copy(self):
        name, client = self.with_history(), Client(self.folder)
        self.near.troupe("auth", "group", "create", "editors")
        for entitlement in ("viewer", "can_edit_storage_volumes"):
            self.near.troupe("auth", "group", "permission", "add", "editors", "project", "/1.0/projects/default", entitlement)
        client.lxc("remote", "add", "near", self.near.troupe("auth", "identity", "create", "tls/editor", "--groups", "editors").stdout.split()[-1])
        self.join(client, "far", self.far)
        refused = run(BIN / "troupe", "storage", "volume", "move", f"near:default/{name}", f"far:default/{name}", env=client.env, check=False)
        self.assertIn("The copy on the other server is complete, but the source is not deleted", refused.stderr)
        for server in self.servers:
            self.assert_history_arrived(server, name)

    def test_our_client_copies_an_instance_in_the_same_way(self):
        name = self.name("ours")
        self.near.lxc("init", "busybox", name)
        self.near.lxc("file", "push", "-", f"{name}/root/file", stdin="first")
        for mode in ("pull", "push"):
            run(BIN / "troupe", "copy", f"near:{name}", f"far:{name}", "--mode", mode, env=self.client.env)
            self.assertEqual(self.far.lxc_out("file", "pull", f"{name}/root/file", "-"), "first")
            self.far.lxc("delete", name)

    def test_the_bus_begins_them(self):
        def call(daemon, path, *options, **params):
            return json.loads(daemon.troupe("bus", "call", path, json.dumps(params), *options).stdout)

        def contact(daemon, name, begun):
            running = lambda: daemon.get(f"/1.0/operations?entity=storage-volume/default/default/{name}").get("running")
            return {"operation": daemon.url + eventually(running, "its operation")[0], "secrets": begun["secrets"],
                    "certificate": daemon.get("/1.0")["environment"]["certificate"]}
        name, pushed = self.with_file(b"bus"), self.volume_name()
        send, create = f"pools.get(default).volume(custom,{name}).send", "pools.get(default).createVolume"
        source = contact(self.near, name, call(self.near, send, to={"migration": True}))
        call(self.far, create, "--wait", name=name, source={"type": "migration", "mode": "pull", **source})
        listed = call(self.far, create, name=pushed, source={"type": "migration", "mode": "push"})["secrets"]
        target = contact(self.far, pushed, {"secrets": {each["key"]: each["value"] for each in listed}})
        call(self.near, send, "--wait", to={"migration": True, "target": target})
        for copy in (name, pushed):
            self.assert_contents("far", copy, {"": b"bus"})

    def test_the_rules_of_the_target_apply(self):
        name, before = self.with_history(), stored(self.far)
        self.far.lxc("project", "create", "tight", "-c", "restricted=true", "-c", "features.profiles=true")
        self.addCleanup(self.far.lxc, "project", "delete", "tight")
        refusal = lambda *options: self.send(f"near:{name}", f"far:{name}", "--target-project=tight", *options, verb="move", check=False).stderr
        self.assertIn("snapshot", refusal())
        self.far.lxc("project", "set", "tight", "restricted.snapshots=allow", "limits.disk=1MiB")
        self.assertIn("size", refusal())
        for body in ({"name": "a/b"}, {"name": "x", "config": {"no.such": "key"}}, {"name": "x", "content_type": "tape"}):
            self.assertEqual(self.far.request("POST", VOLUMES, {**body, "source": {"type": "migration", "mode": "push"}})[0], 400, body)
        disk = self.with_disk(disk_content(1, 16))
        self.assertIn("more than the volume's size", self.troupe("copy", f"near:default/{disk}", f"far:default/{disk}", "size=1MiB", check=False).stderr)
        eventually(lambda: stored(self.far) == before, "the end of what had come")
        self.assert_history_arrived("near", name)

    def test_a_volume_of_the_server_is_neither_sent_nor_refreshed(self):
        name, other = self.volume_name(), self.with_file(b"other")
        self.far.troupe("init", "--preseed", stdin=f"config: {{storage.backups_volume: default/{name}}}")
        self.addCleanup(self.far.lxc, "config", "unset", "storage.backups_volume")
        self.assertIn("storage.backups_volume", self.send(f"far:{name}", f"near:{name}", check=False).stderr)
        self.assertIn("storage.backups_volume", self.send(f"near:{other}", f"far:{name}", "--refresh", check=False).stderr)

    def test_a_cancelled_transfer_leaves_nothing(self):
        name, before = self.volume_name(), stored(self.far)
        operation = self.far.request("POST", VOLUMES, {"name": name, "source": {"type": "migration", "mode": "push"}})[1]["operation"]
        self.assertEqual(self.far.request("DELETE", operation)[0], 200)
        self.assertEqual(self.far.get(f"{operation}/wait")["status"], "Cancelled")
        self.assertEqual((self.far.request("GET", f"{VOLUMES}/{name}")[0], stored(self.far)), (404, before))

    def test_a_killed_target_has_all_or_nothing(self):
        def send_with_kill(point, *options, verb):
            self.far.stop()
            self.far.process_env = {"TROUPE_FAULTS": f"{point}=kill"}
            self.far.start()
            self.assertNotEqual(self.troupe(verb, f"near:default/{name}", f"far:default/{name}", "--mode=push", *options, check=False).returncode, 0)
            self.far.stop(signal.SIGKILL)
            self.far.process_env = {}
            self.far.start()
            eventually(lambda: is_idle(self.far), "the recovery")

        name, before = self.with_history(), stored(self.far)
        send_with_kill("volume.create/instance.receive/acted", verb="move")
        self.assertEqual((self.far.request("GET", f"{VOLUMES}/{name}")[0], stored(self.far)), (404, before))
        send_with_kill("volume.create/committed", verb="move")
        for remote in self.servers:
            self.assert_history_arrived(remote, name)
        self.must("DELETE", f"{VOLUMES}/{name}/snapshots/alpha")
        self.replace(name, b"last")
        send_with_kill("volume.refresh/instance.receive/acted", "--refresh", verb="copy")
        self.assert_history_arrived("far", name)
        send_with_kill("volume.refresh/committed", "--refresh", verb="copy")
        self.assert_contents("far", name, {"zulu": b"old", "": b"last"})
        self.assertEqual(len(stored(self.far)), len(before) + 2)


@unittest.skipUnless(shutil.which("lxd"), "the package lxd is not installed")
class WithLxdOnDir(LxdVolumeExchange, DaemonTest):
    driver = "dir"


class WithLxdOnBtrfs(WithLxdOnDir):
    driver = "btrfs"


class BetweenMembers(Volumes, ClusterTest):
    servers = ("local",)

    def setUp(self):
        super().setUp()
        self.m1, self.m2, self.m3 = self.cluster
        self.daemon = self.client = self.m1
        self.addCleanup(eventually, lambda: not any(one.volumes("custom") for one in self.cluster), "the end of all volumes")

    def location(self, name):
        return self.m1.get(f"{VOLUMES}/{name}")["location"]

    def holders(self):
        return {one.member: len(one.volumes("custom")) for one in self.cluster}

    def test_a_volume_is_copied_and_refreshed(self):
        name, copy, old = self.with_history(), self.volume_name(), self.volume_name()
        self.m3.troupe("storage", "volume", "copy", f"default/{name}", f"default/{copy}", "--destination-target=m2")
        self.assert_contents("local", copy, {"zulu": b"old", "alpha": b"new", "": b"new"})
        self.replace(name, b"last")
        self.m3.troupe("storage", "volume", "copy", f"default/{name}", f"default/{copy}", "--refresh")
        self.assert_contents("local", copy, {"zulu": b"old", "alpha": b"new", "": b"last"})
        self.must("POST", f"{VOLUMES}?target=m3", {"name": old, "source": {"type": "copy", "pool": "default", "name": f"{copy}/zulu", "location": "m2"}})
        self.assert_contents("local", old, {"": b"old"})
        self.assertEqual([self.location(each) for each in (name, copy, old)], ["m1", "m2", "m3"])

    def test_the_stock_client_copies(self):
        name, copy, second = self.with_history(), self.volume_name(), self.volume_name()
        self.m1.there("lxc", "storage", "volume", "copy", f"default/{name}", f"default/{copy}", "--target=m1", "--destination-target=m2")
        self.assert_history_arrived("local", copy)
        self.m1.there("lxc", "storage", "volume", "copy", f"default/{copy}", f"default/{second}", "--target=m2", "--destination-target=m3", "--mode=push")
        self.assert_history_arrived("local", second)
        self.assertEqual([self.location(each) for each in (copy, second)], ["m2", "m3"])

    def test_a_volume_moves_and_stays_the_same(self):
        name = self.with_history()
        facts = lambda: (self.m1.get(f"{VOLUMES}/{name}")["created_at"], self.m1.get(f"{VOLUMES}/{name}/snapshots?recursion=1"))
        before, held = facts(), self.holders()
        self.m3.troupe("storage", "volume", "move", f"default/{name}", f"default/{name}", "--destination-target=m2")
        self.assertEqual((self.location(name), self.holders()), ("m2", {"m1": held["m1"] - 3, "m2": 3, "m3": 0}))
        self.m1.troupe("bus", "call", f"pools.get(default).volume(custom,{name}).relocate", '{"target": "m3"}', "--wait")
        self.assertEqual((self.location(name), facts()), ("m3", before))
        self.assert_history_arrived("local", name)

    def test_files_are_reached_through_other_members(self):
        name = self.with_history()
        self.m2.troupe("storage", "volume", "file", "push", "-", "default", f"{name}/note", stdin="text")
        self.m3.troupe("storage", "volume", "move", f"default/{name}", f"default/{name}", "--destination-target=m2")
        run("sftp", "-b", "-", "-D", f"{BIN / 'troupe'} storage volume file sftp default {name}", stdin="rename /note /renamed\n", env=self.m3.env)
        self.assertEqual(self.m1.request("GET", f"{VOLUMES}/{name}/files?path=/renamed"), (200, b"text"))
        self.assertIn("renamed", self.m1.troupe("bus", "call", f"pools.get(default).volume(custom,{name}).files.view(/)").stdout)

    def test_a_volume_that_is_needed_stays(self):
        name = self.with_file(b"stays")
        move = lambda to: self.refusal("POST", f"{VOLUMES}/{name}?target={to}", {"migration": True, "source": {"location": "m1"}})
        self.assertIn("already on that member", move("m1"))
        user = self.fresh("c")
        self.m1.create(user, "m1")
        self.attach(user, name)
        self.assertIn("still in use", move("m2"))

    def test_one_member_has_the_volume_after_a_kill(self):
        name = self.with_history()
        total = sum(self.holders().values())
        for point, kills_target, moves in (("instance.receive/acted", True, False), ("committed", True, True), ("instance.depart/begun", False, False),
                                           ("instance.depart/acted", False, True)):
            with self.subTest(point):
                here, there = (self.m2, self.m1) if self.location(name) == "m2" else (self.m1, self.m2)
                killed = there if kills_target else here
                killed.must("POST", "/internal/faults", {"arm": f"volume.move/{point}=kill"})
                with contextlib.suppress(OSError, http.client.HTTPException):
                    here.request("POST", f"{VOLUMES}/{name}?target={there.member}", {"migration": True, "source": {"location": here.member}})
                killed.process.wait(60)
                killed.start()
                self.cluster.await_online()
                eventually(lambda: all(map(is_idle, self.cluster)), "the recovery")
                self.assertEqual((self.location(name), sum(self.holders().values())), ((there if moves else here).member, total))
                self.assert_history_arrived("local", name)


if __name__ == "__main__":
    unittest.main()
