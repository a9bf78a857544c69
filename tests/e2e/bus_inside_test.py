"""What the message bus does inside instances: commands that are attached to, consoles, what lies beside the root, logs, warnings."""

import json
import os
import pathlib
import signal
import struct
import subprocess
import tempfile
import unittest

from exec_restart_test import FLOOD
from guest_test import Terminal
from identities import Identity
from stream import Stream
from troupe_e2e import BIN, DaemonTest, eventually, run

SEATS = BIN / "bus_seats"
WAIT = "while [ ! -e /root/go ]; do sleep 0.05; done;"


class BusInsideTest(DaemonTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.c = cls.daemon.launch("c")

    def setUp(self):
        super().setUp()
        self.daemon.exec(self.c, "rm", "-f", "/root/go", "/root/done")

    def sit(self, *words, **more):
        """Somebody on the bus, and what he says first if that is an operation."""
        peer = subprocess.Popen([SEATS, self.daemon.dir / "bus.socket", *words], stdin=subprocess.PIPE, stdout=subprocess.PIPE, **more)
        self.addCleanup(self.leave, peer)
        return peer

    def leave(self, peer):
        peer.kill()
        peer.wait()
        peer.stdin.close()
        peer.stdout.close()

    def begin(self, *words):
        peer = self.sit(*words)
        return peer, peer.stdout.readline().decode().strip()

    def call(self, path, *options, check=True, **params):
        done = self.daemon.troupe("bus", "call", path, json.dumps(params), *options, check=check)
        return json.loads(done.stdout or "{}") if check else done.stderr

    def end_of(self, operation):
        done = self.daemon.get(f"/1.0/operations/{operation}/wait?timeout=60")
        return done["status"], (done["metadata"] or {}).get("return")

    def is_done(self):
        return "done" in self.daemon.exec(self.c, "ls", "/root").stdout

    def attach(self, operation, **more):
        return run(BIN / "troupe", "operation", "attach", operation, env=self.daemon.env, check=False, **more)

    # --- commands

    def test_a_terminal_is_attached_to_and_left(self):
        _, begun = self.daemon.request("POST", f"/1.0/instances/{self.c}/exec", {"command": ["sh"], "interactive": True, "wait-for-websocket": False})
        operation = begun["metadata"]["id"]
        eventually(lambda: "{sh}" in self.daemon.exec(self.c, "ps").stdout or " sh\n" in self.daemon.exec(self.c, "ps").stdout, "the command")
        first = Terminal(self.daemon, "operation", "attach", operation, program=str(BIN / "troupe"))
        first.expect(b"Ctrl-a q")
        first.send(b"echo fir''st\r")
        first.expect(b"first")
        second = Terminal(self.daemon, "operation", "attach", operation, program=str(BIN / "troupe"))
        first.expect(b"detached from the command")  # there is one seat
        self.assertEqual(first.end(), 1)
        second.send(b"echo sec''ond\r")
        second.expect(b"second")
        self.assertEqual(second.end(b"\x01q"), 0)
        self.assertEqual(self.daemon.get(f"/1.0/operations/{operation}")["status"], "Running")
        third = Terminal(self.daemon, "operation", "attach", operation, program=str(BIN / "troupe"))
        third.expect(b"Ctrl-a q")
        third.send(b"exit 7\r")
        self.assertEqual(third.end(), 7)
        self.assertEqual(self.end_of(operation), ("Success", 7))
        self.assertIn("The command has ended", self.attach(operation).stderr)

    def test_a_command_of_the_bus_outlives_the_daemon(self):
        peer = self.sit("exec", self.c, "sh", "-c", f"echo one; {WAIT} echo two; echo err >&2; cat; exit 5")
        said, operation = sorted((peer.stdout.readline().decode().strip() for _ in range(2)), key=len)  # either may come first
        self.assertEqual(said, "one")
        self.daemon.stop(signal.SIGKILL)
        self.assertNotEqual(peer.wait(60), 0)  # it has lost its connection
        self.daemon.start()
        self.daemon.exec(self.c, "touch", "/root/go")
        done = self.attach(operation, stdin="typed\n")
        self.assertEqual((done.returncode, done.stdout, done.stderr), (5, "two\ntyped\n", "err\n"))
        self.assertEqual(self.end_of(operation), ("Success", 5))

    def test_commands_of_both_doors_are_the_same(self):
        _, operation = self.begin("exec", self.c, "sh", "-c", f"{WAIT} cat; exit 3")
        attached = lambda: self.daemon.request("POST", f"/1.0/operations/{operation}/attach", {})
        reply = eventually(lambda: (got := attached())[0] == 200 and got[1], "the beginning of the command")
        fds = reply["metadata"]["fds"]
        here = {name: Stream(self.daemon, f"/1.0/operations/{operation}", fds[name]) for name in ("control", "0", "1", "2")}
        self.daemon.exec(self.c, "touch", "/root/go")
        here["0"].send(b"by websocket\n")
        here["1"].expect(b"by websocket\n")
        done = self.attach(operation, stdin="by the bus\n")  # takes his place
        here["1"].rest()
        self.assertEqual((done.returncode, done.stdout), (3, "by the bus\n"))
        for stream in here.values():
            stream.close()

    def test_a_sink_that_takes_nothing_holds_nobody_up(self):
        peer, operation = self.begin("hang", self.c, "sh", "-c", f"stty -onlcr; {FLOOD}; touch /root/done; echo la''st; read x; exit 2")
        eventually(self.is_done, "the end of what it writes")
        peer.stdin.write(b"!\n")
        peer.stdin.flush()
        self.assertEqual(peer.stdout.readline().split(), [b"2", b"1"])  # its exit code, and that something was lost
        self.assertEqual(self.end_of(operation), ("Success", 2))

    def test_who_detaches_leaves_it_running(self):
        detached = self.sit("detach", self.c, "sh", "-c", f"{WAIT} exit 4")
        operation = detached.stdout.readline().decode().strip()
        self.assertEqual(detached.wait(60), 0)
        self.assertEqual(self.daemon.get(f"/1.0/operations/{operation}")["status"], "Running")
        kept, other = self.begin("exec", self.c, "sleep", "4331")
        eventually(lambda: "sleep 4331" in self.daemon.exec(self.c, "ps").stdout, "the command")
        kept.kill()
        self.assertEqual(self.end_of(other)[1], 137)  # who does not takes it along
        self.daemon.exec(self.c, "touch", "/root/go")
        self.assertEqual(self.end_of(operation), ("Success", 4))

    def test_recorded_output(self):
        at = f"instances.get({self.c})"
        command = {"command": ["sh", "-c", "echo out; echo err >&2; exit 3"], "record-output": True}
        refused = self.call(f"{at}.exec", check=False, command=command)
        self.assertIn("recorded or sent", refused)  # this client gives streams
        _, begun = self.daemon.request("POST", f"/1.0/instances/{self.c}/exec", {"command": command["command"], "record-output": True})
        operation = begun["metadata"]["id"]
        self.assertEqual(self.end_of(operation)[1], 3)
        name = f"exec_{operation}.stdout"
        self.assertIn(name, self.call(f"{at}.recordings")["names"])
        self.assertIn("out\n", self.daemon.troupe("bus", "call", f"{at}.readRecording({name})").stdout)
        self.call(f"{at}.deleteRecording({name})")
        self.assertNotIn(name, self.call(f"{at}.recordings")["names"])
        self.assertIn("lxc.log", self.call(f"{at}.logs")["names"])
        self.assertIn("cannot be deleted", self.call(f"{at}.deleteLog(lxc.log)", check=False))

    # --- consoles and files

    def test_the_console(self):
        peer = self.sit("console", self.c)
        seen = b""
        os.set_blocking(peer.stdout.fileno(), False)

        def look(what, press):
            nonlocal seen
            peer.stdin.write(press)
            peer.stdin.flush()
            seen += peer.stdout.read() or b""
            return what in seen
        eventually(lambda: look(b"# ", b"\r"), "a prompt")
        eventually(lambda: look(b"said-it", b"echo said''-it\r"), "what was said")
        other = self.sit("console", self.c, stderr=subprocess.PIPE)
        self.assertIn(b"cannot be attached", other.stderr.read())
        other.stderr.close()
        peer.stdin.close()  # leaves
        peer.wait(60)
        self.assertIn("said-it", self.call(f"instances.get({self.c}).consoleLog")["log"])
        self.assertIn("Only virtual machines", self.call(f"instances.get({self.c}).screenshot", check=False))

    def test_sftp(self):
        peer = self.sit("sftp", self.c)
        peer.stdin.write(struct.pack("!IBI", 5, 1, 3))  # SSH_FXP_INIT, version 3
        peer.stdin.flush()
        size, = struct.unpack("!I", peer.stdout.read(4))
        answer = peer.stdout.read(size)
        self.assertEqual(answer[:5], struct.pack("!BI", 2, 3))  # SSH_FXP_VERSION
        peer.stdin.close()
        peer.wait(60)

    def test_metadata_and_templates(self):
        at = f"instances.get({self.c}).metadata"
        seen = self.call(f"{at}.view")
        self.assertTrue(seen["metadata"]["architecture"])
        self.call(f"{at}.writeTemplate", name="own.tpl", content="hello {{ container.name }}\n")
        self.assertIn("own.tpl", self.call(f"{at}.templates")["names"])
        self.assertEqual(self.call(f"{at}.readTemplate(own.tpl)")["content"], "hello {{ container.name }}\n")
        entry = {"when": ["start"], "template": "own.tpl"}
        self.call(f"{at}.update", body={"templates": {"/root/own": entry}}, guard={"patch": True, "etag": seen["etag"]})
        self.assertIn("ETag", self.call(f"{at}.update", check=False, body={}, guard={"patch": True, "etag": seen["etag"]}))
        now = self.daemon.get(f"/1.0/instances/{self.c}/metadata")
        self.assertEqual(now["architecture"], seen["metadata"]["architecture"])
        self.assertEqual(now["templates"]["/root/own"]["template"], "own.tpl")
        self.assertGreater(len(now["templates"]), 1)  # the image's own stay
        self.assertIn("template", self.call(f"{at}.writeTemplate", check=False, name="bad.tpl", content="{% if %}"))
        self.call(f"{at}.update", body={**now, "templates": {k: v for k, v in now["templates"].items() if k != "/root/own"}})
        self.call(f"{at}.deleteTemplate(own.tpl)")
        self.assertNotIn("own.tpl", self.call(f"{at}.templates")["names"])

    # --- beside instances

    def test_warnings(self):
        pids = [int(p.name) for p in pathlib.Path("/proc").glob("[0-9]*") if self.is_dnsmasq(p / "cmdline")]
        os.kill(pids[0], signal.SIGKILL)
        url = f"/1.0/networks/{self.daemon.bridge}"
        find = lambda: [one for one in self.call("warnings")["items"] if one["entity_url"] == url]
        found = eventually(find, "a warning")[0]
        at = f"warning({found['uuid']})"
        self.call(f"{at}.update", status="acknowledged")
        self.assertEqual(self.call(f"{at}.view")["status"], "acknowledged")
        self.assertEqual(self.call("warnings", filter="status eq new and severity eq high")["items"], [])
        self.assertIn("can be set to", self.call(f"{at}.update", check=False, status="else"))
        self.call(f"{at}.delete")
        self.assertIn("Warning not found", self.call(f"{at}.view", check=False))

    def is_dnsmasq(self, path):
        try:
            words = path.read_bytes()
        except OSError:
            return False
        return b"dnsmasq" in words.split(b"\0")[0] and str(self.daemon.dir).encode() in words

    def test_snapshots_of_volumes(self):
        name = self.daemon.name("v")
        self.daemon.lxc("storage", "volume", "create", "default", name)
        self.addCleanup(self.daemon.lxc, "storage", "volume", "delete", "default", name, check=False)
        at = f"pools.get(default).volume(custom,{name})"
        names = lambda: [one["spec"]["name"] for one in self.call(f"{at}.snapshots")["items"]]
        self.call(f"{at}.snapshot", "--wait", name="one", description="first")
        self.call(f"{at}.snapshot", "--wait")
        self.assertEqual(names(), ["one", "snap0"])
        first = self.call(f"{at}.snapshots")["items"][0]
        self.assertEqual(first["spec"]["description"], "first")
        self.call(f"{at}.updateSnapshot(one)", "--wait", body={"description": "other"}, guard={"etag": first["etag"], "patch": True})
        self.assertIn("ETag", self.call(f"{at}.updateSnapshot(one)", "--wait", check=False, body={"description": "x"}, guard={"etag": first["etag"]}))
        self.call(f"{at}.renameSnapshot(one,two)", "--wait")
        self.call(f"{at}.restore(two)", "--wait")
        self.call(f"{at}.deleteSnapshot(snap0)", "--wait")
        self.assertEqual([(one["spec"]["name"], one["spec"]["description"]) for one in self.call(f"{at}.snapshots")["items"]], [("two", "other")])

    def test_interfaces_of_the_host(self):
        shown = {one["spec"]["name"]: one for one in self.call("networks.unmanaged")["items"]}
        self.assertEqual(shown["lo"]["spec"]["type"], "loopback")
        self.assertNotIn(self.daemon.bridge, shown)
        self.assertFalse(self.call("networks.get(lo).view")["managed"])
        self.assertTrue(self.call(f"networks.get({self.daemon.bridge}).view")["managed"])

    def test_metrics(self):
        everything = self.call("metrics")["text"]
        self.assertIn("troupe_resident_bytes", everything)
        self.assertIn(f'name="{self.c}"', everything)
        self.assertNotIn("troupe_resident_bytes", self.call("metrics", project="default")["text"])
        self.assertIn("Project not found", self.call("metrics", check=False, project="none"))

    def test_sinks(self):
        self.call("createSink", "--wait", name="bus", type="file", config={"path": "bus.log"}, filter=["default.profile.>"])
        self.addCleanup(self.daemon.outcome, "DELETE", "/1.0/sinks/bus")
        self.assertEqual([one["spec"]["name"] for one in self.call("sinks")["items"]], ["bus"])
        seen = self.call("sink(bus).view")
        self.call("sink(bus).update", "--wait", body={"description": "mine"}, guard={"etag": seen["etag"], "patch": True})
        self.assertIn("ETag", self.call("sink(bus).update", check=False, body={}, guard={"etag": seen["etag"]}))
        seen = self.call("sink(bus).view")["spec"]
        self.assertEqual((seen["description"], seen["filter"]), ("mine", ["default.profile.>"]))
        self.call("profiles.create", "--wait", name="sunk")
        self.call("profiles.get(sunk).delete", "--wait")
        eventually(lambda: self.call("sink(bus).state")["status"]["delivered"] == 2, "two events")
        self.assertEqual(self.call("sink(bus).deadLetters")["items"], [])
        self.call("sink(bus).deleteDeadLetters", "--wait")
        self.call("sink(bus).delete", "--wait")
        self.assertIn("Sink not found", self.call("sink(bus).view", check=False))

    def test_certificates(self):
        one = Identity(pathlib.Path(tempfile.mkdtemp(dir=self.daemon.home)), "one")
        self.call("auth.certificates.create", "--wait", name="one", certificate=one.base64, restricted=True, projects=["default"])
        at = f"auth.certificates.get({one.fingerprint[:12]})"
        shown = self.daemon.get(f"/1.0/certificates/{one.fingerprint}")
        self.assertEqual((shown["name"], shown["restricted"], shown["projects"]), ("one", True, ["default"]))
        self.call(f"{at}.update", "--wait", body={"name": "other"}, given=["name"])
        seen = self.call(f"{at}.view")["spec"]
        self.assertEqual((seen["name"], seen["projects"]), ("other", ["default"]))
        self.assertIn(one.fingerprint, json.dumps(self.call("auth.certificates.list")))
        self.call(f"{at}.delete", "--wait")
        self.assertEqual(self.daemon.request("GET", f"/1.0/certificates/{one.fingerprint}")[0], 404)
        self.assertIn("listens on no network address", self.call("auth.certificates.invite", check=False, name="later"))


if __name__ == "__main__":
    unittest.main()
