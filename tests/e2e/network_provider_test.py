"""Tenants on bridges: imposed rules, the targets of forwards, MAC addresses, and isolated bridges."""

import re
import unittest

from network_e2e import OUTSIDE, SILENCE_SECONDS, Guest, NetworkTest, Responder, restricted_client
from network_peers import resolve
from network_promises import KINDS, send_all_icmp_errors
from network_provider import ProviderRules
from ovn_e2e import Project
from troupe_e2e import eventually

LISTEN = "198.51.100.1"


class Bridge(ProviderRules, NetworkTest):
    server = OUTSIDE
    unfiltered = {"security.ipv4_filtering": "false", "security.mac_filtering": "false"}

    def create_tenant(self):
        self.daemon.must("POST", "/1.0/projects", {"name": "acme", "config": {
            "features.images": "false", "restricted": "true", "restricted.cluster.target": "allow", "restricted.devices.nic": "allow"}})
        self.addCleanup(self.daemon.must, "DELETE", "/1.0/projects/acme")
        project = Project(self.daemon, "acme")
        project.must("PATCH", "/1.0/profiles/default", {"devices": {"root": {"type": "disk", "path": "/", "pool": "default"}}})
        self.addCleanup(project.delete_instances)
        return project, self.bridge

    def test_a_tenant_cannot_choose_the_address_of_a_target(self):
        self.impose(filtering="true")
        self.create("forward", names=[self.bridge, LISTEN], settings=[f"target_address={self.subnet}.9"])
        lxc, name = restricted_client(self.daemon, self.outside, "acme"), self.daemon.name("web")
        self.project.must("PATCH", "/1.0/profiles/default", {"devices": {"eth0": {"type": "nic", "name": "eth0", "network": self.bridge}}})
        taken, free = (f"ipv4.address={self.subnet}.{last}" for last in (9, 10))
        self.assertIn("target of a forward", lxc("init", "busybox", name, "--device", f"eth0,{taken}", check=False).stderr)
        lxc("init", "busybox", name, "--device", f"eth0,{free}")
        self.assertIn("target of a forward", lxc("config", "device", "set", name, "eth0", taken, check=False).stderr)
        self.project.troupe("config", "device", "set", name, "eth0", taken)  # as the administrator
        lxc("config", "set", name, "user.note=The NIC keeps its address")
        lxc("start", name)

    def test_the_broadcast_address_is_no_target(self):
        self.rejects("forward", "create", self.bridge, LISTEN, f"target_address={self.subnet}.255", saying="broadcast")

    def test_a_project_stays_while_a_target_names_it(self):
        self.rejects("forward", "create", self.bridge, LISTEN, "target_address=missing/web", saying="names no project")
        self.create("forward", names=[self.bridge, LISTEN], settings=[f"target_address=acme/{self.daemon.name('web')}"])
        for method, body in (("DELETE", None), ("POST", {"name": "renamed"})):
            self.assertIn(LISTEN, self.daemon.outcome(method, self.project_url, body)[1])
        self.enterContext(Responder(self.project.launch("web", self.bridge, "m1"), "web", 80))
        self.await_reply(self.host, LISTEN, 80, "web")
        self.assertIn(LISTEN, self.daemon.outcome("DELETE", f"{self.project_url}?force=true")[1])
        self.assertEqual(len(self.project.get("/1.0/instances")), 1)


class NamedTargets(NetworkTest):
    def target(self):
        text = self.daemon.troupe("network", "acl", "explain", self.bridge, OUTSIDE, LISTEN, "tcp", "80").stdout
        return "".join(re.findall(r"forwarded to ([\d.]+\d)", text))

    def await_target(self, address):
        eventually(lambda: self.target() == address, f"the target {address}")

    def static_leases(self):
        return {one["address"] for one in self.daemon.get(f"/1.0/networks/{self.bridge}/leases") if one["type"] == "static"}

    def test_a_target_is_the_first_nic_that_still_exists(self):
        web = self.enterContext(Guest(self.daemon, "web"))
        self.create("forward", names=[self.bridge, LISTEN], settings=[f"target_address={web.name}"])
        self.await_target(web.address)
        leased = {one["address"] for one in self.daemon.get(f"/1.0/networks/{self.bridge}/leases")}
        free = [address for last in range(60, 70) if (address := f"{self.subnet}.{last}") not in leased]
        for second, is_running in ((free[0], True), (free[1], False)):
            self.daemon.troupe("config", "device", "add", web.name, "db", "nic", f"network={self.bridge}", "name=eth1", f"ipv4.address={second}")
            eventually(lambda: second in self.static_leases(), "its entry")
            self.assertEqual(self.target(), web.address)
            if not is_running:
                self.daemon.turn("stop", web.name, force=True)
                self.assertIn(second, self.static_leases())
            self.daemon.troupe("config", "device", "remove", web.name, "db")
            eventually(lambda: second not in self.static_leases(), "the end of its entry")

    def test_an_address_of_a_former_subnet_is_no_target(self):
        self.create(names=["moved"], settings=["ipv4.address=10.8.0.1/24", "ipv6.address=none"])
        self.bridge, name = "moved", self.daemon.name("old")
        self.daemon.must("POST", "/1.0/instances", Project(self.daemon).instance("old", "moved", {"ipv4.address": "10.8.0.20"}, start=True))
        self.addCleanup(self.daemon.delete, name)
        self.create("forward", names=["moved", LISTEN], settings=[f"target_address={name}"])
        self.await_target("10.8.0.20")
        self.daemon.must("PATCH", "/1.0/networks/moved", {"config": {"ipv4.address": "10.8.1.1/24"}})
        self.daemon.turn("restart", name, force=True)
        eventually(lambda: self.target().startswith("10.8.1."), "the dynamic address")

    def test_a_frozen_backend_is_offline(self):
        def await_status(status):
            eventually(lambda: status in str(self.daemon.get(f"/1.0/networks/{self.bridge}/load-balancers/{LISTEN}/state")), status)

        web = self.enterContext(Guest(self.daemon, "frozen"))
        self.enterContext(Responder(web, "web", 80))
        body = {"listen_address": LISTEN, "config": {"healthcheck": "true", "healthcheck.interval": "1"}, "backends": [{"name": "b", "target_address": web.name}],
                "ports": [{"protocol": "tcp", "listen_port": "80", "target_backend": ["b"]}]}
        self.daemon.must("POST", f"/1.0/networks/{self.bridge}/load-balancers", body)
        self.addCleanup(self.daemon.must, "DELETE", f"/1.0/networks/{self.bridge}/load-balancers/{LISTEN}")
        await_status("online")
        for action, status in (("freeze", "offline"), ("unfreeze", "online")):
            self.daemon.turn(action, web.name)
            await_status(status)


class MacAddresses(NetworkTest):
    KEY, MAC = "volatile.eth0.hwaddr", "00:16:3e:0a:0b:0c"

    def setUp(self):
        super().setUp()
        self.alice, self.bob = self.tenant("alice"), self.tenant("bob")
        self.web, self.own = self.daemon.name("web"), self.daemon.name("own")

    def tenant(self, name):
        config = {"features.images": "false", "restricted": "true", "restricted.snapshots": "allow"}
        self.daemon.must("POST", "/1.0/projects", {"name": name, "storage": "default", "network": self.bridge, "config": config})
        self.addCleanup(self.daemon.must, "DELETE", f"/1.0/projects/{name}?force=true")
        return Project(self.daemon, name)

    def mac(self, project, name):
        return project.get(f"/1.0/instances/{name}")["config"][self.KEY]

    def test_a_tenant_cannot_choose_the_address_of_another(self):
        self.alice.troupe("create", "--empty", self.web, "-c", f"{self.KEY}={self.MAC}")
        self.bob.troupe("launch", "busybox", self.own)
        mine, lxc = self.mac(self.bob, self.own), restricted_client(self.daemon, self.outside, "bob")
        for client, words in ((lxc, ("config", "set", self.own, f"{self.KEY}={self.MAC}")),
                              (lxc, ("init", "--empty", "new", "-c", f"{self.KEY}={self.MAC.upper()}")),
                              (self.bob.troupe, ("copy", self.own, "new", "-d", f"eth0,hwaddr={self.MAC}")),
                              (self.bob.troupe, ("config", "set", self.own, f"{self.KEY}={self.MAC}"))):
            self.assertIn("another project", client(*words, check=False).stderr, words)
        for spelling in (self.MAC.replace(":", "-"), self.MAC.replace(":0", ":"), self.MAC[:-1] + "x"):
            self.assertIn("must be unicast", lxc("config", "set", self.own, f"{self.KEY}={spelling}", check=False).stderr)
        self.assertEqual(self.mac(self.bob, self.own), mine)

        self.alice.troupe("create", "--empty", "standby", "-c", f"{self.KEY}={self.MAC}")
        self.alice.troupe("move", "standby", "renamed")
        self.assertEqual(self.mac(self.alice, "renamed"), self.MAC)

    def test_the_address_is_owned_on_its_network_only(self):
        self.create(names=["lan"], settings=["--type=macvlan", "parent=eth0"])
        self.alice.troupe("create", "--empty", self.web, "-c", f"{self.KEY}={self.MAC}")
        self.bob.troupe("create", "--empty", self.own, "--network", "lan", "-c", f"{self.KEY}={self.MAC}")
        for project, words in ((self.bob, ("config", "device", "set", self.own, "eth0", f"network={self.bridge}")),
                               (self.alice, ("profile", "device", "set", "default", "eth0", "network=lan")),
                               (self.alice, ("config", "device", "add", self.web, "eth1", "nic", "network=lan", f"hwaddr={self.MAC}"))):
            self.assertIn("another project", project.troupe(*words, check=False).stderr, words)
        self.bob.troupe("delete", self.own)

    def test_a_restore_gets_a_new_address_if_its_own_was_taken(self):
        self.bob.troupe("create", "--empty", self.own, "-c", f"{self.KEY}={self.MAC}")
        self.bob.troupe("create", "--empty", "trashed", "-c", f"{self.KEY}={self.MAC}")
        self.bob.must("POST", f"/1.0/instances/{self.own}/snapshots", {"name": "old"})
        self.bob.troupe("delete", "trashed", "--trash")
        self.bob.troupe("config", "set", self.own, f"{self.KEY}=00:16:3e:00:00:01")
        self.alice.troupe("create", "--empty", self.web, "-c", f"{self.KEY}={self.MAC}")
        self.bob.must("PUT", f"/1.0/instances/{self.own}", {"restore": "old"})
        self.bob.troupe("trash", "restore", "trashed")
        self.bob.troupe("copy", self.own, "copied", "-c", f"{self.KEY}={self.MAC}")
        self.assertNotIn(self.MAC, [self.mac(self.bob, name) for name in (self.own, "trashed", "copied")])
        self.alice.troupe("move", self.web, "--target-project", "bob")
        self.assertEqual(self.mac(self.bob, self.web), self.MAC)

    def test_an_older_conflict_is_reported_and_only_one_instance_runs(self):
        for project in (self.alice, self.bob):
            project.troupe("project", "set", project.name, "restricted=false")
        for project, name in ((self.alice, self.web), (self.bob, self.own)):
            project.troupe("create", "busybox", name, "-c", f"{self.KEY}={self.MAC}")
        self.bob.troupe("project", "set", "bob", "restricted=true")
        warning = lambda: self.warnings().get("Project has settings that escape its rules")
        self.assertIn(f"alice/{self.web}", eventually(warning, "the warning"))
        self.alice.troupe("start", self.web)
        self.assertIn("another project", self.bob.troupe("start", self.own, check=False).stderr)
        self.bob.troupe("config", "set", self.own, "limits.cpu=1")
        self.bob.troupe("config", "set", self.own, f"{self.KEY}=00:16:3e:00:00:01")
        self.bob.troupe("start", self.own)
        eventually(lambda: not warning(), "the end of the warning")


class Isolation(NetworkTest):
    def test_an_isolated_bridge_rejects_routed_connections(self):
        send_all_icmp_errors(self.host)
        self.create(names=["other"], settings=["ipv4.address=10.9.0.1/24", "ipv4.nat=true", "ipv6.address=none"])
        web, near, far = (self.enterContext(Guest(self.daemon, word, network)) for word, network in (("web", None), ("near", None), ("far", "other")))
        self.create("forward", names=[self.bridge, LISTEN], settings=[f"target_address={web.address}"])
        self.outside.ip(*(f"route add {address} via {self.daemon.ip}" for address in (web.address, LISTEN)))
        for namespace in (web, far, self.outside):
            self.enterContext(Responder(namespace, "allow", 80))
        sources = {web: web.address, near: near.address, far: far.address, self.outside: OUTSIDE, self.host: f"{self.subnet}.1"}
        for isolated, routed in (("true", "reject"), ("false", "allow")):
            self.network("set", self.bridge, f"security.isolated={isolated}")
            self.assertEqual(self.network("acl", "explain", "other", far.address, web.address, "tcp", "80").split()[0], routed)
            for client in (near, self.host):
                self.assertEqual(resolve(client, f"{web.name}.lxd", server=f"{self.subnet}.1"), [web.address])
            for kind in KINDS.values():  # the DNS server does not answer what is no query
                self.assertEqual(far.ask(f"{self.subnet}.1", 53, kind, 10 if routed == "reject" else SILENCE_SECONDS) == "rejected", routed == "reject")
            for client, destination, action in ((far, web.address, routed), (self.outside, web.address, routed), (near, web.address, "allow"),
                                                (self.host, web.address, "allow"), (far, LISTEN, "allow"), (self.outside, LISTEN, "allow"),
                                                (web, OUTSIDE, "allow"), (web, far.address, "allow")):
                with self.subTest(isolated=isolated, source=sources[client], destination=destination):
                    self.assertRegex(client.ask(destination, 80, seconds=10), f"^{action}")
                    self.assertEqual(self.network("acl", "explain", self.bridge, sources[client], destination, "tcp", "80").split()[0], action)


if __name__ == "__main__":
    unittest.main()
