"""What programs use: the examples, libtroupe and the Python package, also while the daemon is killed and started again."""

import asyncio
import contextlib
import pathlib
import random
import signal
import socket
import subprocess
import sys
import threading
import time
import unittest

from event_stream import EventStream
from https_e2e import HttpsTest
from identities import Identity
from pages import examples_of, on_this_host
from troupe_e2e import BIN, eventually, run

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "cli" / "python"))
import troupe  # noqa: E402

KILLS = 6
BUSYBOX = {"type": "image", "alias": "busybox"}


class ProgramsTest(HttpsTest):
    def command(self, name, *words):
        """An example: a program on libtroupe, or a script."""
        if name.endswith(".py"):
            return ["/usr/bin/python3", ROOT / "examples" / "python" / name, *words]
        return [BIN / f"example_{name}", self.daemon.dir, *words]

    def run_example(self, name, *words, **more):
        return run(*self.command(name, *words), env=self.daemon.env, **more)

    def start_example(self, name, *words):
        """Its output goes to a file, which is returned."""
        path = self.daemon.home / f"{name}.out"
        with open(path, "wb") as out:
            process = subprocess.Popen([str(word) for word in self.command(name, *words)], env=self.daemon.env, stdout=out, stderr=out)
        self.addCleanup(process.wait, 30)
        self.addCleanup(process.terminate)
        return path

    def client(self):
        return troupe.Client(str(self.daemon.dir / "unix.socket"))

    def made(self, word):
        name = self.daemon.name(word)
        self.addCleanup(self.daemon.delete, name, check=False)
        return name

    # --- the examples

    def test_an_operation_is_shown_step_by_step(self):
        name = self.made("steps")
        shown = self.run_example("follow_operation", "busybox", name).stdout.splitlines()
        self.assertIn("volume.clone done", [line.split(",")[0] for line in shown])
        self.assertEqual(shown[-1].strip(), "Creating instance: succeeded")
        again = self.run_example("follow_operation", "busybox", name, check=False)
        self.assertEqual((again.returncode, again.stderr), (1, f'Error: Instance "{name}" already exists\n'))

    def test_instances_are_launched_side_by_side(self):
        self.addCleanup(self.daemon.lxc, "delete", "-f", "fleet-0", "fleet-1", check=False)
        self.assertEqual(self.run_example("launch_fleet", "busybox", 2).stdout,
                         "".join(f"fleet-{at}: exit code 0, says fleet-{at}\n" for at in range(2)))
        names = self.made("one"), self.made("two")
        shown = self.run_example("launch.py", "busybox", *names).stdout
        for name in names:
            self.assertIn(f"{name}: instance.boot done", shown)
            self.assertEqual(self.daemon.status(name), "Running")
        self.daemon.note_cards()

    def test_a_handle_is_given_away_and_taken_back(self):
        said = self.run_example("guard", self.daemon.launch("guarded")).stdout
        self.assertIn("child: it is Running\n", said)
        self.assertIn("This handle does not allow Instance.stop", said)
        self.assertIn("This handle was revoked", said)

    def test_what_stops_is_started_again(self):
        self.addCleanup(self.daemon.lxc, "delete", "-f", "pool-0", check=False)
        self.daemon.lxc("init", "busybox", "pool-0")
        keeper = self.start_example("autoscaler", 1)
        self.addCleanup(lambda: self.daemon.note_cards())
        starts = lambda: keeper.read_text().count("pool-0: succeeded")
        eventually(lambda: starts() == 1, "the first start")
        self.daemon.lxc("stop", "-f", "pool-0")
        eventually(lambda: starts() == 2, "the second start")
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start()
        self.daemon.lxc("stop", "-f", "pool-0")
        eventually(lambda: starts() == 3, "a start after the daemon was killed")

    def test_without_a_daemon_programs_say_so(self):
        nowhere = self.daemon.home / "nowhere"
        for name, words in (("subscribe", ()), ("subscribe.py", ("--dir", nowhere))):
            command = [nowhere if word == self.daemon.dir else word for word in self.command(name, *words)]
            done = run(*command, check=False)
            self.assertEqual(done.returncode, 1, name)
            self.assertRegex(done.stderr, r"^Error: No daemon answers at /\S+nowhere/\w+\.socket: No such file or directory$")

    # --- nothing is missed

    def test_readers_get_every_event_once_however_often_the_daemon_is_killed(self):
        readers = {"subscribe": self.start_example("subscribe"), "subscribe.py": self.start_example("subscribe.py", "--since", "beginning", "--type", "lifecycle", "--type", "operation")}
        over = threading.Event()

        def change():
            for at in range(1 << 30):
                if over.is_set():
                    return
                with contextlib.suppress(Exception):
                    self.daemon.request("PATCH", "/1.0/profiles/default", {"description": str(at)})

        load = threading.Thread(target=change)
        load.start()
        try:
            for name, path in readers.items():  # who has never met a daemon gives up
                eventually(lambda path=path: path.stat().st_size, f"the first event at {name}")
            for _ in range(KILLS):
                time.sleep(random.uniform(0.05, 0.3))  # of changes
                self.daemon.stop(signal.SIGKILL)
                self.daemon.start()
        finally:
            over.set()
            load.join()
        told = {"subscribe": [], "subscribe.py": []}
        with EventStream(str(self.daemon.dir), timeout=30, filter=">", type="lifecycle,operation", since="beginning") as stream:
            for frame in stream:
                if frame["type"] == "bookmark":
                    break
                told["subscribe.py"].append(frame["cursor"])
                if frame["type"] == "lifecycle":
                    told["subscribe"].append(frame["cursor"])
        self.assertGreater(len(told["subscribe"]), 20)
        for name, path in readers.items():
            seen = lambda: [line.split()[0] for line in path.read_text().splitlines()]
            last = told[name][-1]
            eventually(lambda: last in seen(), f"the last event at {name}", 30)
            self.assertEqual(seen()[:len(told[name])], told[name], name)  # there may be newer ones by now

    def test_a_gap_is_told_and_no_reason_to_end(self):
        other = "1:elsewhere:5"  # another log's
        done = self.run_example("subscribe", other, check=False)
        self.assertEqual((done.returncode, done.stdout), (1, ""))
        self.assertIn("another event log", done.stderr)

        async def go():
            with self.assertRaises(troupe.Gap) as gap:
                async for _ in self.client().events(since=other):
                    self.fail("it begins with the gap")
            self.assertEqual(gap.exception.first, 0)
            async for event in self.client().events(since=gap.exception.cursor):
                return event

        self.assertTrue(asyncio.run(go()).cursor)

    # --- the Python package

    def test_an_operation_is_waited_for_over_a_restart(self):
        name = self.daemon.launch("waited")
        client = self.client()

        async def go():
            stop = await client.begin("PUT", f"/1.0/instances/{name}/state", {"action": "stop", "timeout": 30}, idempotency_key=name)
            same = await client.begin("PUT", f"/1.0/instances/{name}/state", {"action": "stop", "timeout": 30}, idempotency_key=name)
            self.assertEqual(same.id, stop.id)
            waiting = asyncio.create_task(stop.wait())
            await asyncio.to_thread(self.daemon.stop, signal.SIGKILL)
            await asyncio.to_thread(self.daemon.start)
            with contextlib.suppress(troupe.OperationFailed):  # it may have been undone
                await waiting
            self.assertTrue((await stop.view()).is_over)

        asyncio.run(go())

    def test_a_record_names_its_children(self):
        client = self.client()
        document = {"profiles": [{"name": "applied"}]}

        async def go():
            parent = await (await client.api.post_apply({"document": document})).wait()
            child, = parent.children
            self.assertEqual((await client.operation(child).view()).parent, parent.id)

        asyncio.run(go())

    def test_what_fails_is_told_in_the_daemons_words(self):
        client, name = self.client(), self.made("failed")

        async def go():
            with self.assertRaises(troupe.Error) as refused:
                await client.request("GET", "/1.0/instances/nobody")
            self.assertEqual((refused.exception.code, str(refused.exception)), (404, "Instance not found"))
            operation = await client.begin("POST", "/1.0/instances", {"name": name, "source": BUSYBOX})
            await operation.wait()
            with self.assertRaisesRegex(troupe.Error, "can't be cancelled"):
                await operation.cancel()
            start = await client.begin("PUT", f"/1.0/instances/{name}/state", {"action": "start"})
            states = [step.state async for step in start.steps()]
            self.assertEqual(states[-1], "done")
            self.daemon.note_cards()
            with self.assertRaisesRegex(troupe.Error, "does not start an operation"):
                await client.begin("GET", "/1.0")

        asyncio.run(go())

    def test_a_durable_subscription_goes_on_after_the_last_event_that_was_done(self):
        client, name = self.client(), self.daemon.name("reader")

        async def read(count):
            seen = []
            async with contextlib.aclosing(client.events(">", since="beginning", durable=name)) as events:
                async for event in events:
                    seen.append(event.cursor)
                    if len(seen) == count:  # an acknowledgement that is still on its way may be lost with the connection
                        eventually(lambda: stored_cursors() == [seen[-2]], "the acknowledgement")
                        return seen

        def stored_cursors():
            return [one["acknowledged"] for one in self.daemon.get("/1.0/events/subscriptions?recursion=1") if one["name"] == name]

        async def go():
            first = await read(5)
            again = await read(3)
            self.assertEqual(again[0], first[-1])
            self.assertEqual(len(set(first + again)), 7)
            await client.request("DELETE", f"/1.0/events/subscriptions/{name}")

        asyncio.run(go())

    def test_over_https_with_a_certificate(self):
        me, other = Identity(self.folder, "program"), Identity(self.folder, "other")
        self.trust(me)
        server = self.daemon.dir / "server.crt"
        client = troupe.Client(self.url, certificate=me.crt, key=me.key, server_certificate=server)

        async def go():
            since = await client.now()
            self.daemon.outcome("PATCH", "/1.0/profiles/default", {"description": "by https"})
            async for event in client.events(since=since, types=["lifecycle"]):
                if event.source.startswith("/1.0/profiles/"):  # others end what earlier tests have begun
                    self.assertEqual((event.action, event.source, event.username), ("profile-updated", "/1.0/profiles/default", "root"))
                    break
            writer = (await client.address.connect())[1]
            self.assertEqual(writer.get_extra_info("socket").getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE), 1)
            writer.close()
            stranger = troupe.Client(self.url, certificate=other.crt, key=other.key, server_certificate=server)
            with self.assertRaisesRegex(troupe.Error, "not authorized|forbidden|not authenticated"):
                await stranger.request("GET", "/1.0/instances")
            wrong = troupe.Client(self.url, server_certificate=other.crt)
            with self.assertRaisesRegex(troupe.Error, "a different certificate"):
                await wrong.request("GET", "/1.0")
            with self.assertRaisesRegex(troupe.Error, "CERTIFICATE_VERIFY_FAILED"):
                await troupe.Client(self.url).request("GET", "/1.0")

        asyncio.run(go())

    def test_the_example_of_the_page(self):
        name = self.made("page")
        text = on_this_host(examples_of("how-to/integrations.md", "python")[2], **{'"app"': f'"{name}"'})
        env = {**self.daemon.env, "PYTHONPATH": str(ROOT / "cli" / "python")}
        shown = run("/usr/bin/python3", "-c", text, env=env).stdout.splitlines()
        self.daemon.note_cards()
        self.assertIn("instance.boot done 0 0", shown)
        self.assertRegex(shown[-1], rf"^1:\S+:\d+ instance-started /1.0/instances/{name}$")


if __name__ == "__main__":
    unittest.main(verbosity=2)
