"""The addresses of NICs: IP filters without a static address, routes, IPv6 on bridges, and routed NICs beside neighbors."""

import json
import os
import pathlib
import subprocess
import unittest

from troupe_e2e import DaemonTest, eventually, run


class NicTest(DaemonTest):
    driver = "dir"

    def create(self, word, nic, start=True):
        name = self.daemon.name(word)
        self.addCleanup(self.daemon.delete, name, check=False)
        body = {"name": name, "source": {"type": "image", "alias": "busybox"}, "devices": {"eth0": nic}, "start": start}
        self.assertEqual(self.daemon.outcome("POST", "/1.0/instances", body), (200, ""))
        return name

    def change(self, name, nic, device="eth0"):
        """The error; empty if there is none."""
        return self.daemon.outcome("PATCH", f"/1.0/instances/{name}", {"devices": {device: nic}})[1]

    def start(self, name):
        return self.daemon.outcome("PUT", f"/1.0/instances/{name}/state", {"action": "start"})[1]


class Bridged(NicTest):
    def nic(self, options=None):
        return {"type": "nic", "name": "eth0", "network": self.daemon.bridge, **(options or {})}

    def configure(self, config):
        before = self.daemon.get(url := f"/1.0/networks/{self.daemon.bridge}")
        self.assertEqual(self.daemon.outcome("PATCH", url, {"config": config}), (200, ""))
        self.addCleanup(self.daemon.outcome, "PUT", url, {"config": before["config"]})

    def reaches(self, name, source, host=None, prefix=24):
        host = host or f"{self.daemon.subnet}.1"
        script = f"ip addr add {source}/{prefix} dev eth0; ping -c1 -W1 -I {source} {host}"
        return self.daemon.exec(name, "sh", "-c", script, check=False).returncode == 0

    def test_a_filter_without_an_address_gets_a_free_one(self):
        net, filtered = self.daemon.subnet, self.nic({"security.ipv4_filtering": "true"})
        self.configure({"ipv4.dhcp.ranges": f"{net}.10-{net}.12"})
        self.create("static", self.nic({"ipv4.address": f"{net}.10"}), start=False)
        a, b = self.create("a", filtered), self.create("b", filtered)
        self.assertEqual([self.daemon.address(name) for name in (a, b)], [f"{net}.11", f"{net}.12"])
        self.assertIn("no free IPv4 address", self.start(c := self.create("c", filtered, start=False)))
        self.daemon.stop()
        self.daemon.start()
        self.assertEqual(self.change(b, filtered | {"limits.priority": "1"}), "")  # the rules are written again
        self.assertTrue(self.reaches(b, f"{net}.12"))
        self.assertFalse(self.reaches(b, f"{net}.99"))
        self.daemon.turn("restart", b, force=True)
        self.assertEqual(self.daemon.address(b), f"{net}.12")
        self.daemon.delete(a)
        eventually(lambda: self.start(c) == "", "the release of the deleted instance's address")
        self.assertEqual(self.daemon.address(c), f"{net}.11")

    def test_a_running_instance_keeps_its_lease_when_the_filter_comes(self):
        name = self.create("live", self.nic())
        address = self.daemon.address(name)
        self.assertEqual(self.change(name, self.nic({"security.ipv4_filtering": "true"})), "")
        self.assertTrue(self.reaches(name, address))
        self.assertEqual(self.change(name, self.nic({"security.ipv4_filtering": "true", "ipv4.address": "none"})), "")
        self.assertFalse(self.reaches(name, address))

    def test_the_ipv6_filter_passes_the_slaac_address_only(self):
        self.configure({"ipv6.address": "fd42:29::1/64"})
        name = self.create("six", self.nic({"security.ipv6_filtering": "true", "hwaddr": "00:16:3e:12:34:56"}))
        self.daemon.exec(name, "sh", "-c", "ip addr add fd42:29::99/64 dev eth0")
        eventually(lambda: self.reaches(name, "fd42:29::216:3eff:fe12:3456", "fd42:29::1", 64), "an answer to the SLAAC address")
        eventually(lambda: "tentative" not in self.daemon.exec(name, "ip", "addr").stdout, "the end of duplicate detection")
        self.assertFalse(self.reaches(name, "fd42:29::99", "fd42:29::1", 64))

    def test_a_filter_on_an_unmanaged_bridge_needs_an_address_or_none(self):
        name = self.create("foreign", self.nic(), start=False)
        nic = {"type": "nic", "nictype": "bridged", "parent": "hostbr0"}
        for family in ("ipv4", "ipv6"):
            filtering, none = {f"security.{family}_filtering": "true"}, {f"{family}.address": "none"}
            self.assertIn(f'needs "{family}.address"', self.change(name, nic | filtering))
            self.assertIn("none only with", self.change(name, nic | none))
            self.assertEqual(self.change(name, nic | filtering | none), "")

    def test_a_route_may_lie_inside_the_subnet_of_the_bridge(self):
        net = self.daemon.subnet
        name = self.create("route", self.nic({"ipv4.routes": f"{net}.240/32"}))
        self.assertIn(f"{net}.240 ", run("ip", "route", "show", "dev", self.daemon.bridge).stdout)
        self.daemon.turn("stop", name, force=True)
        self.assertIn("overlaps", self.change(name, self.nic({"ipv4.routes": f"{net}.0/24"})))
        self.assertIn("overlaps", self.change(name, {"type": "nic", "nictype": "p2p", "ipv4.routes": f"{net}.241/32"}))

    def test_ipv6_is_disabled_on_a_bridge_without_it_unless_a_nic_has_routes(self):
        disabled = lambda: pathlib.Path(f"/proc/sys/net/ipv6/conf/{self.daemon.bridge}/disable_ipv6").read_text() == "1\n"
        name = self.create("four", self.nic())
        self.assertTrue(disabled())
        self.assertEqual(run("ip", "-6", "address", "show", "dev", self.daemon.bridge).stdout, "")
        self.assertEqual(self.change(name, self.nic({"ipv6.routes": "2001:db8:29::/64"})), "")
        self.configure({"dns.domain": "one"})
        self.assertIn("2001:db8:29::/64", run("ip", "-6", "route", "show", "dev", self.daemon.bridge).stdout)
        self.assertEqual(self.change(name, self.nic()), "")
        self.configure({"dns.domain": "two"})
        self.assertTrue(disabled())


class Routed(NicTest):
    def setUp(self):
        """A parent with MTU 1400, and a neighbor on it in a network namespace of its own."""
        super().setUp()
        self.parent = f"yn{os.getpid():x}"
        neighbor = subprocess.Popen(["unshare", "-n", "sh", "-c", "echo; exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.addCleanup(neighbor.communicate)
        neighbor.stdout.readline()
        run("ip", "link", "add", self.parent, "mtu", "1400", "up", "type", "veth", "peer", "name", "lan", "netns", str(neighbor.pid))
        self.addCleanup(run, "ip", "link", "delete", self.parent)
        run("nsenter", "-n", "-t", str(neighbor.pid), "ip", "-batch", "-",
            stdin="link set lan up\naddress add 192.0.2.205/24 dev lan\naddress add 2001:db8:30::5/64 dev lan nodad\n")

    def nic(self, options):
        return {"type": "nic", "nictype": "routed", "parent": self.parent, **options}

    def test_the_address_of_a_neighbor_is_refused(self):
        name = self.create("probed", self.nic({"ipv4.address": "192.0.2.206,192.0.2.205"}), start=False)
        self.assertIn("192.0.2.205 is in use", self.start(name))
        self.assertEqual(self.change(name, self.nic({"ipv4.address": "192.0.2.205", "ipv4.neighbor_probe": "false"})), "")
        self.assertEqual(self.start(name), "")
        second = self.nic({"ipv6.address": "2001:db8:30::5"})
        self.assertIn("2001:db8:30::5 is in use", self.change(name, second, "eth1"))
        self.assertNotIn("2001:db8:30::5", run("ip", "-6", "route").stdout)
        self.assertEqual(self.change(name, second | {"ipv6.neighbor_probe": "false"}, "eth1"), "")

    def test_the_mtu_is_that_of_the_parent(self):
        name = self.create("mtu", self.nic({"ipv4.address": "192.0.2.207", "name": "eth0"}))
        self.assertEqual(self.change(name, self.nic({"ipv6.address": "2001:db8:30::7", "name": "eth1"}), "eth1"), "")
        config = self.daemon.get(f"/1.0/instances/{name}")["config"]
        for device in ("eth0", "eth1"):
            self.assertEqual(self.daemon.exec(name, "cat", f"/sys/class/net/{device}/mtu").stdout, "1400\n")
            self.assertEqual(json.loads(run("ip", "-j", "link", "show", config[f"volatile.{device}.host_name"]).stdout)[0]["mtu"], 1400)


if __name__ == "__main__":
    unittest.main()
