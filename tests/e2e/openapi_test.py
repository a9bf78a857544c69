"""The responses of a real daemon match docs/reference/openapi.json, and have no field that it lacks."""

import json
import pathlib
import re
import unittest

from identities import free_port
from troupe_e2e import DaemonTest

DOCUMENT = json.loads((pathlib.Path(__file__).resolve().parents[2] / "docs/reference/openapi.json").read_text())
TYPES = {"string": (str,), "integer": (int,), "number": (int, float), "boolean": (bool,), "array": (list,), "object": (dict,)}


def resolved(node):
    if "$ref" not in node:
        return node
    _, _, section, name = node["$ref"].split("/")
    return DOCUMENT["components"][section][name]


def problems(value, schema, at=""):
    """The differences between a value and its schema."""
    schema = resolved(schema)
    if "anyOf" in schema:
        return min((problems(value, each, at) for each in schema["anyOf"]), key=len)
    if len(schema.get("allOf", [])) == 1:
        return problems(value, schema["allOf"][0], at)
    if "allOf" in schema:
        schema = {"type": "object", "properties": {name: field for each in schema["allOf"] for name, field in resolved(each)["properties"].items()}}
    if value is None:
        return [] if schema.get("nullable") or "type" not in schema else [f"{at} is null"]
    if "type" in schema and type(value) not in TYPES[schema["type"]] or value not in schema.get("enum", [value]):
        return [f"{at} is {value!r:.200}, not {schema.get('enum', schema['type'])}"]
    if "items" in schema:
        return [problem for each in value for problem in problems(each, schema["items"], f"{at}[]")]
    if "properties" not in schema and "additionalProperties" not in schema:
        return []
    found = [f"{at}.{name} is missing" for name in schema.get("required", []) if name not in value]
    for name, each in value.items():
        field = schema.get("properties", {}).get(name, schema.get("additionalProperties"))
        found += problems(each, field, f"{at}.{name}") if field is not None else [f"{at}.{name} is not documented"]
    return found


def operation_for(method, url):
    """Of the paths that match, the one with the fewest parameters."""
    paths = [path for path, item in DOCUMENT["paths"].items() if method.lower() in item and re.fullmatch(re.sub(r"{\w+}", "[^/]+", path), url.partition("?")[0])]
    return DOCUMENT["paths"][min(paths, key=lambda path: path.count("{"))][method.lower()]


class Responses(DaemonTest):
    def check(self, method, url, body=None, succeeds=True):
        """Sends a request, checks it and its response, and waits for its operation."""
        operation = operation_for(method, url)
        status, reply = self.daemon.request(method, url, body)
        with self.subTest(f"{method} {url}"):
            self.assertEqual(status < 400, succeeds, reply)
            if body is not None:
                self.assertEqual(problems(body, operation["requestBody"]["content"]["application/json"]["schema"]), [])
            self.assertIn(str(status) if succeeds else "default", operation["responses"])
            content = resolved(operation["responses"][str(status) if succeeds else "default"])["content"]
            if isinstance(reply, bytes):
                self.assertTrue(content.keys() - {"application/json"})
            else:
                self.assertEqual(sorted(set(problems(reply, content["application/json"]["schema"]))), [])
        if status == 202 and reply["metadata"]["class"] == "task":
            self.assertEqual(self.check("GET", reply["operation"] + "/wait")["metadata"]["err"], "")
        return reply

    def read_all(self, *urls):
        """Checks the GET routes at and directly below these URLs, without and with recursion."""
        for url in urls:
            self.check("GET", url)
            for path, item in DOCUMENT["paths"].items():
                parent, _, last = path.rpartition("/")
                is_below = "{" not in last and re.fullmatch(re.sub(r"{\w+}", "[^/]+", parent), url)
                if is_below and "200" in item.get("get", {}).get("responses", {}) and last not in ("files", "image-catalog", "acl-decision", "uefi-vars", "what-if"):
                    for query in ("", "?recursion=1", "?recursion=2"):
                        self.check("GET", f"{url}/{last}{query}")

    def test_the_check_finds_differences(self):
        self.assertIn(".uuid is missing", problems({}, {"$ref": "#/components/schemas/Warning"}))
        schema = DOCUMENT["components"]["schemas"]["Warning"] | {"required": []}
        self.assertEqual(problems({"count": 1, "severity": "low"}, schema), [])
        for wrong in ({"count": "1"}, {"count": None}, {"severity": "grave"}, {"other": 1}):
            self.assertEqual(len(problems(wrong, schema)), 1, wrong)

    def test_resource_kinds(self):
        bodies = {
            "projects": {},
            "profiles": {"devices": {"none": {"type": "none"}}},
            "sinks": {"type": "file"},
            "network-acls": {"ingress": [{"action": "allow", "state": "enabled"}]},
            "network-address-sets": {"addresses": ["192.0.2.1"]},
            "network-zones": {},
            "placement-groups": {"config": {"policy": "spread", "rigor": "strict"}},
            "backup-jobs": {"config": {"repository": str(self.daemon.home / "repository"), "password": "secret"}},
            "replication-jobs": {"config": {"source.address": "127.0.0.1:9", "source.fingerprint": "0" * 64}},
            "auth/groups": {"permissions": [{"entity_type": "server", "url": "/1.0", "entitlement": "viewer"}]},
            "auth/identity-provider-groups": {},
        }
        for collection, body in bodies.items():
            url = f"/1.0/{collection}/one"
            self.check("POST", f"/1.0/{collection}?plan=true", {"name": "one", **body})
            self.check("POST", f"/1.0/{collection}", {"name": "one", **body})
            if collection == "backup-jobs":
                self.check("POST", f"{url}/state", {"action": "run"})
            self.check("GET", f"/1.0/{collection}?recursion=1")
            self.read_all(url)
            self.check("PATCH", url, {})
            if collection not in ("sinks", "network-zones", "backup-jobs", "replication-jobs"):
                self.check("POST", url, {"name": "two"})
                url = f"/1.0/{collection}/two"
            self.check("DELETE", url)
            self.check("GET", url, succeeds=False)

    def test_uefi_variables(self):
        url = f"/1.0/instances/{self.daemon.name('uefi')}"
        self.check("POST", "/1.0/instances", {"name": self.daemon.name("uefi"), "type": "virtual-machine", "source": {"type": "none"}})
        self.check("PUT", f"{url}/uefi-vars", self.check("GET", f"{url}/uefi-vars")["metadata"])
        self.check("DELETE", url)

    def test_instances_and_volumes(self):
        name = self.daemon.name("api")
        instance, volume = f"/1.0/instances/{name}", "/1.0/storage-pools/default/volumes/custom/data"
        created = self.check("POST", "/1.0/instances", {"name": name, "source": {"type": "image", "alias": "busybox"}, "start": True})
        self.check("POST", "/1.0/storage-pools/default/volumes/custom", {"name": "data"})
        for owner in (instance, volume):
            self.check("PATCH", owner, {"description": "changed"})
            for kept in ("snapshots", "backups"):
                self.check("POST", f"{owner}/{kept}", {"name": "one"})
                self.check("GET", f"{owner}/{kept}/one")
        image = "/1.0/images/" + self.check("GET", "/1.0/images/aliases/busybox")["metadata"]["target"]
        self.check("GET", f"{instance}/files?path=/")
        self.check("GET", created["operation"] + "?recursion=1")
        self.read_all("/1.0", image, instance, volume, "/1.0/storage-pools/default", f"/1.0/networks/{self.daemon.bridge}")
        network = f"/1.0/networks/{self.daemon.bridge}"
        self.check("GET", f"{network}/acl-decision?source=192.0.2.1&destination={self.daemon.subnet}.9&protocol=icmp4")
        for listeners, address in (("forwards", "192.0.2.1"), ("load-balancers", "192.0.2.2")):
            self.check("POST", f"{network}/{listeners}", {"listen_address": address})
            self.read_all(f"{network}/{listeners}/{address}")
        for url in ("/", "/1.0/events/history", "/1.0/events/subscriptions", "/1.0/auth/permissions?recursion=1", "/1.0/metadata/configuration", "/1.0/metadata/resources"):
            self.check("GET", url)
        self.check("PUT", f"{instance}/state", {"action": "stop", "force": True})
        self.check("DELETE", instance)
        self.check("DELETE", volume)


class ClusterResponses(DaemonTest):
    bare = True
    check, read_all = Responses.check, Responses.read_all

    def test_a_cluster_of_one(self):
        self.check("PATCH", "/1.0", {"config": {"core.https_address": f"127.0.0.1:{free_port()}"}})
        self.check("POST", "/1.0/auth/identities/tls", {"name": "invited", "token": True})
        self.check("GET", "/1.0/auth/identities?recursion=1")
        self.check("POST", "/1.0/certificates", {"name": "invited", "type": "client", "token": True})
        self.check("PUT", "/1.0/cluster", {"server_name": "first", "enabled": True})
        self.check("POST", "/1.0/cluster/groups", {"name": "one"})
        self.check("POST", "/1.0/cluster/groups/one", {"name": "two"})
        self.check("POST", "/1.0/cluster/members/first", {"server_name": "only"})
        self.check("POST", "/1.0/cluster/placement", {"name": "new"})
        self.check("GET", "/1.0/cluster/health")
        self.check("GET", "/1.0/cluster/what-if?failure-domain=default")
        self.check("GET", "/1.0/cluster/rebalance")
        self.check("POST", "/1.0/cluster/rebalance", {"batch": 2})
        self.read_all("/1.0/cluster", "/1.0/cluster/members/only", "/1.0/cluster/groups/two")


if __name__ == "__main__":
    unittest.main()
