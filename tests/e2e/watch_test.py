"""Watches, workers, subscriptions of tenants, and what the bus has of REST: keys, tokens and all projects."""

import itertools
import json
import signal
import socket
import subprocess
import unittest

from cluster_e2e import ClusterTest
from event_stream import EventStream, Refused
from https_e2e import RolesTest
from identities import Identity, context_of, free_port
from troupe_e2e import BIN, COMMAND_SECONDS, eventually, run

SUBSCRIPTIONS = "/1.0/events/subscriptions"


def take(stream, count=1):
    return list(itertools.islice((frame for frame in stream if frame["type"] != "bookmark"), count))


def snapshot_of(stream):
    return {frame["url"]: frame for frame in itertools.takewhile(lambda frame: frame["type"] != "marker", stream)}


def names(frames):
    return [frame["metadata"]["source"].split("?")[0].split("/")[-1] for frame in frames]


def start_program(test, daemon, *words):
    """Returns a function that gives the lines that it has printed."""
    path = daemon.home / f"{test.id()}.out"
    with open(path, "w") as out:
        program = test.enterContext(subprocess.Popen([BIN / "bus_controller", daemon.dir / "bus.socket", *words], stdout=out, stderr=subprocess.DEVNULL))
    test.addCleanup(program.kill)
    return program, lambda: path.read_text().splitlines()


def change_once(daemon, *words):
    return run(BIN / "bus_controller", daemon.dir / "bus.socket", *words).stdout


class OneServer(RolesTest):
    driver = "dir"

    def stream(self, identity=None, **parameters):
        connection = identity and context_of(identity).wrap_socket(socket.create_connection(("127.0.0.1", self.port)))
        return self.enterContext(EventStream(self.daemon.dir, COMMAND_SECONDS, connection, **parameters))

    def create(self, collection, name, query="", **more):
        self.must("POST", f"/1.0/{collection}{query}", {"name": name, **more})
        self.addCleanup(self.daemon.outcome, "DELETE", f"/1.0/{collection}/{name}{query}")

    def tenant(self, project):
        self.create("projects", project)
        identity = Identity(self.folder, project)
        self.trust(identity, restricted=True, projects=[project])
        return identity

    def member_of(self, group, name):
        identity = Identity(self.folder, name)
        self.must("POST", f"{self.IDENTITIES}/tls", {"name": name, "certificate": identity.base64, "groups": [group]})
        return identity

    def test_a_watch_has_every_resource_and_no_secret(self):
        volumes = "storage-pools/default/volumes/custom"
        self.create("instances", "db", source={"type": "none"})
        self.create(volumes, "data")
        for parent, parts in itertools.product(("instances/db", f"{volumes}/data"), ("snapshots", "backups")):
            self.create(f"{parent}/{parts}", "one")
        self.create("sinks", "hook", type="chat", config={"url": "http://127.0.0.1:9/sesame"})
        self.create("backup-jobs", "nightly", config={"repository": str(self.folder / "repository"), "password": "sesame"})
        self.group("staff")
        self.member_of("staff", "ann")
        self.tenant("shop")
        rows = snapshot_of(self.stream(watch=1, filter=">"))
        self.assertNotIn("sesame", json.dumps(rows))
        for one in self.daemon.get("/1.0/ids?all-projects=true&recursion=1"):
            with self.subTest(one["url"]):
                row, shown = rows[one["url"]], self.daemon.get(one["url"])
                self.assertEqual((row["resource_id"], row["resource_version"]), (one["id"], one["version"]))
                shown.get("config", {}).pop("password", None)
                if row["kind"] != "instance":
                    self.assertEqual(shown | row["metadata"], shown)

    def test_a_watch_follows_the_config_of_the_server(self):
        self.set("core.proxy_https", "http://ann:sesame@127.0.0.1:9")
        watch = self.stream(watch=1, filter="_.server.>")
        self.assertNotIn("sesame", json.dumps(snapshot_of(watch)["/1.0"]))
        self.set("user.site", "north")
        self.assertEqual(take(watch)[0]["metadata"]["config"]["user.site"], "north")

    def test_a_watch_follows_renames_and_reused_names(self):
        self.create("instances", "old", source={"type": "none"})
        self.create("instances/old/snapshots", "s")
        watch = self.stream(watch=1, filter="default.instance-snapshot.>")
        first = snapshot_of(watch)["/1.0/instances/old/snapshots/s"]["resource_id"]
        self.must("POST", "/1.0/instances/old", {"name": "new"})
        self.assertEqual([(f["type"], f["name"], f["resource_id"]) for f in take(watch, 2)], [("removed", "old/s", first), ("changed", "new/s", first)])
        events = self.stream(filter="default.instance.*.snapshot-deleted,default.instance.*.deleted")
        self.must("DELETE", "/1.0/instances/new")
        self.assertEqual([(f["type"], f["name"], f["metadata"]) for f in take(watch)], [("removed", "new/s", None)])
        part, whole = take(events, 2)
        self.assertEqual((part["resource_id"], part["parent_id"], part["operation"]), (first, whole["resource_id"], whole["operation"]))

    def test_a_tenant_watches_only_what_it_may_see(self):
        tenant = self.tenant("shop")
        self.assertEqual(list(snapshot_of(self.stream(tenant, watch=1, **{"all-projects": 1}))), ["/1.0/profiles/default?project=shop"])
        self.assertRaises(Refused, self.stream, tenant, watch=1, filter="default.>")
        self.create("profiles", "shown")
        self.group("few", ("project", "/1.0/projects/default", "can_view_events"), ("profile", "/1.0/profiles/shown?project=default", "can_view"))
        watch = self.stream(self.member_of("few", "bob"), watch=1, filter="default.profile.>,default.network.>,default.project.shop.>")
        self.assertEqual(list(snapshot_of(watch)), ["/1.0/profiles/shown"])
        self.must("DELETE", f"{self.GROUPS}/few")
        self.assertCut(watch.socket)

    def test_a_permission_does_not_pass_to_a_namesake(self):
        self.create("profiles", "mine")
        self.group("few", ("project", "/1.0/projects/default", "can_view_events"), ("profile", "/1.0/profiles/mine?project=default", "can_view"))
        reader = self.member_of("few", "eve")
        watch, events = self.stream(reader, watch=1, filter="default.profile.>"), self.stream(reader, changes=1, filter="default.profile.*.created")
        snapshot_of(watch)
        self.must("POST", "/1.0/profiles/mine", {"name": "renamed"})
        self.addCleanup(self.must, "DELETE", "/1.0/profiles/renamed")
        self.create("profiles", "mine", config={"user.x": "private"})
        self.assertIn("permissions have changed", take(watch)[0]["error"])
        self.assertNotIn("changes", take(events)[0]["metadata"])
        self.assertEqual(list(snapshot_of(self.stream(reader, watch=1, filter="default.profile.>"))), ["/1.0/profiles/renamed"])

    def test_a_tenant_does_not_read_the_past_of_a_name(self):
        self.create("projects", "reused", description="private")
        self.must("PATCH", "/1.0/profiles/default?project=reused", {"description": "private"})
        number = self.daemon.get("/1.0/events/history?filter=reused.profile.>")[-1]["cursor"]
        self.must("DELETE", "/1.0/projects/reused")
        tenant = self.tenant("reused")
        self.create("profiles", "p", "?project=reused", description="earlier")
        self.must("DELETE", "/1.0/profiles/p?project=reused")
        self.create("profiles", "p", "?project=reused", description="visible")
        self.group("few", ("project", "/1.0/projects/reused", "can_view_events"), ("profile", "/1.0/profiles/p?project=reused", "can_view"))
        for who, wanted in ((tenant, {"earlier", "visible"}), (self.member_of("few", "joe"), {"visible"})):
            streams = [self.stream(who, project="reused", since="beginning", changes=1, **more) for more in ({}, {"durable": f"d{len(wanted)}"})]
            texts = [str(list(itertools.takewhile(lambda frame: frame["type"] != "bookmark", one))) for one in streams]
            for text in (*texts, str(self.call("GET", "/1.0/events/history?project=reused", None, who))):
                self.assertEqual({word for word in ("private", "earlier", "visible", number) if f"'{word}'" in text}, wanted)

    def test_a_filter_that_cannot_match_is_reported(self):
        for more in ({}, {"watch": 1}):
            self.assertIn('did you mean "instance"', next(iter(self.stream(filter="default.instances.*.start", **more)))["warnings"][0])
        self.assertNotIn("warnings", next(iter(self.stream(filter="default.instance.*.started"))))

    def test_workers_share_events_until_each_is_acknowledged(self):
        def join(**more):
            worker = self.stream(durable="jobs", worker=1, filter="default.profile.*.created", **more)
            self.assertEqual(next(iter(worker))["type"], "bookmark")
            return worker

        one, two = join(prefetch=1), join(prefetch=1, ack_timeout=600)
        self.assertRaisesRegex(Refused, "has workers", self.stream, durable="jobs")
        self.assertRaisesRegex(Refused, "different filter", self.stream, durable="jobs", worker=1, filter=">")
        self.assertRaisesRegex(Refused, "prefetch", join, prefetch=0)
        for name in "abc":
            self.create("profiles", name)
        a, b = take(one) + take(two)
        two.retry(b["cursor"], 600)
        [c] = take(two)
        self.assertEqual(names([a, b, c]), ["a", "b", "c"])
        two.acknowledge(c["cursor"])
        one.socket.close()
        self.assertEqual(take(two), [a | {"attempt": 2}])
        two.acknowledge(a["cursor"])
        eventually(lambda: self.daemon.get(f"{SUBSCRIPTIONS}/jobs")["unacknowledged"] == 1, "the acknowledgement")
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start()
        late = join(ack_timeout=0.2)
        next(frame for frame in late if frame["cursor"] == b["cursor"] and frame["attempt"] == 2)
        self.must("DELETE", f"{SUBSCRIPTIONS}/jobs")
        self.assertEqual(list(late)[-1]["error"], "The subscription was deleted")

    def test_subscriptions_belong_to_their_project(self):
        ours, theirs = self.tenant("ours"), self.tenant("theirs")
        readers = [self.stream(who, durable="billing", project=project, type="lifecycle") for who, project in ((ours, "ours"), (theirs, "theirs"))]
        self.assertRaises(Refused, self.stream, theirs, durable="billing", project="ours")
        self.assertRaises(Refused, self.stream, theirs, durable="ours~billing", project="theirs")
        self.assertRaises(Refused, self.stream, theirs, durable="spy", project="theirs", filter="ours.>")
        self.assertEqual(self.call("DELETE", f"{SUBSCRIPTIONS}/ours~billing?project=theirs", identity=theirs)[0], 404)
        self.group("viewers", ("project", "/1.0/projects/ours", "can_view_events"))
        viewer = self.member_of("viewers", "eve")
        self.assertRaisesRegex(Refused, "another user", self.stream, viewer, durable="billing", project="ours")
        self.assertEqual(self.call("DELETE", f"{SUBSCRIPTIONS}/billing?project=ours", identity=viewer)[0], 404)
        for project in ("ours", "theirs"):
            self.create("profiles", project, f"?project={project}")
        self.assertEqual([names(take(reader)) for reader in readers], [["ours"], ["theirs"]])
        self.assertEqual([one["name"] for one in self.call("GET", f"{SUBSCRIPTIONS}?project=ours&recursion=1", identity=ours)[1]["metadata"]], ["billing"])
        with self.assertRaisesRegex(Refused, "too many"):
            for number in range(20):
                self.stream(theirs, durable=f"n{number}", project="theirs").socket.close()
        self.must("DELETE", "/1.0/projects/theirs?force=true")
        eventually(lambda: [one["name"] for one in self.daemon.get(f"{SUBSCRIPTIONS}?recursion=1")] == ["ours~billing"], "the end of its subscriptions")

    def test_a_controller_retries_and_finds_what_it_has_missed(self):
        self.create("projects", "far")
        self.create("profiles", "flaky", "?project=far", description="one")
        program, lines = start_program(self, self.daemon, "control")
        eventually(lambda: "/1.0/profiles/flaky?project=far one" in lines(), "the retry")
        program.send_signal(signal.SIGSTOP)
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start()
        self.must("DELETE", "/1.0/profiles/flaky?project=far")
        before = lines()
        program.send_signal(signal.SIGCONT)
        eventually(lambda: lines() == [*before, "/1.0/profiles/flaky?project=far deleted"], "the deletion")

    def test_the_bus_takes_a_bearer_token_until_it_is_revoked(self):
        address = f"127.0.0.1:{free_port()}"
        self.set("core.bus_address", address)
        self.group("ci", ("project", "/1.0/projects/default", "viewer"))
        self.must("POST", f"{self.IDENTITIES}/bearer", {"name": "ci", "groups": ["ci"]})
        token = self.daemon.troupe("auth", "identity", "token", "issue", "bearer/ci").stdout.strip()

        def call(token, *words):
            done = run(BIN / "troupe", "bus", "call", *words, "--server", address, "--server-cert", self.daemon.dir / "server.crt",
                       env=self.daemon.env | {"LXD_AUTH_BEARER_TOKEN": token}, check=False)
            return done.stdout + done.stderr

        self.create("projects", "hidden")
        self.assertIn('"default"', call(token, "profiles.list"))
        self.assertEqual([one["project"] for one in json.loads(json.loads(call(token, "listAll(profiles)"))["json"])], ["default"])
        self.assertIn("Error", call(token, "profiles.create", '{"name": "no"}'))
        self.assertEqual(self.daemon.request("GET", "/1.0/profiles/no")[0], 404)
        self.assertIn("no token of a bearer", call("nonsense", "profiles.list"))
        self.daemon.troupe("auth", "identity", "token", "revoke", "bearer/ci")
        self.assertIn("revoked", call(token, "profiles.list"))

    def test_an_upload_has_a_plan_and_a_key(self):
        def upload(name, key):
            with open(self.folder / name, "rb") as archive:
                return subprocess.check_output([BIN / "bus_controller", self.daemon.dir / "bus.socket", "import", "copy", key], stdin=archive, text=True)

        for name in ("one", "two"):
            self.create("instances", name, source={"type": "none"}, description=name)
            self.daemon.troupe("export", name, self.folder / name)
        self.assertEqual((upload("one", ""), self.daemon.request("GET", "/1.0/instances/copy")[0]), ("/1.0/instances/copy", 404))
        self.assertEqual(upload("one", "key"), upload("one", "key"))
        self.assertIn("another request", upload("two", "key"))
        self.assertEqual(self.daemon.get("/1.0/instances/copy")["description"], "one")
        self.must("DELETE", "/1.0/instances/copy")

    def test_the_bus_answers_as_rest_does(self):
        def call(*words):
            reply = json.loads(self.daemon.troupe("bus", "call", *words).stdout)
            return json.loads(reply["json"]) if "json" in reply else reply.get("items", reply)

        for method, path in {"eventTypes": "metadata/events", "configurationKeys": "metadata/configuration", "resourceKinds": "metadata/resources",
                             "networkAllocations": "network-allocations", "listAll(images)": "images?all-projects=true&recursion=1"}.items():
            self.assertEqual(call(method), self.daemon.get(f"/1.0/{path}"), method)
        image = self.daemon.get("/1.0/images/aliases/busybox")["target"]
        self.assertEqual(self.call("GET", f"/1.0/images/{image}?secret={call(f'images.get({image}).secret')['secret']}")[0], 200)
        found = eventually(lambda: call("events.search", '{"filter": {"subjects": ["default.image.*.secret-created"]}}')["events"], "its event")
        self.assertEqual([one["entity"] for one in found], [image])


class InCluster(ClusterTest):
    def test_a_key_holds_on_every_member(self):
        for verb in ("create", "delete"):
            first = change_once(self.cluster[0], verb, "once", verb).split()[1]
            eventually(lambda: all(member.get(f"/1.0/events/history?filter=*.operation.{first}.success") for member in self.cluster), "its events")
            results = {change_once(member, verb, "once", verb) for member in self.cluster}
            self.assertEqual(results, {f"succeeded {first}\n"})
        self.assertIn("another request", change_once(self.cluster[0], "create", "other", "create"))
        self.assertEqual(self.cluster[0].get("/1.0/instances"), [])

    def test_a_sink_starts_at_the_same_place_on_all_members(self):
        first, second = self.cluster[0], self.cluster[1]

        def create(name):
            second.must("POST", "/1.0/profiles", {"name": name})
            self.addCleanup(first.must, "DELETE", f"/1.0/profiles/{name}")
            return eventually(lambda: first.get(f"/1.0/events/history?filter=default.profile.{name}.created"), "its event")[0]["cursor"]

        starts = {"a": "beginning", "b": create("a"), "c": "now"}
        create("b")
        for name, start in starts.items():
            first.troupe("sink", "create", name, "file", "--start", start, "--filter", "default.profile.*.created")
            self.addCleanup(first.troupe, "sink", "delete", name)
        create("c")
        for wanted in ("abc", "bc", "c"):
            eventually(lambda: "".join(names(json.loads(line) for file in second.dir.glob(f"sinks/{wanted[0]}*") for line in file.read_text().splitlines())) == wanted, wanted)
        first.troupe("sink", "test", "c")
        self.assertEqual([next(member.dir.glob("sinks/c*")).read_text().count("sink-tested") for member in self.cluster], [1, 1, 1])

    def test_workers_on_all_members_outlive_the_one_that_serves_them(self):
        outputs = [start_program(self, member, "work", "@renames")[1] for member in self.cluster]
        holder = eventually(lambda: next((member for member in self.cluster if (member.request("GET", f"{SUBSCRIPTIONS}/@renames")[1]["metadata"] or {}).get("workers") == 3), None), "three workers")
        other = next(member for member in self.cluster if member is not holder)
        other.must("PATCH", "/1.0", {"config": {"cluster.offline_threshold": "3"}})
        other.must("POST", "/1.0/profiles", {"name": "flaky0"})
        for number in range(12):
            if number == 6:
                eventually(lambda: sorted(line for lines in outputs for line in lines()) == [f"flaky{n}" for n in range(6)], "each event once")
                holder.kill()
                self.addCleanup(self.cluster.await_online)
                self.addCleanup(holder.start)
                self.cluster.leader([member for member in self.cluster if member is not holder])
            other.must("POST", f"/1.0/profiles/flaky{number}", {"name": f"flaky{number + 1}"})
        eventually(lambda: {line for lines in outputs for line in lines()} == {f"flaky{n}" for n in range(12)}, "each event")
        other.must("DELETE", "/1.0/profiles/flaky12")


if __name__ == "__main__":
    unittest.main()
