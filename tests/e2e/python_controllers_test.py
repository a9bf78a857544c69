"""Readers, caches, the work queue and workers of the Python package, over REST and over the bus."""

import asyncio
import contextlib
import signal
import subprocess
import unittest

from cluster_e2e import ClusterTest
from identities import free_port
from pages import examples_of
from python_package import install, issue_token, main, needs_bus, troupe, with_client
from troupe_e2e import COMMAND_SECONDS, DaemonTest, eventually

PROFILES = "default.profile.>"
TENANT_WATCHES_MAX = 32


@contextlib.asynccontextmanager
async def running(*coroutines):
    """An error in one of them fails the test."""
    async with asyncio.timeout(COMMAND_SECONDS), asyncio.TaskGroup() as group:
        tasks = [group.create_task(one) for one in coroutines]
        yield
        for task in tasks:
            task.cancel()


class Calls:
    """A handler whose calls wait until the test decides their results."""

    def __init__(self):
        self.waiting = asyncio.Queue()

    async def __call__(self, *arguments):
        result = asyncio.Future()
        self.waiting.put_nowait((*arguments, result))
        return await result


class Queue(unittest.IsolatedAsyncioTestCase):
    def setUp(self):
        self.queue, self.calls = troupe.WorkQueue(), Calls()

    async def expect(self, wanted, *added):
        for key in added:
            self.queue.add(key)
        key, result = await self.calls.waiting.get()
        self.assertEqual(key, wanted)
        return result

    async def test_a_key_is_queued_once_and_never_runs_beside_itself(self):
        async with running(self.queue.run(self.calls)):
            first = await self.expect("a", "a", "a")
            await self.expect("b", "a", "a", "b")
            first.set_result(None)
            (await self.expect("a")).set_result(None)
            await self.expect("c", "c")
            await self.expect("d", "d")

    async def test_retries_slow_down_until_a_success(self):
        with self.assertLogs("troupe") as logs:
            async with running(self.queue.run(self.calls)):
                (await self.expect("a", "a")).set_exception(KeyError())
                (await self.expect("a")).set_exception(KeyError())
                await self.expect("b", "a", "b")
                (await self.expect("a")).set_result(0.01)
                (await self.expect("a")).set_exception(KeyError())
                await self.expect("a")
        self.assertEqual([record.args[1] for record in logs.records], [0.1, 0.2, 0.1])

    async def test_a_run_that_hangs_is_cancelled_and_retried(self):
        with self.assertLogs("troupe"):
            async with running(self.queue.run(self.calls, timeout=0.01)):
                first = await self.expect("a", "a")
                await self.expect("a")
                self.assertTrue(first.cancelled())

    async def test_the_earliest_delay_counts(self):
        async with running(self.queue.run(self.calls)):
            for seconds in (3600, 0.01, 3600):
                self.queue.add_after("a", seconds)
            await self.expect("a")


class OverRest(DaemonTest):
    driver = "dir"
    socket, scheme, address_key = "unix.socket", "https", "core.https_address"

    def client(self, address, **options):
        return contextlib.nullcontext(troupe.Client(address, **options))

    def connect(self):
        return self.client(str(self.daemon.dir / self.socket))

    def must(self, method, path, body=None):
        status, error = self.daemon.outcome(method, path, body)
        self.assertLess(status, 300, error)

    def create(self, *names):
        for name in names:
            self.must("POST", "/1.0/profiles", {"name": name})

    def restart(self):
        """Blocks the event loop, so a client reconnects only at the test's next await."""
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start()

    def cause_gap(self, prefix):
        self.must("PATCH", "/1.0", {"config": {"events.retention.count": "20"}})
        self.create(*(f"{prefix}{n}" for n in range(30)))
        eventually(lambda: not self.daemon.get(f"/1.0/events/history?filter=default.profile.{prefix}0.*"), "the deletion of old events")
        self.must("PATCH", "/1.0", {"config": {"events.retention.count": ""}})
        self.restart()

    @with_client
    async def test_a_durable_reader_passes_a_gap(self, client):
        since = await client.now()
        self.cause_gap("read")
        with self.assertRaises(troupe.Gap):
            await anext(client.events(PROFILES, durable="reader", since=since))
        self.assertEqual((await anext(client.events(PROFILES, durable="reader"))).action, "profile-created")

    @with_client
    async def test_a_worker_passes_a_gap(self, client):
        since, calls = await client.now(), Calls()
        self.cause_gap("work")
        with self.assertRaises(troupe.Gap):
            await client.work(PROFILES, calls, durable="late", since=since)
        async with running(client.work(PROFILES, calls, durable="late")):
            self.assertEqual((await calls.waiting.get())[0].action, "profile-created")

    @with_client
    async def test_events_have_a_snapshot_once_and_then_changes(self, client):
        self.create("shown")
        events = client.events("default.profile.shown.*", snapshot=True, changes=True)
        first, marker = await anext(events), await anext(events)
        self.assertEqual((first.type, first.kind, first.name, first.metadata["name"], marker.type), ("snapshot", "profile", "shown", "shown", "marker"))
        self.restart()
        self.must("PATCH", "/1.0/profiles/shown", {"config": {"user.a": "1"}})
        self.assertEqual((await anext(events)).changes, [{"path": ["config", "user.a"], "old": None, "new": "1"}])

    @with_client
    async def test_events_equal_those_of_the_history(self, client):
        since = await client.now()
        self.create("größe", *(f"many{n}" for n in range(400)))  # more events than a reader has credits
        self.addCleanup(self.must, "DELETE", "/1.0/profiles/gr%C3%B6%C3%9Fe")
        self.assertIn("/1.0/profiles/gr%C3%B6%C3%9Fe", [change.url for change in await anext(client.watch(PROFILES).updates())])
        self.daemon.exec(self.daemon.launch("guest"), "echo", "a b")
        stored = self.daemon.get(f"/1.0/events/history?filter=default.%3E&limit=10000&after={since.rpartition(':')[2]}")
        events = client.events("default.>", since=since, types=["lifecycle", "operation", "security"], changes=True)
        received = [await anext(events) for _ in stored]
        for event, frame in zip(received, stored):
            self.assertEqual(event, troupe.events.event_of(frame, ""))
        command = next(event for event in received if event.action == "instance-exec")
        self.assertEqual(command.typed["context"]["command"], ["echo", "a b"])
        self.assertTrue(command.operation)

    @with_client
    async def test_a_subject_that_cannot_match_is_a_warning(self, client):
        with self.assertWarnsRegex(UserWarning, "instnace"):
            self.assertEqual(await anext(client.watch("default.instnace.>").updates()), [])

    @with_client
    async def test_a_cache_reports_the_differences_after_a_reconnect(self, client):
        self.create("same", "changed", "deleted", "recreated")
        cache = client.watch(PROFILES)
        updates = cache.updates()
        self.assertCountEqual([change.url for change in await anext(updates)], self.daemon.get("/1.0/profiles"))
        self.restart()
        self.must("PATCH", "/1.0/profiles/changed", {"description": "new"})
        self.must("DELETE", "/1.0/profiles/deleted")
        self.must("DELETE", "/1.0/profiles/recreated")
        self.create("recreated", "added")
        self.assertEqual({(old or new).name: (bool(old), bool(new)) for _, old, new in await anext(updates)},
                         {"changed": (True, True), "recreated": (True, True), "deleted": (True, False), "added": (False, True)})
        self.assertEqual(cache["/1.0/profiles/changed"].object["description"], "new")
        self.assertCountEqual(cache, self.daemon.get("/1.0/profiles"))

    @with_client
    async def test_a_controller_gets_the_old_and_the_new_key(self, client):
        calls, url = Calls(), "/1.0/profiles/owned"

        async def next_call():
            cache, key, result = await calls.waiting.get()
            result.set_result(None)
            return key, url in cache

        self.must("POST", "/1.0/profiles", {"name": "owned", "config": {"user.owner": "a"}})
        async with running(client.reconcile(PROFILES, calls, key=lambda one: one.object["config"].get("user.owner"))):
            self.assertEqual(await next_call(), ("a", True))
            self.must("PATCH", url, {"config": {"user.owner": "b"}})
            self.assertEqual([await next_call(), await next_call()], [("a", True), ("b", True)])
            self.must("DELETE", url)
            self.assertEqual(await next_call(), ("b", False))

    @with_client
    async def test_a_worker_gets_an_event_again_after_a_failure_and_a_restart(self, client):
        calls = Calls()
        async with running(client.work(PROFILES, calls, durable="retried", since=await client.now())):
            self.create("job")
            first, result = await calls.waiting.get()
            with self.assertLogs("troupe"):
                result.set_exception(KeyError())
                second, result = await calls.waiting.get()
            self.assertEqual((first.attempt, second.attempt, second.cursor), (1, 2, first.cursor))
            self.restart()
            self.assertEqual((await calls.waiting.get())[0].cursor, first.cursor)
            self.assertTrue(result.cancelled())

    async def exceed_the_limit_of_watches(self, client):
        """The last watch waits until the others end."""
        *others, last = (client.watch().updates() for _ in range(TENANT_WATCHES_MAX + 1))
        await asyncio.gather(*map(anext, others))
        with self.assertLogs("troupe") as logs:
            waiting = asyncio.ensure_future(anext(last))
            await asyncio.to_thread(eventually, lambda: logs.records, "the refusal")
        await asyncio.gather(*(one.aclose() for one in others))
        self.assertTrue(await waiting)

    @with_client
    async def test_a_tenant_watches_and_works_in_its_project(self, _):
        address, calls = f"127.0.0.1:{free_port()}", Calls()
        self.must("PATCH", "/1.0", {"config": {self.address_key: address}})
        self.must("POST", "/1.0/projects", {"name": "shop"})
        token = issue_token(self.daemon, "tenant", ("project", "/1.0/projects/shop", "operator"))
        async with self.client(f"{self.scheme}://{address}", token=token, server_certificate=self.daemon.dir / "server.crt", project="shop") as client:
            self.assertEqual([change.url for change in await anext(client.watch("shop.profile.>").updates())], ["/1.0/profiles/default?project=shop"])
            await self.exceed_the_limit_of_watches(client)
            async with running(client.work("shop.profile.>", calls, durable="orders", project="shop", since=await client.now())):
                self.must("PATCH", "/1.0/profiles/default?project=shop", {"description": "new"})
                self.assertEqual((await calls.waiting.get())[0].project, "shop")


@needs_bus
class OverBus(OverRest):
    socket, scheme, address_key = "bus.socket", "tls", "core.bus_address"

    def client(self, address, **options):
        return troupe.bus.Client(address, **options)


class ClusterOverRest(ClusterTest):
    bare = True
    socket, client = OverRest.socket, OverRest.client

    def connect(self, first=2):
        return self.client([str(one.dir / self.socket) for one in self.cluster[first:] + self.cluster[:first]])

    @with_client
    async def test_workers_and_a_cache_continue_when_their_member_is_killed(self, client):
        calls, since, cache = Calls(), await client.now(), client.watch(PROFILES)
        updates, wanted = cache.updates(), {f"/1.0/profiles/p{n}" for n in range(3)}
        await anext(updates)

        def work(at):
            return running(at.work("default.profile.*.created", calls, durable="@jobs", since=since, concurrency=1))

        async with work(client), self.connect(0) as other:
            self.cluster[0].must("POST", "/1.0/profiles", {"name": "p0"})
            await calls.waiting.get()
            async with work(other):
                self.cluster[0].must("POST", "/1.0/profiles", {"name": "p1"})
                held = await calls.waiting.get()  # now each worker has an unfinished event
                self.cluster[2].kill()
                self.cluster.leader().must("POST", "/1.0/profiles", {"name": "p2"})
                calls.waiting.put_nowait(held)
                while not wanted <= set(cache):
                    await anext(updates)
                while wanted:
                    event, result = await calls.waiting.get()
                    if not result.cancelled():
                        result.set_result(None)
                        wanted.discard(event.source)


@needs_bus
class ClusterOverBus(ClusterOverRest):
    socket, client = OverBus.socket, OverBus.client


class Manual(DaemonTest):
    driver = "dir"

    def start_example(self, number):
        env = {**install(self.daemon.home / f"root{number}"), "TROUPE_DIR": str(self.daemon.dir)}
        command = ["/usr/bin/python3", "-c", examples_of("how-to/controllers.md", "python")[number]]
        process = self.enterContext(subprocess.Popen(command, env=env, stdout=subprocess.PIPE, text=True))
        self.addCleanup(process.kill)
        return process

    def test_the_controller_starts_an_instance_and_the_worker_reports_it(self):
        name = self.daemon.name("kept")
        self.daemon.lxc("init", "busybox", name, "-c", "user.keep_running=true")
        self.start_example(0)
        eventually(lambda: self.daemon.status(name) == "Running", "the start")
        self.assertEqual(self.start_example(2).stdout.readline(), f"/1.0/instances/{name} 1\n")


if __name__ == "__main__":
    main()
