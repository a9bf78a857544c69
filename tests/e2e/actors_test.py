"""The supervision tree and the message trace, as an administrator sees them."""

import contextlib
import json
import subprocess
import unittest

from https_e2e import RolesTest
from identities import Identity
from troupe_e2e import BIN, eventually

SECRET = "open-sesame-4711"
SUPERVISED = ("instance/", "network/", "pool/", "operation/")


class ActorsTest(RolesTest):
    driver = "dir"
    process_env = {"TROUPE_FAULTS": ""}

    def actor(self, wanted):
        return next((actor for actor in self.daemon.get("/1.0/actors") if actor["id"] == wanted), None)

    @contextlib.contextmanager
    def trace(self, resource=""):
        """Yields a function that reads messages up to the first for which `is_last` holds."""
        admin = Identity(self.folder, f"admin{len(list(self.folder.iterdir()))}")
        self.trust(admin)
        stream = self.websocket(f"/1.0/actors/trace?resource={resource}", admin).makefile("rb")

        def read_until(is_last):
            seen = []
            while not seen or not is_last(seen[-1]):
                opcode, size = stream.read(2)
                payload = stream.read(size if size < 126 else int.from_bytes(stream.read(2 if size == 126 else 8), "big"))
                seen += [json.loads(payload)] if opcode == 0x81 else []
            return seen
        with stream:
            yield read_until

    def test_the_tree_lists_parents_first_and_counts_restarts(self):
        name = self.daemon.launch("tree")
        self.addCleanup(self.daemon.delete, name)
        tree = self.daemon.get("/1.0/actors")
        ids = [actor["id"] for actor in tree]
        self.assertEqual(ids[0], "root")
        for actor in tree[1:]:
            self.assertLess(ids.index(actor["parent"]), ids.index(actor["id"]))
        own = f"instance/default/{name}"
        self.assertEqual([self.actor(own)[field] for field in ("parent", "restarts")], ["instances", 0])
        self.assertGreater(self.actor(own)["handled"], 0)
        for count in (1, 2, 3):
            self.must("POST", "/internal/faults", {"kill": {"kind": "instance", "name": f"default/{name}"}})
            eventually(lambda: (self.actor(own) or {}).get("restarts") == count, "the restart")
            self.assertEqual(self.daemon.exec(name, "echo", "alive").stdout, "alive\n")
        self.assertRegex(self.daemon.troupe("actors").stdout, rf"{own}\b.*\b3\b")
        self.assertIn(own, [actor["id"] for actor in json.loads(self.daemon.troupe("bus", "call", "actors").stdout)["items"]])

    def test_a_trace_shows_the_messages_of_one_resource_without_secrets(self):
        name, other = self.daemon.launch("traced"), self.daemon.launch("other")
        for each in (name, other):
            self.addCleanup(self.daemon.delete, each)
        own = f"instance/default/{name}"
        with self.trace(own) as read_until:
            for each in (other, name):
                self.must("PATCH", f"/1.0/instances/{each}", {"description": SECRET, "config": {"environment.name": SECRET}})
            seen = read_until(lambda message: message["message"] == "OperationEnded")
        request = next(message for message in seen if message["message"] == "UpdateInstance")
        self.assertEqual([request[field] for field in ("from", "to", "kind")], ["rest_door", own, "request"])
        self.assertIn('"environment.name": "***"', json.dumps(request["body"]))
        self.assertTrue(request["wait_ns"] > 0 and request["handling_ns"] > 0)
        self.assertIn(("Batch", "store"), [(message["message"], message["to"]) for message in seen])
        self.assertNotIn(SECRET, json.dumps(seen))
        self.assertNotIn(other, json.dumps(seen))

    def test_the_supervised_actors_exchange_only_messages_with_a_schema(self):
        with self.trace() as read_until:
            name = self.daemon.launch("typed")
            self.daemon.exec(name, "true")
            self.daemon.lxc("snapshot", name)
            self.daemon.lxc("file", "pull", f"{name}/etc/passwd", "-")
            self.daemon.delete(name)
            self.must("POST", "/1.0/profiles", {"name": "last"})
            self.must("DELETE", "/1.0/profiles/last")
            seen = read_until(lambda message: message["message"] == "ChangeResource")
        exchanged = [message for message in seen if message["from"] not in ("", message["to"]) and message["message"]
                     and (message["from"].startswith(SUPERVISED) or message["to"].startswith(SUPERVISED))]
        self.assertGreater(len({message["message"] for message in exchanged}), 15)
        self.assertEqual({message["message"] for message in exchanged if message["body"] is None} - {"down_msg", "exit_msg"}, set())

    @contextlib.contextmanager
    def client(self, *words):
        """Yields the running client and the file of its output."""
        output = self.folder / "trace.txt"
        with output.open("w") as file, subprocess.Popen([BIN / "troupe", *words], env=self.daemon.env, stdout=file, stderr=subprocess.STDOUT) as client:
            try:
                yield client, output
            finally:
                client.terminate()

    def test_the_client_follows_a_trace(self):
        name = self.daemon.launch("followed")
        self.addCleanup(self.daemon.delete, name)
        with self.client("trace", name) as (_, output):
            eventually(lambda: self.daemon.exec(name, "true") and f"instance/default/{name}" in output.read_text(), "a traced message")

    def test_the_bus_returns_the_next_messages_of_a_trace(self):
        name = self.daemon.launch("polled")
        self.addCleanup(self.daemon.delete, name)
        own = f"instance/default/{name}"
        with self.client("bus", "call", f"trace({own}).next") as (client, output):
            eventually(lambda: self.daemon.exec(name, "true") and client.poll() is not None, "the end of the call")
        self.assertEqual(client.returncode, 0, output.read_text())
        messages = json.loads(output.read_text())["messages"]
        self.assertNotEqual(messages, [])
        # The trace may begin in the middle of a command, so the first batch may hold only messages of its operation.
        for message in messages:
            self.assertTrue(any(actor == own or actor.startswith("operation/") for actor in (message["from"], message["to"])), message)

    def test_a_sink_can_be_deleted_while_its_restart_is_delayed(self):
        self.must("POST", "/1.0/sinks", {"name": "failing", "type": "file"})
        for count in range(1, 10):  # one more than the restart budget
            self.must("POST", "/internal/faults", {"kill": {"kind": "sink", "name": "failing"}})
            eventually(lambda: (self.actor("sink/failing") or {}).get("restarts") == count, "the restart")
        self.must("DELETE", "/1.0/sinks/failing")
        eventually(lambda: not self.actor("sink/failing"), "the end of the actor")
        self.assertEqual(self.daemon.get("/1.0/sinks"), [])

    def test_only_administrators_see_them(self):
        self.group("viewers", ("server", "/1.0", "viewer"))
        viewer, tenant = Identity(self.folder, "viewer"), Identity(self.folder, "tenant")
        self.must("POST", f"{self.IDENTITIES}/tls", {"name": "viewer", "certificate": viewer.base64, "groups": ["viewers"]})
        self.trust(tenant, restricted=True, projects=["default"])
        for client in (viewer, tenant):
            for path in ("/1.0/actors", "/1.0/actors/trace"):
                self.assertEqual(self.call("GET", path, None, client)[0], 403)


if __name__ == "__main__":
    unittest.main()
