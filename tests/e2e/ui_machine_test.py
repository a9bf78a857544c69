"""The web UI with virtual machines: their screen and console, and ISO images."""

import unittest

from machine_e2e import MachineTest
from ui_stage import WebServer, need_browser, play


class Machines(MachineTest):
    options = ("-c", "security.secureboot=false", "-c", "limits.memory=256MiB")

    @classmethod
    def prepare(cls):
        need_browser()
        cls.web = WebServer()
        cls.addClassCleanup(cls.web.close)
        cls.process_env = cls.web.env

    def test_screens_and_discs(self):
        play("machines.mjs", self.daemon, vm=self.vm, web=self.web.url)


if __name__ == "__main__":
    unittest.main()
