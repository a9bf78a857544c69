"""Cursors, durable subscriptions and sinks when the member that serves them is lost."""

import concurrent.futures
import itertools
import json
import pathlib
import re
import subprocess
import unittest

from cluster_e2e import SUBNET, ClusterTest
from event_stream import EventStream, Refused
from identities import Identity
from troupe_e2e import BIN, COMMAND_SECONDS, eventually

HERE = pathlib.Path(__file__).resolve().parent
SUBSCRIPTIONS = "/1.0/events/subscriptions"
CREATED = "default.profile.*.created"
numbers = itertools.count()


class EventsTest(ClusterTest):
    bare = True

    @classmethod
    def furnish(cls):
        cls.cluster[0].must("PATCH", "/1.0", {"config": {"cluster.offline_threshold": "3"}})
        cls.cluster.switch.ip(f"address add {SUBNET}.254/24 dev whole")

    def setUp(self):
        super().setUp()
        self.cluster.await_online()
        self.await_relay(*self.cluster)  # or the last test's events could follow this one's cursors
        self.addCleanup(self.mend)
        self.leader = self.cluster.leader()
        self.near, self.far = (one for one in self.cluster if one is not self.leader)

    def mend(self):
        self.cluster.heal()
        for one in self.cluster:
            if not one.process:
                one.start()
        self.cluster.await_online()

    def happen(self, count, *members):
        """Creates profiles at those members at once, so that each log gets an order of its own. Returns their URLs."""
        members, names = members or self.cluster.members, [f"p{next(numbers)}" for _ in range(count)]
        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            list(pool.map(lambda at, name: at.must("POST", "/1.0/profiles", {"name": name}), itertools.cycle(members), names))
        return [f"/1.0/profiles/{name}" for name in names]

    def stream(self, member, **parameters):
        return EventStream(member.dir, COMMAND_SECONDS, cursors="portable", filter=CREATED, **parameters)

    def take(self, stream, count):
        """The sources of the next events, and the last one's cursor."""
        events = []
        for frame in stream:
            self.assertIn(frame["type"], ("lifecycle", "bookmark"), frame)
            events += [frame] * (frame["type"] == "lifecycle")
            if len(events) == count:
                return [event["metadata"]["source"] for event in events], frame["cursor"]
        self.fail(f"the stream ended after {len(events)} of {count} events")

    def now(self, member):
        def portable():
            with self.stream(member) as stream:
                cursor = next(iter(stream))["cursor"]
            return "@" in cursor and cursor
        return eventually(portable, "a portable cursor")

    def await_relay(self, *members):
        """All members have the events that those have."""
        def last(at, of):
            return max((number for number, _ in at.events().get(int(of.member[1:]), [])), default=0)
        for one in members:
            own = last(one, one)
            for other in self.cluster:
                eventually(lambda: last(other, one) >= own, f"the events of {one.member}")


class Cursors(EventsTest):
    @classmethod
    def furnish(cls):
        super().furnish()
        first = cls.cluster[0]
        identity = Identity(first.home, "reader")
        first.must("POST", "/1.0/certificates", {"type": "client", "certificate": identity.base64, "name": "reader"})
        (first.home / "cluster.crt").write_text(first.get("/1.0")["environment"]["certificate"])
        cls.files = [str(path) for path in (first.home / "cluster.crt", identity.crt, identity.key)]
        for one in cls.cluster:
            one.must("PATCH", "/1.0", {"config": {"core.bus_address": f"{one.ip}:8444"}})
            token = first.troupe("config", "trust", "add", "--name", "monitor").stdout.split()[-1] if one is first else one.https
            cls.cluster.switch.run(BIN / "troupe", "remote", "add", one.member, token, *["--accept-certificate"] * (one is not first), env=first.env)

    def test_a_cursor_is_valid_on_every_member(self):
        cursor, seen = self.now(self.leader), []
        made = self.happen(60)
        for member in 4 * self.cluster.members:
            with self.stream(member, since=cursor) as stream:
                sources, cursor = self.take(stream, 5)
            seen += sources
        self.assertCountEqual(seen, made)
        self.assertRegex(cursor, r"^1:m3@[^:]+:\d+$")

    def test_a_cursor_of_another_cluster_gives_a_gap(self):
        with self.stream(self.near, since=re.sub(r"@\w+", "@other", self.now(self.far))) as stream:
            self.assertEqual(next(iter(stream))["type"], "gap")

    def test_cursors_are_plain_unless_the_reader_asks(self):
        with EventStream(self.near.dir, COMMAND_SECONDS, since=self.now(self.far), filter=CREATED) as stream:
            made = self.happen(1)
            sources, cursor = self.take(stream, 1)
        self.assertEqual(sources, made)
        self.assertRegex(cursor, rf"^1:{self.near.member}:\d+$")

    def follow(self, members):
        """Starts each of our clients. Returns {client: a function that gives the sources that it has printed}."""
        cursor, first, *others = self.now(self.far), *members
        bus = ",".join([*(f"{one.ip}:8444" for one in members), *self.files])
        python = ["/usr/bin/python3", HERE / "event_follower.py", ",".join(f"https://{one.https}" for one in members), *self.files, CREATED]
        name = f"@reader{next(numbers)}"
        self.addCleanup(self.far.must, "DELETE", f"{SUBSCRIPTIONS}/{name}")
        commands = {
            "libtroupe": [BIN / "bus_follower", bus, CREATED, self.cluster.switch.run(BIN / "bus_follower", bus).stdout.strip()],
            "python": [*python, cursor],
            "durable": [*python, cursor, name],
            "monitor": [BIN / "troupe", "monitor", f"{first.member}:", "--failover", ",".join(one.member for one in others), "--filter", CREATED, "--since", cursor]}
        printed = {}
        for client, command in commands.items():
            path = self.cluster[0].home / f"{name}.{client}"
            with open(path, "w") as file:
                process = subprocess.Popen([*self.cluster.switch.enter, *command], stdout=file, env=self.cluster[0].env)
            self.addCleanup(process.wait)
            self.addCleanup(process.kill)
            printed[client] = lambda path=path: re.findall(r"(/1.0/profiles/p\d+)[\"\n]", path.read_text())
        return printed

    def assertPrinted(self, printed, made):
        for client, sources in printed.items():
            eventually(lambda: set(sources()) >= set(made), f"all events in {client}")
            self.assertCountEqual(sources(), made, client)

    def test_clients_go_on_at_another_member(self):
        printed = self.follow([self.near, self.leader, self.far])
        made = self.happen(12)
        self.assertPrinted(printed, made)
        for lost in (self.near, self.leader):
            made += self.happen(12)
            lost.kill()
            left = [one for one in self.cluster if one is not lost]
            self.cluster.leader(left)
            made += self.happen(12, *left)
            self.mend()
        self.assertPrinted(printed, made)


class Subscriptions(EventsTest):
    def setUp(self):
        super().setUp()
        self.name = f"@reader{next(numbers)}"
        self.url = f"{SUBSCRIPTIONS}/{self.name}"
        self.now(self.near)

    def tearDown(self):
        self.mend()
        self.far.request("DELETE", self.url)
        for one in self.cluster:
            eventually(lambda: one.get(SUBSCRIPTIONS) == [], f"no subscription on {one.member}")

    def acknowledge(self, stream, member, cursor):
        before = [eventually(lambda: one.request("GET", self.url)[1]["metadata"], "its copy")["acknowledged_at"] for one in self.cluster if one.process]
        stream.acknowledge(cursor)
        for one, time in zip([one for one in self.cluster if one.process], before):
            eventually(lambda: (now := one.get(self.url))["acknowledged_at"] != time and now["location"] == member.member, f"the acknowledgement on {one.member}")

    def test_it_survives_its_member(self):
        with self.stream(self.near, durable=self.name) as stream:
            made = self.happen(30)
            seen, cursor = self.take(stream, 10)
            self.acknowledge(stream, self.near, cursor)
            self.take(stream, 5)  # without an acknowledgement
            self.await_relay(self.near)
            self.near.kill()
        with EventStream(self.far.dir, COMMAND_SECONDS, durable=self.name) as stream:  # a client that knows no positions
            more, cursor = self.take(stream, 10)
            self.acknowledge(stream, self.far, cursor)
        self.mend()
        with self.stream(self.near, durable=self.name) as stream:
            rest, _ = self.take(stream, 10)
        self.assertCountEqual(seen + more + rest, made)

    def test_it_has_one_reader_in_the_cluster(self):
        def ending(stream):
            return [frame["error"] for frame in stream if frame["type"] == "error"]
        with self.stream(self.near, durable=self.name) as first:
            eventually(lambda: (self.far.request("GET", self.url)[1]["metadata"] or {}).get("connected"), "its reader")
            self.assertRaisesRegex(Refused, "different filter", EventStream, self.far.dir, durable=self.name, filter="default.>")
            with self.stream(self.far, durable=self.name) as second:
                self.assertEqual(ending(first), ["Another reader took the subscription over"])
                self.leader.must("DELETE", self.url)
                self.assertEqual(ending(second), ["The subscription was deleted"])

    def test_a_plain_name_is_a_separate_subscription_on_each_member(self):
        with self.stream(self.near, durable="plain") as first, self.stream(self.far, durable="plain") as second:
            made = self.happen(3)
            for stream in (first, second):
                self.assertCountEqual(self.take(stream, 3)[0], made)
            self.assertEqual(self.leader.get(SUBSCRIPTIONS), [])
        self.cluster.cut(self.near)
        for one in (self.near, self.far):
            one.must("DELETE", f"{SUBSCRIPTIONS}/plain")

    def test_its_member_serves_it_without_a_quorum(self):
        with self.stream(self.near, durable=self.name) as stream:
            made = self.happen(6, self.near)
            first, cursor = self.take(stream, 2)
            self.acknowledge(stream, self.near, cursor)
        self.cluster.cut(self.near)
        with self.stream(self.near, durable=self.name) as stream:
            second, cursor = self.take(stream, 2)
            stream.acknowledge(cursor)
            time = eventually(lambda: (now := self.near.get(self.url))["acknowledged"].endswith(cursor[cursor.rindex(":"):]) and now["acknowledged_at"], "it")
        self.mend()
        eventually(lambda: self.far.get(self.url)["acknowledged_at"] == time, "its publication")
        with self.stream(self.far, durable=self.name) as stream:
            self.assertCountEqual(first + second + self.take(stream, 2)[0], made)


class Sinks(EventsTest):
    def setUp(self):
        super().setUp()
        self.name = f"sink{next(numbers)}"
        self.leader.must("POST", "/1.0/sinks", {"name": self.name, "type": "file", "filter": [CREATED]})
        eventually(lambda: all(one.request("GET", f"/1.0/sinks/{self.name}")[0] == 200 for one in self.cluster), "its replication")

    def tearDown(self):
        self.mend()
        self.leader.must("DELETE", f"/1.0/sinks/{self.name}")

    def file(self, member):
        return member.dir / "sinks" / f"{self.name}.jsonl"

    def delivered(self, member):
        lines = self.file(member).read_text().split("\n")[:-1] if self.file(member).is_file() else []
        return {(event := json.loads(line))["cursor"]: event["metadata"]["source"] for line in lines}

    def test_the_leader_delivers_what_a_lost_member_could_not(self):
        eventually(lambda: self.near.get(f"/1.0/sinks/{self.name}/state")["cursor"].startswith("1:"), "the sink's start")
        early = self.happen(1, self.near)
        eventually(lambda: list(self.delivered(self.near).values()) == early, "its own delivery")
        self.file(self.near).rename(self.near.home / "early")
        self.file(self.near).mkdir()  # the receiver fails
        stuck = self.happen(300, self.near)
        eventually(lambda: self.near.get(f"/1.0/sinks/{self.name}/state")["failing"], "the failure")
        self.await_relay(self.near)
        cursors = {frame["cursor"] for _, frame in self.near.events()[int(self.near.member[1:])] if frame["metadata"].get("source") in stuck}
        self.near.kill()
        own = self.happen(3, self.leader)
        eventually(lambda: set(self.delivered(self.leader).values()) >= set(stuck + own), "the backlog")
        self.assertEqual({cursor for cursor, source in self.delivered(self.leader).items() if source in stuck}, cursors)
        self.assertEqual(self.delivered(self.far), {})
        self.leader.must("PATCH", f"/1.0/sinks/{self.name}", {"description": "which records its progress"})
        self.file(self.near).rmdir()
        self.mend()
        late = self.happen(1, self.near)
        eventually(lambda: late[0] in self.delivered(self.near).values(), "its next delivery")
        self.assertEqual(list(self.delivered(self.near).values()), late)


if __name__ == "__main__":
    unittest.main()
