"""Networks on a link of the host, with the stock client and real containers. Bridges are in every other test."""

import json
import os
import pathlib
import signal
import threading
import unittest

from machine_e2e import MachineTest
from troupe_e2e import DaemonTest, eventually, run


class ParentNetworksTest(DaemonTest):
    @classmethod
    def prepare(cls):
        """Two pairs of links, to be parents; what is on one end of a pair can be reached from the other."""
        cls.links = [f"y{end}{os.getpid():x}" for end in "abcd"]
        for one, other in (cls.links[:2], cls.links[2:]):
            run("ip", "link", "add", one, "type", "veth", "peer", "name", other)
            run("ip", "link", "set", one, "up")
            run("ip", "link", "set", other, "up")
        cls.addClassCleanup(lambda: [run("ip", "link", "delete", end, check=False) for end in cls.links])

    def setUp(self):
        super().setUp()
        self.addCleanup(self.clean)

    def clean(self):
        daemon = self.daemon
        for instance in daemon.get("/1.0/instances?recursion=1&all-projects=true"):
            daemon.lxc("delete", "--force", instance["name"], "--project", instance["project"])
        for network in daemon.get("/1.0/networks?recursion=1"):
            if network["managed"] and network["name"] != daemon.bridge:
                daemon.lxc("network", "delete", network["name"])

    def create(self, name, *options):
        self.daemon.lxc("network", "create", name, *options)

    def refused(self, *command, stdin=None):
        done = self.daemon.lxc(*command, check=False, stdin=stdin)
        self.assertNotEqual(done.returncode, 0, command)
        return done.stderr

    def launch(self, word, network):
        return self.daemon.launch(word, "busybox", "--network", network)

    def card(self, instance, name="eth0"):
        """What the kernel says of an instance's card; None: it has none of that name."""
        leader = self.daemon.get(f"/1.0/instances/{instance}/state")["pid"]
        done = run("nsenter", "-t", leader, "-n", "ip", "-j", "-d", "addr", "show", "dev", name, check=False)
        return json.loads(done.stdout)[0] if done.returncode == 0 else None

    def is_on_host(self, link):
        return os.path.exists(f"/sys/class/net/{link}")

    def mtu(self, link):
        return int(pathlib.Path(f"/sys/class/net/{link}/mtu").read_text())

    def test_cards_of_a_macvlan_network(self):
        daemon, parent = self.daemon, self.links[0]
        self.create("up", "--type=macvlan", f"parent={parent}", "mtu=1400", "user.note=mine")
        shown = daemon.get("/1.0/networks/up")
        self.assertEqual((shown["type"], shown["managed"], shown["config"]), ("macvlan", True, {"parent": parent, "mtu": "1400", "user.note": "mine"}))
        self.assertRegex(daemon.lxc_out("network", "list"), r"\| up +\| macvlan +\| YES")
        self.assertIn(run("cat", f"/sys/class/net/{parent}/address").stdout.strip(), daemon.lxc_out("network", "info", "up"))
        self.assertEqual(daemon.get("/1.0/networks/up/leases"), [])
        one, two = self.launch("one", "up"), self.launch("two", "up")
        card = self.card(one)
        self.assertEqual((card["linkinfo"]["info_kind"], card["mtu"], card["operstate"]), ("macvlan", 1400, "UP"))
        for instance, address in ((one, "192.0.2.1/24"), (two, "192.0.2.2/24")):
            daemon.exec(instance, "ip", "addr", "add", address, "dev", "eth0")
        daemon.exec(one, "ping", "-c", "1", "-W", "5", "192.0.2.2")
        self.assertEqual(daemon.get("/1.0/networks/up")["used_by"], [f"/1.0/instances/{one}", f"/1.0/instances/{two}"])
        self.assertIn("in use", self.refused("network", "delete", "up"))
        self.assertIn("in use", self.refused("network", "rename", "up", "other"))

        # What the network decides the card cannot say; what is changed there reaches it.
        for option in ("vlan=5", "mtu=1300", f"parent={parent}", "ipv4.address=192.0.2.9"):
            self.assertIn(option.split("=")[0], self.refused("config", "device", "set", one, "eth0", option))
        daemon.lxc("network", "set", "up", "mtu=1300")
        self.assertEqual(self.card(one)["mtu"], 1300)
        daemon.lxc("network", "unset", "up", "mtu")
        self.assertEqual(self.card(one)["mtu"], 1500)
        daemon.lxc("network", "set", "up", f"parent={self.links[2]}")
        daemon.lxc("network", "detach", "up", one)
        self.assertEqual(self.card(one)["linkinfo"]["info_kind"], "veth")  # that of its profile, on the bridge
        daemon.lxc("network", "attach", "up", one, "extra", "eth7")
        self.assertEqual(self.card(one, "eth7")["linkinfo"]["info_kind"], "macvlan")

        # It stays as it is when the daemon is killed, and goes on with the next one.
        before = self.card(one, "eth7")["ifindex"]
        daemon.stop(signal.SIGKILL)
        daemon.start()
        self.assertEqual(self.card(one, "eth7")["ifindex"], before)
        # The old network namespace outlives the container for a moment, and its NIC has the same MAC address.
        old_namespace = os.open(f"/proc/{daemon.get(f'/1.0/instances/{two}/state')['pid']}/ns/net", os.O_RDONLY)
        threading.Timer(0.5, os.close, [old_namespace]).start()
        daemon.lxc("restart", "--force", two)
        self.assertEqual(self.card(two)["linkinfo"]["info_kind"], "macvlan")

    def test_a_physical_network_is_for_one_at_a_time(self):
        daemon, parent = self.daemon, self.links[2]
        self.create("lab", "--type=physical", f"parent={parent}", "mtu=1400")
        self.assertEqual(self.mtu(parent), 1400)
        one = self.launch("one", "lab")
        self.assertEqual((self.card(one)["mtu"], self.is_on_host(parent)), (1400, False))
        two = daemon.name("two")
        daemon.lxc("init", "busybox", two, "--network", "lab")
        self.assertIn("another running instance uses it", self.refused("start", two))
        self.assertIn("in use", self.refused("network", "set", "lab", f"parent={self.links[0]}"))
        self.assertIn(parent, self.refused("network", "set", "lab", "mtu=1300"))  # it is with the instance
        daemon.lxc("network", "set", "lab", "user.note=mine")
        daemon.stop(signal.SIGKILL)
        daemon.start()
        self.assertFalse(self.is_on_host(parent))
        daemon.lxc("stop", "--force", one)
        eventually(lambda: self.is_on_host(parent), "the link's return")
        daemon.turn("start", two)
        self.assertFalse(self.is_on_host(parent))
        daemon.lxc("network", "detach", "lab", two)  # while it runs
        self.assertTrue(self.is_on_host(parent))
        daemon.lxc("delete", "--force", one, two)
        daemon.lxc("network", "rename", "lab", "lab2")
        self.assertEqual(self.mtu(parent), 1400)
        daemon.lxc("network", "delete", "lab2")
        self.assertEqual(self.mtu(parent), 1500)

    def test_a_parent_is_judged_when_it_is_set(self):
        daemon, (a, b, c, _) = self.daemon, self.links
        for type_ in ("macvlan", "physical"):
            create = ("network", "create", "new", f"--type={type_}")
            self.assertIn("parent", self.refused(*create))
            self.assertIn("no-such", self.refused(*create, "parent=no-such"))
            self.assertIn(daemon.bridge, self.refused(*create, f"parent={daemon.bridge}"))
            self.assertIn("ipv4.address", self.refused(*create, f"parent={a}", "ipv4.address=10.0.0.1/24"))
        self.assertIn("ipv4.gateway", self.refused("network", "create", "new", "--type=physical", f"parent={a}", "ipv4.gateway=10.0.0.1"))
        self.create("lab", "--type=physical", f"parent={a}")
        for type_ in ("macvlan", "physical"):
            self.assertIn("lab", self.refused("network", "create", "new", f"--type={type_}", f"parent={a}"))
        self.create("up", "--type=macvlan", f"parent={b}")
        self.assertIn("lab", self.refused("network", "set", "up", f"parent={a}"))
        self.assertIn("lab", self.refused("network", "edit", "up", stdin=f"config: {{parent: {a}}}\n"))
        daemon.lxc("network", "edit", "up", stdin=f"config: {{parent: {c}}}\ndescription: edited\n")
        self.assertEqual(daemon.get("/1.0/networks/up")["config"], {"parent": c})
        self.assertIn("parent", self.refused("network", "create", "new", "--type=sriov"))

    def test_networks_on_a_vlan(self):
        """In tests/host/kernel_features_test.py; where the kernel knows no VLANs a network says so when it is made."""
        daemon, parent = self.daemon, self.links[0]
        create = ("network", "create", "v5", "--type=macvlan", f"parent={parent}", "vlan=5", "gvrp=true")
        probe = run("ip", "link", "add", "link", parent, "name", f"{parent}.9", "type", "vlan", "id", "9", check=False)
        if probe.returncode != 0:
            return self.assertIn("has no VLANs", self.refused(*create))
        run("ip", "link", "delete", f"{parent}.9")
        daemon.lxc(*create)
        self.assertFalse(self.is_on_host(f"{parent}.5"))  # until there is a card
        one = self.launch("one", "v5")
        self.assertTrue(self.is_on_host(f"{parent}.5"))
        self.assertIn("in use", self.refused("network", "create", "p5", "--type=physical", f"parent={parent}", "vlan=5"))
        self.create("p6", "--type=physical", f"parent={parent}", "vlan=6", "mtu=1400")
        two = self.launch("two", "p6")
        self.assertEqual((self.card(two)["linkinfo"]["info_kind"], self.card(two)["mtu"]), ("vlan", 1400))
        daemon.lxc("stop", "--force", one, two)
        eventually(lambda: not self.is_on_host(f"{parent}.5") and not self.is_on_host(f"{parent}.6"), "the end of the VLANs' links")

    def test_preseeds_and_profiles_name_them(self):
        daemon, parent = self.daemon, self.links[0]
        daemon.troupe("init", "--preseed", stdin=f"""
networks:
- {{name: up, type: macvlan, config: {{parent: {parent}}}}}
profiles:
- {{name: outside, devices: {{eth0: {{type: nic, network: up, name: wan}}}}}}
""")
        one = daemon.launch("one", "busybox", "-p", "default", "-p", "outside")
        self.assertEqual(self.card(one, "wan")["linkinfo"]["info_kind"], "macvlan")
        self.assertIn("/1.0/profiles/outside", daemon.get("/1.0/networks/up")["used_by"])
        self.assertIn("vlan", self.refused("profile", "device", "set", "outside", "eth0", "vlan=5"))
        daemon.lxc("delete", "--force", one)
        daemon.lxc("profile", "delete", "outside")

    def test_restricted_projects_have_what_they_are_given(self):
        daemon = self.daemon
        self.create("up", "--type=macvlan", f"parent={self.links[0]}")
        daemon.lxc("project", "create", "ta", "-c", "features.images=false", "-c", "features.profiles=false", "-c", "restricted=true")
        create = ("init", "busybox", "one", "--project", "ta", "--network", "up")
        daemon.lxc("project", "set", "ta", f"restricted.networks.access={daemon.bridge}")
        self.assertNotEqual(self.refused(*create), "")
        daemon.lxc("project", "set", "ta", "restricted.networks.access=")
        daemon.lxc(*create)
        daemon.lxc("start", "one", "--project", "ta")
        self.assertIn("eth0", self.refused("project", "set", "ta", "restricted.devices.nic=block"))
        daemon.lxc("delete", "--force", "one", "--project", "ta")
        daemon.lxc("project", "set", "ta", "restricted.devices.nic=block")
        self.assertNotEqual(self.refused(*create), "")
        daemon.lxc("project", "delete", "ta")


class LostNoteTest(DaemonTest):
    driver = "dir"

    def test_a_dnsmasq_without_its_note_is_taken_over(self):
        """A full disk leaves it so. The class fails if that process outlives the network."""
        [note] = eventually(lambda: list(self.daemon.dir.glob("networks/*/dnsmasq.running")), "the note")
        noted = lambda: note.exists() and note.read_text().split()[0].lstrip("0")
        pid = eventually(noted, "the process")
        self.daemon.stop(signal.SIGKILL)
        note.unlink()
        self.daemon.start()
        self.assertEqual(eventually(noted, "the note again"), pid)

    def test_a_dnsmasq_that_hangs_is_replaced_at_a_change(self):
        [note] = eventually(lambda: list(self.daemon.dir.glob("networks/*/dnsmasq.running")), "the note")
        noted = lambda: note.exists() and int(note.read_text().split()[0])
        pid = eventually(noted, "the process")
        os.kill(pid, signal.SIGSTOP)
        self.daemon.troupe("network", "set", self.daemon.bridge, "dns.domain=changed")
        eventually(lambda: noted() not in (False, pid), "the next process")
        self.assertFalse(os.path.exists(f"/proc/{pid}"))


class MachineOnParentTest(MachineTest):
    options = None

    def test_a_machine_on_a_macvlan_network(self):
        near, far = f"yn{os.getpid():x}", f"yf{os.getpid():x}"
        run("ip", "link", "add", near, "type", "veth", "peer", "name", far)
        self.addCleanup(run, "ip", "link", "delete", near, check=False)
        run("ip", "link", "set", near, "up")
        run("ip", "link", "set", far, "up")
        self.daemon.lxc("network", "create", "up", "--type=macvlan", f"parent={near}")
        self.daemon.lxc("network", "create", "lab", "--type=physical", f"parent={far}")
        refused = self.daemon.lxc("launch", "busybox-vm", self.daemon.name("no"), "--vm", "--network", "lab", check=False)
        self.assertIn("is not a PCI device", refused.stderr)
        self.daemon.delete(self.daemon.name("no"), check=False)
        vm = self.daemon.launch("vm", "busybox-vm", "--vm", "--network", "up", "-c", "boot.profile=micro", "-c", "limits.memory=256MiB")
        self.wait_for_agent(vm)
        address = self.daemon.get(f"/1.0/instances/{vm}")["config"]["volatile.eth0.hwaddr"]
        self.assertIn(f"mvt{address.replace(':', '')}", os.listdir("/sys/class/net"))
        name = next(card for card in self.daemon.exec(vm, "ls", "/sys/class/net").stdout.split() if card != "lo")
        net = f"10.{200 + os.getpid() % 50}.78"
        self.daemon.exec(vm, "ip", "addr", "add", f"{net}.2/24", "dev", name)
        run("ip", "addr", "add", f"{net}.1/24", "dev", far)
        eventually(lambda: run("busybox", "ping", "-c", "1", "-W", "2", f"{net}.2", check=False).returncode == 0, "an answer of the machine")


if __name__ == "__main__":
    unittest.main()
