"""Incus' client (Debian's incus-client) at our socket: the commands of a day. It is refused nothing that LXD's is given."""

import json
import pathlib
import shutil
import unittest

from troupe_e2e import BIN, DaemonTest, run

INCUS = shutil.which("incus")


@unittest.skipUnless(INCUS, "needs incus-client")
class IncusTest(DaemonTest):
    driver = "dir"

    @classmethod
    def furnish(cls):
        cls.files = cls.daemon.home / "files"
        cls.files.mkdir()
        cls.env = {**cls.daemon.env, "INCUS_SOCKET": str(cls.daemon.dir / "unix.socket"), "INCUS_CONF": str(cls.daemon.home / "incus")}

    def incus(self, *args, **more):
        return run(INCUS, *args, env=self.env, **more).stdout.strip()

    def test_it_is_told_versions_and_extensions(self):
        server = self.daemon.get("/1.0")
        self.assertIn("Server version: " + server["environment"]["server_version"], self.incus("version"))
        self.assertIn("instance_create_start", self.incus("info"))
        self.assertIn(server["environment"]["troupe_version"], run(BIN / "troupe", "version", env=self.env).stdout)

    def test_a_day_of_a_container(self):
        name, copy = self.daemon.name("day"), self.daemon.name("copy")
        self.incus("launch", "busybox", name, "-c", "user.note=x")
        self.daemon.note_cards()
        self.assertEqual(self.incus("list", name, "-f", "csv", "-c", "ns"), f"{name},RUNNING")
        self.assertEqual(self.incus("exec", name, "--", "echo", "hello"), "hello")
        self.incus("config", "set", name, "limits.memory=64MiB")
        self.assertEqual(self.incus("config", "get", name, "limits.memory"), "64MiB")
        self.incus("config", "unset", name, "limits.memory")
        self.incus("config", "device", "add", name, "tmp", "disk", "source=tmpfs:", "path=/box")
        self.incus("config", "device", "remove", name, "tmp")
        self.assertIn("user.note: x", self.incus("config", "show", name))
        self.assertIn(name, self.incus("info", name))

        file = pathlib.Path(self.files, "f")
        file.write_text("content")
        self.incus("file", "push", "-p", file, f"{name}/root/new/f")
        self.incus("file", "push", "--mode=400", "--uid=5", file, f"{name}/root/mine")
        self.assertEqual(self.incus("exec", name, "--", "stat", "-c", "%a %u", "/root/mine"), "400 5")
        self.incus("file", "pull", "-r", f"{name}/root/new", self.files)
        self.assertEqual((self.files / "new/f").read_text(), "content")
        self.incus("file", "pull", f"{name}/root/new/f", self.files / "back")
        self.assertEqual((self.files / "back").read_text(), "content")

        self.incus("snapshot", "create", name, "before")
        self.incus("exec", name, "--", "rm", "/root/new/f")
        self.incus("stop", "--force", name)
        self.incus("snapshot", "restore", name, "before")
        self.incus("copy", name, copy)
        self.incus("start", name)
        self.daemon.note_cards()
        self.assertEqual(self.incus("exec", name, "--", "cat", "/root/new/f"), "content")
        self.incus("pause", name)
        self.incus("resume", name)
        self.incus("restart", "--force", name)
        self.daemon.note_cards()
        self.incus("snapshot", "delete", name, "before")
        self.incus("rename", copy, copy + "x")
        self.incus("export", copy + "x", self.files / "backup.tar.gz")
        self.incus("delete", copy + "x")
        self.incus("import", self.files / "backup.tar.gz", copy)
        self.incus("publish", copy, "--alias", "mine")
        self.incus("image", "delete", "mine")
        self.incus("delete", "--force", copy, name)
        self.assertEqual(self.incus("list", "-f", "csv", "-c", "n"), "")

    def test_projects_profiles_networks_and_volumes(self):
        self.incus("project", "create", "ward", "-c", "features.images=false")
        self.incus("profile", "create", "small", "--project", "ward")
        self.incus("profile", "set", "small", "limits.processes=100", "--project", "ward")
        self.assertIn("limits.processes", self.incus("profile", "show", "small", "--project", "ward"))
        self.assertIn("busybox", self.incus("image", "list", "-f", "csv", "--project", "ward"))
        self.incus("profile", "delete", "small", "--project", "ward")
        self.incus("project", "delete", "ward")
        self.assertIn(self.daemon.bridge, self.incus("network", "list", "-f", "csv"))
        self.incus("storage", "volume", "create", "default", "data")
        self.assertIn("data", self.incus("storage", "volume", "list", "default", "-f", "csv"))
        self.incus("storage", "volume", "delete", "default", "data")
        self.assertEqual([p["name"] for p in json.loads(self.incus("storage", "list", "-f", "json"))], ["default"])

    def test_keys_that_only_incus_has_are_refused_by_name(self):
        name = self.daemon.name("key")
        done = run(INCUS, "init", "busybox", name, "-c", "limits.memory.oom_priority=5", env=self.env, check=False)
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("limits.memory.oom_priority", done.stderr)


if __name__ == "__main__":
    unittest.main()
