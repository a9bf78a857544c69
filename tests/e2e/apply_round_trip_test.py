"""A property of all fields of all kinds: an export applies to an empty server, and the diff is then empty.

TROUPE_SEED repeats an earlier run, and TROUPE_ROUNDS sets the number of resources of each kind."""

import collections
import json
import os
import random
import unittest
import urllib.parse

from openapi_test import operation_for, resolved
from troupe_e2e import Daemon, require_root

SEED = int(os.environ.get("TROUPE_SEED", random.randrange(1 << 32)))
ROUNDS = max(4, int(os.environ.get("TROUPE_ROUNDS", 4)))
NAMES = ["true", "null", "no", "on", "y", "NaN", "False", "plain"]
NUMBERS = ["007", "1e3", "0x1f", "1.10"]
TEXTS = [*NAMES, *NUMBERS, "~", "Null", "-0", "+1", "1_000", "0o17", ".inf", "12:30:45", "2027-01-02", "18446744073709551616", "<<", "=", " leading", "trailing ", " ",
         "two\nlines", "ended\n", "ended twice\n\n", "\nfirst", "\n", "  indented\nless\n", "blank \n \nline", "a\r\nb", "\ttab", "a\n\tb\n", "a\n---\nb\n...\n",
         "grüße 日本語 🎭", "\u0085", "a\u2028b", "\ufeffmark", "\u00a0", "\x1b[0m", "\x7f", "a: b", "a #b", "#cloud-config\nruncmd:\n- ls\n", "- a", "-", "? a", "key:",
         "[a]", "{}", '{"a": 1}', "*a", "&a", "!!str a", "|", ">-", "%a", "@a", "`a`", "'", '"', "\\n", "${HOME}", "long  words " * 30]
# Fields of a creation that are not properties of the resource. An export leaves out ephemeral instances.
NOT_EXPORTED = {"instances": {"source", "start", "restore", "stateful", "instance_type", "ephemeral"}, "storage_volumes": {"source"},
                "projects": {"storage", "network"}}
Resource = collections.namedtuple("Resource", "list collection project body")


def url_of(resource):
    return f"{resource.collection}/{urllib.parse.quote(resource.body.get('name') or resource.body['listen_address'])}?project={resource.project}"


def schema_fields(schema, at=()):
    schema = resolved(schema)
    if "items" in schema:
        return schema_fields(schema["items"], at)
    return {path for name, field in schema.get("properties", {}).items() for path in schema_fields(field, (*at, name))} or {at}


def filled_fields(value, at=()):
    below = [(at, each) for each in value] if isinstance(value, list) else [((*at, name), each) for name, each in value.items()] if isinstance(value, dict) else []
    return {at}.union(*(filled_fields(each, path) for path, each in below)) if value else set()


def settings_of(shown):
    """The fields of a GET and the keys of its config, without those that a server chooses."""
    fields = {name: value for name, value in shown.items() if name not in ("config", "expanded_config", "created_at", "last_used_at")}
    return fields | {"used_by": sorted(shown.get("used_by") or [])} | {f"config {key}": value for key, value in shown["config"].items()
                                                                      if not key.startswith("volatile.") and not (key.startswith("features.") and value == "false")}


class Generator:
    """Random resources, in an order in which they can be created."""

    def __init__(self, daemon):
        self.random, self.resources, self.daemon = random.Random(SEED), [], daemon
        self.names = collections.defaultdict(lambda: self.random.sample(NAMES, len(NAMES)))
        self.add("profiles", "/1.0/profiles", name="all", config={f"user.{number}": text for number, text in enumerate(TEXTS)})
        acls = []
        for number in range(ROUNDS):
            features = {f"features.{each}": self.pick("true", "false") for each in ("images", "profiles", "storage.volumes", "networks.zones")}
            project = self.add("projects", "/1.0/projects", config=features)
            self.add_instance(project if number else "default", number)
            self.add_zone(project, number)
            acls.append(self.add_acl())
        self.add_network(acls)

    def pick(self, *choices):
        return self.random.choice(choices)

    def text(self):
        return "".join(self.random.choices(TEXTS, k=self.pick(1, 1, 2, 3)))[:200]

    def shuffled(self, *items):
        return self.random.sample(items, len(items))

    def add(self, kind, collection, project="default", config=None, **fields):
        if not fields.keys() & {"name", "listen_address"}:
            fields["name"] = self.names[kind].pop() if self.names[kind] else f"n{len(self.resources)}"
        user_keys = {f"user.{self.pick(*NAMES, *NUMBERS, 'a.b', 'ü')}": self.text() for _ in range(3)}
        self.resources.append(Resource(kind, collection, project, {"description": self.text(), "config": user_keys | (config or {}), **fields}))
        return fields.get("name")

    def add_instance(self, project, number):
        volumes = "/1.0/storage-pools/default/volumes/custom"
        numeric = NUMBERS[number % 4] + "0" * (number // 4)
        volume = self.add("storage_volumes", volumes, project, name=numeric, type="custom", content_type="filesystem")
        self.add("storage_volumes", volumes, project, {"size": "8388608"}, content_type="block")
        group = self.add("placement_groups", "/1.0/placement-groups", project, {"policy": self.pick("spread", "compact"), "rigor": "permissive"})
        profiles = self.shuffled("default", self.add("profiles", "/1.0/profiles", project, {"limits.cpu": "1"}, name=numeric),
                                 self.add("profiles", "/1.0/profiles", project, {"cloud-init.user-data": self.text()}, devices={self.pick(*NAMES): {"type": "none"}}))
        devices = {"root": {"type": "disk", "path": "/", "pool": "default"},
                   self.pick(*NUMBERS): {"type": "disk", "pool": "default", "source": volume, "path": "/mnt/a: #b", "readonly": self.pick("true", "0", "yes")}}
        architectures = self.daemon.get("/1.0")["environment"]["architectures"]
        special = [{"profiles": []}, {"type": "virtual-machine"}, {"architecture": architectures[:2][-1]}, {"config": {"image.os": self.text()}}][number % 4]
        self.add("instances", "/1.0/instances", project, **{"source": {"type": "none"}, "config": {"placement.group": group}, "profiles": profiles, "devices": devices, **special})

    def add_zone(self, project, number):
        zone = self.add("network_zones", "/1.0/network-zones", project, {"dns.nameservers": "ns.example.test"}, name=f"zone{number}.test")
        self.add("network_zone_records", f"/1.0/network-zones/{zone}/records", project, entries=self.shuffled(
            {"type": "A", "value": "192.0.2.1", "ttl": self.pick(1, 300, 2**31 - 1)}, {"type": "AAAA", "value": "2001:DB8::"}, {"type": "TXT", "value": self.pick(*NUMBERS, '"a: b"')}))

    def add_acl(self):
        addresses = self.add("network_address_sets", "/1.0/network-address-sets", addresses=self.shuffled("192.0.2.0/25", "2001:db8::", "198.51.100.7"))

        def rules():
            return [{"action": self.pick("allow", "drop", "reject"), "state": self.pick("enabled", "disabled", "logged"), "description": self.text(), **each} for each in self.shuffled(
                {"protocol": self.pick("tcp", "udp"), "source": f"${addresses}", "destination": "192.0.2.1, 192.0.2.9", "source_port": "53", "destination_port": self.pick("80,443", "1-9")},
                {"protocol": "icmp4", "icmp_type": "8", "icmp_code": "0"}, {})]
        return self.add("network_acls", "/1.0/network-acls", ingress=rules(), egress=rules())

    def add_network(self, acls):
        subnet = self.daemon.subnet
        network = self.add("networks", "/1.0/networks", name=self.daemon.bridge, type="bridge", config={
            "ipv4.address": f"{subnet}.1/24", "ipv6.address": "none", "bridge.mtu": "1400", "security.acls": ",".join(self.shuffled(*acls[:3]))})
        self.add("profiles", "/1.0/profiles", devices={"eth0": {"type": "nic", "network": network, "hwaddr": "00:16:30:10:20:30"}})

        def port(listen):
            return {"description": self.text(), "protocol": self.pick("tcp", "udp"), "listen_port": listen}

        def target():
            return {"target_address": f"{subnet}.{self.random.randrange(2, 255)}", "target_port": self.pick("80", "8080")}
        for host in (1, 2):
            self.add("network_forwards", f"/1.0/networks/{network}/forwards", listen_address=f"198.18.73.{host}", ports=[port(each) | target() for each in self.shuffled("22", "80,443")])
            backends = self.random.sample(NAMES, 2)
            self.add("network_load_balancers", f"/1.0/networks/{network}/load-balancers", listen_address=f"198.18.74.{host}",
                     backends=[{"name": name, "description": self.text(), **target()} for name in backends],
                     ports=[port(each) | {"target_backend": self.shuffled(*backends)} for each in self.shuffled("22", "80-82")])


class RoundTrip(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        require_root()
        print(f"TROUPE_SEED={SEED}", flush=True)
        self.resources = []

    def must(self, daemon, method, url, body=None):
        status, error = daemon.outcome(method, url, body)
        self.assertIn(status, (200, 201), f"{method} {url} {body}: {error}")

    def empty_server(self):
        """It has a pool, because an export has none."""
        daemon = Daemon("dir")
        self.addCleanup(self.close, daemon)
        self.must(daemon.start(), "POST", "/1.0/storage-pools", {"name": "default", "driver": "dir"})
        return daemon

    def close(self, daemon):
        for resource in reversed(self.resources if daemon.process else []):
            daemon.outcome("DELETE", url_of(resource))
        self.assertEqual(daemon.close(), [])

    def round_trip(self, first, *more_urls):
        urls = [*map(url_of, self.resources), *more_urls]
        originals = {url: settings_of(first.get(url)) for url in urls}
        exported = first.troupe("apply", "export", "--all-projects", "--name", "all").stdout
        self.close(first)  # the host can have its bridge only once
        second = self.empty_server()
        second.bridge = first.bridge
        second.troupe("apply", "-f", "-", stdin=exported)
        with self.subTest("diff"):
            self.assertEqual(second.troupe("apply", "diff", "--exit-code", "-f", "-", stdin=exported).stdout, "No changes\n")
        for url, old in originals.items():
            with self.subTest(url):
                new = settings_of(second.get(url))
                self.assertEqual({field: (old.get(field), new.get(field)) for field in old | new if old.get(field) != new.get(field)}, {})

    def create_resources(self, daemon):
        for each in self.resources:
            self.must(daemon, "POST", f"{each.collection}?project={each.project}", each.body)

    def test_the_generator_fills_every_field_of_every_list(self):
        daemon = self.empty_server()
        resources = Generator(daemon).resources
        refusal = daemon.troupe("apply", "diff", "-f", "-", stdin=json.dumps({"unknown": []}), check=False).stderr
        collections_by_list = {each.list: each.collection for each in resources}
        self.assertCountEqual(collections_by_list, refusal.partition("its lists are ")[2].strip().split(", "))
        for kind, collection in collections_by_list.items():
            fields = schema_fields(operation_for("POST", collection)["requestBody"]["content"]["application/json"]["schema"])
            missing = fields - filled_fields([each.body for each in resources if each.list == kind])
            self.assertIn(("description",), fields)
            self.assertEqual([path for path in missing if path[0] not in NOT_EXPORTED.get(kind, ())], [], kind)

    def test_random_resources(self):
        daemon = self.empty_server()
        generator = Generator(daemon)
        self.resources = generator.resources
        self.create_resources(daemon)
        built_in = ["/1.0/projects/default", *(f"/1.0/profiles/default?project={each.body['name']}" for each in self.resources if each.list == "projects")]
        for url in built_in:
            self.must(daemon, "PATCH", url, {"description": generator.text(), "config": {"user.note": generator.text()}})
        self.round_trip(daemon, *built_in)

    def test_a_value_that_was_unset_does_not_return_to_its_initial_value(self):
        daemon = self.empty_server()
        addresses = {"ipv4.address": f"{daemon.subnet}.1/24", "ipv6.address": "none"}
        self.resources = [Resource("projects", "/1.0/projects", "default", {"name": "bare"}),
                          Resource("networks", "/1.0/networks", "default", {"name": daemon.bridge, "config": addresses})]
        self.create_resources(daemon)
        self.must(daemon, "PUT", f"/1.0/networks/{daemon.bridge}", {"config": {"ipv4.address": addresses["ipv4.address"]}})
        for url in ("/1.0/projects/bare", "/1.0/profiles/default"):
            self.must(daemon, "PUT", url, {"description": "", "config": {}})
        self.round_trip(daemon, "/1.0/profiles/default")


if __name__ == "__main__":
    unittest.main()
