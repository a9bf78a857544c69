"""applications_test.py runs this inside the emulated host."""

import pathlib
import unittest
import urllib.request

from identities import free_port
from oci_registry import RegistryTest, layer


class OnThinLvm(RegistryTest):
    driver = "lvm"
    pool_config = "{size: 2GiB, volume.size: 64MiB}"

    def release(self, script):
        files = layer({"data/": {"uid": 1000}, "data/index.html": {"content": "seed\n", "uid": 1000}})
        check = {"Test": ["CMD", "wget", "-qO-", "http://localhost/"], "Interval": 5 * 10**9, "StartPeriod": 300 * 10**9}
        return self.registry.push("web", files, script=script, User="app", Volumes={"/data": {}}, Healthcheck=check, StopSignal="SIGKILL")

    def test_a_confined_application_serves_its_data_across_updates(self):
        serve, port = "ls -A /data >>/data/index.html; exec httpd -f -h /data", free_port()
        name = self.launch("web", self.release(serve))
        self.daemon.troupe("config", "device", "add", name, "http", "proxy", f"listen=tcp:127.0.0.1:{port}", "connect=tcp:0.0.0.0:80")
        self.await_health(name, "healthy")
        self.assertIn("(enforce)", pathlib.Path(f"/proc/{self.daemon.get(f'/1.0/instances/{name}/state')['pid']}/attr/current").read_text())
        self.release("rm /data/index.html; exit 1")
        self.assertIn("was rolled back", self.refusal("update", name, "--yes"))
        self.await_health(name, "healthy")
        self.release(f"echo new >>/data/index.html; {serve}")
        self.daemon.troupe("update", name, "--yes")
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/") as page:
            self.assertEqual(page.read().decode().split(), ["seed", "index.html", "index.html", "new", "index.html"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
