"""ACLs, address sets, forwards and load balancers, with real packets."""

import collections
import itertools
import json
import socket
import unittest

from network_e2e import OUTSIDE, SILENCE_SECONDS, Guest, NetworkTest, Responder
from troupe_e2e import eventually

LISTEN = "198.51.100.1"
UDP = socket.SOCK_DGRAM


class RulesTest(NetworkTest):
    @classmethod
    def furnish(cls):
        super().furnish()
        cls.outside.ip(f"route add {cls.subnet}.0/24 via {cls.daemon.ip}", f"route add {LISTEN} via {cls.daemon.ip}")
        cls.a, cls.b = (Guest(cls.daemon, word) for word in "ab")
        for namespace, name in ((cls.a, "a"), (cls.b, "b"), (cls.outside, "outside"), (cls.host, "host")):
            cls.enterClassContext(Responder(namespace, name, 80, 81, 82))


class AclTest(RulesTest):
    def rule(self, acl, direction, fields):
        self.network("acl", "rule", "add", acl, direction, *fields.split())

    def test_rules_apply_outside_and_between_instances(self):
        self.daemon.lxc("network", "acl", "create", "web")
        self.addCleanup(self.daemon.lxc, "network", "acl", "delete", "web")
        self.daemon.lxc("network", "acl", "rule", "add", "web", "ingress", "action=allow", "protocol=tcp", "destination_port=80-81")
        self.rule("web", "ingress", "action=drop protocol=tcp destination_port=81 source=@internal")
        self.rule("web", "egress", "action=allow destination=@internal")
        self.configure("security.acls=web")
        self.assertEqual(self.outside.ask(self.a.address, 81), f"a 81 {OUTSIDE}")
        self.assertEqual(self.outside.ask(self.a.address, 82), "rejected")
        self.assertEqual(self.b.ask(self.a.address, 80), f"a 80 {self.b.address}")
        self.assertEqual(self.b.ask(self.a.address, 81, seconds=SILENCE_SECONDS), "dropped")
        self.assertEqual(self.b.ask(self.a.address, 80, UDP), "rejected")
        self.assertEqual(self.a.ask(OUTSIDE, 80), "rejected")
        self.assertIn(self.b.address, self.a.run("drill", f"{self.b.name}.lxd", f"@{self.subnet}.1").stdout)
        explained = self.network("acl", "explain", self.bridge, self.b.address, self.a.address, "tcp", "81").splitlines()
        self.assertEqual(explained[0], "drop")
        self.assertIn("ingress: drop (rule 2 of ACL web: action=drop destination_port=81", explained[2])
        self.assertIn("also matches rule 1 of ACL web", explained[3])
        self.rejects("acl", "delete", "web", saying="use")
        self.rejects("acl", "rule", "remove", "web", "ingress", "protocol=tcp", saying="2 rules match")
        self.network("acl", "rule", "remove", "web", "ingress", "action=drop")
        self.assertEqual(self.b.ask(self.a.address, 81), f"a 81 {self.b.address}")

    def test_address_sets_and_logged_hits(self):
        self.create("address-set", names=["admins"])
        self.create("acl", names=["ssh"])
        self.rule("ssh", "ingress", "action=allow source=$admins state=logged")
        self.configure("security.acls=ssh")
        self.assertEqual(self.outside.ask(self.a.address, 80), "rejected")
        events = self.events()
        self.network("address-set", "add", "admins", OUTSIDE, "2001:db8::/32")
        self.assertEqual(self.outside.ask(self.a.address, 80), f"a 80 {OUTSIDE}")
        hit = self.next_event(events, "network-acl-hit")
        self.assertEqual(hit["source"], "/1.0/network-acls/ssh")
        logged = json.loads(self.network("acl", "show-log", "ssh"))
        self.assertEqual([logged[key] for key in ("src", "dst", "dst_port", "action")], [OUTSIDE, self.a.address, "80", "allow"])
        self.assertEqual(json.loads(self.daemon.lxc_out("network", "acl", "show-log", "ssh")), logged)
        self.rejects("address-set", "delete", "admins", saying="use")
        self.network("address-set", "remove", "admins", OUTSIDE)
        self.assertEqual(self.outside.ask(self.a.address, 80), "rejected")

    def test_a_nic_has_its_own_acls(self):
        self.create("acl", names=["db"])
        self.rule("db", "ingress", f"action=allow source={self.a.address} protocol=tcp destination_port=80")
        with Guest(self.daemon, "db", nic={"security.acls": "db"}) as db, Responder(db, "db", 80):
            self.assertEqual(self.a.ask(db.address, 80), f"db 80 {self.a.address}")
            self.assertEqual(self.b.ask(db.address, 80), "rejected")
            self.assertEqual(db.ask(self.a.address, 80), "rejected")
            self.assertEqual(self.b.ask(self.a.address, 80), f"a 80 {self.b.address}")
            self.daemon.kill()
            self.daemon.start()
            self.daemon.lxc("config", "device", "set", db.name, "eth0", "security.acls.default.egress.action=allow")
            self.await_reply(db, self.a.address, 80, "a 80")
            self.assertEqual(self.b.ask(self.daemon.address(db.name), 80), "rejected")
        self.assertNotIn("acl", self.host.run("nft", "list", "ruleset").stdout)

    def test_the_doctor_reports_an_address_that_the_acls_of_a_nic_drop(self):
        with Guest(self.daemon, "db", nic={"security.acls.default.egress.action": "allow"}) as db:
            self.await_reply(db, self.a.address, 80, "a 80")
            self.assertNotIn("drop all packets", self.network("doctor", db.name, check=False))
            own = min({f"{self.subnet}.{last}" for last in range(2, 6)} - {db.address, self.a.address, self.b.address})
            db.ip("address flush dev eth0 scope global", f"address add {own}/24 dev eth0")
            self.assertEqual(db.ask(self.a.address, 80, seconds=SILENCE_SECONDS), "dropped")
            self.assertIn(f"its ACLs drop all packets of {own}", self.network("doctor", db.name, check=False))

    def test_a_nic_has_its_own_default_actions(self):
        actions = {"ingress": "drop", "egress": "reject"}
        nic = {f"security.acls.default.{way}.{key}": value for way in actions for key, value in (("action", actions[way]), ("logged", "true"))}
        with Guest(self.daemon, "db", nic=nic) as db:
            events = self.events()
            self.assertEqual(db.ask(self.a.address, 80), "rejected")
            self.assertEqual(self.a.ask(db.address, 80, seconds=SILENCE_SECONDS), "dropped")
            hits = (frame["metadata"]["context"] for frame in events if frame["metadata"]["action"] == "network-acl-hit")
            to_port = (hit for hit in hits if hit.get("dst_port") == "80")
            self.assertEqual([(hit["src"], hit["action"]) for hit in itertools.islice(to_port, 2)], [(db.address, "reject"), (self.a.address, "drop")])

    def test_the_name_of_an_acl_stands_for_its_nics(self):
        for name in ("app", "data"):
            self.create("acl", names=[name])
        self.rule("app", "egress", "action=allow")
        self.rule("data", "ingress", "action=allow source=app")
        with Guest(self.daemon, "db", nic={"security.acls": "data"}) as db, Responder(db, "db", 80):
            with Guest(self.daemon, "app", nic={"security.acls": "app"}) as app:
                self.assertEqual(app.ask(db.address, 80), f"db 80 {app.address}")
            self.assertEqual(self.a.ask(db.address, 80), "rejected")

    def test_a_new_rule_ends_established_flows(self):
        with self.outside.open_socket(socket.AF_INET, UDP) as client:
            client.settimeout(30)
            client.connect((self.a.address, 80))
            for _ in range(2):
                client.send(b"?")
                client.recv(200)
            self.configure("security.acls.default.ingress.action=reject")
            with self.assertRaises(ConnectionRefusedError):  # the daemon ends the flows after it has replied
                eventually(lambda: client.send(b"?") and not client.recv(200), "the end of the flow")

    def test_the_bus_explains_and_diagnoses(self):
        def call(path, **body):
            return json.loads(self.daemon.troupe("bus", "call", path, json.dumps(body)).stdout)

        self.create("acl", names=["quiet"])
        self.create("load-balancer", names=[self.bridge, LISTEN])
        self.rule("quiet", "ingress", "action=drop state=logged protocol=udp")
        self.configure("security.acls=quiet")
        network = f"project(default).networks.get({self.bridge})"
        self.assertEqual(call(f"{network}.explain", source=OUTSIDE, destination=self.a.address, protocol="udp", destination_port="80")["action"], "drop")
        self.assertEqual(self.outside.ask(self.a.address, 80, UDP, SILENCE_SECONDS), "dropped")
        self.assertEqual(eventually(lambda: call("project(default).networkAcls.get(quiet).log").get("entries"), "a hit")[0]["dst"], self.a.address)
        self.assertFalse(call(f"{network}.loadBalancers.get({LISTEN}).state").get("backend_health"))
        for path, check in (("diagnoseNetworks", "bridge"), (f"project(default).instances.get({self.a.name}).diagnoseNetwork", "nic")):
            first = call(path)["findings"][0]
            self.assertEqual((first["check"], first["status"]), (check, "ok"))

    def test_a_restricted_project_cannot_loosen_the_networks_acls(self):
        self.daemon.lxc("project", "create", "tenant", "-c", "restricted=true")
        self.addCleanup(self.daemon.lxc, "project", "delete", "tenant")
        nic = {"type": "nic", "network": self.bridge, "security.acls.default.egress.action": "allow"}
        _, error = self.daemon.outcome("PATCH", "/1.0/profiles/default?project=tenant", {"devices": {"eth0": nic}})
        self.assertIn("restricted.devices.nic", error)

    def test_invalid_rules_are_refused(self):
        self.create("acl", names=["bad"])
        for fields, saying in (("action=permit", "action"), ("action=allow source=10.0.0.1;drop", "10.0.0.1;drop"), ("action=allow source=$none", "none"),
                               ("action=allow destination_port=80", "protocol"), ("action=allow protocol=tcp destination_port=70000", "port"),
                               ("action=allow port=80", 'no "port"')):
            self.rejects("acl", "rule", "add", "bad", "ingress", *fields.split(), saying=saying)
        self.rejects("set", self.bridge, "security.acls=missing", saying="missing")
        self.assertEqual(self.daemon.get("/1.0/network-acls/bad")["ingress"], [])


class ListenerTest(RulesTest):
    def test_forwards(self):
        self.daemon.lxc("network", "forward", "create", self.bridge, LISTEN, f"target_address={self.b.address}")
        self.daemon.lxc("network", "forward", "port", "add", self.bridge, LISTEN, "tcp", "8000-8001,9000", self.a.address, "80-82")
        self.network("forward", "port", "add", self.bridge, LISTEN, "udp", "5000-5100", self.a.address, "81")
        self.assertEqual([self.outside.ask(LISTEN, port) for port in (8000, 8001, 9000, 80)],
                         [f"{name} {OUTSIDE}" for name in ("a 80", "a 81", "a 82", "b 80")])
        self.assertEqual(self.outside.ask(LISTEN, 5050, UDP), f"a 81 {OUTSIDE}")
        for client in (self.host, self.b, self.a):
            self.assertRegex(client.ask(LISTEN, 8000, seconds=10), "^a 80 ")
        self.rejects("forward", "port", "add", self.bridge, LISTEN, "tcp", "8001", self.a.address, saying="8001")
        self.rejects("forward", "port", "add", self.bridge, LISTEN, "tcp", "1", OUTSIDE, saying="outside of the subnets")
        self.rejects("load-balancer", "create", self.bridge, LISTEN, saying="in use")
        self.network("forward", "port", "remove", self.bridge, LISTEN, "tcp")
        self.assertEqual(self.outside.ask(LISTEN, 8000), "rejected")
        self.daemon.lxc("network", "forward", "delete", self.bridge, LISTEN)
        self.assertNotIn(LISTEN, self.host.run("nft", "list", "ruleset").stdout)

    def test_a_load_balancer_avoids_dead_backends(self):
        def balancer(*args):
            return self.network("load-balancer", *args[0].split(), self.bridge, LISTEN, *args[1:])

        def served():
            return collections.Counter(self.outside.ask(LISTEN, 443).split()[0] for _ in range(10))

        self.create("load-balancer", names=[self.bridge, LISTEN], settings=["healthcheck.interval=1"])
        self.enterContext(Responder(self.a, "a", 90))
        with Responder(self.b, "b", 90):
            balancer("backend add", "a", self.a.address, "90")
            balancer("backend add", "b", self.b.address, "90")
            balancer("port add", "tcp", "443", "a,b")
            eventually(lambda: balancer("info").count("ONLINE") == 2, "two healthy backends")
            eventually(lambda: served() == {"a": 5, "b": 5}, "an even distribution", 10)
            events = self.events()
        self.assertEqual(self.next_event(events, "network-load-balancer-backend-offline")["context"]["backend"], "b")
        eventually(lambda: served() == {"a": 10}, "no connections to the dead backend", 10)
        health = json.loads(balancer("info", "--format=json"))["backend_health"]
        self.assertEqual(health["b"], {"address": self.b.address, "ports": [{"protocol": "tcp", "port": 90, "status": "offline"}]})
        with Responder(self.b, "b", 90):
            self.next_event(events, "network-load-balancer-backend-online")
            eventually(lambda: served() == {"a": 5, "b": 5}, "connections to the recovered backend", 10)
        self.rejects("load-balancer", "backend", "remove", self.bridge, LISTEN, "b", saying="backend")

    def test_ipv6_forwards_and_nat(self):
        self.outside.ip("address add 2001:db8::9/64 dev whole nodad")
        self.host.ip(*(f"address add 2001:db8::{last}/64 dev eth0 nodad" for last in (1, 2)))
        self.create(names=["six"], settings=["ipv4.address=10.9.0.1/24", "ipv6.address=fd42:9::1/64", "ipv6.nat=true", "ipv6.nat.address=2001:db8::2"])
        self.network("forward", "create", "six", "2001:DB8:0::1")
        self.network("forward", "port", "add", "six", "2001:db8::1", "tcp", "8000-8001", "fd42:9::5", "80,81")
        with Guest(self.daemon, "c", "six") as guest, Responder(guest, "c", 80, 81):
            guest.ip("address add fd42:9::5/64 dev eth0 nodad", "route replace 2001:db8::/64 via fd42:9::1")
            self.await_reply(self.outside, "2001:db8::1", 8001, "c 81 2001:db8::9")
            self.await_reply(guest, "2001:db8::9", 80, "outside 80 2001:db8::2")

    def test_listeners_go_with_their_network(self):
        self.network("create", "gone", "ipv4.address=10.9.0.1/24", "ipv6.address=none")
        self.network("forward", "create", "gone", LISTEN, "target_address=10.9.0.2")
        self.rejects("set", "gone", "ipv4.address=10.8.0.1/24", saying="outside of the subnets")
        self.network("rename", "gone", "renamed")
        self.assertEqual(self.daemon.get("/1.0/networks/renamed/forwards"), [f"/1.0/networks/renamed/forwards/{LISTEN}"])
        self.assertIn(LISTEN, self.host.run("nft", "list", "ruleset").stdout)
        self.network("delete", "renamed")
        self.assertNotRegex(self.host.run("nft", "list", "ruleset").stdout, f"gone|renamed|{LISTEN}")
        self.create("forward", names=[self.bridge, LISTEN])


if __name__ == "__main__":
    unittest.main()
