"""What every resource kind promises. The kinds and their examples come from the daemon, so a new kind needs no change here."""

import http.client
import json
import re
import unittest

from cluster_e2e import ClusterTest
from https_e2e import RolesTest
from identities import Identity
from troupe_e2e import DaemonTest, eventually

# Bus paths that do not follow from the URL: (list, create, handle).
BUS_PATHS = {
    "storage_pool": (None, None, "project(default).pools.get({})"),
    "project": ("projects", "createProject", "project({})"),
    "sink": ("sinks", "createSink", "sink({})"),
    "backup_job": ("backupJobs.list", "backupJobs.create", "backupJobs.get({})"),
    "replication_job": ("replicationJobs.list", "replicationJobs.create", "replicationJobs.get({})"),
    "group": ("auth.groups.list", "auth.groups.create", "auth.groups.get({})"),
    "identity_provider_group": ("auth.providerGroups.list", "auth.providerGroups.create", "auth.providerGroups.get({})"),
}


# A parent that is no kind. The tests of buckets create this pool, because it needs a Ceph.
POOL = {"type": "storage_pool", "title": "Storage pool", "url": "/1.0/storage-pools/{name}", "parent": "", "name_field": "name",
        "example": {"name": "objects"}, "update_fields": []}

# The parent of the kinds that only OVN networks have. ovn_contract_test tests them, because they need an OVN.
OVN_KINDS = {"network_peer"}
OVN_NETWORK = {"name": "tenant0", "type": "ovn", "config": {"network": "none", "bridge.mtu": "1442", "ipv4.address": "10.1.0.1/24", "ipv6.address": "none"}}


class Sample:
    """The example of one kind, below the examples of its ancestors."""

    def __init__(self, kinds, kind):
        self.kind, self.type, self.body = kind, kind["type"], kind["example"]
        above = kinds["network"] | {"example": OVN_NETWORK} if self.type in OVN_KINDS else kinds.get(kind["parent"], POOL)
        self.parent = Sample(kinds, above) if kind["parent"] else None
        self.name = self.body[kind["name_field"]]
        segments = kind["url"].split("/")
        self.collection = f"{self.parent.url}/{segments[-2]}" if self.parent else "/".join(segments[:-1])
        self.url = f"{self.collection}/{self.name}"
        method = re.sub(r"-(.)", lambda found: found[1].upper(), segments[-2])
        above = self.parent.handle if self.parent else "project(default)"
        self.bus_list, self.bus_create, handle = BUS_PATHS.get(self.type) or (f"{above}.{method}.{verb}" for verb in ("list", "create", "get({})"))
        self.handle = handle.format(self.name)
        self.writable = [field["name"] for field in kind["update_fields"]]
        self.needs = "ceph" if self.url.startswith("/1.0/storage-pools/") else "ovn" if self.type in OVN_KINDS else None
        self.change = {"description": "changed"} if "description" in self.writable else {}

    def lineage(self):
        return [] if self.kind is POOL else [*(self.parent.lineage() if self.parent else []), self]


def for_each_kind(check):
    """Runs the check for each kind, with its ancestors created, and deletes what is left."""
    def test(self):
        kinds = {kind["type"]: kind for kind in self.server.get("/1.0/metadata/resources")}
        self.assertLessEqual({"project", "profile", "network", "sink", "group"}, kinds.keys())
        for sample in (Sample(kinds, kind) for kind in kinds.values()):
            if sample.needs != self.provides:
                continue
            with self.subTest(sample.type):
                try:
                    for ancestor in sample.lineage()[:-1]:
                        self.expect(201, "POST", ancestor.collection, ancestor.body)
                    check(self, sample)
                finally:
                    for each in reversed(sample.lineage()):
                        for url in (each.url, each.url + "2"):
                            self.server.outcome("DELETE", url)
    return test


class Requests:
    provides = None  # "ceph" or "ovn": the kinds that need it are tested, and no others

    @property
    def server(self):
        return self.daemon

    def expect(self, status, method, path, body=None, headers=None):
        got, error = self.server.outcome(method, path, body, headers)
        self.assertIn(got, status if isinstance(status, tuple) else (status,), f"{method} {path}: {error}")
        return error

    def assertHas(self, shown, wanted):
        """The daemon may add keys to a map."""
        for field, value in wanted.items():
            self.assertEqual({key: shown[field].get(key) for key in value} if isinstance(value, dict) else shown[field], value, field)


class ContractTest(Requests, RolesTest):
    driver = "dir"

    def bus(self, path, body=None, wait=False):
        done = self.daemon.troupe("bus", "call", path, json.dumps(body or {}), *["--wait"] * wait)
        return json.JSONDecoder().raw_decode(done.stdout or "{}")[0]

    def last_actions(self, sample, count):
        events = self.daemon.get("/1.0/events/history?all-projects=true&type=lifecycle&limit=200")
        is_about_it = lambda source: source.startswith(sample.url) and not source.startswith(sample.url + "/")  # and not about a child
        return [event["metadata"]["action"] for event in events if is_about_it(event["metadata"]["source"])][-count:]

    @for_each_kind
    def test_rest_creates_lists_updates_renames_and_deletes(self, it):
        self.assertEqual(self.expect(404, "GET", it.url), f"{it.kind['title']} not found")
        self.assertTrue(self.daemon.request("POST", f"{it.collection}?plan=true", it.body)[1]["metadata"]["possible"])
        self.expect(404, "GET", it.url)
        self.expect(201, "POST", it.collection, it.body)
        self.assertIn("already exists", self.expect(409, "POST", it.collection, it.body))
        self.assertIn(it.url, self.daemon.get(it.collection))
        created = self.daemon.get(it.url)
        self.assertHas(created, it.body)
        self.assertIn(created, self.daemon.get(f"{it.collection}?recursion=1"))
        self.expect(200, "PATCH", it.url, it.change)
        self.assertEqual(self.daemon.get(it.url), {**created, **it.change})
        self.expect(200, "PUT", it.url, {field: created[field] for field in it.writable})
        self.assertEqual(self.daemon.get(it.url), created)
        verbs, url = ["created", "updated", "updated"], it.url
        if it.kind["renamable"]:
            self.expect((200, 201), "POST", it.url, {"name": it.name + "2"})
            self.expect(404, "GET", it.url)
            verbs, url = [*verbs, "renamed"], it.url + "2"
            self.assertEqual(self.daemon.get(url)[it.kind["name_field"]], it.name + "2")
        else:
            self.expect(501, "POST", it.url, {"name": "other"})
        self.expect(200, "DELETE", url)
        self.expect(404, "DELETE", url)
        self.assertEqual(self.last_actions(it, len(verbs) + 1), [f"{it.kind['event']}-{verb}" for verb in (*verbs, "deleted")])

    @for_each_kind
    def test_a_list_can_be_filtered(self, it):
        self.expect(201, "POST", it.collection, it.body)
        self.assertEqual(self.daemon.get(f"{it.collection}?filter={it.kind['name_field']}+eq+{it.name}"), [it.url])
        self.assertEqual(self.daemon.get(f"{it.collection}?filter={it.kind['name_field']}+eq+missing"), [])

    @for_each_kind
    def test_invalid_requests_change_nothing(self, it):
        for name in ("", "a/b", "x" * 600):
            self.expect(400, "POST", it.collection, {**it.body, it.kind["name_field"]: name})
        self.expect(400, "POST", it.collection, [])
        if "config" in it.writable:
            self.expect(400, "POST", it.collection, {**it.body, "config": {"no.such.key": "1"}})
        self.assertNotIn(it.url, self.daemon.get(it.collection))

    @for_each_kind
    def test_the_bus_does_the_same_and_etags_guard_updates(self, it):
        self.bus(it.bus_create, it.body, wait=True)
        view = self.bus(f"{it.handle}.view")
        self.assertHas(view["spec"], it.body)
        self.assertIn(view["spec"], [item["spec"] for item in self.bus(it.bus_list)["items"]])
        self.expect(412, "PATCH", it.url, it.change, {"If-Match": "stale"})
        self.expect(200, "PATCH", it.url, it.change, {"If-Match": view["etag"]})
        guard = (lambda etag: {"etag": etag}) if "group" in it.type.split("_") and it.type in BUS_PATHS else (lambda etag: {"guard": {"etag": etag}})
        body = {field: view["spec"][field] for field in it.writable}
        self.assertRaisesRegex(AssertionError, "ETag", self.bus, f"{it.handle}.update", {"body": body, **guard("stale")})
        self.bus(f"{it.handle}.update", {"body": body, **guard(self.bus(f"{it.handle}.view")["etag"])}, wait=True)
        self.assertEqual(self.bus(f"{it.handle}.view")["spec"], view["spec"])
        self.bus(f"{it.handle}.delete", wait=True)
        self.expect(404, "GET", it.url)

    @for_each_kind
    def test_each_verb_needs_its_entitlement(self, it):
        self.expect(201, "POST", it.collection, it.body)
        entities = self.daemon.get("/1.0/metadata/configuration")["entities"]
        guard = next((each for each in reversed(it.lineage()) if each.type in entities), None)
        self.assertEqual(guard is None, it.kind["administrators_only"])
        # Some kinds grant permissions themselves, so the client must hold what the example grants.
        granted = [(one["entity_type"], one["url"], one["entitlement"]) for one in it.body.get("permissions", [])]
        self.group(f"for-{it.type}", *granted)
        client = Identity(self.folder, it.type)
        self.must("POST", f"{self.IDENTITIES}/tls", {"name": it.type, "certificate": client.base64, "groups": [f"for-{it.type}"]})

        def allowed(entitlement):
            self.give(f"for-{it.type}", *granted, *[(guard.type, guard.url, entitlement)] * bool(entitlement))
            statuses = {method: self.call(method, it.url, body, client)[0] for method, body in (("GET", None), ("PATCH", it.change))}
            self.assertLessEqual(set(statuses.values()), {200, 403, 404})
            return [method for method, status in statuses.items() if status == 200]
        if guard:
            self.assertEqual([allowed(None), allowed("can_edit"), allowed("can_view")], [[], ["GET", "PATCH"], ["GET"]])
        else:
            self.assertEqual(self.call("GET", it.url, None, client)[0], 403)
        self.assertEqual(self.call("DELETE", it.url, None, client)[0], 403)
        self.assertIn(self.call("POST", it.collection, it.body, client)[0], (403, 404))

    @for_each_kind
    def test_projects_inherit_it_or_have_their_own(self, it):
        if not it.kind["in_project"]:
            return
        self.expect(201, "POST", it.collection, it.body)
        features = [key for row in self.daemon.get("/1.0/metadata/configuration")["configs"]["project"]["features"]["keys"] for key in row]
        for own, status in (("true", 404), ("false", 200 if it.kind["inheritable"] else 404)):
            self.expect(201, "POST", "/1.0/projects", {"name": "other", "config": dict.fromkeys(features, own)})
            try:
                self.expect(status, "GET", f"{it.url}?project=other")
            finally:
                self.expect(200, "DELETE", "/1.0/projects/other")

    @for_each_kind
    def test_a_nested_resource_follows_its_parent(self, it):
        if len(it.lineage()) == 1:
            return
        self.expect(201, "POST", it.collection, it.body)
        if it.parent.kind["renamable"]:
            self.expect((200, 201), "POST", it.parent.url, {"name": it.parent.name + "2"})
            self.expect(200, "GET", it.url.replace(it.parent.url, it.parent.url + "2"))
            self.expect((200, 201), "POST", it.parent.url + "2", {"name": it.parent.name})
        self.expect(200, "DELETE", it.parent.url)
        self.assertEqual(self.expect(404, "POST", it.collection, it.body), f"{it.parent.kind['title']} not found")
        self.expect(201, "POST", it.parent.collection, it.parent.body)
        self.assertNotIn(it.url, self.daemon.get(it.collection))

    @for_each_kind
    def test_it_cannot_be_deleted_while_an_instance_uses_it(self, it):
        root = {"root": {"type": "disk", "path": "/", "pool": "default"}}
        query, more = {"project": (f"?project={it.name}", {}), "profile": ("", {"profiles": [it.name]}),
                       "placement_group": ("", {"config": {"placement.group": it.name}}),
                       "network": ("", {"devices": {**root, "eth1": {"type": "nic", "network": it.name}}})}.get(it.type, (None, None))
        if query is None:
            return
        self.expect(201, "POST", it.collection, it.body)
        self.expect(200, "POST", f"/1.0/instances{query}", {"name": "user", "source": {"type": "none"}, "devices": root, **more})
        try:
            self.assertIn(f"/1.0/instances/user{query}", self.daemon.get(it.url)["used_by"])
            self.assertRegex(self.expect(400, "DELETE", it.url), "in use|empty")
        finally:
            self.expect(200, "DELETE", f"/1.0/instances/user{query}")


class CrashTest(Requests, DaemonTest):
    driver = "dir"
    process_env = {"TROUPE_FAULTS": ""}

    def shown(self, it):
        status, envelope = self.daemon.request("GET", it.url)
        return {field: envelope["metadata"][field] for field in it.change} if status == 200 else None

    @for_each_kind
    def test_a_kill_before_the_commit_undoes_a_change_and_a_later_one_completes_it(self, it):
        initial = {field: it.body.get(field, "") for field in it.change}
        for method, url, body, before, after in (("POST", it.collection, it.body, None, initial), ("PATCH", it.url, it.change, initial, it.change),
                                                 ("DELETE", it.url, None, initial, None)):
            def prepare():
                self.daemon.outcome("DELETE", it.url)
                if before is not None:
                    self.expect(201, "POST", it.collection, it.body)
            prepare()
            plan = self.daemon.request(method, f"{url}?plan=true", body)[1]["metadata"]
            points = {f"{step['kind']}/{moment}": step["after"] for step in plan["steps"] for moment in ("begun", "acted")}
            for point, is_committed in {**points, "committed": True}.items():
                prepare()
                self.expect(200, "POST", "/internal/faults", {"arm": f"{plan['kind']}/{point}=kill"})
                self.assertRaises((OSError, http.client.HTTPException), self.daemon.outcome, method, url, body)
                self.daemon.process.wait()
                self.daemon.start()
                eventually(lambda: "running" not in self.daemon.get("/1.0/operations"), "the recovery")
                self.assertEqual(self.shown(it), after if is_committed else before, f"{plan['kind']}/{point}")


class SecondMemberTest(Requests, ClusterTest):
    @property
    def server(self):
        return self.cluster[0]

    @for_each_kind
    def test_another_member_shows_and_changes_it(self, it):
        other = self.cluster[1]
        self.expect(201, "POST", it.collection, it.body)
        eventually(lambda: other.request("GET", it.url)[0] == 200, "the record on the second member")
        self.assertHas(other.get(it.url), it.body)
        other.must("DELETE", it.url)
        eventually(lambda: self.server.request("GET", it.url)[0] == 404, "the deletion on the first member")


if __name__ == "__main__":
    unittest.main()
