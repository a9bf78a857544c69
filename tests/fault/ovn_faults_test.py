"""OVN networks while their database is wiped, damaged, away or electing, and while daemons die. TROUPE_ROUNDS: launches."""

import concurrent.futures
import contextlib
import http.client
import os
import pathlib
import random
import signal
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from identities import Identity
from network_e2e import Responder
from ovn_e2e import GATEWAY, WAIT_SECONDS, OvnTest
from troupe_e2e import eventually

LAUNCHES, SEED = int(os.environ.get("TROUPE_ROUNDS", "48")), int(os.environ.get("TROUPE_SEED", "1"))
AT_ONCE = 8
NO_DATABASE = "OVN's northbound database is unreachable"


class SingleServerTest(OvnTest):
    count = 1
    formed = False

    def furnish_tenant(self):
        tenant = self.tenant(restricted_networks_subnets="UPLINK:198.51.100.0/24")
        tenant.must("POST", "/1.0/network-acls", {"name": "all", "egress": [{"action": "allow", "state": "logged"}], "ingress": [{"action": "allow", "source": "@external"}]})
        tenant.network("net", security_acls="all")
        guest = tenant.launch("a", "net")
        tenant.must("POST", "/1.0/networks/net/forwards", {"listen_address": "198.51.100.9", "config": {"target_address": guest.address}})
        self.enterContext(Responder(guest, "a", 80))
        self.await_reply(self.outside, "198.51.100.9", 80, "a")
        return tenant, guest

    def test_a_wiped_database_is_rebuilt(self):
        self.furnish_tenant()
        rows = self.ovn.rows()
        self.ovn.wipe()
        eventually(lambda: self.ovn.rows() == rows, "all rows", WAIT_SECONDS)
        self.ovn.settle()
        self.await_reply(self.outside, "198.51.100.9", 80, "a")

    def test_damage_is_repaired_and_foreign_rows_stay(self):
        tenant, guest = self.furnish_tenant()
        rows, events = self.ovn.rows(), self.events(tenant)
        key = {table: next(key for name, key in rows if name == table and ending in key) for table, ending in (("Logical_Switch", "_int"), ("Logical_Switch_Port", "_nic_"), ("Logical_Router", ""))}
        switch, port, router = key.values()
        host_name = guest.state()["network"]["eth0"]["host_name"]
        self.ovn.nbctl("ls-add", "foreign", "--", "lsp-add", switch, "foreign-port")
        foreign = [("Logical_Switch", ""), ("Logical_Switch_Port", "")]
        for damage in (["lsp-del", port], ["lr-del", router], ["lsp-set-port-security", port], ["clear", "Logical_Switch_Port", port, "external_ids"], ["lsp-set-enabled", port, "disabled"],
                       ["create", "Logical_Router", f"name={router}"], ["ls-add", switch[:16] + 16 * "0" + "_int"]):
            self.ovn.nbctl(*damage)
            if "0000" not in damage[1]:
                self.assertIn("rows in OVN", self.next_event(events, "network-repaired")["context"]["repairs"], damage)
            eventually(lambda: self.ovn.rows() == sorted(rows + foreign), f"the repair after {damage}", WAIT_SECONDS)
        self.assertIn(guest.address, self.ovn.nbctl("lsp-get-port-security", port))
        self.ovn.nbctl("ls-del", "foreign", "--", "lsp-del", "foreign-port")

        chassis = self.chassis["m1"]
        own = chassis.own_rows()
        for damage in (["del-port", host_name], ["del-br", next(name for name in own if name.startswith("trovn"))], ["remove", "Open_vSwitch", ".", "external_ids", "ovn-bridge-mappings"]):
            chassis.vsctl(*damage)
            eventually(lambda: chassis.own_rows() == own, f"the repair after {damage}", WAIT_SECONDS)
        self.ovn.settle()
        self.await_reply(self.outside, "198.51.100.9", 80, "a")
        tenant.troupe("exec", guest.name, "reboot", check=False)
        eventually(lambda: f"/proc/{guest.state()['pid']}/ns/net" not in (guest.path, "/proc/0/ns/net"), "the reboot")
        guest.follow()

    def use_integration_bridge(self, name):
        chassis = self.chassis[self.daemon.member]
        chassis.vsctl("set", "Open_vSwitch", ".", f"external_ids:ovn-bridge={name}")
        self.daemon.must("PATCH", "/1.0", {"config": {"network.ovn.integration_bridge": name}})

    def test_running_nics_follow_the_integration_bridge(self):
        _, guest = self.furnish_tenant()
        chassis = self.chassis[self.daemon.member]
        port, = (name for name in chassis.vsctl("list-ports", "br-int").split() if name in chassis.own_rows())
        for old, name in (("br-int", "br-other"), ("br-other", "br-int")):
            self.use_integration_bridge(name)
            eventually(lambda name=name: name in chassis.vsctl("list-br").split() and port in chassis.vsctl("list-ports", name).split(), f"the NIC's port on {name}", WAIT_SECONDS)
            chassis.vsctl("del-br", old)
            chassis.appctl("fdb/flush")  # the uplink's bridge has learned the router's MAC address behind the old bridge
            self.await_reply(self.outside, "198.51.100.9", 80, "a")

    def test_requests_fail_while_the_database_is_away(self):
        tenant, guest = self.furnish_tenant()
        doomed = tenant.launch("doomed", "net")
        self.ovn.stop("nb0")
        requests = [("POST", "/1.0/networks", {"name": "new", "type": "ovn"}), ("PUT", "/1.0/network-acls/all", {}), ("POST", "/1.0/instances", tenant.instance("b", "net", start=True))]
        with concurrent.futures.ThreadPoolExecutor() as threads:
            for error in threads.map(lambda request: tenant.error(*request), requests):
                self.assertIn(f"Cannot reach OVN's northbound database at {self.ovn.northbound}: Connection refused", error)
        self.assertIn(self.ovn.northbound, self.warnings()[NO_DATABASE])
        self.assertIn(self.ovn.northbound, tenant.troupe("network", "doctor", "--network=net", check=False).stdout)
        self.assertEqual((len(tenant.get("/1.0/networks")), len(tenant.get("/1.0/network-acls/all")["egress"])), (1, 1))
        self.await_reply(self.outside, "198.51.100.9", 80, "a")
        doomed.turn("stop")
        tenant.must("DELETE", doomed.url)
        tenant.must("DELETE", f"/1.0/instances/{self.daemon.name('b')}")
        self.daemon.kill()
        self.daemon.start()
        self.ovn.start_database("nb0")
        eventually(lambda: sum("_nic_" in key for _, key in self.ovn.rows()) == 1 and NO_DATABASE not in self.warnings(), "the removal of the port", WAIT_SECONDS)
        self.assertEqual(tenant.leases("net"), {guest.address: guest.name})


class ClusteredDatabaseTest(OvnTest):
    count = 1
    formed = False
    servers = 3

    @classmethod
    def start_central(cls, tls=None):
        cls.authority, cls.untrusted = Identity(cls.daemon.home, "ca"), Identity(cls.daemon.home, "untrusted")
        server, cls.client = (Identity(cls.daemon.home, name, authority=cls.authority) for name in ("server", "client"))
        return super().start_central((server.key, server.crt, cls.authority.crt))

    def set_tls(self, authority, client):
        keys = {"ca_cert": authority.crt, "client_cert": client.crt, "client_key": client.key}
        self.daemon.must("PATCH", "/1.0", {"config": {f"network.ovn.{key}": path.read_text() for key, path in keys.items()}})

    def connected_ports(self):
        return [line.split()[-1].rpartition(":")[2] for line in self.daemon.host.run("ss", "-Htn", "state", "established", "dport >= 6651 and dport <= 6653").stdout.splitlines()]

    def test_it_follows_the_leader_over_tls(self):
        self.set_tls(self.authority, self.client)
        self.assertNotIn("PRIVATE KEY", str(self.daemon.get("/1.0")["config"]))
        tenant = self.tenant()
        tenant.network("net")
        for number, how in enumerate((signal.SIGKILL, signal.SIGTERM)):
            leader = self.ovn.leader()
            eventually(lambda leader=leader: self.connected_ports() == [f"665{int(leader[2]) + 1}"], "a connection to the leader", WAIT_SECONDS)
            self.ovn.stop(leader, how=how)
            tenant.launch(f"c{number}", "net")
            self.ovn.start_database(leader)
        frozen = self.ovn.processes[self.ovn.leader()]
        frozen.send_signal(signal.SIGSTOP)
        self.addCleanup(frozen.send_signal, signal.SIGCONT)
        before = self.connected_ports()
        eventually(lambda: (now := self.connected_ports()) and now != before, "a connection to another server")
        frozen.send_signal(signal.SIGCONT)
        tenant.launch("thawed", "net")

        for authority, client, saying in ((self.untrusted, self.client, "Its certificate is not trusted"), (self.authority, self.untrusted, "ssl:")):
            self.set_tls(authority, client)
            eventually(lambda saying=saying: saying in self.warnings().get(NO_DATABASE, ""), saying, WAIT_SECONDS)
            self.set_tls(self.authority, self.client)
            eventually(lambda: NO_DATABASE not in self.warnings(), "the end of the warning", WAIT_SECONDS)

    def test_it_uses_a_follower_if_the_leader_is_not_listed(self):
        self.set_tls(self.authority, self.client)
        followers = [address for name, address in zip(self.ovn.names, self.ovn.addresses, strict=True) if name != self.ovn.leader()]
        self.daemon.must("PATCH", "/1.0", {"config": {"network.ovn.northbound_connection": ",".join(followers)}})
        self.addCleanup(self.daemon.must, "PATCH", "/1.0", {"config": {"network.ovn.northbound_connection": self.ovn.northbound}})
        tenant = self.tenant()
        tenant.network("net")
        self.assertEqual(tenant.launch("a", "net").address, "10.1.0.2")


class ClusterFaultsTest(OvnTest):
    def launch_somehow(self, tenant, word, chance):
        """A launch that may be made to fail, with a hot-plug, a rename or a deletion behind it."""
        body = tenant.instance(word, "net", start=True, ephemeral=chance.random() < 0.2)
        url, spare = f"/1.0/instances/{body['name']}", {"type": "nic", "network": "other"}
        body["devices"] |= chance.choice([{}, {"eth1": spare}, {"eth1": spare | {"ipv4.address": "10.2.0.9"}}, {"z": {"type": "nic", "network": "tiny"}}])
        stop = ("PUT", f"{url}/state", {"action": "stop", "force": True})
        later = chance.choice([[], [("PATCH", url, {"devices": {"eth2": spare}})], [stop], [stop, ("DELETE", url, None)], [stop, ("POST", url, {"name": self.daemon.name(f"r{word}")})]])
        via = chance.choice(self.cluster.members)
        with contextlib.suppress(OSError, http.client.HTTPException, AssertionError):
            for method, path, content in [("POST", f"/1.0/instances?target={chance.choice(list(self.chassis))}", body), *later]:
                via.outcome(method, tenant.url(path), content)

    def check_ports(self, tenant, rows_before):
        """Each running NIC has one port, one address and one interface. No other NIC has more, and no instance that is gone has any."""
        instances = tenant.get("/1.0/instances?recursion=1")
        nics = [(one, device) for one in instances for device, options in one["devices"].items() if options["type"] == "nic"]
        leases = [lease for network in ("net", "other", "tiny") for lease in tenant.get(f"/1.0/networks/{network}/leases") if lease["type"] != "gateway"]
        hwaddrs = {one["config"][f"volatile.{device}.hwaddr"]: one["status"] for one, device in nics}
        leased = [lease["hwaddr"] for lease in leases]
        self.assertEqual((len(set(leased)), len({lease["address"] for lease in leases})), (len(leases), len(leases)))
        self.assertTrue({hwaddr for hwaddr, status in hwaddrs.items() if status == "Running"} <= set(leased) <= set(hwaddrs), (hwaddrs, leases))
        self.assertEqual(len([row for row in self.ovn.rows() if row[0] != "DHCP_Options"]), len(rows_before) + len(leases))
        for member, chassis in self.chassis.items():
            running = {one["config"][f"volatile.{device}.host_name"] for one, device in nics if (one["status"], one["location"]) == ("Running", member)}
            self.assertEqual({name for name in chassis.own_rows() if name.startswith("veth")}, running, member)

    def await_clean(self, tenant, rows_before):
        deadline = time.monotonic() + WAIT_SECONDS
        while time.monotonic() < deadline:
            with contextlib.suppress(AssertionError):
                return self.check_ports(tenant, rows_before)
            time.sleep(0.1)
        return self.check_ports(tenant, rows_before)

    def test_failed_and_killed_launches_leak_nothing(self):
        tenant = self.tenant()
        for name, subnet in (("net", "10.1.0.1/24"), ("other", "10.2.0.1/24"), ("tiny", "10.3.0.1/30")):
            tenant.network(name, subnet)
        rows = eventually(lambda: (found := self.ovn.rows()) and sum(table == "HA_Chassis" for table, _ in found) == 9 and found, "all gateways")
        for seed in range(SEED, SEED + LAUNCHES // AT_ONCE):
            chance = random.Random(seed)
            victim = chance.choice(self.cluster.members)
            with self.subTest(seed=seed), concurrent.futures.ThreadPoolExecutor(AT_ONCE) as threads:
                launches = [threads.submit(self.launch_somehow, tenant, f"s{seed}n{number}", random.Random(chance.random())) for number in range(AT_ONCE)]
                concurrent.futures.wait(launches, chance.random() * 0.8)
                victim.kill()
                victim.start()
                for launch in launches:
                    launch.result()
                self.cluster.await_online()
                eventually(lambda: not any("running" in one.get(tenant.url("/1.0/operations")) for one in self.cluster), "the end of all operations")
                self.await_clean(tenant, rows)
                eventually(lambda: self.deletes_all(tenant), "the deletion of the instances")
                self.await_clean(tenant, rows)
        self.assertEqual(self.ovn.rows(), rows)
        self.assertEqual([tenant.launch("last", "tiny").address, tenant.launch("first", "net").address], ["10.3.0.2", "10.1.0.2"])

    def test_a_hot_plug_survives_a_kill_after_its_commit(self):
        tenant, member = self.tenant(), self.cluster[1]
        tenant.network("net")
        tenant.network("other", "10.2.0.1/24")
        guest = tenant.launch("a", "net", member.member)
        member.must("POST", "/internal/faults", {"arm": "instance.update/committed=kill"})
        self.assertRaises((OSError, http.client.HTTPException), member.outcome, "PATCH", tenant.url(guest.url), {"devices": {"eth1": {"type": "nic", "network": "other"}}})
        member.process.wait()
        member.start()
        self.cluster.await_online()
        eventually(lambda: "running" not in member.get(tenant.url("/1.0/operations")), "the recovery")
        host_name = tenant.get(guest.url)["config"]["volatile.eth1.host_name"]
        self.ovn.settle()
        eventually(lambda: host_name in self.chassis[member.member].own_rows() and "eth1" in guest.links(), "the second NIC", WAIT_SECONDS)

    @staticmethod
    def deletes_all(tenant):
        for url in tenant.get("/1.0/instances"):  # an ephemeral one goes with its stop
            tenant.error("PUT", url.split("?")[0] + "/state", {"action": "stop", "force": True})
            tenant.error("DELETE", url.split("?")[0])
        return not tenant.get("/1.0/instances")

    def test_the_gateway_fails_over(self):
        self.enterContext(Responder(self.outside, "outside", 80))
        for member in ("m2", "m3"):
            self.daemon.lxc("cluster", "role", "add", member, "ovn-chassis")
            self.addCleanup(self.daemon.lxc, "cluster", "role", "remove", member, "ovn-chassis")
        tenant = self.tenant()
        tenant.network("net")
        guest = tenant.launch("a", "net", "m1")

        def gateway():
            return tenant.get("/1.0/networks/net/state")["ovn"]["chassis"]

        eventually(lambda: tenant.troupe("network", "doctor", "--network=net", check=False).stdout.count(" is up") == 3, "the tunnels")
        self.assertIn("candidates: 2", tenant.troupe("network", "doctor", "--network=net").stdout)
        self.await_reply(guest, GATEWAY, 80, "outside")
        first, events = self.ovn.preferred_gateway(), self.events(tenant)
        eventually(lambda: gateway() == first, "the first gateway")
        second = ({"m2", "m3"} - {first}).pop()
        # The whole host, and then only its uplink.
        for links in ([f"{name}{first[1]}" for name in ("port", "tunnels", "ext")], [f"ext{first[1]}"]):
            self.cluster.switch.ip(*(f"link set {link} down" for link in links))
            self.await_reply(guest, GATEWAY, 80, "outside")
            self.cluster.switch.ip(*(f"link set {link} up" for link in links if link.startswith("port")))
            eventually(lambda: gateway() == second, "the other gateway")
            self.cluster.switch.ip(*(f"link set {link} up" for link in links))
            self.cluster.await_online()
            eventually(lambda: gateway() == first, "the return of the first gateway")
            self.await_reply(guest, GATEWAY, 80, "outside")
        while self.next_event(events, "network-gateway-changed")["context"]["chassis"] != second:
            pass


if __name__ == "__main__":
    unittest.main()
