"""GPUs for containers by the Container Device Interface. The specification is the test's own, and its device is /dev/zero."""

import json
import pathlib
import unittest

from troupe_e2e import DaemonTest


class Cdi(DaemonTest):
    def setUp(self):
        super().setUp()
        self.kind = f"{self.daemon.tag}.example.com/gpu"
        library = self.daemon.home / "libgpu.so.1.2"
        library.write_text("library")
        self.spec = pathlib.Path(f"/run/cdi/{self.daemon.tag}.json")
        self.spec.parent.mkdir(exist_ok=True)
        self.addCleanup(self.spec.unlink)
        self.edits = {"env": ["GPUS=all"], "mounts": [{"hostPath": str(library), "containerPath": "/usr/lib/libgpu.so.1.2", "options": ["ro", "bind"]}],
                      "hooks": [{"hookName": "createContainer", "path": "/usr/bin/nvidia-cdi-hook",
                                 "args": ["nvidia-cdi-hook", "create-symlinks", "--link", "libgpu.so.1.2::/usr/lib/libgpu.so.1"]}]}
        self.write_spec()

    def write_spec(self):
        device = {"name": "0", "containerEdits": {"deviceNodes": [{"path": "/dev/gpu0", "hostPath": "/dev/zero"}]}}
        self.spec.write_text(json.dumps({"cdiVersion": "0.5.0", "kind": self.kind, "devices": [device], "containerEdits": self.edits}))

    def test_nodes_libraries_and_links_arrive(self):
        name = self.daemon.launch("gpu")
        self.addCleanup(self.daemon.delete, name)
        seen = lambda: self.daemon.exec(name, "sh", "-c", "head -c 3 /dev/gpu0 | wc -c; cat /usr/lib/libgpu.so.1", check=False).stdout.split()
        self.daemon.lxc("config", "device", "add", name, "gpu", "gpu", f"id={self.kind}=0")
        self.assertEqual(seen(), ["3", "library"])
        self.daemon.turn("restart", name, force=True)
        self.assertEqual(seen(), ["3", "library"])
        self.assertIn("GPUS=all", self.daemon.exec(name, "cat", "/proc/1/environ").stdout)
        self.assertNotEqual(self.daemon.exec(name, "sh", "-c", "echo >/usr/lib/libgpu.so.1.2", check=False).returncode, 0)
        self.daemon.lxc("config", "device", "remove", name, "gpu")
        self.assertEqual(seen(), ["0"])

    def test_an_unknown_device_or_hook_is_refused(self):
        name = self.daemon.launch("none")
        self.addCleanup(self.daemon.delete, name)
        add = lambda number: self.daemon.lxc("config", "device", "add", name, "gpu", "gpu", f"id={self.kind}={number}", check=False).stderr
        self.assertIn(f"{self.kind}=1", add(1))
        self.edits["hooks"] = [{"hookName": "createContainer", "path": "/bin/true", "args": ["true"]}]
        self.write_spec()
        self.assertIn("hook", add(0))


if __name__ == "__main__":
    unittest.main(verbosity=2)
