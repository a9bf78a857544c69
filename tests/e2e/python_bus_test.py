"""Calls of troupe.bus. python_controllers_test.py has its subscriptions."""

import asyncio
import hashlib
import os
import signal
import ssl
import sys

from cluster_e2e import ClusterTest
from identities import Identity, free_port
from pages import examples_of, on_this_host
from python_package import install, issue_token, main, needs_bus, troupe, with_client
from troupe_e2e import DaemonTest, eventually, run

EMPTY = {"type": "none"}
TRACEPARENT = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"


@needs_bus
class Calls(DaemonTest):
    driver = "dir"

    @classmethod
    def furnish(cls):
        address = f"127.0.0.1:{free_port()}"
        cls.daemon.troupe("config", "set", f"core.bus_address={address}")
        cls.url, cls.guest = f"tls://{address}", cls.daemon.launch("guest")

    def connect(self):
        return troupe.bus.Client(str(self.daemon.dir / "bus.socket"))

    async def over_tls(self, **options):
        """Returns the protocol that the daemon records for the client. Its first address has no daemon."""
        options.setdefault("server_certificate", self.daemon.dir / "server.crt")
        async with troupe.bus.Client([f"tls://127.0.0.1:{free_port()}", self.url], **options) as client:
            since, name = await client.now(), os.urandom(4).hex()
            await client.bus.project().profiles().create(name=name, config={"user.large": "x" * 100_000}).wait()
            async for event in client.events(types="lifecycle", since=since):
                if event.source.endswith(name):
                    return event.metadata["requestor"]["protocol"]

    def restart(self):
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start()

    @with_client
    async def test_maps_are_dicts(self, client):
        instances, name = client.bus.project().instances(), self.daemon.name("maps")
        devices = {"eth0": {"type": "none"}}
        created = await instances.create(name=name, type="container", source=EMPTY, config={"user.a": "ä"}, devices=devices)
        spec = (await created["instance"].view())["spec"]
        self.assertEqual((spec["config"]["user.a"], spec["devices"], spec["type"], spec["profiles"]), ("ä", devices, "container", ["default"]))
        self.assertIn(name, [one["spec"]["name"] for one in (await instances.list())["items"]])

    @with_client
    async def test_the_largest_reply_is_decoded(self, client):
        self.assertIn("Instance", [one["name"] for one in (await client.bus.describe())["interfaces"]])

    @with_client
    async def test_errors_have_types(self, client):
        project, errors = client.bus.project(), troupe.bus.errors
        with self.assertRaises(errors.NotFound) as refused:
            await project.instances().get("missing").view()
        self.assertEqual((refused.exception.code, str(refused.exception)), (404, "Instance not found"))
        with self.assertRaises(errors.AlreadyExists):
            await project.profiles().create(name="default").wait()
        restricted = await project.restrict(read_only=True)
        with self.assertRaises(errors.Forbidden):
            await restricted["handle"].profiles().create(name="other")

    @with_client
    async def test_wrong_arguments_are_refused(self, client):
        instances = client.bus.project().instances()
        for wrong in ({"nmae": "a"}, {"profiles": "default"}, {"config": ["a"]}, {"config": {"limits.cpu": 2}}, {"type": "vm"}, {"start": "yes"}):
            with self.subTest(wrong), self.assertRaises((TypeError, ValueError)):
                await instances.create(**wrong)
        self.assertRaises(TypeError, instances.get, "a", "b")
        self.assertFalse(hasattr(instances, "launch"))

    @with_client
    async def test_a_plan_changes_nothing_and_binds_a_run(self, client):
        profiles = client.bus.project().profiles()
        await profiles.create(name="planned").wait()
        plan = await profiles.get("planned").delete().plan()
        self.assertEqual([(one["action"], one["name"]) for one in plan["consequences"]], [("delete", "planned")])
        with self.assertRaises(troupe.bus.errors.Precondition):
            await profiles.get("planned").bind(plan=plan["digest"][::-1]).delete()
        await profiles.get("planned").bind(plan=plan["digest"]).delete().wait()

    @with_client
    async def test_an_operation_has_the_record_of_rest(self, client):
        instances, name = client.bus.project().instances(), self.daemon.name("steps")
        rest = troupe.Client(str(self.daemon.dir / "unix.socket"))
        operation = await instances.create(name=name, source=EMPTY).begin()
        self.assertEqual([step.state async for step in operation.steps()][-1], "done")
        self.assertEqual(await operation.wait(), await rest.operation(operation.id).view())
        with self.assertRaises(troupe.OperationFailed) as failed:
            await instances.get(name).start().wait()  # it has no init
        self.assertEqual(failed.exception.record, await rest.operation(failed.exception.record.id).view())

    @with_client
    async def test_both_apis_take_a_traceparent(self, client):
        project, rest = client.bus.project(), troupe.Client(str(self.daemon.dir / "unix.socket"))
        for operation in (await project.bind(traceparent=TRACEPARENT).profiles().create(name="traced").begin(),
                          await rest.begin("POST", "/1.0/instances", {"name": self.daemon.name("traced"), "source": EMPTY}, traceparent=TRACEPARENT)):
            self.assertEqual((await project.operations().get(operation.id).wait())["traceparent"], TRACEPARENT)

    @with_client
    async def test_a_call_with_a_key_is_repeated_and_runs_once(self, client):
        call = client.bus.project().profiles().bind(key="once").create(name="once")
        first = await call.wait()
        self.restart()  # blocks the event loop, so the client still has its dead connection
        self.assertEqual((await call.wait()).id, first.id)

    @with_client
    async def test_without_a_key_only_reads_are_repeated(self, client):
        profiles = client.bus.project().profiles()
        created = await profiles.create(name="earlier")
        self.restart()
        with self.assertRaises(troupe.Gone):
            await profiles.create(name="lost")
        await profiles.list()
        self.restart()
        self.assertNotIn("lost", [one["spec"]["name"] for one in (await profiles.list())["items"]])
        with self.assertRaises(troupe.Gone):
            await created["profile"].view()

    @with_client
    async def test_exec(self, client):
        data = os.urandom(5_000_000)
        done = await client.exec(self.guest, ["sh", "-c", "cat; echo $A >&2; exit 3"], stdin=data, environment={"A": "b"})
        self.assertEqual((done.returncode, done.stdout == data, done.stderr), (3, True, b"b\n"))
        self.assertEqual((await client.exec(self.guest, ["true"], stdin=data)).returncode, 0)

    @with_client
    async def test_a_cancelled_exec_is_killed(self, client):
        def runs():
            return self.daemon.exec(self.guest, "pidof", "tail", check=False).returncode == 0
        command = asyncio.create_task(client.exec(self.guest, ["tail", "-f", "/dev/null"]))
        await asyncio.to_thread(eventually, runs, "the command")
        command.cancel()
        await asyncio.to_thread(eventually, lambda: not runs(), "its end")

    @with_client
    async def test_streams_carry_large_writes(self, client):
        files, data, chunks = client.bus.project().instances().get(self.guest).files(), os.urandom(900_000), asyncio.Queue()
        stream = (await files.write("/large"))["to"]
        await stream.write(data)
        await stream.end()
        await files.read("/large", chunks.put)
        self.assertTrue(b"".join(chunks.get_nowait() for _ in range(chunks.qsize())) == data)

    @with_client
    async def test_an_image_is_uploaded(self, client):
        (self.daemon.home / "rootfs").mkdir()
        (self.daemon.home / "metadata.yaml").write_text(f"architecture: {os.uname().machine}\ncreation_date: 1\n")
        run("tar", "-C", self.daemon.home, "-czf", self.daemon.home / "image.tgz", "metadata.yaml", "rootfs")
        data = (self.daemon.home / "image.tgz").read_bytes()
        begun = await client.bus.project().images().import_()
        await begun["metadata"].write(data)
        await begun["metadata"].end()
        await begun["upload"].finish().wait()
        self.assertEqual(self.daemon.get(f"/1.0/images/{hashlib.sha256(data).hexdigest()}")["size"], len(data))

    @with_client
    async def test_tls_with_a_certificate(self, _):
        me = Identity(self.daemon.home, "program")
        with self.assertRaises((troupe.Gone, troupe.bus.errors.Forbidden)):
            await self.over_tls(certificate=me.crt, key=me.key)
        self.daemon.troupe("config", "trust", "add", me.crt)
        self.assertEqual(await self.over_tls(certificate=me.crt, key=me.key), "tls")
        with self.assertRaisesRegex(troupe.Error, "a different certificate"):
            await self.over_tls(certificate=me.crt, key=me.key, server_certificate=me.crt)

    @with_client
    async def test_tls_with_a_bearer_token(self, _):
        token = issue_token(self.daemon)
        self.assertEqual(await self.over_tls(token=token), "bearer")
        self.daemon.troupe("auth", "identity", "token", "revoke", "bearer/program")
        with self.assertRaises(troupe.bus.errors.Forbidden):
            await self.over_tls(token=token)

    @with_client
    async def test_only_a_client_that_logs_in_outlasts_the_time_for_it(self, _):
        token, pid = issue_token(self.daemon, "lasting"), self.daemon.get("/1.0")["environment"]["server_pid"]
        async with troupe.bus.Client(self.url, token=token, server_certificate=self.daemon.dir / "server.crt") as client:
            handle = (await client.bus.project().profiles().create(name="lasting"))["profile"]
            context = ssl.create_default_context(cafile=self.daemon.dir / "server.crt")
            context.check_hostname = False
            silent, writer = await asyncio.open_connection(*self.url.removeprefix("tls://").split(":"), ssl=context)
            await silent.read()
            writer.close()
            self.assertEqual((await handle.identify())["name"], "lasting")
            await anext(aiter(client.events(since="beginning", durable="lasting")))
        self.assertEqual(self.daemon.get("/1.0/events/subscriptions/lasting")["owner"], self.daemon.get("/1.0/auth/identities/bearer/lasting")["id"])
        self.assertEqual(self.daemon.get("/1.0")["environment"]["server_pid"], pid)

    def test_the_example_of_the_page_runs_from_the_installed_package(self):
        name = self.daemon.name("page")
        text = on_this_host(examples_of("reference/bus-languages.md", "python")[0], **{'"c1"': f'"{name}"'})
        done = run(sys.executable, "-c", text, env={**install(self.daemon.home / "root"), "PWD": os.getcwd(), "TROUPE_DIR": str(self.daemon.dir)})
        self.assertEqual((done.stdout.split(), done.stderr), (["True", "Running", name, "instance-started"], ""))


@needs_bus
class Failover(ClusterTest):
    bare = True

    def connect(self):
        return troupe.bus.Client([str(one.dir / "bus.socket") for one in reversed(self.cluster.members)])

    @with_client
    async def test_calls_and_events_continue_at_another_member(self, client):
        profiles = client.bus.project().profiles()
        events = client.events("default.profile.*.created", since=await client.now())
        await profiles.create(name="before").wait()
        self.assertEqual((await anext(events)).source, "/1.0/profiles/before")
        self.cluster[-1].kill()
        self.cluster.leader()
        await profiles.bind(key="after").create(name="after").wait()
        self.assertEqual((await anext(events)).source, "/1.0/profiles/after")


if __name__ == "__main__":
    main()
