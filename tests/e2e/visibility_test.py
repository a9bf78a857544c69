"""Marker secrets and a hidden project's marker names appear in no reply of any route or bus method to a caller who may not see them.

A hidden name begins with "zzname", and a secret with "zzsecret". Every project also has resources called "one", so that a caller can ask
for a hidden resource without sending a marker other than the project's name."""

import base64
import collections
import contextlib
import io
import json
import pathlib
import re
import socket
import ssl
import tarfile
import unittest

from api_walk import RestWalk, walk_bus
from bus_session import BusSession
from identities import Identity, context_of, free_port
from troupe_e2e import COMMAND_SECONDS, DaemonTest

HIDDEN, INHERITING = "zznameproject", "zznameinheriting"
VOLUMES = "/1.0/storage-pools/default/volumes/custom"
ROOT_DISK = {"root": {"type": "disk", "path": "/", "pool": "default"}}
NO_SOURCE = {"source": {"type": "none"}}
SHARED_DISK = {"type": "disk", "pool": "default", "source": "one", "path": "/mnt"}
BGP_PASSWORD, TSIG_KEY = "zzsecretbgp", "zzsecrettsigdflt"  # of project default

# The project that a caller works in, and the markers that it may see: a client that may edit a resource reads its secrets.
CALLERS = {
    "administrator": ("default", ".*"),
    "untrusted": ("default", ""),
    "restricted-other": ("other", ""),
    "restricted-default": ("default", TSIG_KEY),
    "viewer": ("default", ""),
    "operator": ("default", f"{TSIG_KEY}|{BGP_PASSWORD}"),
    "server-viewer": ("default", "zzname.*"),
}


def small_image(description):
    metadata = json.dumps({"architecture": "x86_64", "creation_date": 1, "properties": {"description": description}}).encode()
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for name in ("metadata.yaml", "rootfs/file"):
            entry = tarfile.TarInfo(name)
            entry.size = len(metadata)
            archive.addfile(entry, io.BytesIO(metadata))
    return packed.getvalue()


class Visibility(DaemonTest):
    driver = "dir"
    process_env = {"no_proxy": "127.0.0.1"}

    @classmethod
    def furnish(cls):
        cls.created, cls.keys_set = [], set()
        cls.network = f"/1.0/networks/{cls.daemon.bridge}"
        refusing = cls.enterClassContext(socket.socket())
        refusing.bind(("127.0.0.1", 0))
        cls.nowhere = f"127.0.0.1:{refusing.getsockname()[1]}"
        cls.port, cls.bus_port = free_port(), free_port()
        cls.must("PATCH", "/1.0", {"config": {"core.https_address": f"127.0.0.1:{cls.port}", "core.bus_address": f"127.0.0.1:{cls.bus_port}"}})
        cls.add_projects()
        cls.add_hidden_users()
        cls.add_callers()
        cls.add_secrets()
        cls.change_shared_resources()
        cls.choose_names()

    @classmethod
    def tearDownClass(cls):
        cls.daemon.outcome("PUT", f"/1.0/instances/{cls.running}/state?project={INHERITING}", {"action": "stop", "force": True})
        for url in reversed(cls.created):
            cls.daemon.outcome("DELETE", url)
        super().tearDownClass()

    @classmethod
    def must(cls, method, url, body=None):
        status, error = cls.daemon.outcome(method, url, body)
        assert status in (200, 201), f"{method} {url}: {error}"
        if isinstance(body, dict):
            cls.keys_set.update(body.get("config", {}))

    @classmethod
    def create(cls, collection, name, project="default", **fields):
        description = {"description": "zznamedescription"} if project in (HIDDEN, INHERITING) else {}
        cls.must("POST", f"{collection}?project={project}", {"name": name, **description, **fields})
        cls.created.append(f"{collection}/{name}?project={project}")

    @classmethod
    def add_projects(cls):
        cls.create("/1.0/projects", HIDDEN, description="zznamedescription", config={"features.networks.zones": "true"})
        cls.create("/1.0/projects", INHERITING, config={f"features.{each}": "false" for each in ("images", "profiles", "storage.volumes")})
        cls.create("/1.0/projects", "other")
        cls.create("/1.0/network-address-sets", "one", addresses=["192.0.2.1"])
        cls.create("/1.0/network-acls", "one", ingress=[{"action": "allow", "state": "logged"}], egress=[{"action": "allow", "state": "logged"}])
        cls.create("/1.0/network-zones", "one")
        cls.create("/1.0/network-zones/one/records", "one")
        cls.listeners = {"forwards": ["198.18.71.1"], "load-balancers": ["198.18.71.2"]}
        for collection, (address,) in cls.listeners.items():
            cls.must("POST", f"{cls.network}/{collection}", {"listen_address": address})
        cls.images = []
        for project in ("default", "other", HIDDEN):
            cls.fill(project, lambda kind: "one")
        cls.fill(HIDDEN, lambda kind: f"zzname{kind}")
        cls.create(VOLUMES, "zznametrash", HIDDEN)
        cls.must("DELETE", f"{cls.created.pop()}&trash=true")

    @classmethod
    def fill(cls, project, name_of):
        reply = cls.daemon.request("POST", f"/1.0/images?project={project}", small_image(name_of("image")), {"Content-Type": "application/octet-stream"})[1]
        cls.images.append(cls.daemon.get(reply["operation"].split("?")[0] + "/wait")["metadata"]["fingerprint"])
        cls.created.append(f"/1.0/images/{cls.images[-1]}?project={project}")
        cls.create("/1.0/images/aliases", name_of("alias"), project, target=cls.images[-1])
        cls.create("/1.0/profiles", name_of("profile"), project, devices=ROOT_DISK)
        cls.create("/1.0/placement-groups", name_of("group"), project, config={"policy": "spread", "rigor": "permissive"})
        cls.create(VOLUMES, name_of("volume"), project)
        cls.create("/1.0/instances", name_of("instance"), project, profiles=[name_of("profile")], source={"type": "image", "alias": name_of("alias")})
        for owner in (f"{VOLUMES}/{name_of('volume')}", f"/1.0/instances/{name_of('instance')}"):
            cls.must("POST", f"{owner}/snapshots?project={project}", {"name": name_of("snapshot")})
            cls.must("POST", f"{owner}/backups?project={project}", {"name": name_of("backup"), "compression_algorithm": "none"})

    @classmethod
    def nic(cls, host):
        return {"type": "nic", "network": cls.daemon.bridge, "ipv4.address": f"{cls.daemon.subnet}.{host}", "hwaddr": f"00:16:3e:00:00:{host}"}

    @classmethod
    def add_hidden_users(cls):
        """Hidden resources that use those of project default."""
        cls.create("/1.0/network-zones", "zznamezone", HIDDEN, config={"peers.ns.key": "zzsecrettsighide"})
        cls.create("/1.0/network-zones/zznamezone/records", "zznamerecord", HIDDEN)
        cls.must("PATCH", cls.network, {"config": {"security.acls": "one", "dns.zone.forward": "one"}})
        cls.must("PATCH", f"/1.0/profiles/zznameprofile?project={HIDDEN}", {"devices": {"zznamenic": cls.nic(50) | {"security.acls": "one"}}})
        cls.running = cls.daemon.name("zznamerunning")
        cls.create("/1.0/instances", cls.running, INHERITING, source={"type": "image", "alias": "busybox"}, profiles=["default", "one"], start=True,
                   devices={"eth0": cls.nic(51), "zznamedisk": SHARED_DISK})
        cls.daemon.note_cards()
        cls.must("POST", f"/1.0/instances/{cls.running}/snapshots?project={INHERITING}", {"name": "zznamesnapshot"})
        cls.must("POST", f"/1.0/apply?project={HIDDEN}", {"document": {"name": "zznamedocument", "profiles": [{"name": "zznameprofile", "config": {"user.a": "b"}}]}})
        cls.must("POST", "/1.0/apply", {"document": {"name": "one", "profiles": [{"name": "one"}, {"name": "one", "project": HIDDEN, "config": {"user.a": "zznamevalue"}}]}})
        cls.must("POST", f"/1.0/apply?project={INHERITING}", {"document": {"name": "zznamesharing", "profiles": [{"name": "one", "project": "default"}]}})

    @classmethod
    def add_callers(cls):
        cls.identities = {name: Identity(cls.daemon.home, name) for name in (*CALLERS, "zznametenant")}
        for name, projects in (("administrator", []), ("restricted-other", ["other"]), ("restricted-default", ["default"]), ("zznametenant", [HIDDEN])):
            cls.must("POST", "/1.0/certificates", {"type": "client", "name": name, "certificate": cls.identities[name].base64, "restricted": bool(projects), "projects": projects})
        cls.create("/1.0/auth/groups", "one", permissions=[{"entity_type": "project", "url": f"/1.0/projects/{HIDDEN}", "entitlement": "viewer"}])
        cls.create("/1.0/auth/identity-provider-groups", "one", groups=["one"])
        for name, *permission in (("viewer", "project", "/1.0/projects/default", "viewer"), ("operator", "project", "/1.0/projects/default", "operator"),
                                  ("server-viewer", "server", "/1.0", "viewer")):
            cls.create("/1.0/auth/groups", name, permissions=[dict(zip(("entity_type", "url", "entitlement"), permission))])
            cls.must("POST", "/1.0/auth/identities/tls", {"name": name, "certificate": cls.identities[name].base64, "groups": [name]})

    @classmethod
    def add_secrets(cls):
        ovn = Identity(cls.daemon.home, "ovn")
        token = base64.b64encode(json.dumps({"fingerprint": "0" * 64, "addresses": [cls.nowhere], "secret": "zzsecrettoken"}).encode()).decode()
        invitation = cls.daemon.request("POST", "/1.0/certificates", {"type": "client", "name": "invited", "token": True, "restricted": True, "projects": [HIDDEN]})[1]
        unmarked = [ovn.key.read_text().splitlines()[2], token, invitation["metadata"]["metadata"]["secret"]]
        cls.markers = re.compile("|".join(["zzname[a-z]*", "zzsecret[a-z]*", *map(re.escape, unmarked)]))
        cls.must("PATCH", "/1.0", {"config": {
            "acme.provider.environment": "KEY=zzsecretacme", "core.trust_password": "zzsecrettrust", "loki.auth.password": "zzsecretloki",
            "oidc.client.secret": "zzsecretoidc", "core.proxy_https": f"http://user:zzsecretproxy@{cls.nowhere}",
            "network.ovn.northbound_connection": f"tcp:{cls.nowhere}", "network.ovn.client_cert": ovn.crt.read_text(), "network.ovn.client_key": ovn.key.read_text()}})
        cls.must("PATCH", cls.network, {"config": {"bgp.peers.up.address": f"{cls.daemon.subnet}.2", "bgp.peers.up.asn": "65001", "bgp.peers.up.password": BGP_PASSWORD}})
        cls.must("PATCH", "/1.0/network-zones/one", {"config": {"peers.ns.key": TSIG_KEY}})
        cls.sinks = {"one": ("webhook", {"header.Authorization": "zzsecretheader"}), "nats": ("nats", {"user": "user", "password": "zzsecretnats"}),
                     "token": ("nats", {"token": "zzsecretnatstoken"}), "loki": ("loki", {"user": "user", "password": "zzsecretsink", "header.X-Key": "zzsecretheader"})}
        cls.sinks["signed"] = "webhook", {"url": f"https://{cls.nowhere}", "secret": "whsec_" + "zzsecret" * 4, "client.cert": ovn.crt.read_text(), "client.key": ovn.key.read_text()}
        for name, (kind, config) in cls.sinks.items():
            cls.create("/1.0/sinks", name, type=kind, config={"url": f"{'nats' if kind == 'nats' else 'http'}://{cls.nowhere}", **config})
        cls.create("/1.0/backup-jobs", "one", config={"repository": str(cls.daemon.home / "repository"), "password": "zzsecretjob", "projects": HIDDEN})
        cls.create("/1.0/backup-jobs", "remote", config={"repository": f"rest:http://user:zzsecreturl@{cls.nowhere}/", "password": "zzsecretjob", "s3.secret_key": "zzsecretbucket"})
        cls.create("/1.0/replication-jobs", "one", config={"source.token": token, "projects": HIDDEN})

    @classmethod
    def change_shared_resources(cls):
        """The administrator's operations in project default, whose steps and errors concern hidden resources."""
        cls.must("PATCH", "/1.0/profiles/one", {"config": {"limits.processes": "500"}})
        cls.must("PATCH", "/1.0/network-acls/one", {"description": "changed"})
        cls.must("PATCH", f"/1.0/projects/{HIDDEN}", {"config": {"user.a": "zznamevalue"}})
        cls.must("POST", "/1.0/apply", {"document": {"name": "dns", "network_zones": [{"name": "one", "description": "changed", "config": {"peers.ns.key": TSIG_KEY}}]}})
        for method, url, body in (("DELETE", cls.network, None), ("DELETE", f"{VOLUMES}/one", None), ("PATCH", "/1.0/profiles/one", {"devices": {"twice": SHARED_DISK}}),
                                  ("POST", "/1.0/replication-jobs/one/state", {"action": "run"})):
            assert cls.daemon.outcome(method, url, body)[0] >= 400, url

    @classmethod
    def choose_names(cls):
        operations = [each for group in cls.daemon.get("/1.0/operations?all=true&all-projects=true&recursion=1&limit=1000").values() for each in group]
        cls.operations = [each["id"] for each in operations]
        cls.finished_updates = [each["id"] for each in operations if each["status_code"] >= 200 and not each["description"].startswith("Creating")]
        history = cls.daemon.get("/1.0/events/history?all-projects=true&type=lifecycle&limit=1000")
        updates = [each["cursor"] for each in history if each["metadata"]["action"].endswith("-updated")]
        tenant = [cls.identities["zznametenant"].fingerprint]
        cls.names = {
            "trash": [each["id"] for each in cls.daemon.get("/1.0/trash?recursion=1&all-projects=true")],
            "ids": [each["id"] for each in cls.daemon.get(f"/1.0/ids?project={HIDDEN}")],
            "networks": [cls.daemon.bridge], "storage-pools": ["default"], "projects": ["default", "other", HIDDEN], "profiles": ["one", "default"],
            "volumes": ["custom", "container"], "storage-volumes": ["custom"], "images": sorted(set(cls.images)), "network-zones": ["one", "zznamezone"], "sinks": list(cls.sinks),
            "certificates": tenant, "{method}": tenant, "identities": ["tls"], "operations": cls.operations[:1], "history": updates,
            "warnings": [each["uuid"] for each in cls.daemon.get("/1.0/warnings?recursion=1")] or ["one"], "logs": ["lxc.log"], **cls.listeners}

    def documents(self):
        return [{"name": "one"}, {"name": "dns"}, {"name": "new", "networks": [{"name": self.daemon.bridge}]}, {"name": "dns", "network_zones": [{"name": "one"}]},
                *({"name": "one", "profiles": [{"name": "one", **fields}]} for fields in ({}, {"project": HIDDEN}, {"config": {"security.nesting": "true"}}, {"devices": {"new": SHARED_DISK}}))]

    def packet(self):
        """From one hidden instance to another."""
        return {"protocol": "icmp4", "source": f"{self.daemon.subnet}.51", "destination": f"{self.daemon.subnet}.50"}

    def rest(self, caller):
        return self.enterContext(contextlib.closing(RestWalk(self.port, self.identities[caller], self.names)))

    def check(self, walk, control, least):
        """Runs walk(caller, project) for each caller. The administrator must find the `control` names, and each trusted caller get `least` good replies."""
        leaks = collections.defaultdict(dict)
        for caller, (project, allowed) in CALLERS.items():
            seen, successes = set(), 0
            for reply in walk(caller, project):
                successes += reply.succeeded
                sent = self.markers.findall(reply.request)
                for found in self.markers.finditer(reply.text):
                    if found[0] not in sent:
                        seen.add(found[0])
                        if not re.fullmatch(allowed, found[0]):
                            excerpt = reply.text[max(0, found.start() - 120):found.end() + 60]
                            leaks[reply.route].setdefault(found[0], (f"{reply.request[:200]}\n      {re.sub('[^!-~]+', ' ', excerpt)}", set()))[1].add(caller)
            with self.subTest(caller):
                self.assertGreaterEqual(successes, 0 if caller == "untrusted" else least)
                if caller == "administrator":
                    self.assertEqual({f"zzname{each}" for each in control.split()} - seen, set())
        for route, markers in leaks.items():
            with self.subTest(route):
                self.fail("".join(f"\n  {marker} to {', '.join(sorted(callers))}: {example}" for marker, (example, callers) in markers.items()))

    def test_every_secret_key_has_a_marker(self):
        root = pathlib.Path(__file__).resolve().parents[2]
        sources = "".join(path.read_text() for part in ("actors", "backends", "net") for path in (root / part).rglob("*.?pp"))
        keys = re.findall(r'{"([^"]+)",[^{}]*{[^{}]*\.secret = true', sources)
        self.assertGreaterEqual(len(keys), max(15, sources.count(".secret = true")))
        self.assertEqual([key for key in keys if not any(re.fullmatch(re.sub(r"NAME|\*", ".+", key), each) for each in self.keys_set)], [])

    def test_reading_routes(self):
        values = {"filter": ["name+ne+nothing", "*.>", "_.>"], "with-access-entitlements": ["can_view"], "all": ["true"], "entity-type": ["instance"],
                  "entity": ["instance/default/one", f"instance/{HIDDEN}/one", "profile/default/one"], "principal": ["root"], "pool": ["default"],
                  "type": ["lifecycle", "operation", "security"], "network": [self.daemon.bridge]}
        fixed = {"limit": 1000, "timeout": 0, "path": "/", "server": f"https://{self.nowhere}", **self.packet()}

        def walk(caller, project):
            rest = self.rest(caller)
            yield from rest.read(project, values, fixed)
            yield from rest.read(HIDDEN, {}, fixed)
            yield rest.send("GET", "/1.0/metrics", "/1.0/metrics")
            yield rest.send("GET", "/1.0/warnings", "/1.0/warnings?recursion=1")
            yield rest.send("GET", "/1.0/backup-jobs/{name}", "/1.0/backup-jobs/remote")  # a list of its backups would wait for the repository
        self.check(walk, "project inheriting instance running snapshot backup volume profile image alias group zone record tenant description", 150)

    def test_operations(self):
        def walk(caller, project):
            rest = self.rest(caller)
            for operation in self.operations:
                for path in ("/1.0/operations/{id}?recursion=1", "/1.0/operations/{id}/wait?timeout=0", "/1.0/events/history?operation={id}"):
                    yield rest.send("GET", path, f"{path.format(id=operation)}&project={project}")
        self.check(walk, "project instance running volume", 20)

    def test_event_streams(self):
        def walk(caller, project):
            for scope in (f"project={project}", f"project={HIDDEN}", "all-projects=true", "filter=*.>", "filter=_.>"):
                for start in ("since=beginning", "snapshot=1", "watch=1"):
                    yield self.rest(caller).follow(f"{scope}&{start}&changes=1")
        self.check(walk, "project instance running volume profile zone value", 4)

    def test_dry_runs(self):
        devices = [{"devices": ROOT_DISK | {"new": device}} for device in (SHARED_DISK, self.nic(50), self.nic(51) | {"ipv4.address": ""}, self.nic(52))]
        bodies = {
            "PUT": [{}], "PATCH": [{"config": {"user.new": "1"}}], "POST": [{"name": "new"}],
            "PATCH /1.0/profiles/{name}": [*devices, {"config": {"limits.processes": "400"}}, {"devices": {"root": {"type": "none"}}}],
            "PATCH /1.0/instances/{name}": devices,
            "PUT /1.0/instances/{name}/state": [{"action": "start"}],
            "PATCH /1.0/networks/{name}": [{"config": {"ipv4.address": "198.18.72.1/24"}}, {"config": {"ipv4.dhcp": "false"}}, {"config": {"bridge.mtu": "1400"}}],
            "PATCH /1.0/storage-pools/{name}/volumes/{type}/{volume}": [{"config": {"security.shifted": "true"}}],
            "PUT /1.0/storage-pools/{name}/volumes/{type}/{volume}": [{"restore": "one"}],
            "POST /1.0/storage-pools/{name}/volumes/{type}": [{"name": "new", "source": {"type": "copy", "pool": "default", "name": "one", "project": HIDDEN}}],
            "POST /1.0/network-zones": [{"name": "zznamezone"}],
            "POST /1.0/instances": [{"name": "new", "source": {"type": "copy", "source": "one", "project": HIDDEN}}, {"name": self.running, **NO_SOURCE, **devices[-1]},
                                    *({"name": "new", "profiles": [], **NO_SOURCE, **each} for each in devices)],
            "POST /1.0/apply": [{"document": document, "prune": prune} for document in self.documents() for prune in (False, True)],
        }

        def walk(caller, project):
            for each in (project, HIDDEN):
                yield from self.rest(caller).plan(each, bodies)
        self.check(walk, "project inheriting running", 20)

    def bus_arguments(self, project):
        def each(field, values, **more):
            return [{field: value, **more} for value in values]
        names, projects = self.names, [project, HIDDEN]
        entities = [("profile", "one"), ("network", self.daemon.bridge), ("network-zone", "one"), ("project", HIDDEN), ("instance", "one")]
        entities += [("id", each) for each in names["ids"]]
        return {
            "Bus.project": each("name", projects), "Bus.metrics": each("project", ["", *projects]), "Bus.sink": each("name", names["sinks"]),
            "Bus.warning": each("id", names["warnings"]), "Bus.exportDocument": [*each("project", projects), {"project": project, "allProjects": True}],
            "Bus.trashEntry": each("id", names["trash"]), "Bus.locate": each("id", names["ids"]), "Bus.documents": each("project", projects),
            **{route: [*each("project", projects), {"project": project, "allProjects": True}] for route in ("Bus.trash", "Bus.ids")},
            "Bus.planApply": each("request", each("document", map(json.dumps, self.documents()), prune=True), project=project),
            "Bus.planRevert": each("event", names["history"], project=project), "Operations.get": each("id", self.finished_updates),
            "Networks.get": each("name", names["networks"]), "NetworkZones.get": each("name", names["network-zones"]),
            "NetworkForwards.get": each("name", names["forwards"]), "NetworkLoadBalancers.get": each("name", names["load-balancers"]),
            "Network.explain": [self.packet()], "Pools.get": [{"name": "default"}], "Pool.volume": each("type", names["volumes"], name="one"),
            "Bucket.keys": [{}], "Images.get": each("fingerprint", names["images"]), "Files.view": [{"path": "/"}], "Files.read": [{"path": "/file"}],
            "VolumeFiles.view": [{"path": "/"}], "VolumeFiles.read": [{"path": "/file"}],
            "Identities.get": each("id", names["certificates"], method="tls"), "Certificates.get": each("fingerprint", names["certificates"]),
            "EventStream.history": [{"kind": kind, "name": name} for kind, name in entities],
            "EventStream.watch": each("subjects", ([], ["*.>"]), credits=10000),
            "EventStream.search": each("filter", each("subjects", ([], ["*.>"])), limit=10000),
            "Bus.listAll": each("collection", ("instances", "images", "profiles", "storage-volumes", "operations", "networks", "network-zones")),
            "Bus.figures": each("instances", [[f"{HIDDEN}/{name}" for name in ("one", self.running)]]),
            "Project.imageCatalog": [{"server": f"https://{self.nowhere}", "protocol": "simplestreams"}],
            "EventStream.subscribe": [{"filter": {"subjects": subjects}, "start": start, "credits": 10000}
                                      for subjects in ([], ["*.>"]) for start in ({"beginning": None}, {"snapshot": True})]}

    def test_bus(self):
        def walk(caller, project):
            with context_of(self.identities[caller]).wrap_socket(socket.create_connection(("127.0.0.1", self.bus_port), COMMAND_SECONDS)) as connection:
                if caller == "untrusted":
                    self.assertRaises((ConnectionError, ssl.SSLError), BusSession, connection)
                    return []
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                session = BusSession(connection)
                replies = list(walk_bus(session, self.bus_arguments(project), session.root))
            if caller == "administrator":
                reading = {method.route for interface in session.interfaces() for method in session.methods(interface) if method.reads}
                self.assertEqual(reading - {reply.route for reply in replies}, set())
            return replies
        self.check(walk, "project inheriting instance running volume profile zone document tenant", 100)


if __name__ == "__main__":
    unittest.main()
