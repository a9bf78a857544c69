"""The client's publish, rebuild, file mount, top, metadata, warnings and aliases, and the typed methods of the Python package."""

import asyncio
import json
import os
import pathlib
import signal
import subprocess
import sys
import unittest

from troupe_e2e import BIN, DaemonTest, eventually, run

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "cli/python"))

import troupe  # noqa: E402


class Client(DaemonTest):
    process_env = {"TROUPE_FAULTS": ""}

    def setUp(self):
        super().setUp()
        self.web = self.daemon.launch("web")
        self.addCleanup(self.daemon.delete, self.web)

    def out(self, *words, **more):
        return self.daemon.troupe(*words, **more).stdout

    def test_publish_and_rebuild(self):
        self.daemon.exec(self.web, "sh", "-c", "echo one >/mark")
        self.assertIn("--force", self.daemon.troupe("publish", self.web, check=False).stderr)
        fingerprint = self.out("publish", self.web, "--alias", "own", "--force", "release=7").split()[-1]
        self.assertEqual((self.daemon.status(self.web), self.daemon.get(f"/1.0/images/{fingerprint}")["properties"]["release"]), ("Running", "7"))
        self.daemon.exec(self.web, "sh", "-c", "echo two >/mark")
        self.out("snapshot", self.web, "two")
        self.assertIn("--reuse", self.daemon.troupe("publish", f"{self.web}/two", "--alias", "own", check=False).stderr)
        second = self.out("publish", f"{self.web}/two", "--alias", "own", "--reuse").split()[-1]
        self.assertEqual(self.daemon.get("/1.0/images/aliases/own")["target"], second)
        self.out("delete", f"{self.web}/two")
        self.out("rebuild", fingerprint, self.web, "--force")
        self.assertEqual(self.daemon.exec(self.web, "cat", "/mark").stdout, "one\n")

    def test_files_by_sshfs_and_sftp(self):
        point, content = self.daemon.home / "point", os.urandom(3 << 20)
        point.mkdir()
        with subprocess.Popen([BIN / "troupe", "file", "mount", f"{self.web}/root", point], env=self.daemon.env, stdin=subprocess.DEVNULL) as mount:
            try:
                eventually(point.is_mount, "the mount")
                (point / "large").write_bytes(content)
            finally:
                mount.send_signal(signal.SIGINT)
        self.assertEqual((mount.returncode, point.is_mount()), (0, False))
        run("sftp", "-b", "-", "-D", f"{BIN}/troupe file sftp {self.web}", stdin=f"get /root/large {point}/back", env=self.daemon.env)
        self.assertEqual((point / "back").read_bytes(), content)

    def test_top_shows_the_busiest_first(self):
        idle = self.daemon.launch("a")
        self.addCleanup(self.daemon.delete, idle)
        self.daemon.exec(self.web, "sh", "-c", "(while :; do :; done) >/dev/null 2>&1 &")
        rows = [[cell.strip() for cell in line.split("|")[1:3]] for line in self.out("top").splitlines() if self.daemon.tag in line]
        self.assertEqual([name for name, _ in rows], [self.web, idle])
        self.assertGreater(float(rows[0][1].rstrip("%")), 1)

    def test_metadata_and_templates(self):
        self.out("config", "template", "create", self.web, "motd.tpl", stdin="one")
        self.out("config", "template", "edit", self.web, "motd.tpl", stdin="two")
        self.assertEqual(self.out("config", "template", "show", self.web, "motd.tpl"), "two")
        text = "architecture: x86_64\ncreation_date: 5\nproperties: {release: 12}\ntemplates:\n  /etc/motd: {when: [start], create_only: yes, template: motd.tpl}\n"
        self.out("config", "metadata", "edit", self.web, stdin=text)
        self.out("config", "metadata", "edit", self.web, stdin=self.out("config", "metadata", "show", self.web).replace("creation_date: 5", "creation_date: 6"))
        metadata = self.daemon.get(f"/1.0/instances/{self.web}/metadata")
        self.assertEqual((metadata["creation_date"], metadata["properties"], metadata["templates"]["/etc/motd"]["create_only"]), (6, {"release": "12"}, True))
        self.out("config", "template", "delete", self.web, "motd.tpl")
        self.assertNotIn("motd.tpl", self.out("config", "template", "list", self.web))

    def test_warnings(self):
        self.daemon.request("POST", "/internal/faults", {"kill": {"kind": "scheduler", "name": ""}})
        short = eventually(lambda: [line.split(",")[0] for line in self.out("warning", "list", "-f", "csv").splitlines() if "restarted" in line], "a warning")[0]
        self.out("warning", "ack", short)
        self.assertNotIn(short, self.out("warning", "list"))
        self.assertIn("status: acknowledged", self.out("warning", "show", short))
        self.out("warning", "delete", "--all")
        self.assertEqual(json.loads(self.out("warning", "list", "--all", "-f", "json")), [])

    def test_aliases_are_shared_with_lxc_and_hide_no_command_from_scripts(self):
        self.out("alias", "add", "say it", "exec @ARG1@ -- echo @ARGS@ end")
        self.out("alias", "add", "list", "version")
        self.assertEqual(self.out("say", "it", self.web, "a", "b"), "a b end\n")
        self.assertIn("say it", self.daemon.lxc_out("alias", "list"))
        self.assertIn(self.web, self.out("list"))
        self.out("alias", "rename", "list", "v")
        self.assertEqual(self.out("v"), self.out("version"))
        self.out("alias", "remove", "v")
        self.assertEqual(self.daemon.troupe("v", check=False).returncode, 2)

    def test_volume_info(self):
        self.out("storage", "volume", "create", "default", "data")
        self.out("storage", "volume", "snapshot", "default", "data", "monday")
        self.assertRegex(self.out("storage", "volume", "info", "default", "data"), r"(?s)Content type: filesystem.*monday")

    def test_the_typed_methods_of_the_python_package(self):
        async def use(api):
            self.assertEqual([one["status"] for one in await api.get_instances()], ["Running"])
            self.assertTrue((await api.plan_post_instance_snapshots(self.web, {"name": "one"}))["possible"])
            await (await api.post_instance_snapshots(self.web, {"name": "one"})).wait()
            self.assertEqual((await api.get_instance_snapshot(self.web, "one"))["name"], "one")
            await api.post_instance_files(self.web, b"\0\1", path="/a b", mode="0600")
            self.assertEqual(await api.get_instance_files(self.web, path="/a b"), b"\0\1")
            self.assertEqual((await api.head_instance_files(self.web, path="/a b"))["x-lxd-mode"], "0600")
            command = await api.post_instance_exec(self.web, {"command": ["echo", "hello"], "interactive": True, "wait-for-websocket": True})
            secrets = command.answer["metadata"]["fds"]
            async with api.open_operation_websocket(command.id, secret=secrets["control"]), api.open_operation_websocket(command.id, secret=secrets["0"]) as terminal:
                self.assertEqual(b"".join([chunk async for chunk in terminal.chunks()]), b"hello\r\n")
            with self.assertRaises(troupe.Error):
                await api.get_profile("none")
        asyncio.run(use(troupe.Client(str(self.daemon.dir / "unix.socket")).api))


if __name__ == "__main__":
    unittest.main()
