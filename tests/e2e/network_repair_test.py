"""The daemon repairs what other programs change on the host, and the doctor explains what it must not change."""

import contextlib
import json
import os
import random
import signal
import sys
import unittest

from network_damage import DAMAGES, Traffic
from network_e2e import OUTSIDE, SILENCE_SECONDS, Guest, NetworkTest, Responder
from troupe_e2e import BIN, eventually

SEED = int(os.environ.get("TROUPE_SEED", "1"))
ROUNDS = int(os.environ.get("TROUPE_ROUNDS", "2"))
BLOCKED = "Another firewall blocks a network"


class RepairTest(NetworkTest):
    @classmethod
    def furnish(cls):
        super().furnish()
        cls.daemon.lxc("network", "set", cls.bridge, f"ipv4.dhcp.ranges={cls.subnet}.100-{cls.subnet}.199")  # without the fixed and forged addresses

    def test_random_damage_under_traffic(self):
        traffic = self.enterContext(contextlib.closing(Traffic(self.daemon, self.outside)))
        uplink = self.host.links()["eth0"], self.host.run("ip", "route", "show", "default").stdout
        order = random.Random(SEED).sample(DAMAGES * ROUNDS, len(DAMAGES) * ROUNDS)
        seconds = [(traffic.damage(pattern), pattern) for pattern in order]
        print(f"TROUPE_SEED={SEED}: the slowest repairs were {sorted(seconds)[-3:]}", file=sys.stderr)
        self.assertTrue(traffic.arrived["neighbor"])
        self.assertEqual((self.host.links()["eth0"]["mtu"], self.host.run("ip", "route", "show", "default").stdout), (uplink[0]["mtu"], uplink[1]))
        # A new bridge needs a new dnsmasq, whose start the next damage can defeat. That warning ends once dnsmasq stays up.
        self.assertLessEqual(set(self.warnings()), {"Network without DHCP and DNS"})
        eventually(lambda: not self.warnings(), "the end of the warnings")
        with Guest(self.daemon, "new") as new:
            self.assertIn(new.address, new.run("drill", f"{new.name}.lxd", f"@{self.subnet}.1").stdout)

    def test_a_repair_has_an_event(self):
        events = self.events()
        self.host.run("nft", "flush", "ruleset")
        event = self.next_event(events, "network-repaired")
        self.assertEqual((event["source"], event["context"]["program"]), (f"/1.0/networks/{self.bridge}", "nft"))

    def test_the_shared_table_of_an_older_release_is_replaced(self):
        own = self.host.run("nft", "list", "tables").stdout
        self.daemon.stop()
        self.host.run("nft", f"flush ruleset; add {own.partition('.')[0]}")
        self.daemon.start()
        eventually(lambda: self.host.run("nft", "list", "tables").stdout == own, "only the network's own table")

    def test_a_saved_ruleset_does_not_bring_back_what_was_removed(self):
        tables = lambda: sorted(self.host.run("nft", "list", "tables").stdout.splitlines())
        filtered = {"security.mac_filtering": "true"}
        self.host.run("nft", "add table inet troupe-another.daemon")
        self.addCleanup(self.host.run, "nft", "delete table inet troupe-another.daemon")
        with Guest(self.daemon, "stays", nic=filtered), Guest(self.daemon, "closes", nic={"ipv4.address": f"{self.subnet}.11"}) as closes:
            wanted, saved = tables(), self.daemon.home / "ruleset"
            self.daemon.lxc("network", "create", "short", "ipv6.address=none")
            self.daemon.lxc("config", "device", "add", closes.name, "port", "proxy", "nat=true", f"listen=tcp:{self.subnet}.1:8080", f"connect=tcp:{self.subnet}.11:80")
            with Guest(self.daemon, "goes", nic=filtered):
                self.assertGreaterEqual(len(tables()), len(wanted) + 3)
                saved.write_text("flush ruleset\n" + self.host.run("nft", "list", "ruleset").stdout)
            self.daemon.lxc("config", "device", "remove", closes.name, "port")
            self.daemon.lxc("network", "delete", "short")
            self.host.run("nft", "-f", saved)
            eventually(lambda: tables() == wanted, "only the present tables")
            self.daemon.stop()
            self.host.run("nft", "-f", saved)
            self.daemon.start()
            eventually(lambda: tables() == wanted, "only the present tables after a restart")
            deleted = [line for line in (self.daemon.dir / "logs/troupe.log").read_text().splitlines() if "outdated firewall table" in line]
            self.assertEqual([line for line in deleted if "stays" in line or self.bridge in line], [])
            self.assertTrue(deleted)

    def test_a_deleted_nic_is_plugged_again(self):
        with Guest(self.daemon, "a") as guest:
            events = self.events()
            self.host.ip(f"link delete {guest.host_name}")
            self.assertIn("plugged NIC eth0 again", self.next_event(events, "instance-network-repaired")["context"]["repairs"])
            self.assertIn("eth0", guest.links())

    def test_a_parent_that_appears_late_and_flaps(self):
        add_parent = ("link add late type veth peer name far", "link set late up", "link set far up")
        self.host.ip(*add_parent)
        self.create(names=["wan"], settings=["--type=macvlan", "parent=late"])
        name = self.daemon.name("late")
        self.daemon.create(name, start=True, config={"boot.autostart": "true"}, devices={"eth1": {"type": "nic", "name": "eth1", "network": "wan"}})
        self.addCleanup(self.daemon.delete, name)

        def has_nic():
            return "eth1" in (self.daemon.get(f"/1.0/instances/{name}/state")["network"] or {})

        def restart_the_daemon():
            self.daemon.stop()
            self.daemon.start()

        def add_a_device():
            self.daemon.lxc("config", "device", "add", name, "null", "unix-char", "source=/dev/null", "path=/dev/other")

        self.host.ip("link delete late")
        eventually(lambda: "NIC of an instance has no network" in self.warnings(), "a warning about the NIC")
        self.assertFalse(has_nic())
        self.host.ip(*add_parent)
        eventually(has_nic, "the NIC on the new parent")
        for meanwhile in (restart_the_daemon, add_a_device):
            eventually(lambda: self.warnings() == {}, "the end of the warnings")
            self.host.ip("link delete late")
            meanwhile()
            eventually(lambda: "NIC of an instance has no network" in self.warnings(), "a warning about the NIC")
            self.host.ip(*add_parent)
            eventually(has_nic, f"the NIC on the new parent, after {meanwhile.__name__}")
        self.daemon.must("PATCH", f"/1.0/instances/{name}", {"config": {"boot.host_shutdown_timeout": "0"}})
        self.daemon.stop(signal.SIGPWR)
        self.host.ip("link delete late")
        self.daemon.start()
        eventually(lambda: "Network unavailable" in self.warnings(), "a warning about the network")
        self.assertNotEqual(self.daemon.status(name), "Running")
        self.host.ip(*add_parent)
        eventually(has_nic, "the start of the instance")
        eventually(lambda: self.warnings() == {}, "the end of the warnings")


class DoctorTest(NetworkTest):
    def problems(self, *args):
        done = self.daemon.troupe("network", "doctor", "--format=json", *args, check=False)
        found = [one for one in json.loads(done.stdout) if one["status"] == "error"]
        self.assertEqual(done.returncode, int(bool(found)))
        return found

    def apply_fixes(self, findings):
        for finding in findings:
            self.assertTrue(finding["fix"], finding)
            for command in finding["fix"]:
                self.daemon.there("sh", "-c", f'PATH="$0:$PATH"; {command}', BIN)

    def check_firewall(self, rules, name):
        guest = self.enterContext(Guest(self.daemon, "a"))
        self.enterContext(Responder(self.outside, "outside", 80))
        self.assertEqual(self.problems(guest.name), [])
        self.addCleanup(self.host.run, "nft", "flush", "ruleset")
        self.host.run("sh", "-ec", rules)
        self.assertEqual(guest.ask(OUTSIDE, 80, seconds=SILENCE_SECONDS), "dropped")
        self.assertIn(name, eventually(lambda: self.warnings().get(BLOCKED), "a warning about the firewall"))
        self.assertIn("fix: ", self.network("doctor", check=False))
        self.apply_fixes(self.problems(guest.name))
        self.assertEqual(guest.ask(OUTSIDE, 80), f"outside 80 {self.daemon.ip}")
        self.assertEqual(self.problems(), [])
        eventually(lambda: BLOCKED not in self.warnings(), "the end of the warning")

    def test_the_rules_of_docker(self):
        self.check_firewall("iptables-nft -N DOCKER-USER; iptables-nft -A FORWARD -j DOCKER-USER; iptables-nft -P FORWARD DROP", "Docker")

    def test_an_unknown_firewall(self):
        chains = "; ".join(f"chain {hook} {{ type filter hook {hook} priority 0; policy drop; }}" for hook in ("input", "forward"))
        self.check_firewall(f"nft 'table inet mine {{ {chains}; }}'", "inet mine forward")

    def test_a_nic_that_is_down_and_a_large_mtu(self):
        guest = self.enterContext(Guest(self.daemon, "a"))
        guest.ip("link set eth0 down")
        found = self.problems(guest.name)
        self.assertEqual([one["check"] for one in found], ["nic"])
        self.apply_fixes(found)
        self.assertEqual(self.problems(guest.name), [])
        self.configure("bridge.mtu=9000")
        self.assertIn(f"fix: troupe network set {self.bridge} bridge.mtu=1500", self.network("doctor", "--network", self.bridge))

    def test_a_restart_of_dnsmasq_is_no_finding(self):
        self.addCleanup(self.network, "unset", self.bridge, "dns.mode")
        for mode in 4 * ["none", "managed"]:
            self.assertEqual(self.daemon.outcome("PATCH", f"/1.0/networks/{self.bridge}", {"config": {"dns.mode": mode}})[0], 200)
            self.assertEqual(self.problems(), [], mode)


if __name__ == "__main__":
    unittest.main()
