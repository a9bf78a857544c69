"""troupe's lists and daily nouns, beside what the stock client shows of the same things."""

import fcntl
import json
import os
import pathlib
import pty
import shutil
import struct
import subprocess
import tempfile
import termios
import unittest

import yaml

from image_tree_test import Server
from troupe_e2e import BIN, DaemonTest


class ClientThingsTest(DaemonTest):
    @classmethod
    def furnish(cls):
        cls.c1 = cls.daemon.launch("c1")

    def t(self, *args, **more):
        return self.daemon.troupe(*args, **more).stdout

    def refused(self, *args, **more):
        done = self.daemon.troupe(*args, check=False, **more)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        return done.stderr

    def on_terminal(self, *args, columns=80, **env):
        """What a person sees: (lines, exit code)."""
        master, slave = pty.openpty()
        fcntl.ioctl(slave, termios.TIOCSWINSZ, struct.pack("HHHH", 24, columns, 0, 0))
        with subprocess.Popen([BIN / "troupe", *args], stdin=subprocess.DEVNULL, stdout=slave, stderr=slave,
                              env={**self.daemon.env, "TERM": "xterm", **env}) as process:
            os.close(slave)
            text = b""
            while True:
                try:
                    piece = os.read(master, 65536)
                except OSError:  # the other end is closed
                    break
                if not piece:
                    break
                text += piece
        os.close(master)
        return text.decode().replace("\r\n", "\n").splitlines(), process.returncode

    def same(self, *args):
        """Both clients say the same, whatever the layout."""
        ours, theirs = yaml.safe_load(self.t(*args)), yaml.safe_load(self.daemon.lxc_out(*args))
        for key in theirs if isinstance(theirs, dict) else []:
            self.assertEqual(ours[key], theirs[key], f"{args}: {key}")
        if not isinstance(theirs, dict):
            self.assertEqual(ours, theirs, args)

    def test_things_of_one_form(self):
        bridge = "n" + self.daemon.tag
        for noun, name, more, key, value in (("profile", "web", (), "limits.memory", "64MiB"), ("project", "blue", (), "user.a", "b=c"),
                                             ("network", bridge[:15], ("ipv4.address=none", "ipv6.address=none"), "user.a", "x y"),
                                             ("storage", "spare", ("dir",), "user.a", "1.10")):
            with self.subTest(noun):
                self.t(noun, "create", name, *more, "--description", "Größe")
                self.t(noun, "set", name, f"{key}={value}")
                self.assertEqual(self.t(noun, "get", name, key), value + "\n")
                self.assertEqual(self.daemon.lxc_out(noun, "get", name, key), value)
                self.same(noun, "show", name)
                listed = {one["name"]: one for one in json.loads(self.t(noun, "list", "--format", "json"))}
                self.assertEqual(listed[name]["description"], "Größe")
                self.assertIn(name, self.t(noun, "list", "-f", "csv", "-c", "n").splitlines())
                text = self.t(noun, "show", name)
                self.t(noun, "edit", name, stdin=text.replace("Größe", "Maß"))
                self.assertEqual(self.t(noun, "get", "-p", name, "description"), "Maß\n")
                self.t(noun, "unset", name, key)
                self.assertIn(f"{key} is not set", self.refused(noun, "unset", name, key))
                self.t(noun, "delete", name)
                self.assertIn(name, self.refused(noun, "show", name))

    def test_several_at_once(self):
        for name in ("p1", "p2", "p3"):
            self.t("profile", "create", name)
        said = self.refused("profile", "delete", "p1", "nosuch", "p2", "p3")
        self.assertIn("nosuch", said)
        self.assertFalse({"p1", "p2", "p3"} & set(self.t("profile", "list", "-f", "csv", "-c", "n").split()))

    def test_config_of_instances_and_of_the_server(self):
        c1 = self.c1
        self.t("config", "set", c1, "limits.cpu", "1")
        self.t("config", "set", c1, "user.text=-", "user.other=x", stdin="one\ntwo\n")
        self.assertEqual(self.daemon.lxc_out("config", "get", c1, "user.text"), "one\ntwo")
        self.assertEqual(self.t("config", "get", c1, "limits.cpu"), "1\n")
        self.same("config", "show", c1)
        self.same("config", "show", c1, "--expanded")
        self.t("config", "unset", c1, "limits.cpu")
        self.t("config", "edit", c1, stdin=self.t("config", "show", c1).replace("user.other: x", "user.other: yes\n  user.more: 0755"))
        self.assertEqual([self.t("config", "get", c1, key) for key in ("user.other", "user.more", "limits.cpu")], ["yes\n", "0755\n", "\n"])
        self.t("config", "set", "core.trust_password=secret", "user.site=here")
        self.same("config", "show")
        self.t("config", "set", "user.site", "there")  # and the password, of which only "true" is shown, stays
        self.assertEqual(self.t("config", "get", "user.site"), "there\n")
        self.assertEqual(self.t("config", "get", "core.trust_password"), "true\n")
        self.t("config", "unset", "core.trust_password")
        self.t("config", "unset", "user.site")

    def test_unsetting_a_mac_address_gives_a_new_one(self):
        name, key = self.daemon.launch("mac"), "volatile.eth0.hwaddr"
        self.addCleanup(self.daemon.delete, name)
        url = f"/1.0/instances/{name}"
        seen = [self.daemon.get(url)["config"][key]]

        def change(method, body):
            self.assertEqual(self.daemon.outcome(method, url, body), (200, ""))

        change("PUT", {**self.daemon.get(url), "config": {}})
        change("PATCH", {"config": {"volatile.uuid": self.daemon.get(url)["config"]["volatile.uuid"]}})
        self.assertEqual(self.daemon.get(url)["config"][key], seen[0], "these requests do not unset it")
        for unset in (lambda: self.assertEqual(self.daemon.troupe("config", "unset", name, key).stderr, ""),
                      lambda: self.daemon.lxc("config", "unset", name, key),
                      lambda: change("PATCH", {"config": {key: ""}})):
            unset()
            self.daemon.turn("restart", name, force=True)
            address = self.daemon.exec(name, "cat", "/sys/class/net/eth0/address").stdout.strip()
            self.assertEqual(self.daemon.get(url)["config"][key], address)
            self.assertNotIn(address, seen)
            seen.append(address)

    def test_an_ignored_change_of_a_volatile_key_is_reported(self):
        before = self.t("config", "get", self.c1, "volatile.uuid")
        for verb, argument in (("unset", "volatile.uuid"), ("set", "volatile.uuid=6f1c2a9e-0000-4000-8000-000000000000")):
            self.assertIn("volatile.uuid is unchanged", self.daemon.troupe("config", verb, self.c1, argument).stderr)
            self.assertEqual(self.t("config", "get", self.c1, "volatile.uuid"), before)

    def test_text_as_people_save_it(self):
        self.t("profile", "create", "saved")
        self.addCleanup(self.t, "profile", "delete", "saved")
        text = "config:\n  boot.autostart: TRUE\n  user.since: 2024-05-03\ndescription: Büro\ndevices:\n"
        for variant in (text, "\ufeff" + text, text.replace("\n", "\r\n"), text.replace("\n", "\r"), "---\n" + text):
            self.t("profile", "edit", "saved", stdin="description: none\n")
            self.t("profile", "edit", "saved", stdin=variant)
            shown = json.loads(self.t("query", "/1.0/profiles/saved"))
            self.assertEqual(shown["description"], "Büro")
            self.assertEqual(shown["config"]["user.since"], "2024-05-03")
        path = pathlib.Path(self.daemon.home, "latin.yaml")
        path.write_bytes(text.encode("latin-1"))
        with path.open("rb") as file:
            done = subprocess.run([BIN / "troupe", "profile", "edit", "saved"], stdin=file, capture_output=True, text=True, env=self.daemon.env)
        self.assertEqual(done.returncode, 1)
        self.assertIn("Line 4: The text in description is not in UTF-8, but perhaps in Latin-1", done.stderr)
        self.assertIn("nothing was changed", self.refused("profile", "edit", "saved", stdin="# nothing\n"))
        self.assertIn('There is no "descripton" in a profile', self.refused("profile", "edit", "saved", stdin="descripton: x\n"))

    def test_devices_networks_and_profiles_of_an_instance(self):
        c1, bridge = self.c1, self.daemon.bridge
        self.t("config", "device", "add", c1, "tmp", "disk", "source=/tmp", "path=/host-tmp")
        self.same("config", "device", "show", c1)
        self.t("config", "device", "set", c1, "tmp", "readonly=true")
        self.assertEqual(self.daemon.lxc_out("config", "device", "get", c1, "tmp", "readonly"), "true")
        self.assertIn("comes from a profile", self.refused("config", "device", "set", c1, "eth0", "mtu=1400"))
        self.t("config", "device", "override", c1, "eth0", "ipv4.address=" + self.daemon.subnet + ".77")
        self.assertEqual(self.t("config", "device", "list", c1), "eth0\ntmp\n")
        self.t("config", "device", "remove", c1, "eth0", "tmp")
        self.t("network", "attach", bridge, c1, "eth5", "eth5")
        self.assertIn("eth5", self.t("config", "device", "list", c1))
        self.t("network", "detach", bridge, c1)
        self.assertEqual(self.t("config", "device", "list", c1), "")
        self.t("profile", "create", "extra", "user.a=b")
        self.t("profile", "add", c1, "extra")
        self.assertEqual(self.t("config", "get", "-e", c1, "user.a"), "b\n")
        self.t("profile", "remove", c1, "extra")
        self.t("profile", "assign", c1, "default,extra")
        self.t("profile", "assign", c1, "default")
        self.t("profile", "copy", "extra", "extra2")
        self.t("profile", "delete", "extra", "extra2")
        self.assertIn("10.", self.t("network", "info", bridge))
        self.assertIn(c1, self.t("network", "list-leases", bridge, "-f", "csv", "-c", "h"))

    def test_volumes(self):
        v = ("storage", "volume")
        self.t(*v, "create", "default", "data", "user.a=b")
        self.t(*v, "attach", "default", "data", self.c1, "/data")
        self.daemon.exec(self.c1, "sh", "-c", "echo 1 >/data/file")
        self.t(*v, "snapshot", "default", "data", "one")
        self.daemon.exec(self.c1, "sh", "-c", "echo 2 >/data/file")
        self.t(*v, "detach", "default", "data", self.c1)
        self.t(*v, "restore", "default", "data", "one")
        self.t(*v, "copy", "default/data", "default/again")
        self.t(*v, "rename", "default", "again", "copied")
        self.t(*v, "set", "default", "copied", "user.a=c")
        self.t(*v, "attach", "default", "copied", self.c1, "store", "/data")
        self.assertEqual(self.daemon.exec(self.c1, "cat", "/data/file").stdout, "1\n")
        self.same(*v, "show", "default", "copied")
        self.assertIn("custom,copied,,filesystem,1", self.t(*v, "list", "default", "-f", "csv").splitlines())
        self.assertIn("default,custom,data", self.t(*v, "list", "-f", "csv"))
        self.t(*v, "detach", "default", "copied", self.c1)
        self.t(*v, "rename", "default", "data/one", "two")
        self.t(*v, "delete", "default", "data/two", "copied", "data")

    def test_images(self):
        folder = pathlib.Path(tempfile.mkdtemp(dir=self.daemon.home))
        fingerprint = json.loads(self.t("image", "list", "busybox", "-f", "json"))[0]["fingerprint"]
        self.same("image", "show", "busybox")
        self.t("image", "alias", "create", "bb/1", "busybox")
        self.assertIn(f"bb/1,{fingerprint[:12]},CONTAINER,", self.t("image", "alias", "list", "-f", "csv"))
        self.t("image", "alias", "rename", "bb/1", "bb/2")
        self.assertIn("bb/2", self.t("image", "info", fingerprint[:8]))
        exported = pathlib.Path(self.t("image", "export", "bb/2", folder / "mine").strip())
        self.assertEqual(exported.name, "mine.tar.gz")
        self.t("project", "create", "elsewhere")
        self.t("image", "import", exported, "user.from=file", "--alias", "back", "--project", "elsewhere")
        self.assertEqual(self.t("image", "get-property", "back", "user.from", "--project", "elsewhere"), "file\n")
        self.t("image", "delete", "back", "--project", "elsewhere")
        self.t("image", "copy", "busybox", "local:", "--target-project", "elsewhere", "--copy-aliases")
        self.assertEqual(self.t("image", "list", "busybox", "-f", "csv", "-c", "F", "--project", "elsewhere").strip(), fingerprint)
        self.t("image", "delete", "busybox", "--project", "elsewhere")
        self.t("project", "delete", "elsewhere")
        self.t("image", "alias", "delete", "bb/2")
        self.assertIn("nosuch", self.refused("image", "show", "nosuch"))

    def test_images_of_a_server_that_has_nothing_else(self):
        folder = pathlib.Path(tempfile.mkdtemp(dir=self.daemon.home), "tree")
        fingerprint = json.loads(self.t("image", "list", "busybox", "-f", "json"))[0]["fingerprint"]
        self.t("image", "tree", folder, "busybox")
        server = Server(folder)
        self.addCleanup(server.close)
        certificates = self.daemon.conf / "servercerts"
        certificates.mkdir(exist_ok=True)
        shutil.copy(f"{folder}.crt", certificates / "tree.crt")
        self.t("remote", "add", "tree", server.url, "--protocol", "simplestreams")
        self.addCleanup(self.t, "remote", "remove", "tree")
        self.assertEqual(self.t("image", "list", "tree:", "type=container", "-f", "csv", "-c", "lFt").strip(), f"busybox,{fingerprint},CONTAINER")
        self.assertEqual(self.t("image", "list", "tree:", "nosuch", "-f", "csv"), "")
        self.assertIn(f"busybox,{fingerprint[:12]},", self.t("image", "alias", "list", "tree:", "-f", "csv"))

    def test_a_project_to_work_in(self):
        self.t("project", "create", "mine", "features.profiles=true")
        self.t("project", "switch", "mine")
        self.t("profile", "create", "here")
        self.assertIn("mine (current)", self.t("project", "list"))
        self.assertIn("here", self.daemon.lxc_out("profile", "list", "--project", "mine"))
        self.assertIn("here", self.daemon.lxc_out("profile", "list"))  # the clients share what is current
        self.t("project", "switch", "default")
        self.assertNotIn("here", self.t("profile", "list"))
        self.t("profile", "delete", "here", "--project", "mine")
        self.t("project", "delete", "mine")
        self.assertIn("nosuch", self.refused("project", "switch", "nosuch"))

    def test_a_terminal_gets_what_fits(self):
        self.t("profile", "create", "odd", "--description", "a\x1b[2Jb " + "long " * 40)
        self.addCleanup(self.t, "profile", "delete", "odd")
        for command in (("profile", "list"), ("network", "list"), ("image", "list"), ("storage", "volume", "list"), ("operation", "list", "--all"),
                        ("history", self.c1), ("storage", "list"), ("audit",)):
            lines, code = self.on_terminal(*command, NO_COLOR="1")
            with self.subTest(command):
                self.assertEqual(code, 0, lines)
                self.assertLessEqual(max(map(len, lines)), 80, "\n".join(lines))
                self.assertNotIn("\x1b", "".join(lines))
        self.refused("config", "device", "add", self.c1, "bad", "disk", "source=/nonexistent", "path=/x")
        lines = self.on_terminal("operation", "list", "--all")[0]
        self.assertIn("\x1b[32mSUCCEEDED", "".join(lines))
        self.assertIn("/nonexistent", lines[-1])
        self.assertIn("long " * 40, self.t("profile", "list"))
        self.assertLess(len(self.on_terminal("info")[0]), 120)

    def test_programs_read_tables_as_ever(self):
        table = self.t("history", self.c1).splitlines()
        self.assertEqual([cell.strip() for cell in table[1].split("|")[1:-1]], ["TIME", "EVENT", "CONTEXT", "BY", "CURSOR"])
        self.assertEqual(len({table[i] for i in range(0, len(table), 2)}), 1)  # a rule between rows
        table = self.t("operation", "list", "--all").splitlines()
        self.assertEqual([cell.strip() for cell in table[1].split("|")[1:-1]], ["ID", "DESCRIPTION", "ENTITY", "STATE", "CANCEL", "CREATED"])

    def test_one_name_for_one_thing(self):
        self.assertIn("There is no instance nosuch", self.refused("history", "nosuch"))
        self.assertIn("There is no instance nosuch", self.refused("operation", "list", "--entity", "nosuch"))
        self.assertEqual(json.loads(self.t("operation", "list", "--entity", "storage-volume/nosuch", "--format", "json")), [])
        self.t("sink", "create", "told", "file")
        self.addCleanup(self.t, "sink", "delete", "told")
        self.assertIn("Creating sink", self.t("operation", "list", "--all", "--entity", "sink/told"))
        operations = json.loads(self.t("operation", "list", "--all", "--entity", self.c1, "--format", "json"))
        self.assertIn("Creating instance", [one["description"] for one in operations])
        last = operations[-1]["id"]
        self.assertEqual(json.loads(self.t("operation", "show", last[-12:], "--format", "json"))["id"], last)
        fingerprint = json.loads(self.t("image", "list", "-f", "json"))[0]["fingerprint"]
        self.assertIn("image-created", self.t("history", "image/" + fingerprint[:12]))

    def test_preseeds(self):
        before = self.t("init", "--dump")
        self.assertIn("is empty", self.daemon.troupe("init", "--preseed").stderr)
        self.assertIn("Already set up", self.daemon.troupe("init", "--auto").stderr)
        done = self.daemon.troupe("init", "--preseed", check=False, stdin=f"""
profiles:
- name: made
storage_pools:
- {{name: default, driver: {self.daemon.driver}, config: {{size: 1GiB}}}}
projects:
- name: made
""")
        self.assertEqual(done.returncode, 1)
        self.assertIn("Cannot change storage pool default (size from 2GiB to 1GiB): ", done.stderr)
        done = self.daemon.troupe("init", "--preseed", stdin="""
config:
  core.shutdown_timeout: 5
  user.moved: "yes"
storage_pools:
- {name: moved, driver: dir, config: {source: /var/snap/lxd/common/lxd/storage-pools/moved, volatile.initial_source: x}}
storage_volumes:
- {name: data, pool: moved, project: default, type: custom, content_type: filesystem, config: {}}
certificates: []
network_zones: [{name: z}]
""")
        for word in ("core.shutdown_timeout", "/var/snap/lxd", "network_zones", "Created storage volume data"):
            self.assertIn(word, done.stderr)
        self.t("storage", "volume", "delete", "moved", "data")
        self.t("storage", "delete", "moved")
        self.t("config", "unset", "user.moved")
        self.assertEqual(self.t("init", "--dump"), before)


if __name__ == "__main__":
    unittest.main()
