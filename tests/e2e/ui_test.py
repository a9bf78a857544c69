"""The web UI in Chromium, against a real daemon with containers."""

import unittest

from identities import free_port
from oci_registry import SERVE, RegistryTest
from troupe_e2e import DaemonTest
from ui_stage import WebServer, need_browser, play


class Logic(unittest.TestCase):
    def test_properties(self):
        play("properties.mjs")


class Pages(DaemonTest):
    process_env = {"TROUPE_FAULTS": ""}

    @classmethod
    def prepare(cls):
        need_browser()
        cls.web = WebServer()
        cls.addClassCleanup(cls.web.close)
        cls.process_env = cls.process_env | cls.web.env

    @classmethod
    def furnish(cls):
        cls.web.offer_busybox(cls.daemon)

    def test_it_is_alive(self):
        play("live.mjs", self.daemon)

    def test_what_people_do_by_hand(self):
        play("doings.mjs", self.daemon, web=self.web.url)

    def test_kinds_without_a_page_of_their_own(self):
        play("kinds.mjs", self.daemon)

    def test_networks(self):
        play("networks.mjs", self.daemon)

    def test_forms_show_the_values_that_are_used(self):
        play("defaults.mjs", self.daemon)

    def test_every_page(self):
        play("pages.mjs", self.daemon)

    def test_the_commands_do_the_same(self):
        play("commands.mjs", self.daemon)


class Applications(RegistryTest):
    def test_one_is_launched_from_a_registry(self):
        need_browser()
        self.registry.push("team/shop:2", script=f"httpd -h /etc -p 0.0.0.0:80; echo the shop is open; {SERVE}")
        play("applications.mjs", self.daemon, registry=self.registry.host, port=free_port())


class FreshServer(DaemonTest):
    bare = True

    @classmethod
    def prepare(cls):
        need_browser()

    def test_forms_for_a_new_pool(self):
        play("pools.mjs", self.daemon)

    def test_it_is_set_up_by_the_page(self):
        play("fresh.mjs", self.daemon, port=free_port())


if __name__ == "__main__":
    unittest.main()
