"""An application container of a real Incus arrives by import, by migration and by takeover, and Incus' client launches one."""

import os
import unittest
import unittest.mock

from identities import free_port
from oci_registry import SERVE, RegistryTest, has_incus_with_oci
from real_lxd import Incus
from troupe_e2e import Daemon, run


@unittest.skipUnless(Incus.is_installed() and has_incus_with_oci(), "needs Incus 6.3 or later")
class FromIncus(RegistryTest):
    def setUp(self):
        super().setUp()
        self.enterContext(unittest.mock.patch.dict(os.environ, self.registry.env))
        self.empty = Daemon("dir").start()
        self.addCleanup(self.empty.close)
        self.incus, self.name = Incus(self.empty.home, "btrfs"), self.daemon.name("app")
        self.addCleanup(self.incus.close)
        self.assertTrue(self.incus.is_ready())
        self.image = self.registry.push("app", script=f"trap 'echo quits; exit' QUIT; echo \"$(id -u) $A $PWD $(cat /note)\"; {SERVE}",
                                        Env=["A=b c"], User="app", WorkingDir="/tmp", StopSignal="SIGQUIT")
        self.incus.lxc("remote", "add", "registry", f"https://{self.registry.host}", "--protocol", "oci")
        self.incus.lxc("create", "registry:app", self.name)
        self.incus.lxc("file", "push", "--mode", "644", "-", f"{self.name}/note", stdin="kept")

    def assert_runs(self):
        self.addCleanup(self.daemon.delete, self.name, check=False)
        self.daemon.turn("start", self.name)
        self.await_output(self.name, "1000 b c /tmp kept\n")
        self.daemon.turn("stop", self.name)
        self.assertIn("quits", self.output(self.name))

    def test_import(self):
        self.incus.lxc("export", self.name, self.empty.home / "app.tar.gz")
        self.daemon.troupe("import", self.empty.home / "app.tar.gz")
        self.assert_runs()
        self.assertIn("name the image", self.refusal("update", self.name, "--yes"))
        self.daemon.troupe("update", self.name, self.image, "--yes")

    def test_migration(self):
        self.incus.lxc("config", "set", f"core.https_address=127.0.0.1:{free_port()}")
        self.incus.lxc("remote", "add", "troupe", f"unix://{self.daemon.dir}/unix.socket")
        self.incus.lxc("copy", self.name, "troupe:")
        self.assert_runs()

    def test_takeover(self):
        self.daemon = self.empty
        self.incus.lxc("image", "alias", "create", "app", self.incus.lxc("config", "get", self.name, "volatile.base_image").stdout.strip())
        self.daemon.troupe("takeover", "--from", self.incus.dir, "--yes", timeout=300)
        self.assert_runs()
        self.daemon.troupe("storage", "create", "other", "dir")
        for pool in ("default", "other"):
            self.await_output(self.launch(pool, "app", "-s", pool), "1000 b c /tmp")


@unittest.skipUnless(has_incus_with_oci(), "needs the client of Incus 6.3 or later")
class ClientOfIncus(RegistryTest):
    def test_it_launches_an_image_of_a_registry(self):
        self.registry.push("stock:1", script=f"echo for incus; {SERVE}")
        env = {**self.daemon.env, **self.registry.env, "INCUS_SOCKET": str(self.daemon.dir / "unix.socket"), "INCUS_CONF": str(self.daemon.home / "incus")}
        name = self.daemon.name("stock")
        run("incus", "remote", "add", "registry", f"https://{self.registry.host}", "--protocol", "oci", env=env)
        run("incus", "launch", "registry:stock:1", name, env=env)
        self.await_output(name, "for incus")
        self.assertIn("CONTAINER (APP)", run("incus", "list", name, env=env).stdout)
        self.assertIn("for incus", run("incus", "console", "--show-log", name, env=env).stdout)


if __name__ == "__main__":
    unittest.main(verbosity=2)
