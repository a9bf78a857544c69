"""An interface of the host that a container has as a physical NIC comes back, however the container ends."""

import os
import pathlib
import signal
import unittest

from network_e2e import Guest, Namespace, NetworkTest
from troupe_e2e import eventually

CREATE = {"vxlan": "link add lent type vxlan id 5 dstport 4789 local 127.0.0.1", "tap": "tuntap add lent mode tap",
          "veth": "link add lent type veth peer name other"}


class PhysicalNics(NetworkTest):
    def setUp(self):
        super().setUp()
        self.guest = self.enterContext(Guest(self.daemon, "borrower"))
        self.name = self.guest.name

    def device(self, verb, *words, **more):
        return self.daemon.troupe("config", "device", verb, self.name, *words, **more)

    def state(self):
        return self.daemon.get(f"/1.0/instances/{self.name}/state")

    def lend(self, kind):
        self.host.ip(CREATE[kind])
        self.addCleanup(self.host.run, "ip", "link", "delete", "lent", check=False)
        self.device("add", "wan", "nic", "nictype=physical", "parent=lent", "name=wan")
        self.assertNotIn("lent", self.host.links())

    def await_return(self):
        eventually(lambda: "lent" in self.host.links(), "the interface on the host")

    def test_each_kind_returns_after_its_removal(self):
        for kind in CREATE:
            with self.subTest(kind):
                self.lend(kind)
                self.guest.ip("link set wan down", "link set wan name renamed")
                self.device("remove", "wan")
                self.assertNotIn("renamed", self.guest.links())
                self.host.ip("link delete lent")

    def test_it_returns_after_a_stop_and_after_the_death_of_the_monitor(self):
        self.lend("vxlan")
        self.daemon.turn("stop", self.name, force=True)
        self.await_return()
        self.daemon.turn("start", self.name)
        init = self.state()["pid"]
        self.assertIn("wan", Namespace(init).links())
        with open(f"/proc/{init}/stat") as stat:
            monitor = int(stat.read().rpartition(")")[2].split()[1])
        for process in (monitor, init):
            os.kill(process, signal.SIGKILL)
        self.await_return()

    def test_it_returns_if_the_guest_has_ended_while_no_daemon_ran(self):
        self.lend("tap")
        init = self.state()["pid"]
        self.daemon.stop(signal.SIGKILL)
        os.kill(init, signal.SIGKILL)
        eventually(lambda: not os.path.exists(f"/proc/{init}"), "the end of the guest")
        self.daemon.start()
        self.await_return()

    def test_an_interface_whose_name_is_taken_holds_up_no_other_container(self):
        self.lend("tap")
        other = self.enterContext(Guest(self.daemon, "other"))
        self.host.ip("tuntap add second mode tap")
        self.addCleanup(self.host.run, "ip", "link", "delete", "second", check=False)
        self.daemon.troupe("config", "device", "add", other.name, "wan", "nic", "nictype=physical", "parent=second", "name=wan")
        records = pathlib.Path("/run/troupe/loans") / self.host.run("stat", "-Lc%i", "/proc/self/ns/net").stdout.strip()
        self.host.ip(CREATE["veth"])

        self.daemon.troupe("stop", "--force", self.name, other.name)
        eventually(lambda: not (records / "second.namespace").exists(), "the release of the other namespace")
        self.assertIn("second", self.host.links())
        self.assertTrue((records / "lent.namespace").exists())

        self.host.ip("link delete lent")
        self.daemon.troupe("start", self.name)
        self.assertIn("wan", self.state()["network"])
        self.device("remove", "wan")
        self.await_return()

    def test_the_guest_has_all_its_nics_again_after_a_reboot_from_inside(self):
        self.daemon.turn("stop", self.name, force=True)
        self.device("add", "lan", "nic", "nictype=macvlan", "parent=eth0", "name=lan")
        self.daemon.turn("start", self.name)
        self.device("add", "extra", "nic", f"network={self.bridge}", "name=extra")
        self.lend("vxlan")
        before = self.state()["pid"]
        self.daemon.exec(self.name, "reboot", "-f", check=False)
        rebooted = Namespace(self.daemon.await_restart(self.name, before))
        eventually(lambda: {"eth0", "lan", "extra", "wan"} <= set(rebooted.links()), "its NICs")
        self.device("remove", "wan")
        self.assertIn("lent", self.host.links())

    def test_an_interface_that_the_guest_has_replaced_blocks_only_its_own_device(self):
        self.lend("veth")
        index = self.guest.links()["wan"]["ifindex"]
        self.guest.ip("link delete wan", f"link add wan index {index} type veth peer name forged")
        self.assertIn("may have replaced the interface lent", self.device("remove", "wan", check=False).stderr)
        self.assertNotIn("lent", self.host.links())

        self.daemon.troupe("config", "set", self.name, "user.note=x", "limits.processes=500")
        self.device("add", "extra", "nic", f"network={self.bridge}", "name=extra")
        self.assertIn("leftovers", self.device("remove", "wan", check=False).stderr)
        self.assertIn("extra", self.guest.links())
        self.daemon.turn("stop", self.name)
        eventually(lambda: self.device("remove", "wan", check=False).returncode == 0, "its removal")


if __name__ == "__main__":
    unittest.main()
