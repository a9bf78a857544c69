"""The web UI with OVN networks: the topology page, and the forms of an administrator and of a tenant."""

import concurrent.futures
import ctypes
import os
import unittest

from identities import Identity
from network_e2e import CLONE_NEWNET, LIBC
from ovn_e2e import OvnTest
from ui_stage import SCENES, need_browser, play

PUBLIC = {"restricted_networks_subnets": "UPLINK:198.51.100.0/25"}


class Layout(unittest.TestCase):
    def test_properties(self):
        play("topology_layout.mjs")


class Pages(OvnTest):
    count = 1

    @classmethod
    def setUpClass(cls):
        need_browser()
        super().setUpClass()

    def play_on_member(self, file, orders=None, **facts):
        """The browser runs in the member's network namespace, where it reaches the HTTPS listener."""
        def enter_and_play():
            with open(f"/proc/{self.daemon.host.holder.pid}/ns/net") as namespace:
                assert LIBC.setns(namespace.fileno(), CLONE_NEWNET) == 0, ctypes.get_errno()
            play(file, self.daemon, orders, **facts)
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            thread.submit(enter_and_play).result()

    def test_topology_and_forms(self):
        own, other = self.tenant(**PUBLIC), self.tenant()
        client = Identity(self.daemon.home, "browser")
        self.daemon.lxc("config", "trust", "add", client.crt, "--restricted", "--projects", own.name)
        orders = {"stop southbound": lambda: self.ovn.stop("sb"), "start southbound": lambda: self.ovn.start_database("sb")}
        self.play_on_member("topology.mjs", orders, own=own.name, other=other.name, url=f"https://{self.daemon.https}", crt=str(client.crt), key=str(client.key))

    @unittest.skipUnless(os.environ.get("TROUPE_WRITE_DOCS"), "TROUPE_WRITE_DOCS=1 has it write docs/pictures/topology.png")
    def test_the_picture_is_written(self):
        self.play_on_member("topology_picture.mjs", project=self.tenant(**PUBLIC).name, picture=str(SCENES.parents[1] / "docs/pictures/topology.png"))


if __name__ == "__main__":
    unittest.main()
