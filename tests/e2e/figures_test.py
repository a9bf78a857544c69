"""The websocket /1.0/figures: states and metrics that are pushed while a client is subscribed. See docs/reference/metrics.md."""

import json
import socket
import time
import unittest

from cluster_e2e import ClusterTest
from https_e2e import RolesTest
from identities import Identity, context_of
from stream import Stream
from troupe_e2e import COMMAND_SECONDS

TEXT, CLOSE = 1, 8


class Figures(Stream):
    """Over a connection that is there already."""

    def __init__(self, connection, query=""):
        self.socket, self.bytes = connection, b""
        self.socket.settimeout(COMMAND_SECONDS)
        self.socket.sendall(f"GET /1.0/figures{query} HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
                            "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\r\n".encode())
        while b"\r\n\r\n" not in self.bytes:
            self._fill()
        head, self.bytes = self.bytes.split(b"\r\n\r\n", 1)
        self.status = int(head.split()[1])

    def wish(self, *instances, **more):
        """Each instance: NAME or PROJECT/NAME."""
        named = [dict(zip(("name", "project"), reversed(one.split("/")))) for one in instances]
        self.send(json.dumps({"instances": named, **more}).encode(), TEXT)
        return self

    def next(self):
        """None at the end."""
        while True:
            opcode, data = self.frame()
            if opcode in (TEXT, CLOSE):
                return json.loads(data) if opcode == TEXT else None

    def states(self):
        frame = self.next()
        assert frame["type"] == "states", frame
        return {f"{one['project']}/{one['name']}": one["state"] for one in frame["states"]}


def figures_of(test, daemon, query=""):
    connection = socket.socket(socket.AF_UNIX)
    test.addCleanup(connection.close)
    connection.connect(str(daemon.dir / "unix.socket"))
    return Figures(connection, query)


class FiguresTest(RolesTest):
    driver = "dir"

    @classmethod
    def furnish(cls):
        cls.running = cls.daemon.launch("up")
        cls.daemon.lxc("project", "create", "other", "-c", "features.profiles=false")
        for project in ("default", "other"):
            cls.daemon.lxc("init", "--empty", "still", "--project", project)

    def local(self):
        return figures_of(self, self.daemon)

    def remote(self, identity=None):
        tls = context_of(identity).wrap_socket(socket.create_connection(("127.0.0.1", self.port)))
        self.addCleanup(tls.close)
        return Figures(tls)

    def test_states_are_those_of_the_get_and_what_is_missing_is_left_out(self):
        states = self.local().wish(self.running, "other/still", "other/still", "nobody", "nowhere/still").states()
        self.assertEqual(set(states), {f"default/{self.running}", "other/still"})
        self.assertEqual(states["other/still"], self.daemon.get("/1.0/instances/still/state?project=other"))
        pushed, asked = states[f"default/{self.running}"], self.daemon.get(f"/1.0/instances/{self.running}/state")
        self.assertEqual((pushed.keys(), pushed["pid"], pushed["network"].keys()), (asked.keys(), asked["pid"], asked["network"].keys()))
        self.assertGreater(pushed["memory"]["usage"], 0)

    def test_each_kind_comes_again_at_its_own_pace_and_an_empty_wish_gets_beats_only(self):
        idle = self.local().wish("still")
        last = idle.next()
        idle.wish()
        begun = time.time() * 1000
        figures, times = self.local().wish("still", metrics={}), {"states": [], "metrics": []}
        while len(times["metrics"]) < 2 or len(times["states"]) < 3:
            frame = figures.next()
            times[frame["type"]].append(frame["time"])
        self.assertTrue(begun - 1 <= times["states"][0] <= time.time() * 1000)
        self.assertGreaterEqual(times["states"][2] - begun, 3990)
        self.assertGreaterEqual(times["metrics"][1] - begun, 4990)
        while (frame := idle.next())["type"] == "states" and frame["time"] < begun + 1000:  # it was on its way
            last = frame
        self.assertEqual(frame["type"], "beat")
        self.assertGreaterEqual(frame["time"] - last["time"], 9990)

    def test_metrics_are_of_one_project_or_of_all(self):
        everything = self.local().wish(metrics={}).next()["text"]
        for part in ("lxd_uptime_seconds", f'name="{self.running}"', 'project="other"'):
            self.assertIn(part, everything)
        of_one = self.local().wish(metrics={"project": "other"}).next()["text"]
        self.assertEqual(of_one, self.daemon.request("GET", "/1.0/metrics?project=other")[1].decode())

    def test_a_wish_that_makes_no_sense_is_refused_and_the_socket_stays(self):
        figures = self.local()
        wishes = {b"": 400, b"[]": 400, b"[" * 60000: 400, b'{"instance": []}': 400, b'{"instances": {}}': 400, b'{"instances": [7]}': 400,
                  b'{"instances": [{}]}': 400, b'{"instances": [{"name": 7}]}': 400, b'{"instances": [{"name": "a/b"}]}': 400,
                  b'{"instances": [{"name": "%s"}]}' % (b"x" * 600): 400, b'{"metrics": true}': 400, b'{"metrics": {"project": "nowhere"}}': 404,
                  json.dumps({"instances": [{"name": "still"}] * 201}).encode(): 413}
        for wish, code in wishes.items():
            figures.send(wish, TEXT)
            frame = figures.next()
            self.assertEqual((frame["type"], frame["error_code"]), ("error", code), wish[:60])
        self.assertEqual(set(figures.wish(*["still"] * 200, metrics=None).states()), {"default/still"})

    def test_a_flood_of_wishes_gets_ten_answers_a_second_and_the_last_one_counts(self):
        figures, begun = self.local(), time.monotonic()
        for _ in range(200):
            figures.wish("still")
            time.sleep(0.004)
        figures.wish("other/still")
        answers = 0
        while "other/still" not in figures.states():
            answers += 1
        self.assertLessEqual(answers, 1 + 10 * (time.monotonic() - begun))

    def test_the_daemon_ends_well_while_it_measures(self):
        for _ in range(3):
            for figures in [self.local() for _ in range(100)]:
                figures.wish(self.running, metrics={})
            for _ in range(100):
                asking = socket.socket(socket.AF_UNIX)
                self.addCleanup(asking.close)
                asking.connect(str(self.daemon.dir / "unix.socket"))
                asking.sendall(b"GET /1.0/metrics HTTP/1.1\r\nHost: a\r\n\r\n")
            process = self.daemon.process
            self.daemon.stop()
            self.daemon.start()
            self.assertEqual(process.returncode, 0)

    def test_it_is_a_websocket_for_the_trusted(self):
        self.assertEqual(self.daemon.outcome("GET", "/1.0/figures"), (400, "This endpoint requires a websocket"))
        self.assertEqual(self.remote().status, 403)

    def test_a_tenant_gets_the_figures_of_his_projects_only(self):
        tenant = Identity(self.folder, "tenant")
        self.trust(tenant, restricted=True, projects=["other"])
        figures = self.remote(tenant)
        self.assertEqual(set(figures.wish("still", "other/still").states()), {"other/still"})
        self.assertEqual(self.remote(tenant).wish(metrics={"project": "default"}).next()["error_code"], 404)
        text = self.remote(tenant).wish(metrics={}).next()["text"]
        self.assertIn('project="other"', text)
        self.assertNotIn('project="default"', text)
        self.assertNotIn("lxd_uptime_seconds", text)

    def test_a_member_of_a_group_gets_what_it_may_view_until_it_may_not(self):
        self.group("viewers", ("instance", "/1.0/instances/still?project=default", "can_view"))
        viewer = Identity(self.folder, "viewer")
        self.must("POST", f"{self.IDENTITIES}/tls", {"name": "viewer", "certificate": viewer.base64, "groups": ["viewers"]})
        self.assertNotIn("project=", self.remote(viewer).wish(metrics={}).next()["text"])
        figures = self.remote(viewer)
        self.assertEqual(set(figures.wish("still", self.running, "other/still").states()), {"default/still"})
        self.give("viewers")
        self.assertIn(None, (figures.next() for _ in range(10)))


class ClusterFiguresTest(ClusterTest):
    count = 2

    def test_instances_of_other_members_are_measured_there_and_metrics_are_one_members(self):
        here, there = self.cluster.members
        name = here.name("far")
        here.create(name, there.member, start=True)
        state = figures_of(self, here).wish(name).states()[f"default/{name}"]
        self.assertEqual(state["pid"], there.get(f"/1.0/instances/{name}/state")["pid"])
        self.assertGreater(state["memory"]["usage"], 0)
        self.assertNotIn(name, figures_of(self, here).wish(metrics={}).next()["text"])
        self.assertIn(name, figures_of(self, here, f"?target={there.member}").wish(metrics={}).next()["text"])


if __name__ == "__main__":
    unittest.main()
