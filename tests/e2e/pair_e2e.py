"""Two daemons over HTTPS, and the stock client that copies and moves between them."""

import pathlib
import tempfile
import unittest

from https_e2e import Client
from identities import free_port
from troupe_e2e import Daemon, eventually, has_failed, require_root


class Pair(unittest.TestCase):
    """Two daemons, and one client that both trust."""

    drivers = ("btrfs", "dir")
    pool_config = None

    @classmethod
    def make_daemon(cls, driver):
        return Daemon(driver, cls.pool_config)

    @classmethod
    def setUpClass(cls):
        require_root()
        cls.daemons = []
        try:
            for driver in cls.drivers:
                daemon = cls.make_daemon(driver)
                cls.daemons.append(daemon)
                daemon.start().set_up()
                daemon.port = free_port()
                daemon.url = f"https://127.0.0.1:{daemon.port}"
                status, error = daemon.outcome("PATCH", "/1.0", {"config": {"core.https_address": f"127.0.0.1:{daemon.port}"}})
                assert status == 200, error
            cls.near, cls.far = cls.daemons
            cls.near.add_busybox()
            cls.folder = pathlib.Path(tempfile.mkdtemp(dir=cls.near.home))
            cls.client = Client(cls.folder)
            for remote, daemon in zip(("near", "far"), cls.daemons):
                cls.join(cls.client, remote, daemon)
        except BaseException:
            cls.tearDownClass()
            raise

    @classmethod
    def tearDownClass(cls):
        problems = [problem for daemon in cls.daemons for problem in daemon.close()]
        if problems:
            raise AssertionError("\n".join(problems))

    @staticmethod
    def join(client, remote, daemon, *more):
        token = daemon.lxc_out("config", "trust", "add", "--name", client.home.name, *more).splitlines()[-1]
        client.lxc("remote", "add", remote, token)

    def setUp(self):
        self.addCleanup(self._logs_on_failure)

    def _logs_on_failure(self):
        if has_failed(self):
            for daemon in self.daemons:
                print(f"\n--- {daemon.tag}, after {self.id()}:\n{daemon.log_tail()}---")

    # --- shortcuts

    def name(self, word):
        name = self.near.name(word)
        for daemon in self.daemons:
            self.addCleanup(daemon.lxc, "delete", "-f", name, check=False)
        return name

    def stopped(self, word, text="first"):
        name = self.name(word)
        self.near.lxc("init", "busybox", name)
        self.write(name, text)
        return name

    def write(self, name, text, path="root/file", daemon=None):
        (daemon or self.near).lxc("file", "push", "-", f"{name}/{path}", stdin=text)

    def read(self, name, path="root/file", daemon=None):
        return (daemon or self.far).lxc_out("file", "pull", f"{name}/{path}", "-")

    def snapshots(self, name, daemon=None):
        return [each["name"] for each in (daemon or self.far).get(f"/1.0/instances/{name}/snapshots?recursion=1")]

    def lxc(self, *args, **more):
        return self.client.lxc(*args, **more)

    def copy(self, name, *options, **more):
        return self.lxc("copy", f"near:{name}", f"far:{name}", *options, **more)

    def is_there(self, name, daemon=None):
        return (daemon or self.far).request("GET", f"/1.0/instances/{name}")[0] == 200

    def volumes(self, daemon):
        """Without the partial volumes of cut transfers."""
        pool = daemon.dir / "storage-pools" / "default"
        return sorted(str(each.relative_to(pool)) for kind in ("containers", "snapshots", ".incomplete") if (pool / kind).is_dir()
                      for each in (pool / kind).iterdir() if "partial." not in each.name)

    def assert_nothing_came(self, name, before):
        """Also waits for the target's rollback, which keeps the name reserved."""
        eventually(lambda: not self.far.get("/1.0/operations").get("running"), "the end of the target's operation")
        self.assertFalse(self.is_there(name))
        eventually(lambda: self.volumes(self.far) == before, "the end of what had come")
