"""What an apply must not delete, record or show: the resources of others, unconfirmed deletions, and secrets."""

import contextlib
import functools
import json
import os
import signal
import socket
import subprocess
import unittest
from unittest import mock

from https_e2e import RolesTest
from identities import Identity
from troupe_e2e import BIN, COMMAND_SECONDS, eventually, run

VOLUMES, ZONES = "/1.0/storage-pools/default/volumes/custom", "/1.0/network-zones"
TSIG_KEY = "bWFya2VyLXRzaWch"


def volumes(document, *names):
    return {"name": document, "storage_volumes": [{"name": name, "pool": "default"} for name in names]}


def instance_from(server, name):
    return {"name": name, "source": {"type": "image", "alias": "any", "protocol": "simplestreams", "server": f"https://127.0.0.1:{server.getsockname()[1]}"}}


class ApplyGuards(RolesTest):
    driver = "dir"
    process_env = {"no_proxy": "127.0.0.1", "TROUPE_FAULTS": ""}

    def tearDown(self):
        for url in [*self.daemon.get(VOLUMES), *self.daemon.get(ZONES), *self.daemon.get("/1.0/profiles")]:
            if "/snapshots/" not in url and url != "/1.0/profiles/default":
                self.must("DELETE", url)
        super().tearDown()

    def apply(self, document, *words, **more):
        return self.daemon.troupe("apply", *words, "-f", "-", stdin=document if isinstance(document, str) else json.dumps(document), **more)

    def prune(self, document, **more):
        return self.apply(document, "--prune", "--yes", **more)

    def exists(self, url):
        return self.daemon.request("GET", url)[0] == 200

    def file_of(self, name, document):
        (self.folder / name).write_text(json.dumps(document))
        return self.folder / name

    def member(self, *entitlements):
        who = Identity(self.folder, "member")
        self.group("members", *(("project", "/1.0/projects/default", one) for one in entitlements))
        self.must("POST", f"{self.IDENTITIES}/tls", {"name": "member", "certificate": who.base64, "groups": ["members"]})
        return who

    def error_of(self, who, document):
        status, reply = self.call("POST", "/1.0/apply", {"document": document}, who)
        return self.daemon.get(reply["operation"] + "/wait")["err"] if status == 202 else reply["error"]

    @contextlib.contextmanager
    def failing_apply(self, document, project="default"):
        """The block runs after the document's changes, and before their rollback."""
        with socket.create_server(("127.0.0.1", 0)) as server:
            server.settimeout(COMMAND_SECONDS)
            reply = self.daemon.request("POST", f"/1.0/apply?project={project}", {"document": {**document, "instances": [instance_from(server, "never")]}})[1]
            with server.accept()[0]:
                server.close()
                yield
        self.assertIn("never", self.daemon.get(reply["operation"] + "/wait")["err"])
        self.assertEqual(self.daemon.get(reply["operation"] + "?recursion=1")["left_behind"], [])

    def test_a_failed_creation_does_not_delete_the_holder_of_the_name(self):
        name = self.daemon.launch("db")
        self.addCleanup(self.daemon.delete, name)
        self.daemon.exec(name, "sh", "-c", "echo orders >/root/data")
        with socket.socket() as refusing:
            refusing.bind(("127.0.0.1", 0))
            self.assertIn(name, self.error_of(self.member("can_create_instances"), {"instances": [instance_from(refusing, name)]}))
        self.assertEqual(self.daemon.exec(name, "cat", "/root/data").stdout, "orders\n")

    def test_a_rollback_spares_what_others_have_created_or_listed(self):
        self.must("POST", "/1.0/profiles", {"name": "updated", "description": "old"})
        document = {**volumes("first", "own", "replaced", "listed"), "network_zones": [{"name": "a.test"}],
                    "profiles": [{"name": "replaced"}, {"name": "updated", "description": "new"}]}
        replaced = [(VOLUMES, "replaced"), ("/1.0/profiles", "replaced"), ("/1.0/profiles", "updated")]
        with self.failing_apply(document):
            for collection, name in replaced:
                self.must("DELETE", f"{collection}/{name}")
                self.must("POST", collection, {"name": name, "description": "theirs"})
            self.must("POST", f"{ZONES}/a.test/records", {"name": "www"})
            self.apply(volumes("second", "listed"))
        self.assertEqual([self.daemon.get(f"{collection}/{name}")["description"] for collection, name in replaced], ["theirs"] * 3)
        self.assertEqual([self.exists(url) for url in (f"{VOLUMES}/own", f"{VOLUMES}/listed", f"{ZONES}/a.test/records/www")], [False, True, True])

    def partial_rollbacks(self):
        return {one["entity_url"].split("?")[0]: one["last_message"] for one in self.daemon.get("/1.0/warnings?recursion=1") if "not rolled back" in one["type"]}

    def test_a_rollback_spares_a_volume_that_another_client_has_used_in_a_project(self):
        for own, home in (("true", "team"), ("false", "default")):
            self.must("POST", "/1.0/projects", {"name": "team", "config": {"features.profiles": "false", "features.storage.volumes": own}})
            with self.failing_apply(volumes("first", "used", "unused", "replaced"), home):
                self.must("POST", f"{VOLUMES}/used/snapshots?project=team", {"name": "theirs"})
                self.must("DELETE", f"{VOLUMES}/replaced?project=team")
                self.must("POST", f"{VOLUMES}?project=team", {"name": "replaced"})
                if own == "true":  # of the same name, but not the apply's
                    self.must("POST", VOLUMES, {"name": "unused"})
                    self.must("DELETE", f"{VOLUMES}/unused")
            names = ("used/snapshots/theirs", "replaced", "unused")
            self.assertEqual([self.exists(f"{VOLUMES}/{name}?project=team") for name in names], [True, True, False], own)
            self.assertIn("another client has used it", self.partial_rollbacks()[f"{VOLUMES}/used"])
            for name in ("used", "replaced"):
                self.must("DELETE", f"{VOLUMES}/{name}?project=team")
            self.must("DELETE", "/1.0/projects/team")

    def test_a_rollback_spares_a_volume_that_was_written_over_sftp(self):
        (self.folder / "orders").write_text("kept")
        with self.failing_apply(volumes("first", "uploaded", "unused")):
            relay = f"{BIN / 'troupe'} --dir {self.daemon.dir} storage volume file sftp default uploaded"
            run("sftp", "-b", "-", "-D", relay, env=self.daemon.env, stdin=f"put {self.folder / 'orders'} /orders\n")
        self.assertFalse(self.exists(f"{VOLUMES}/unused"))
        self.assertEqual(self.daemon.troupe("storage", "volume", "file", "pull", "default", "uploaded/orders", "-").stdout, "kept")

    def killed_apply(self, word):
        """Returns the name of the running instance that it has created, on a volume and a profile that it has created too."""
        name = self.daemon.name(word)
        instance = {"name": name, "image": "busybox", "state": "running", "profiles": ["default", word]}
        document = {**volumes(word, word), "instances": [instance],
                    "profiles": [{"name": word, "devices": {"data": {"type": "disk", "pool": "default", "source": word, "path": "/data"}}}]}
        self.must("POST", "/internal/faults", {"arm": "apply.document/apply.record/begun=kill"})
        self.assertIn("troupe operation follow", self.apply(document, check=False).stderr)
        self.daemon.process.wait(COMMAND_SECONDS)
        return name

    def test_a_late_rollback_keeps_what_may_be_in_service(self):
        early = self.killed_apply("early")
        self.daemon.start()
        eventually(lambda: not self.exists(f"{VOLUMES}/early"), "the rollback")
        self.assertFalse(self.exists(f"/1.0/instances/{early}"))
        late = self.killed_apply("late")
        with mock.patch.object(self.daemon, "process_env", {"TROUPE_FAULTS": "member/next-hour=fail"}):
            self.daemon.start()
        eventually(lambda: f"{VOLUMES}/late" in self.partial_rollbacks(), "the rollback")
        self.assertIn("may have been in use", self.partial_rollbacks()[f"/1.0/instances/{late}"])
        self.daemon.exec(late, "touch", "/data/written")
        eventually(lambda: "running" not in self.daemon.get("/1.0/operations"), "its end")
        self.daemon.delete(late)
        self.must("DELETE", "/1.0/profiles/late")
        self.daemon.stop()
        self.daemon.start()

    def test_a_rollback_ends_although_a_former_value_is_no_longer_valid(self):
        self.must("POST", VOLUMES, {"name": "former"})
        disk = {"type": "disk", "pool": "default", "source": "former", "path": "/data"}
        self.must("POST", "/1.0/profiles", {"name": "mounts", "config": {"user.a": "old"}, "devices": {"data": disk}})
        self.must("POST", VOLUMES, {"name": "later"})
        self.daemon.troupe("create", "--empty", "mounting", "-p", "default", "-p", "mounts")
        with self.failing_apply({"profiles": [{"name": "mounts", "config": {"user.a": "new"}, "devices": {"data": {**disk, "source": "later"}}}]}):
            self.must("DELETE", f"{VOLUMES}/former")
        self.daemon.delete("mounting")
        self.assertEqual(self.daemon.get("/1.0/profiles/mounts")["config"], {"user.a": "old"})
        self.assertIn("devices.data", eventually(lambda: self.partial_rollbacks().get("/1.0/profiles/mounts"), "the warning"))
        self.must("DELETE", "/1.0/profiles/mounts")

    def test_a_rollback_keeps_a_value_that_was_set_since(self):
        self.must("POST", "/1.0/profiles", {"name": "web", "config": {"user.a": "old", "user.b": "old"}})
        with self.failing_apply({"profiles": [{"name": "web", "config": {"user.a": "new", "user.b": "new"}}]}):
            self.must("PATCH", "/1.0/profiles/web", {"config": {"user.b": "theirs"}})
        self.assertEqual(self.daemon.get("/1.0/profiles/web")["config"], {"user.a": "old", "user.b": "theirs"})

    @contextlib.contextmanager
    def slow_to_stop(self):
        """Yields a running instance, which shuts down only after the block."""
        name = self.daemon.launch("slow")
        self.addCleanup(self.daemon.delete, name)
        init = self.daemon.get(f"/1.0/instances/{name}/state")["pid"]
        os.kill(init, signal.SIGSTOP)
        try:
            yield name
        finally:
            os.kill(init, signal.SIGKILL)

    def await_stopping(self, name):
        eventually(lambda: "running" in self.daemon.get(f"/1.0/operations?entity=instance/default/{name}"), "the stop")

    def test_a_change_by_hand_during_an_apply_is_drift(self):
        document = {"name": "drifting", "profiles": [{"name": "web", "config": {"security.privileged": "false"}}]}
        self.apply(document)
        with self.slow_to_stop() as name:
            document["instances"] = [{"name": name, "state": "stopped"}]
            url = self.daemon.request("POST", "/1.0/apply", {"document": document})[1]["operation"]
            self.await_stopping(name)
            self.must("PATCH", "/1.0/profiles/web", {"config": {"security.privileged": "true", "security.nesting": "true"}})
        self.assertEqual(self.daemon.get(url + "/wait")["err"], "")
        self.assertEqual(self.apply(document).stdout.count("(drift"), 2)
        self.assertEqual(self.daemon.get("/1.0/profiles/web")["config"], {"security.privileged": "false"})

    def apply_during(self, who, revoke):
        """The error of an apply that would replace a volume, and whose client loses its access at the first step."""
        self.assertEqual(self.error_of(who, volumes("revoked", "old")), "")
        with self.slow_to_stop() as name:
            document = {**volumes("revoked", "new"), "instances": [{"name": name, "state": "stopped"}]}
            url = self.call("POST", "/1.0/apply", {"document": document, "prune": True}, who)[1]["operation"]
            self.await_stopping(name)
            revoke()
        error = self.daemon.get(url + "/wait")["err"]
        self.assertEqual((self.daemon.get(VOLUMES), self.daemon.status(name)), ([f"{VOLUMES}/old"], "Running"))
        return error

    def test_an_apply_ends_when_its_certificate_is_removed(self):
        who = Identity(self.folder, "removed")
        self.trust(who)
        self.assertIn("no longer trusted", self.apply_during(who, lambda: self.must("DELETE", f"/1.0/certificates/{who.fingerprint}")))

    def test_an_apply_ends_when_its_bearer_token_is_revoked(self):
        self.group("members", ("project", "/1.0/projects/default", "operator"))
        self.must("POST", f"{self.IDENTITIES}/bearer", {"name": "ci", "groups": ["members"]})
        token = lambda verb: self.daemon.troupe("auth", "identity", "token", verb, "bearer/ci").stdout.strip()
        with mock.patch.object(self, "call", functools.partial(self.call, headers={"Authorization": f"Bearer {token('issue')}"})):
            self.assertIn("no longer trusted", self.apply_during(None, lambda: token("revoke")))

    def test_an_apply_ends_when_its_group_loses_a_permission(self):
        narrow = lambda: self.give("members", ("project", "/1.0/projects/default", "viewer"))
        self.assertIn("not authorized", self.apply_during(self.member("operator"), narrow))

    def test_only_a_client_that_may_edit_changes_the_record(self):
        url, restricted = f"/1.0/networks/{self.daemon.bridge}", Identity(self.folder, "restricted")
        self.trust(restricted, restricted=True, projects=["default"])
        document = {"name": "site", "networks": [{"name": self.daemon.bridge, "config": {"dns.domain": "site.test"}}]}
        self.apply(document)
        before = self.daemon.get(url)["config"]
        for who in (self.member("viewer"), restricted):
            exported = self.call("GET", "/1.0/apply/export", identity=who)[1]["metadata"]["networks"]
            for name in ("site", "other"):
                self.assertIn("not authorized", self.error_of(who, {"name": name, "networks": exported}))
            self.assertEqual(self.error_of(who, document), "")
        self.assertEqual(self.apply(document).stdout, "No changes\n")
        self.assertEqual(self.daemon.get(url)["config"], before)

    def test_a_client_that_may_not_delete_cannot_have_it_pruned(self):
        self.must("POST", VOLUMES, {"name": "data"})
        self.assertEqual(self.error_of(self.member("viewer", "can_edit_storage_volumes"), volumes("shop", "data")), "")
        self.prune(volumes("shop"))
        self.assertTrue(self.exists(f"{VOLUMES}/data"))

    def test_a_prune_deletes_only_what_was_confirmed(self):
        def replace():
            self.must("DELETE", f"{VOLUMES}/old")
            self.apply(volumes("shop", "old"))

        self.apply(volumes("shop", "old"))
        command = [BIN / "troupe", "apply", "--prune", "-f", self.file_of("empty", volumes("shop"))]
        for meanwhile in (replace, lambda: self.apply(volumes("shop", "old", "orders"))):
            with subprocess.Popen(command, env=self.daemon.env, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as asking:
                self.assertIn("delete storage volume old", asking.stdout.readline())
                meanwhile()
                self.assertIn("since the plan", asking.communicate("yes\n", COMMAND_SECONDS)[1])
        request = {"request": {"document": volumes("shop"), "prune": True, "deletions_digest": "0"}}
        self.assertIn("since the plan", self.daemon.troupe("bus", "call", "apply", json.dumps(request), "--wait", check=False).stderr)
        self.assertEqual(len(self.daemon.get(VOLUMES)), 2)

    def test_only_the_last_document_that_lists_a_resource_prunes_it(self):
        for first, last in (("database", "reports"), ("reports", "database")):
            self.apply(volumes("database", "data"))
            self.assertIn("from now on", self.apply(volumes("reports", "data")).stdout)
            self.assertIn("kept because", self.prune(volumes(first)).stdout)
            self.prune(volumes(first))
            self.assertTrue(self.exists(f"{VOLUMES}/data"))
            self.prune(volumes(last))
            self.assertFalse(self.exists(f"{VOLUMES}/data"))

    def test_a_prune_spares_what_a_running_apply_lists(self):
        self.apply(volumes("database", "data"))
        with self.failing_apply(volumes("reports", "data")):
            self.assertIn("Another operation", self.prune(volumes("database"), check=False).stderr)
        self.assertTrue(self.exists(f"{VOLUMES}/data"))

    def test_a_prune_spares_a_new_resource_of_the_same_name(self):
        self.apply(volumes("shop", "data"))
        self.must("POST", f"{VOLUMES}/data", {"name": "renamed"})
        self.must("POST", VOLUMES, {"name": "data"})
        self.prune(volumes("shop"))
        self.assertEqual(len(self.daemon.get(VOLUMES)), 2)

    def test_a_prune_does_not_delete_children_with_their_parent(self):
        for parent, child, url in (({"network_zones": [{"name": "a.test"}]}, {"network_zone_records": [{"name": "www", "network_zone": "a.test"}]}, f"{ZONES}/a.test/records/www"),
                                   ({"projects": [{"name": "team"}]}, {"profiles": [{"name": "default", "project": "team"}]}, "/1.0/profiles/default?project=team")):
            self.apply({"name": "parent", **parent})
            self.apply({"name": "child", **child})
            self.assertRegex(self.prune({"name": "parent"}, check=False).stderr, "deleted with it|default profile")
            self.assertTrue(self.exists(url))
            self.apply({"name": "parent", **parent, **child})
            self.prune({"name": "child"})
            self.prune({"name": "parent"})
            self.assertFalse(self.exists(url))

    def test_a_prune_reads_all_files_or_none(self):
        self.apply(volumes("shop", "orders", "stock"))
        (self.folder / "site/sub").mkdir(parents=True)
        files = "-f", self.file_of("site/one.yaml", volumes("shop", "orders")), "--file", self.file_of("site/sub/TWO.YML", volumes("shop", "stock"))
        self.file_of("site/.one.yaml", volumes("other"))
        for words in (files, ("-f", self.folder / "site"), (*files, "-f", self.folder / "site")):
            self.assertIn("No changes", self.daemon.troupe("apply", *words, "--prune", "--yes").stdout)
        for content, error in (("", "empty"), ("name: other", "differs"), ("a: [", "Line")):
            files[3].write_text(content)
            self.assertRegex(self.daemon.troupe("apply", "-f", self.folder / "site", "--prune", "--yes", check=False).stderr, f"TWO.YML: .*{error}")
        self.assertTrue(self.exists(f"{VOLUMES}/orders") and self.exists(f"{VOLUMES}/stock"))

    def test_a_protection_that_was_set_by_hand_stays(self):
        name = self.daemon.name("kept")
        document = {"name": "kept", "instances": [{"name": name, "source": {"type": "none"}, "state": "stopped"}]}
        self.apply(document)
        self.daemon.troupe("config", "set", name, "security.protection.delete=true")
        self.apply(document)
        self.assertIn("protected", self.prune({"name": "kept"}, check=False).stderr)
        self.daemon.troupe("config", "unset", name, "security.protection.delete")
        self.apply(document)
        self.prune({"name": "kept"})

    def test_secrets_are_hidden_and_survive_the_apply_of_an_export(self):
        secrets = {"environment.DB_PASS": "marker-1", "environment.SECRET_KEY_BASE": "marker-2", "environment.DATABASE_URL": "postgres://app:marker-3@db/app"}
        document = {"name": "app", "profiles": [{"name": "app", "config": secrets}], "network_zones": [{"name": "a.test", "config": {"peers.ns.key": TSIG_KEY}}]}
        shown = [self.apply(document).stdout, self.apply(json.dumps(document).replace("marker", "marker-new"), "diff").stdout]
        self.assertIn("DB_PASS: [redacted] -> [redacted]", shown[1])
        self.must("POST", VOLUMES, {"name": "data"})
        self.must("POST", f"{VOLUMES}/data/snapshots", {"name": "first"})
        viewer = self.member("viewer")
        exports = [self.daemon.troupe("apply", "export", "--name", "app").stdout, {"name": "app", **self.call("GET", "/1.0/apply/export", identity=viewer)[1]["metadata"]}]
        for number, exported in enumerate(exports):
            secrets["environment.DB_PASS"] = f"marker-rotated-{number}"
            self.must("PATCH", "/1.0/profiles/app", {"config": secrets})
            self.assertIn("No changes", self.apply(exported).stdout)
            self.assertEqual(self.daemon.get("/1.0/profiles/app")["config"], secrets)
            self.assertEqual(self.daemon.get(f"{ZONES}/a.test")["config"]["peers.ns.key"], TSIG_KEY)
        plan = self.call("POST", "/1.0/apply?plan=true", {"document": exports[1]}, viewer)[1]["metadata"]
        self.assertEqual(plan.get("resources"), [], plan)
        shown += [self.daemon.troupe("bus", "call", "exportDocument").stdout, self.daemon.get("/1.0/events/history?limit=1000")]
        self.assertNotRegex(json.dumps([shown, exports]), f"marker|{TSIG_KEY}")
        self.must("DELETE", "/1.0/profiles/app")
        self.assertIn("no value to keep", self.apply(exports[0], check=False).stderr)
        self.assertFalse(self.exists("/1.0/profiles/app"))

    def test_a_plan_does_not_show_a_secret_that_get_hides(self):
        self.must("POST", ZONES, {"name": "a.test", "config": {"peers.ns.key": TSIG_KEY}})
        document = {"name": "dns", "network_zones": [{"name": "a.test"}]}
        self.apply(document)
        viewer = self.member("viewer", "can_create_placement_groups")
        earlier = {"placement_groups": [{"name": "test", "config": {"policy": "spread", "rigor": "strict"}}]}
        plan = self.call("POST", "/1.0/apply?plan=true", {"document": document | earlier}, viewer)[1]["metadata"]
        self.assertEqual([one["type"] for one in plan["resources"]], ["placement_group"])
        self.assertEqual(self.error_of(viewer, document), "")
        self.assertEqual(self.apply(document).stdout, "No changes\n")


if __name__ == "__main__":
    unittest.main()
