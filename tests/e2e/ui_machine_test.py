"""The web UI with virtual machines: their screen and console, and ISO images."""

import os
import pathlib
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

    @unittest.skipUnless(os.environ.get("TROUPE_WRITE_DOCS"), "TROUPE_WRITE_DOCS=1 has it write the pictures of docs/web-ui.md")
    def test_pictures(self):
        play("screenshots.mjs", self.daemon, vm=self.vm, web=self.web.url, folder=str(pathlib.Path(__file__).resolve().parents[2] / "docs/pictures"))

    def test_screens_and_discs(self):
        play("machines.mjs", self.daemon, vm=self.vm, web=self.web.url)


if __name__ == "__main__":
    unittest.main()
