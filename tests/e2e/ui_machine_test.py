"""The web UI with virtual machines: their screen and console, and ISO images."""

import os
import unittest

from image_server import throttled
from machine_e2e import MachineTest
from ui_stage import SCENES, WebServer, need_browser, play


class WithWebServer(MachineTest):
    @classmethod
    def prepare(cls):
        need_browser()
        cls.web = WebServer()
        cls.addClassCleanup(cls.web.close)
        cls.process_env = cls.web.env


class Machines(WithWebServer):
    options = ("-c", "security.secureboot=false", "-c", "limits.memory=256MiB")

    def test_screens_and_discs(self):
        play("machines.mjs", self.daemon, vm=self.vm, web=self.web.url)


@unittest.skipUnless(os.environ.get("TROUPE_WRITE_DOCS"), "TROUPE_WRITE_DOCS=1 has it write the pictures of docs/how-to/web-ui.md")
class Pictures(WithWebServer):
    options = None

    def test_they_are_written(self):
        self.web.files["/debian-13-netinst.iso"] = bytes(600 << 20)
        self.web.faults["netinst"] = throttled(40 << 20)
        play("screenshots.mjs", self.daemon, web=self.web.url, folder=str(SCENES.parents[1] / "docs/pictures"))


if __name__ == "__main__":
    unittest.main()
