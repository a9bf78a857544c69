"""Runs in the emulated host: the installed daemon beside Debian's ufw, firewalld and systemd-resolved."""

import json
import socket
import unittest

from cluster_e2e import Host
from network_e2e import Namespace, Responder
from troupe_e2e import DaemonTest, eventually, run

OUTSIDE = "192.0.2.2"
BLOCKED = "Another firewall blocks a network"


class HostFirewallTest(DaemonTest):
    driver = "dir"

    @classmethod
    def furnish(cls):
        machine = Host("outside")
        cls.addClassCleanup(machine.close)
        run("ip", "-batch", "-", stdin=f"link add uplink type veth peer name eth0 netns {machine.holder.pid}\naddress add 192.0.2.1/24 dev uplink\nlink set uplink up\n")
        machine.ip(f"address add {OUTSIDE}/24 dev eth0", "link set eth0 up")
        cls.enterClassContext(Responder(Namespace(machine.holder.pid), "outside", 80))
        cls.name = cls.daemon.launch("a")
        cls.address = cls.daemon.address(cls.name, 300)
        cls.guest = cls.namespace_of(cls.daemon, cls.name)

    @staticmethod
    def namespace_of(daemon, name):
        return Namespace(daemon.get(f"/1.0/instances/{name}/state")["pid"])

    def warnings(self):
        return {one["type"]: one["last_message"] for one in self.daemon.get("/1.0/warnings?recursion=1") if one["status"] != "resolved"}

    def errors(self):
        return [one for one in json.loads(self.daemon.troupe("network", "doctor", self.name, "-f", "json", check=False).stdout) if one["status"] == "error"]

    def check_firewall(self, name):
        eventually(lambda: name in self.warnings().get(BLOCKED, ""), f"a warning about {name}")
        self.assertIn(self.guest.ask(OUTSIDE, 80, seconds=3), ("dropped", "rejected"))
        for command in (command for finding in self.errors() for command in finding["fix"]):
            run("sh", "-c", command)
        self.assertEqual(self.guest.ask(OUTSIDE, 80), "outside 80 192.0.2.1")
        self.assertEqual(self.errors(), [])
        eventually(lambda: BLOCKED not in self.warnings(), "the end of the warning")
        other = self.daemon.launch(name)
        self.daemon.address(other, 300)
        self.daemon.delete(other)

    def test_ufw(self):
        self.addCleanup(run, "ufw", "--force", "reset")
        run("ufw", "--force", "enable")
        self.check_firewall("ufw")

    def test_firewalld(self):
        self.addCleanup(run, "systemctl", "stop", "firewalld")
        run("systemctl", "start", "firewalld")
        run("firewall-cmd", "--state")
        self.check_firewall("firewalld")

    def test_the_restart_of_debians_nftables_service(self):
        run("systemctl", "restart", "nftables")  # its file starts with "flush ruleset"
        self.addCleanup(run, "systemctl", "stop", "nftables")
        eventually(lambda: self.guest.ask(OUTSIDE, 80, seconds=3) == "outside 80 192.0.2.1", "NAT")

    def test_the_host_resolves_instances(self):
        def resolves():
            return self.address in run("resolvectl", "query", "--cache=no", f"{self.name}.lxd", check=False).stdout
        eventually(resolves, "the instance's name")
        run("ip", "link", "delete", self.daemon.bridge)
        eventually(resolves, "the name on the new bridge")
        self.assertEqual(socket.gethostbyname(f"{self.name}.lxd"), self.address)

    def test_a_vlan_tag_does_not_bypass_acls(self):
        other = self.daemon.launch("b")
        self.addCleanup(self.daemon.delete, other)
        neighbor = self.namespace_of(self.daemon, other)
        for number, guest in enumerate((self.guest, neighbor), 1):
            guest.ip("link add link eth0 name tagged type vlan id 5", f"address add 10.5.0.{number}/24 dev tagged", "link set tagged up")
        self.enterContext(Responder(neighbor, "b", 80))
        self.assertEqual(self.guest.ask("10.5.0.2", 80), "b 80 10.5.0.1")
        self.daemon.lxc("network", "set", self.daemon.bridge, "security.acls.default.ingress.action=reject")
        self.addCleanup(self.daemon.lxc, "network", "unset", self.daemon.bridge, "security.acls.default.ingress.action")
        self.assertEqual(self.guest.ask("10.5.0.2", 80, seconds=3), "dropped")
        self.assertEqual(self.guest.ask(self.daemon.address(other, 300), 80), "rejected")
        self.assertEqual(run("sysctl", "-n", "net.bridge.bridge-nf-call-iptables").stdout, "0\n")
        self.assertEqual(self.warnings(), {})


if __name__ == "__main__":
    unittest.main()
