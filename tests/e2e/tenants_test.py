"""A provider and its tenants on one server: shares, withdrawn permissions, suspension, totals, restores and deletion."""

import concurrent.futures
import json
import select
import socket
import unittest

from https_e2e import RolesTest
from identities import Identity, free_port
from jobs_e2e import BackupJob
from troupe_e2e import BIN, COMMAND_SECONDS, eventually, run


class Tenant:
    def __init__(self, test, name, config=None):
        self.test, self.name, self.url, self.identity = test, name, f"/1.0/projects/{name}", Identity(test.folder, name)
        if name != "default":
            test.must("POST", "/1.0/projects", {"name": name, "storage": "default", "config": {"restricted": "true", "features.images": "false", "trash.expiry": "0d", **(config or {})}})
            test.addCleanup(test.daemon.outcome, "DELETE", f"{self.url}?force=true")
        test.trust(self.identity, restricted=True, projects=[name])

    def path(self, below):
        return f"/1.0/{below}{'&' if '?' in below else '?'}project={self.name}"

    def call(self, method, below, body=None):
        return self.test.call(method, self.path(below), body, self.identity)[1]

    def error(self, method, below, body=None):
        reply = self.call(method, below, body)
        return self.test.daemon.get(reply["operation"].split("?")[0] + "/wait")["err"] if reply.get("operation") else reply.get("error", "")

    def must(self, *request):
        self.test.assertEqual(self.error(*request), "")

    def configure(self, config):
        return self.test.daemon.outcome("PATCH", self.url, {"config": config})[1]

    def troupe(self, *words, **more):
        """As the administrator."""
        return self.test.daemon.troupe("--project", self.name, *words, **more).stdout

    def launch(self, word, **more):
        name = self.test.daemon.name(word)
        self.must("POST", "instances", {"name": name, "source": {"type": "image", "alias": "busybox"}, "start": True, **more})
        return name

    def used(self, share):
        return self.test.daemon.get(f"{self.url}/state")["shares"][share]["Usage"]

    def stalled_download(self):
        """The URL of an operation that waits for an image server."""
        server = self.test.enterContext(socket.create_server(("127.0.0.1", 0)))
        address = f"127.0.0.1:{server.getsockname()[1]}"
        self.configure({"restricted.images.servers": address})
        source = {"type": "url", "url": f"https://{address}/image.iso"}
        operation = self.call("POST", "storage-pools/default/volumes/custom", {"name": "stalled", "content_type": "iso", "source": source})["operation"].split("?")[0]
        server.settimeout(COMMAND_SECONDS)
        self.test.enterContext(server.accept()[0])
        return operation


class Tenants(RolesTest):
    driver = "dir"

    def bus(self, tenant, *words):
        config = self.daemon.get("/1.0")["config"]
        address = config.get("core.bus_address", f"127.0.0.1:{free_port()}")
        self.set("core.bus_address", address)
        done = run(BIN / "troupe", "bus", "call", *words, "--project", tenant.name, "--server", address, "--server-cert", self.daemon.dir / "server.crt",
                   "--cert", tenant.identity.crt, "--key", tenant.identity.key, env=self.daemon.env, check=False)
        return done.stdout + done.stderr

    def test_records_are_limited_under_concurrent_requests(self):
        shop = Tenant(self, "counted", {"limits.records": "6", "limits.records.size": "20KiB"})
        self.assertIn("limits.records.size is 20KiB", shop.error("PATCH", "profiles/default", {"config": {"user.a": "x" * 30000}}))
        with concurrent.futures.ThreadPoolExecutor(20) as pool:
            errors = list(pool.map(lambda number: shop.error("POST", "profiles", {"name": f"p{number}"}), range(20)))
        self.assertEqual(set(errors), {"", 'Reached the limit of project "counted": limits.records is 6'})
        self.assertEqual(len(self.daemon.get(shop.path("profiles"))), errors.count("") + 1)
        self.assertLessEqual(shop.used("records"), 6)
        self.assertFalse(shop.configure({"limits.records": "1"}))
        self.assertIn("limits.records", self.bus(shop, "profiles.create", '{"name": "more"}'))
        self.assertIn("limits.records", shop.error("POST", "instances", {"name": "more", "source": {"type": "none"}}))
        shop.must("DELETE", f"profiles/p{errors.index('')}")
        self.must("POST", shop.path("profiles"), {"name": "of-the-provider"})

    def test_streams_are_limited_and_given_back(self):
        shop, other = Tenant(self, "streaming", {"limits.streams": "2"}), Tenant(self, "other")
        name = shop.launch("web")
        streams = [self.websocket(path, shop.identity) for path in (shop.path("events"), "/1.0/events?all-projects=true")]
        self.assertIn("limits.streams", shop.error("GET", f"instances/{name}/files?path=/etc/inittab"))
        self.assertIn("limits.streams", shop.error("POST", f"instances/{name}/exec", {"command": ["true"], "wait-for-websocket": True}))
        self.assertIn("limits.streams", self.bus(shop, "events.subscribe"))
        self.websocket(other.path("events"), other.identity)
        streams.pop().close()
        eventually(lambda: shop.used("streams") == 1, "the stream is given back")
        self.assertIn(b"::", shop.call("GET", f"instances/{name}/files?path=/etc/inittab"))

    def test_events_are_limited_but_a_stop_and_a_deletion_pass(self):
        shop = Tenant(self, "talking")
        name = shop.launch("web")
        shop.configure({"limits.events": "1KiB"})
        self.assertIn("limits.events", shop.error("POST", "profiles", {"name": "more"}))
        self.assertEqual(len(self.daemon.get(shop.path("profiles"))), 1)
        self.assertIn("limits.events", shop.error("PUT", "instances", {"state": {"action": "restart", "force": True}}))
        shop.must("PUT", "instances", {"state": {"action": "stop", "force": True}})
        shop.must("DELETE", f"instances/{name}")

    def test_address_sets_count_as_their_subnets(self):
        shop = Tenant(self, "blocking", {"features.networks": "true", "limits.networks.entries": "100"})
        shop.must("POST", "network-address-sets", {"name": "few", "addresses": ["192.0.2.1", "192.0.2.3"]})
        self.assertIn("limits.networks.entries", shop.error("PUT", "network-address-sets/few", {"addresses": ["::1-ffff::fffe"]}))
        self.assertEqual(shop.used("networks.entries"), 2)
        shop.configure({"limits.networks.entries": "0"})
        shop.must("PUT", "network-address-sets/few", {"addresses": ["192.0.2.1"]})


    def test_an_operation_takes_a_share_and_ends_with_its_permission(self):
        shop, other = Tenant(self, "busy", {"limits.operations": "1"}), Tenant(self, "other")
        certificate = f"/1.0/certificates/{shop.identity.fingerprint}"
        self.must("PATCH", certificate, {"projects": [shop.name, other.name]})
        operation = shop.stalled_download()
        self.assertIn("limits.operations", shop.error("POST", "profiles", {"name": "more"}))
        other.must("POST", "profiles", {"name": "more"})
        stream = self.websocket(shop.path("events"), shop.identity)
        self.must("PATCH", certificate, {"projects": [shop.name]})
        self.assertCut(stream)
        self.assertEqual(self.daemon.get(operation)["status"], "Running")
        self.must("PATCH", certificate, {"projects": [other.name]})
        self.assertEqual(self.daemon.get(operation + "/wait")["status"], "Cancelled")
        self.assertEqual(self.daemon.get(shop.path("storage-pools/default/volumes/custom")), [])
        eventually(lambda: shop.used("operations") == 0, "the share is given back")

    def test_a_short_token_ends_its_stream_after_a_long_one(self):
        self.group("viewers", ("project", "/1.0/projects/default", "viewer"))
        self.must("POST", f"{self.IDENTITIES}/bearer", {"name": "ci", "groups": ["viewers"]})

        def stream(expiry):
            token = self.daemon.troupe("auth", "identity", "token", "issue", "bearer/ci", "--expiry", expiry).stdout.strip()
            return lambda: self.websocket("/1.0/events", None, f"Authorization: Bearer {token}\r\n")

        first, connect = stream("1d")(), stream("6S")
        self.assertCut(first)
        self.assertCut(connect())

    def test_a_restriction_is_refused_while_a_resource_violates_it(self):
        shop = Tenant(self, "zoned", {"features.networks.zones": "true", "restricted.networks.zones": "shop.test", "restricted.containers.interception": "allow"})
        zone = {"name": "shop.test", "config": {"peers.a.address": "127.0.0.1", "peers.a.port": "8053"}}
        self.assertIn("NOTIFY", shop.error("POST", "network-zones", zone))
        shop.configure({"restricted.networks.zones.peers": "127.0.0.1"})
        shop.must("POST", "network-zones", zone)
        mounting = {"name": "mounting", "source": {"type": "none"}, "config": {"security.syscalls.intercept.mount.allowed": "ext4"}}
        self.assertIn("interception=allow", shop.error("POST", "instances", mounting))
        shop.configure({"restricted.containers.interception": "full"})
        shop.must("POST", "instances", mounting)
        before = self.daemon.get(shop.url)
        for key, value, culprit in (("networks.zones", "other.test", "shop.test"), ("networks.zones.peers", "", "shop.test"), ("containers.interception", "allow", "mounting")):
            self.assertIn(f'"{culprit}"', shop.configure({f"restricted.{key}": value}))
        self.assertEqual(self.daemon.get(shop.url), before)

    def test_launches_take_turns_and_can_be_cancelled_while_they_wait(self):
        shop = Tenant(self, "eager")
        names = [self.daemon.name(f"n{number}") for number in range(16)]

        def launch(name):
            operation = shop.call("POST", "instances", {"name": name, "source": {"type": "image", "alias": "busybox"}, "start": True})["operation"].split("?")[0]
            if name in names[::2]:
                self.daemon.request("DELETE", operation)
            return self.daemon.get(operation + "/wait")["status"]

        with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
            results = dict(zip(names, pool.map(launch, names)))
        self.assertEqual({results[name] for name in names[1::2]}, {"Success"})
        self.assertEqual({one["name"]: one["status"] for one in self.daemon.get(shop.path("instances?recursion=1"))}, {name: "Running" for name in names if results[name] != "Cancelled"})

    def test_a_tenant_with_cyclic_acls_is_applied_and_deleted(self):
        self.addCleanup(self.daemon.outcome, "DELETE", "/1.0/network-acls/imposed")
        document = json.dumps({
            "projects": [{"name": "linked", "config": {"restricted": "true", "features.networks": "true", "restricted.networks.acls": "imposed"}}],
            "network_acls": [{"name": "imposed"}] + [{"name": name, "project": "linked", "ingress": [{"action": "allow", "state": "enabled", "source": other}]}
                                                     for name, other in (("app", "db"), ("db", "app"))]})
        for _ in range(2):
            self.daemon.troupe("apply", "-f", "-", stdin=document)
            self.assertEqual([one["ingress"][0]["source"] for one in self.daemon.get("/1.0/network-acls?project=linked&recursion=1")], ["db", "app"])
        self.set("users.template", "linked")
        self.assertIn("users.template", self.daemon.troupe("project", "delete", "linked", "--tenant", "--yes", check=False).stderr)
        self.assertEqual(len(self.daemon.get("/1.0/network-acls?project=linked")), 2)
        self.set("users.template", "")
        self.daemon.troupe("project", "delete", "linked", "--tenant", "--yes")
        self.assertEqual(self.daemon.request("GET", "/1.0/projects/linked")[0], 404)

    def test_a_project_with_a_dot_in_its_name_has_events(self):
        shop = Tenant(self, "team.a")
        shop.must("POST", "profiles", {"name": "web"})
        self.assertIn("profile-created", json.dumps(shop.call("GET", "events/history?type=lifecycle")))

    def test_the_target_of_a_forward_is_not_taken_by_a_change_of_the_device_type(self):
        shop, network = Tenant(self, "filtered", {"restricted.networks.filtering": "true"}), f"/1.0/networks/{self.daemon.bridge}"
        address = self.daemon.get(network)["config"]["ipv4.address"].rsplit(".", 1)[0] + ".50"
        self.must("POST", f"{network}/forwards", {"listen_address": "192.0.2.1", "config": {"target_address": address}})
        self.addCleanup(self.must, "DELETE", f"{network}/forwards/192.0.2.1")
        name = shop.launch("web", start=False, devices={"eth0": {"type": "none", "ipv4.address": address}})
        self.assertIn("reserved", shop.error("PATCH", f"instances/{name}", {"devices": {"eth0": {"type": "nic", "network": self.daemon.bridge, "ipv4.address": address}}}))
        self.assertEqual(self.daemon.get(shop.path(f"instances/{name}"))["devices"]["eth0"]["type"], "none")

    def test_a_suspended_tenant_is_locked_out_and_loses_nothing(self):
        shop = Tenant(self, "unpaid")
        name, idle = shop.launch("web", ephemeral=True), shop.launch("idle", start=False)
        shop.troupe("exec", name, "--", "touch", "/root/kept")
        document = json.dumps({"projects": [{"name": shop.name}], "instances": [{"name": name, "project": shop.name, "state": "running"}]})
        self.daemon.troupe("apply", "-f", "-", stdin=document)
        stream = self.websocket(shop.path("events"), shop.identity)
        self.daemon.troupe("project", "suspend", shop.name)
        self.assertCut(stream)
        self.assertIn("suspended", shop.error("PUT", f"instances/{name}/state", {"action": "unfreeze"}))
        self.assertIn("suspended", self.bus(shop, "instances.list"))
        other = Tenant(self, "paid")
        self.must("PATCH", f"/1.0/certificates/{other.identity.fingerprint}", {"projects": [shop.name, other.name]})
        self.assertIn("suspended", other.error("POST", "instances", {"name": "copy", "source": {"type": "copy", "project": shop.name, "source": idle}}))
        self.assertIn("suspended", self.call("GET", f"/1.0/events/history?filter={shop.name}.%3E", identity=shop.identity)[1]["error"])
        self.assertIn("suspended", self.daemon.outcome("PUT", shop.path(f"instances/{idle}/state"), {"action": "start"})[1])
        self.assertIn("suspended", self.daemon.outcome("PUT", shop.path(f"instances/{name}/state"), {"action": "restart", "force": True})[1])
        self.daemon.troupe("apply", "-f", "-", stdin=document)
        self.assertEqual(shop.troupe("list", "-c", "s", "-f", "csv").split(), ["FROZEN", "STOPPED"])
        self.daemon.troupe("project", "resume", shop.name)
        self.assertEqual(shop.troupe("exec", name, "--", "ls", "/root/kept"), "/root/kept\n")
        shop.must("PUT", f"instances/{idle}/state", {"action": "start"})

    def test_the_doctor_and_the_totals_show_a_tenant_its_own(self):
        self.set("metrics.history.interval", "1")
        self.addCleanup(self.set, "metrics.history.interval", "")
        shop, other = Tenant(self, "metered"), Tenant(self, "other")
        name = shop.launch("web", devices={"eth0": {"type": "nic", "network": self.daemon.bridge}})
        findings = shop.call("GET", f"instances/{name}/network-doctor")["metadata"]
        self.assertEqual({one["subject"] for one in findings}, {shop.path(f"instances/{name}")})
        self.assertEqual(self.call("GET", shop.path(f"instances/{name}/network-doctor"), identity=other.identity)[0], 404)
        history = f"/1.0/events/history?entity=instance/{shop.name}/{name}"
        self.assertTrue(self.call("GET", history, identity=shop.identity)[1]["metadata"])
        self.assertEqual(self.call("GET", history, identity=other.identity)[0], 404)

        def totals():
            return json.loads(self.daemon.troupe("project", "usage", shop.name, "-f", "json").stdout)

        eventually(totals, "the first sample")
        gateway = self.daemon.get(f"/1.0/networks/{self.daemon.bridge}")["config"]["ipv4.address"].split("/")[0]
        eventually(lambda: " 0% packet loss" in shop.troupe("exec", name, "--", "ping", "-c1", "-s", "60000", gateway, check=False), "a large ping")
        eventually(lambda: sum(month["network_sent"] for month in totals()) > 60000, "its bytes are counted")
        shop.troupe("delete", "-f", name)
        self.assertIn(sum(month["network_sent"] for month in totals()), range(60000, 200000))
        self.assertEqual(self.daemon.get(f"{other.url}/state")["totals"], [])

    def test_a_tenant_restores_only_its_own_backups(self):
        shop, other = Tenant(self, "saved"), Tenant(self, "other", {"restricted.backups.jobs": "nightly"})
        name, backups = shop.launch("web", start=False), "backup-jobs/nightly/backups"
        shop.troupe("file", "push", "-", f"{name}/root/file", stdin="orders")
        job = BackupJob(self.daemon, "nightly", {"projects": shop.name})
        self.addCleanup(job.delete)
        job.run()
        self.assertIn("restricted.backups.jobs", shop.error("GET", backups))
        shop.configure({"restricted.backups.jobs": "nightly"})
        (backup,) = (f"{backups}/{one['id']}" for one in shop.call("GET", backups)["metadata"])
        self.assertIn(name, self.bus(shop, "backupJob(nightly).backups"))
        self.assertIn("not authorized", shop.error("DELETE", backup))
        self.assertIn("only into", shop.error("POST", f"{backup}/restore", {"project": other.name}))
        shop.must("DELETE", f"instances/{name}")
        self.assertIn("not allowed", shop.error("POST", f"{backup}/restore", {"config": {"security.privileged": "true"}}))
        shop.must("POST", f"{backup}/restore", {})
        self.assertEqual(shop.call("GET", f"instances/{name}/files?path=/root/file"), b"orders")
        self.daemon.troupe("project", "delete", shop.name, "--tenant", "--yes")
        for stranger in (other, Tenant(self, shop.name, {"restricted.backups.jobs": "nightly"})):
            self.assertEqual(stranger.call("GET", backups)["metadata"], [])
            self.assertEqual(stranger.error("GET", f"{backup}/files?path=/root/file"), "Backup not found")
            self.assertEqual(stranger.error("POST", f"{backup}/restore", {"project": stranger.name}), "Backup not found")
        self.assertIn("former project", self.daemon.outcome("POST", f"/1.0/{backup}/restore", {})[1])  # also for an administrator
        self.assertEqual(stranger.call("GET", "instances")["metadata"], [])
        self.must("POST", f"/1.0/{backup}/restore", {"project": stranger.name})
        self.assertEqual(stranger.call("GET", f"instances/{name}/files?path=/root/file"), b"orders")

    def assert_hidden(self, tenant, operation):
        """The tenant finds the operation nowhere, and cannot cancel it."""
        id = operation.split("?")[0].split("/")[-1]
        entity = self.daemon.get(f"/1.0/operations/{id}?recursion=1")["entity"]
        for listed in ("operations?recursion=1", "operations?all=1&recursion=2", f"operations?all=1&entity={entity}", "events/history?type=operation&limit=10000"):
            reply = tenant.call("GET", listed)
            self.assertEqual(reply["status_code"], 200)
            self.assertNotIn(id, json.dumps(reply), listed)
        for method, below in (("GET", ""), ("GET", "/wait?timeout=0"), ("DELETE", "")):
            self.assertEqual(tenant.error(method, f"operations/{id}{below}"), "Operation not found")
        self.assertNotIn(id, self.bus(tenant, "operations.list"))
        for method in ("view", "cancel"):
            self.assertIn("Operation not found", self.bus(tenant, f"operations.get({id}).{method}"))

    def test_a_namesake_does_not_see_the_operations_of_a_former_project(self):
        self.set("events.retention.count", "1")  # the operations outlive the events
        self.addCleanup(self.set, "events.retention.count", "")
        first = Tenant(self, "reused")
        name = first.launch("web")
        command = first.call("POST", f"instances/{name}/exec", {"command": ["echo", "password"], "record-output": True})["operation"]
        self.daemon.get(command.split("?")[0] + "/wait")
        self.daemon.troupe("project", "delete", first.name, "--tenant", "--yes")
        second = Tenant(self, first.name)
        self.assert_hidden(second, command)
        self.assertIn("password", json.dumps(self.daemon.get(second.path("operations?all=1&recursion=1"))))
        second.must("POST", "instances", {"name": name, "source": {"type": "none"}})
        self.assertEqual(second.call("GET", f"instances/{name}/logs/exec-output")["metadata"], [])
        deletion = self.daemon.request("DELETE", second.path(f"instances/{name}"))[1]["operation"].split("?")[0]
        self.assertEqual(second.call("GET", deletion.removeprefix("/1.0/") + "/wait")["metadata"]["status"], "Success")
        self.must("POST", second.url, {"name": "renamed"})
        self.addCleanup(self.daemon.outcome, "DELETE", "/1.0/projects/renamed")
        self.assert_hidden(Tenant(self, first.name), deletion)

    def test_a_client_of_project_default_does_not_get_the_jobs_of_the_server(self):
        client, shop = Tenant(self, "default"), Tenant(self, "private")
        name = shop.launch("payroll", start=False)
        job = BackupJob(self.daemon, "whole", {"projects": shop.name})
        self.addCleanup(job.delete)
        stream = self.websocket("/1.0/events?type=operation", client.identity)
        self.assert_hidden(client, job.run()["id"])
        for listed in ("events/history?limit=10000", "operations?all=1&recursion=2"):
            self.assertNotIn(name, json.dumps(client.call("GET", listed)))
        self.assertIn(name, json.dumps(self.daemon.get("/1.0/events/history?type=operation&limit=10000")))
        repository = self.enterContext(socket.create_server(("127.0.0.1", 0)))  # it never answers
        job.set({"repository": f"rest:http://127.0.0.1:{repository.getsockname()[1]}/"})
        running = self.daemon.request("POST", f"{job.url}/state", {"action": "run"})[1]["operation"]
        self.addCleanup(self.daemon.get, f"{running}/wait")
        self.addCleanup(self.daemon.request, "DELETE", running)
        self.assert_hidden(client, running)
        self.assertIn(running, self.daemon.get("/1.0/operations")["running"])
        watch = self.websocket("/1.0/events?watch=1&filter=default.operation.>", client.identity)
        own = client.call("POST", "instances", {"name": "awaited", "source": {"type": "migration", "mode": "push"}})["metadata"]["id"]
        for frames in (stream, watch):
            received = b""
            for more in self.frames(frames):
                if own.encode() in (received := received + more):
                    break
            self.assertIn(own.encode(), received)
            self.assertNotIn(job.url.encode(), received)
        client.must("DELETE", f"operations/{own}")

    def test_a_request_that_names_a_project_does_not_give_it_the_servers_operation(self):
        shop = Tenant(self, "named")
        self.must("PATCH", f"/1.0/storage-pools/default?project={shop.name}", {"description": "changed"})
        self.must("PATCH", f"/1.0?project={shop.name}", {"config": {"user.note": "changed"}})
        for entity in ("storage-pool/default", "server"):
            self.assert_hidden(shop, self.daemon.get(shop.path(f"operations?all=1&entity={entity}"))["success"][-1])

    def test_a_tenant_does_not_cancel_a_part_of_the_servers_work(self):
        client = Tenant(self, "default")
        document = {"name": "waiting", "instances": [{"name": "awaited", "source": {"type": "migration", "mode": "push"}}]}
        status, reply = self.daemon.request("POST", "/1.0/apply", {"document": document})
        self.assertEqual(status, 202, reply)
        (child,) = eventually(lambda: self.daemon.get(reply["operation"] + "?recursion=1")["running_children"], "the child")
        self.assertEqual(client.error("DELETE", child.removeprefix("/1.0/")), "not authorized")
        self.assertEqual(self.daemon.get(child)["status"], "Running")
        self.must("DELETE", reply["operation"])
        self.daemon.get(reply["operation"] + "/wait")

    def test_a_migration_does_not_connect_to_the_host_for_a_tenant(self):
        shop = Tenant(self, "dialing", {"restricted.snapshots": "allow"})
        name, volumes = shop.launch("web", start=False), "storage-pools/default/volumes/custom"
        shop.must("POST", f"instances/{name}/snapshots", {"name": "one"})
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        port = listener.getsockname()[1]
        shop.must("POST", volumes, {"name": "data"})
        for host in ("127.0.0.1", "localhost", "[::ffff:127.0.0.1]"):
            peer = {"operation": f"https://{host}:{port}/1.0/operations/a", "certificate": shop.identity.crt.read_text(), "secrets": {"control": "a", "fs": "b"}}
            pull, push = {"name": "new", "source": {"type": "migration", "mode": "pull", **peer}}, {"migration": True, "target": peer}
            for path, body in (("instances", pull), ("instances", {"name": name, "source": {**pull["source"], "refresh": True}}),
                               (f"instances/{name}", push), (f"instances/{name}/snapshots/one", push), (volumes, pull), (f"{volumes}/data", push)):
                self.assertIn("does not have a public address", shop.error("POST", path, body), path)
        for method, params in (("instances.create", pull), (f"instances.get({name}).send", {"to": push}), ("pools.get(default).createVolume", pull)):
            self.assertIn("does not have a public address", self.bus(shop, method, json.dumps(params), "--wait"))
        self.assertEqual(select.select([listener], [], [], 0)[0], [])

    def test_a_deleted_tenant_takes_only_its_own_clients_along(self):
        shop, other = Tenant(self, "leaving"), Tenant(self, "other")
        self.must("PATCH", f"/1.0/certificates/{other.identity.fingerprint}", {"projects": [shop.name, other.name]})
        self.group("own", ("project", shop.url, "operator"))
        self.group("both", ("project", shop.url, "viewer"), ("project", other.url, "viewer"))
        for name, groups in (("robot", ["own"]), ("auditor", ["own", "both"])):
            self.must("POST", f"{self.IDENTITIES}/bearer", {"name": name, "groups": groups})
        name = shop.launch("web", config={"security.protection.delete": "true"})
        self.assertIn("protected", self.daemon.troupe("project", "delete", shop.name, "--tenant", "--yes", check=False).stderr)
        shop.must("PATCH", f"instances/{name}", {"config": {"security.protection.delete": "false"}})
        token = self.daemon.request("POST", "/1.0/certificates", {"name": "late", "type": "client", "token": True, "restricted": True, "projects": [shop.name]})[1]
        self.daemon.troupe("project", "suspend", shop.name)
        self.daemon.troupe("bus", "call", "forceDelete", '{"tenant": true}', "--project", shop.name, "--wait")
        self.assertEqual(self.daemon.request("GET", shop.url)[0], 404)
        self.assertEqual(self.daemon.get(self.GROUPS), [f"{self.GROUPS}/both"])
        self.assertEqual(self.daemon.get("/1.0/certificates"), [f"/1.0/certificates/{other.identity.fingerprint}"])
        self.assertEqual([one["name"] for one in self.daemon.get(f"{self.IDENTITIES}/bearer?recursion=1")], ["auditor"])
        Tenant(self, shop.name)
        late = Identity(self.folder, "late")
        self.assertIn("was deleted", self.call("POST", "/1.0/certificates", {"type": "client", "password": token["metadata"]["metadata"]["secret"]}, late)[1]["error"])
        self.assertEqual(self.call("GET", "/1.0", identity=late)[1]["metadata"]["auth"], "untrusted")


class OnBlockDevices(RolesTest):
    driver, program, pool_config = "loops", "trouped_with_loops", "{volume.size: 256MiB}"

    def test_an_unusual_option_is_refused(self):
        shop, volumes, unusual = Tenant(self, "mounting"), "storage-pools/default/volumes/custom", {"block.mount_options": "noatime,debug"}
        self.assertIn("lowlevel", shop.error("POST", volumes, {"name": "v", "config": unusual}))
        shop.must("POST", volumes, {"name": "v", "config": {"block.mount_options": "noatime"}})
        self.assertIn("lowlevel", shop.error("PATCH", f"{volumes}/v", {"config": unusual}))
        self.assertEqual(self.daemon.get(shop.path(f"{volumes}/v"))["config"]["block.mount_options"], "noatime")

    def test_a_profile_does_not_lower_the_size_that_a_limit_counts(self):
        shop = Tenant(self, "lowering", {"limits.disk": "1GiB"})
        root = lambda size: {"devices": {"root": {"type": "disk", "path": "/", "pool": "default", "size": size}}}
        shop.must("PATCH", "profiles/default", root("64MiB"))
        shop.must("POST", "instances", {"name": "web", "source": {"type": "none"}})
        self.assertIn("lower it on the instance", shop.error("PATCH", "profiles/default", root("1MiB")))
        self.assertEqual(self.daemon.get(f"{shop.url}/state")["resources"]["disk"]["Usage"], 64 << 20)


if __name__ == "__main__":
    unittest.main(verbosity=2)
