"""Support for the tests of the web UI. Their scenes are in ui/tests and drive Chromium; daemons and servers are made here."""

import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import tempfile
import unittest

from image_server import Authority, ImageServer, split_image, throttled
from troupe_e2e import BIN

SCENES = pathlib.Path(__file__).resolve().parents[2] / "ui/tests"
CHROMIUM = pathlib.Path(__file__).resolve().with_name("chromium_without_netlink.py")
ISO_BYTES = 4 << 20


def need_browser():
    if not shutil.which("chromium"):
        raise unittest.SkipTest("needs chromium")


def play(file, daemon=None, orders=None, stdout=None, **facts):
    """Runs the scenes of that file. They know `facts`, and may give `orders` by name. SCENE=REGEX chooses among them."""
    orders = dict(orders or {})
    if daemon:
        orders |= {"kill": lambda: daemon.stop(signal.SIGKILL), "start": daemon.start}
        facts |= {"dir": str(daemon.dir), "home": str(daemon.home), "tag": daemon.tag, "bridge": daemon.bridge}
    ours, theirs = socket.socketpair()
    stage = {**facts, "bin": str(BIN), "chromium": str(CHROMIUM), "orders": theirs.fileno()}
    env = {**(daemon.env if daemon else os.environ), "STAGE": json.dumps(stage), "PATH": f"{BIN}:{os.environ['PATH']}"}
    with ours, subprocess.Popen(["node", SCENES / file], env=env, stdin=subprocess.DEVNULL, stdout=stdout, pass_fds=[theirs.fileno()]) as node:
        theirs.close()
        try:
            for order in ours.makefile():
                orders[order.strip()]()
                ours.sendall(b"\n")
        except BaseException:
            node.terminate()
            raise
    assert node.returncode == 0, f"scenes of {file} failed"


class WebServer(ImageServer):
    """What users download from: an image, and an ISO image that comes at once or takes an hour. The daemon needs `env` to trust it."""

    def __init__(self):
        self.folder = tempfile.TemporaryDirectory(prefix="images-", dir="/var/tmp")
        authority = Authority(pathlib.Path(self.folder.name))
        super().__init__(authority)
        self.env = authority.env
        self.files["/installer.iso"] = self.files["/slow.iso"] = bytes(ISO_BYTES)
        self.faults["slow"] = throttled(ISO_BYTES / 3600)

    def offer_busybox(self, daemon):
        """As tiny/1."""
        exported = pathlib.Path(tempfile.mkdtemp(dir=self.folder.name))
        daemon.lxc("image", "export", "busybox", exported)
        self.add_split("tiny:1:amd64:default", "tiny/1", "20260101_0000", *split_image(next(exported.iterdir()), "remote"), os="Tiny")

    def close(self):
        super().close()
        self.folder.cleanup()
