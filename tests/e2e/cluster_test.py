"""Three servers as one system: formed by the stock client, a container on each, everything from every member."""

import concurrent.futures
import json
import os
import unittest

from cluster_e2e import ClusterTest
from https_e2e import Client
from resource_state import state_of
from troupe_e2e import eventually, run, sha256


class OneSystem(ClusterTest):
    formed = False

    @classmethod
    def furnish(cls):
        first = cls.cluster[0]
        cls.names = {one.member: first.name(f"on-{one.member}") for one in cls.cluster}
        first.lxc("launch", "busybox", cls.names["m1"])  # a server with its data becomes the first member
        cls.pid = first.get(f"/1.0/instances/{cls.names['m1']}/state")["pid"]
        first.lxc("config", "set", "core.https_address", first.https)
        first.lxc("cluster", "enable", "m1")
        for inviting, new in zip(cls.cluster, cls.cluster[1:]):
            token = inviting.lxc_out("cluster", "add", "--quiet", new.member)
            new.lxc("query", "--wait", "-X", "PUT", "/1.0/cluster", "-d", json.dumps({"enabled": True, "server_address": new.https, "cluster_token": token}))
            first.lxc("launch", "busybox", cls.names[new.member], "--target", new.member)
        cls.cluster.await_voters()

    def setUp(self):
        super().setUp()
        self.m1, self.m2, self.m3 = self.cluster
        self.far = self.names["m3"]

    def tearDown(self):
        for name in self.m1.locations().keys() - self.names.values():
            self.m1.delete(name)

    def test_volumes_follow_their_users_and_hold_images_on_their_own_member(self):
        volumes = "/1.0/storage-pools/default/volumes/custom"
        for name in ("data", "images"):
            self.m1.must("POST", volumes + "?target=m3", {"name": name})
        self.m1.lxc("storage", "volume", "attach", "default", "data", self.far, "data", "/data")
        self.m1.must("POST", volumes + "/data", {"name": "renamed"})
        self.assertEqual(self.m1.get(f"/1.0/instances/{self.far}")["devices"]["data"]["source"], "renamed")
        self.m1.exec(self.far, "touch", "/data/file")
        self.m1.lxc("config", "device", "remove", self.far, "data")

        config = {"config": {"storage.images_volume": "default/images"}}
        self.assertIn("on this server", self.m1.outcome("PATCH", "/1.0", config)[1])
        self.m1.must("PATCH", "/1.0?target=m3", config)
        self.assertEqual([one.get("/1.0")["config"].get("storage.images_volume") for one in self.cluster], [None, None, "default/images"])
        self.assertEqual(self.m1.get(volumes + "/images")["used_by"], ["/1.0"])
        self.assertTrue(self.m3.volumes("custom/default_images/images"))
        self.m1.must("PATCH", "/1.0?target=m3", {"config": {"storage.images_volume": ""}})
        for name in ("renamed", "images"):
            self.m1.must("DELETE", f"{volumes}/{name}")

    def test_every_member_shows_the_same(self):
        for name in self.names.values():
            self.m2.address(name)
        for one in self.cluster:
            rows = lambda: [line.split(",") for line in one.lxc_out("list", "-c", "nsL4", "-f", "csv").splitlines()]
            eventually(lambda: all(row[3].startswith(self.m1.subnet) for row in rows()), "all addresses in the list")
            self.assertEqual([row[:3] for row in rows()], [[name, "RUNNING", member] for member, name in self.names.items()])
            listed = one.lxc_out("cluster", "list", "-f", "csv")
            self.assertEqual((listed.count("ONLINE"), listed.count("database-leader")), (3, 1))
            server = one.get("/1.0")["environment"]
            self.assertEqual((server["server_clustered"], server["server_name"]), (True, one.member))
            self.assertEqual(server["certificate"], (self.m1.dir / "server.crt").read_text(), "clients of the first server go on")
        self.assertEqual(self.m3.get(f"/1.0/instances/{self.names['m1']}/state")["pid"], self.pid, "it has run through the founding")

    def test_commands_run_from_every_member_in_every_instance(self):
        for one in self.cluster:
            for name in self.names.values():
                done = one.lxc("exec", name, "--", "sh", "-c", "hostname; cat; exit 3", stdin="said", check=False)
                self.assertEqual((done.stdout, done.returncode), (f"{name}\nsaid", 3))
        self.assertEqual(len(self.m2.lxc("exec", self.far, "--", "head", "-c", "30000000", "/dev/zero").stdout), 30_000_000)

    def test_a_client_reads_what_it_has_changed(self):
        for round_ in range(10):
            self.m2.must("PATCH", f"/1.0/instances/{self.far}", {"config": {"user.round": str(round_)}})
            self.assertEqual(self.m2.get(f"/1.0/instances/{self.far}")["config"]["user.round"], str(round_))
            for action, status in (("freeze", "Frozen"), ("unfreeze", "Running")):
                self.m2.must("PUT", f"/1.0/instances/{self.far}/state", {"action": action})
                self.assertEqual(self.m2.status(self.far), status)
            self.m1.create(f"new{round_}", "m1")
            self.assertEqual(self.m3.status(f"new{round_}"), "Stopped", "also at another member")

    def test_files_snapshots_backups_and_logs_of_another_member(self):
        sent, back, backup = (self.m2.home / name for name in ("sent", "back", "backup.tar"))
        sent.write_bytes(os.urandom(5 << 20))
        self.m2.lxc("file", "push", sent, f"{self.far}/root/sent")
        self.m1.lxc("file", "pull", f"{self.far}/root/sent", back)
        self.assertEqual(sha256(sent), sha256(back))
        self.assertIn("Linux", self.m1.lxc_out("file", "pull", f"{self.far}/proc/version", "-"))
        self.m2.lxc("snapshot", self.far, "one")
        self.assertRegex(self.m2.lxc_out("info", "--show-log", self.far), r"(?s)Location: m3.*\bone\b")
        self.m2.lxc("console", "--show-log", self.far)
        self.m2.lxc("export", self.far, backup, "--compression", "none", "--instance-only")
        self.m2.lxc("publish", f"{self.far}/one", "--alias", "published", "--compression", "none")
        self.m2.lxc("delete", f"{self.far}/one")
        status, error = self.m2.outcome("POST", "/1.0/instances?target=m1", backup.read_bytes(), {"Content-Type": "application/octet-stream", "X-LXD-name": "imported"})
        self.assertEqual((status, error), (200, ""))
        self.m2.lxc("init", "published", "made", "--target", "m2")
        for name, member in (("imported", "m1"), ("made", "m2")):
            self.assertEqual(self.m2.locations()[name], member)
            self.assertEqual(self.m3.request("GET", f"/1.0/instances/{name}/files?path=/root/sent")[1], sent.read_bytes())
        self.m1.lxc("image", "delete", "published")

    def test_images_lie_on_as_many_members_as_is_set(self):
        self.m1.lxc("config", "set", "cluster.images_minimal_replica", "1")
        self.addCleanup(self.m1.lxc, "config", "unset", "cluster.images_minimal_replica")
        self.m1.lxc("init", "busybox", "source", "--target", "m2")
        fingerprint = self.m1.lxc_out("publish", "source", "--compression", "none").split()[-1]
        holders = lambda: [one.member for one in self.cluster if (one.dir / "images" / fingerprint).exists()]
        self.m1.lxc("init", fingerprint, "elsewhere", "--target", "m3")
        self.assertEqual(holders(), ["m2", "m3"])
        self.m2.lxc("config", "set", "cluster.images_minimal_replica=-1")
        eventually(lambda: len(holders()) == 3, "a copy on each")
        self.m1.lxc("image", "delete", fingerprint)
        eventually(lambda: not holders(), "the end of all copies")

    def test_all_instances_at_once(self):
        for action, status in (("freeze", "Frozen"), ("unfreeze", "Running")):
            self.m2.must("PUT", "/1.0/instances", {"state": {"action": action}})
            self.assertEqual({one["status"] for one in self.m2.get("/1.0/instances?recursion=1")}, {status})

    def test_a_changed_profile_reaches_what_runs_elsewhere(self):
        self.m1.lxc("profile", "device", "add", "default", "more", "unix-char", "source=/dev/zero", "path=/dev/more")
        self.addCleanup(self.m2.lxc, "profile", "device", "remove", "default", "more")
        for name in self.names.values():
            eventually(lambda: self.m1.exec(name, "test", "-c", "/dev/more", check=False).returncode == 0, f"the device in {name}")

    def test_pools_have_keys_of_their_own_on_each_member(self):
        self.refused(self.m1, "storage", "create", "data", "dir", "source=/srv", saying="--target")
        folder = self.m2.home / "data"
        folder.mkdir()
        self.m1.lxc("storage", "create", "data", "dir", f"source={folder}", "--target", "m2")
        self.assertEqual(self.m1.get("/1.0/storage-pools/data")["status"], "Pending")
        self.refused(self.m1, "storage", "create", "data", "btrfs", saying='type "dir"')
        self.m3.lxc("storage", "create", "data", "dir")
        self.m1.lxc("storage", "set", "data", "user.note", "all")
        pool = self.m1.get("/1.0/storage-pools/data")
        self.assertEqual((pool["status"], pool["locations"], pool["config"]), ("Created", ["m1", "m2", "m3"], {"user.note": "all"}))
        self.assertEqual(self.m3.lxc_out("storage", "get", "data", "source", "--target", "m2"), str(folder))
        self.m1.lxc("storage", "volume", "create", "data", "v", "--target", "m2")
        self.m3.lxc("storage", "volume", "set", "data", "v", "user.note", "one")
        self.assertEqual(self.m3.get("/1.0/storage-pools/data/volumes/custom/v")["location"], "m2")
        self.assertTrue((folder / "custom/default_v").is_dir())
        self.refused(self.m1, "storage", "volume", "attach", "data", "v", self.far, "/mnt", saying='is on cluster member "m2"')
        self.m1.create("user", devices={"v": {"type": "disk", "pool": "data", "source": "v", "path": "/mnt"}})
        self.assertEqual(self.m1.locations()["user"], "m2")
        self.m1.delete("user")
        self.m1.lxc("storage", "volume", "delete", "data", "v")
        self.m1.lxc("storage", "delete", "data")
        self.assertEqual([one.member for one in self.cluster if (one.dir / "storage-pools/data").exists()], [])

    def test_networks_are_on_every_member(self):
        links = lambda: [one.host.run("ip", "address", "show", "second", check=False).stdout for one in self.cluster]
        self.m2.lxc("network", "create", "second", "ipv4.address=10.88.1.1/24", "ipv6.address=none")
        self.m3.lxc("network", "set", "second", "bridge.mtu", "1400")
        self.assertTrue(all("10.88.1.1/24" in link and "mtu 1400" in link for link in links()), links())
        self.m1.lxc("network", "delete", "second")
        self.assertEqual(links(), ["", "", ""])
        self.m1.address(self.far)
        leases = lambda: [(lease["hostname"], lease["location"]) for lease in self.m1.get(f"/1.0/networks/{self.m1.bridge}/leases")]
        eventually(lambda: (self.far, "m3") in leases(), "the lease of another member")

    def test_a_member_that_cannot_have_a_network_is_named_and_can_be_mended(self):
        for member in ("m1", "m2"):
            self.m1.lxc("network", "create", "lan", "--type=macvlan", "parent=eth0", "--target", member)
        self.refused(self.m1, "network", "create", "lan", "--type=macvlan", saying='failed on cluster member "m3"')
        eventually(lambda: self.m1.get("/1.0/networks/lan")["locations"] == ["m1", "m2"], "the reports")
        self.assertEqual(self.m1.get("/1.0/networks/lan")["status"], "Errored")
        warning, = eventually(lambda: [one for one in self.m1.get("/1.0/warnings?recursion=1") if one["entity_url"] == "/1.0/networks/lan"], "a warning")
        self.assertEqual(warning["location"], "m3")
        self.m1.lxc("warning", "ack", warning["uuid"])
        self.m1.lxc("network", "create", "lan", "--type=macvlan", "parent=eth0", "--target", "m3")
        self.assertEqual(self.m1.get("/1.0/networks/lan")["status"], "Created")
        self.m1.lxc("network", "delete", "lan")

    def test_a_burst_of_instances_is_spread(self):
        with concurrent.futures.ThreadPoolExecutor(9) as pool:
            list(pool.map(self.m2.create, [f"burst{i}" for i in range(9)]))
        self.assertEqual(sorted(self.m2.locations().values()), sorted(4 * ["m1", "m2", "m3"]))

    def test_groups_and_the_scheduler(self):
        self.m1.lxc("cluster", "group", "create", "fast")
        self.m1.lxc("cluster", "group", "assign", "m3", "default,fast")
        self.m1.lxc("cluster", "group", "rename", "fast", "quick")
        for member, how in (("m1", "manual"), ("m3", "group")):
            self.m1.lxc("cluster", "set", member, "scheduler.instance", how)
            self.addCleanup(self.m1.lxc, "cluster", "unset", member, "scheduler.instance")
        for name, target, member in (("a", None, "m2"), ("b", None, "m2"), ("c", "@quick", "m3"), ("d", "m1", "m1")):
            self.m1.create(name, target)
            self.assertEqual(self.m1.locations()[name], member)
        empty = {"name": "e", "source": {"type": "none"}}
        self.assertEqual(self.m1.request("POST", "/1.0/instances?plan=true", empty)[1]["metadata"]["location"], "m2")
        self.assertIn("not riscv64", self.m1.outcome("POST", "/1.0/instances", empty | {"architecture": "riscv64"})[1])
        self.refused(self.m1, "init", "--empty", "e", "--target", "@slow", saying='"slow" not found')
        self.refused(self.m1, "cluster", "group", "delete", "quick", saying="without members")
        self.m1.lxc("cluster", "group", "remove", "m3", "quick")
        self.m1.lxc("cluster", "group", "delete", "quick")

    def test_of_many_at_once_no_more_are_made_than_may_be(self):
        self.m1.lxc("project", "create", "small", "-c", "limits.instances=4", "-c", "features.profiles=false")
        self.cluster.await_online()
        make = lambda one, name, project: one.outcome("POST", f"/1.0/instances?project={project}&target={one.member}", {"name": name, "source": {"type": "none"}})[0]
        with concurrent.futures.ThreadPoolExecutor(12) as pool:
            self.assertEqual(list(pool.map(lambda i: make(self.cluster[i % 3], f"c{i}", "small"), range(12))).count(200), 4)
            self.assertEqual(list(pool.map(lambda one: make(one, "same", "default"), self.cluster)).count(200), 1)
        self.assertEqual([one.member for one in self.cluster if "same" in one.volumes()], [self.m1.get("/1.0/instances/same")["location"]])
        for one in self.m1.get("/1.0/instances?project=small&recursion=1"):
            self.m1.must("DELETE", f"/1.0/instances/{one['name']}?project=small")

    def test_a_repeated_request_is_one_operation_from_any_member(self):
        begun = {one.request("POST", "/1.0/instances", {"source": {"type": "none"}}, {"Idempotency-Key": "once"})[1]["operation"] for one in self.cluster}
        self.assertEqual(len(begun), 1)
        url = self.m1.get(begun.pop() + "/wait")["resources"]["instances"][0]
        delete = ("DELETE", url, None, {"Idempotency-Key": "gone"})
        deletion = self.m1.request(*delete)[1]["operation"]
        for one in self.cluster:
            self.assertEqual(one.get(f"{deletion}/wait")["status"], "Success")
            self.assertEqual(one.request(*delete)[1]["operation"], deletion, one.member)

    def test_a_tenant_has_the_same_rights_at_every_member(self):
        self.m1.lxc("cluster", "group", "create", "tenants")
        self.m1.lxc("cluster", "group", "assign", "m3", "default,tenants")
        self.m1.lxc("project", "create", "shop", "-c", "restricted=true", "-c", "restricted.cluster.groups=tenants", "-c", "features.profiles=false")
        client = Client(self.m2.home)
        lxc = lambda *args, **more: self.m2.host.run("lxc", *args, env=client.env, **more)
        lxc("remote", "add", "far", self.m2.lxc_out("config", "trust", "add", "--quiet", "--name", "shop", "--restricted", "--projects", "shop"), "--project", "shop")
        lxc("init", "--empty", "far:own")
        self.assertEqual(lxc("list", "far:", "-c", "nL", "-f", "csv").stdout, "own,m3\n")
        self.assertIn("restricted.cluster.target", lxc("init", "--empty", "far:two", "--target", "m3", check=False).stderr)
        self.assertIn("not authorized", lxc("stop", f"far:{self.far}", "--project", "default", check=False).stderr)
        self.assertIn("not authorized", lxc("cluster", "add", "far:mine", check=False).stderr)
        made = next(frame for _, frame in self.m3.events()[3] if frame["metadata"].get("source") == "/1.0/instances/own?project=shop")
        self.assertEqual(made["metadata"]["requestor"]["username"], client.fingerprint)
        member = self.m1.get("/1.0/cluster/members/m1")["url"]
        for server, problem in ((member, "cannot be reached"), (member.rsplit(":", 1)[0] + ":1", "does not have a public address")):
            target = {"operation": f"{server}/1.0/operations/none", "certificate": self.m1.get("/1.0")["environment"]["certificate"], "secrets": {"control": "a", "fs": "b"}}
            sent = lxc("query", "-X", "POST", "far:/1.0/instances/own?project=shop", "-d", json.dumps({"migration": True, "target": target}))
            self.assertIn(problem, self.m1.get(f"/1.0/operations/{json.loads(sent.stdout)['id']}/wait")["err"])
        lxc("delete", "far:own")
        self.m1.lxc("init", "--empty", "outside", "--target", "m2")
        moved = self.m1.request("POST", "/1.0/instances/outside", {"name": "outside", "migration": True, "project": "shop"})
        self.assertIn("restricted.cluster.groups", moved[1]["error"])
        # What members tell each other counts for nothing from a client.
        root = json.dumps({"username": "root", "protocol": "unix", "address": "@", "uid": 0, "level": "full", "projects": [], "groups": []})
        for path in ("/1.0/warnings", "/internal/cluster/log", "/internal/cluster/peers"):
            said = self.m2.there("curl", "-sk", "--noproxy", "*", "--cert", client.home / "conf/client.crt", "--key", client.home / "conf/client.key",
                                 "-H", f"X-Troupe-Caller: {root}", f"https://{self.m3.https}{path}")
            self.assertEqual(json.loads(said.stdout)["error_code"], 403, path)

    def test_a_deeply_nested_body_is_refused(self):
        body = b'{"source":' + 400_000 * b"[" + 400_000 * b"]" + b"}"
        asked = lambda method: self.m1.request(method, "/1.0/images", body, headers={"Content-Type": "application/json"})[0]
        self.assertEqual((asked("GET"), asked("POST")), (200, 400))

    def test_the_bus_reaches_the_instances_of_other_members(self):
        call = lambda *args, **more: self.m1.troupe("bus", "call", *args, **more)
        self.assertIn(self.far, call(f"instances.get({self.far}).exec", '{"command":{"command":["hostname"]}}', "--wait").stdout)
        self.assertIn("already running", call(f"instances.get({self.far}).start", "{}", "--wait", check=False).stderr)
        for name in ("x", "y", "z"):
            call("instances.create", json.dumps({"name": name, "source": {"type": "none"}}), "--wait")
        self.assertGreater(len({self.m1.get(f"/1.0/instances/{name}")["location"] for name in "xyz"}), 1)
        self.assertEqual({one["spec"]["name"]: one["spec"]["location"] for one in json.loads(call("instances.list").stdout)["items"]}, self.m1.locations())

    def test_a_sink_gets_each_event_from_one_member(self):
        self.m1.troupe("sink", "create", "audit", "file")
        self.addCleanup(self.m1.troupe, "sink", "delete", "audit")
        for one in self.cluster:
            self.m1.create(f"told-{one.member}", one.member)
        for one in self.cluster:
            self.m1.delete(f"told-{one.member}")
            file = one.dir / "sinks/audit.jsonl"
            eventually(lambda: file.exists() and "instance-deleted" in file.read_text(), f"the sink of {one.member}")
            self.assertEqual([other.member for other in self.cluster if f"told-{other.member}" in file.read_text()], [one.member])

    def test_a_member_has_settings_and_metrics_of_its_own(self):
        self.assertEqual(self.m1.lxc_out("config", "get", "core.https_address", "--target", "m2"), self.m2.https)
        self.refused(self.m1, "config", "set", "cluster.max_voters", "4", saying="odd")
        metrics = self.m1.request("GET", "/1.0/metrics?target=m3")[1].decode()
        self.assertEqual([member for member, name in self.names.items() if name in metrics], ["m3"])
        self.assertIn("default", self.m1.get("/1.0/cluster/members/m2/state")["storage_pools"])

    def test_apply_and_revert_follow_resources_on_all_members(self):
        def revert(action):
            events = lambda: [one for one in self.m2.get("/1.0/events/history?type=lifecycle&limit=10000") if one["metadata"]["action"] == action]
            return self.m2.outcome("POST", f"/1.0/events/history/{eventually(events, action)[-1]['cursor']}/revert", {})[1]

        network, before = "n" + self.m1.tag, state_of(self.m1)
        instances = [{"name": self.m1.name(f"new-{member}"), "target": member, "source": {"type": "none"}, "state": "stopped"} for member in self.names]
        document = {"name": "all", "instances": instances, "storage_volumes": [{"name": member, "pool": "default", "target": member} for member in self.names],
                    "networks": [{"name": network, "config": {"ipv4.address": "none", "ipv6.address": "none"}}]}
        broken = {**document, "instances": [*instances, {"name": "broken", "image": "missing"}]}
        self.assertIn("broken", self.m1.outcome("POST", "/1.0/apply", {"document": broken})[1])
        self.assertEqual(state_of(self.m1), before)
        self.m1.must("POST", "/1.0/apply", {"document": document})
        self.m2.must("PATCH", f"/1.0/networks/{network}", {"description": "changed"})
        self.assertEqual(revert("network-updated"), "")
        self.m1.must("POST", "/1.0/apply", {"document": {"name": "all"}, "prune": True})
        self.assertEqual(state_of(self.m1), before)
        self.assertIn("cannot be reverted", revert("cluster-token-created"))  # its URL is that of the member
        self.assertEqual(len(self.m1.get("/1.0/cluster/members")), 3)

    def test_a_renamed_member_keeps_its_instances(self):
        self.refused(self.m1, "cluster", "rename", "m3", "m2", saying="already")
        self.m1.lxc("cluster", "rename", "m3", "third")
        self.addCleanup(self.m1.lxc, "cluster", "rename", "third", "m3")
        self.assertEqual(self.m1.locations()[self.far], "third")
        self.m1.lxc("restart", "--force", self.far)

    def test_another_certificate_is_shown_by_all(self):
        certificate, key = self.m1.home / "new.crt", self.m1.home / "new.key"
        run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-subj", "/CN=cluster", "-keyout", key, "-out", certificate)
        self.refused(self.m2, "cluster", "update-certificate", certificate, self.m1.dir / "server.key", saying="do not belong together")
        self.m2.lxc("cluster", "update-certificate", certificate, key)
        self.addCleanup(self.m2.lxc, "cluster", "update-certificate", self.m1.dir / "server.crt", self.m1.dir / "server.key")
        for one in self.cluster:
            self.assertIn(certificate.read_text(), self.m1.there("openssl", "s_client", "-connect", one.https).stdout)


if __name__ == "__main__":
    unittest.main()
