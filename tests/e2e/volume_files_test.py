"""Paths in custom volumes, their first owner, and access to their files."""

import contextlib
import http.client
import json
import socket
import unittest

from https_e2e import RolesTest
from identities import Identity, context_of
from stream import Stream
from troupe_e2e import BIN, COMMAND_SECONDS, eventually, run

VOLUMES = "/1.0/storage-pools/default/volumes/custom"
OWNER = {"initial.uid": "70", "initial.gid": "71", "initial.mode": "2750"}


def disk(source, options=None):
    return {"type": "disk", "pool": "default", "source": source, "path": "/mnt", **(options or {})}


class VolumeFiles(RolesTest):
    @classmethod
    def furnish(cls):
        cls.guest = cls.daemon.launch("guest")
        cls.instance = f"/1.0/instances/{cls.guest}"
        cls.outside = cls.daemon.home / "outside"
        cls.outside.mkdir()
        (cls.outside / "file").write_text("host")

    def setUp(self):
        super().setUp()
        self.must("POST", VOLUMES, {"name": "data"})
        self.addCleanup(self.delete_volumes)

    def delete_volumes(self):
        self.must("PUT", self.instance, {**self.daemon.get(self.instance), "devices": {}})
        for url in self.daemon.get(VOLUMES):
            self.daemon.outcome("DELETE", url)

    def attach(self, source, options=None):
        return self.daemon.outcome("PATCH", self.instance, {"devices": {"d": disk(source, options)}})[1]

    def shell(self, script):
        return self.daemon.exec(self.guest, "sh", "-ec", script).stdout.strip()

    def file(self, *words, **more):
        return self.daemon.troupe("storage", "volume", "file", *words, **more)

    def push(self, path, content, kind="file", volume="data"):
        return self.daemon.outcome("POST", f"{VOLUMES}/{volume}/files?path={path}", content.encode(), {"X-Incus-type": kind})[1]

    def pull(self, path):
        return self.file("pull", "default", path, "-").stdout

    def bus(self, method, volume="data", **arguments):
        return self.daemon.troupe("bus", "call", f"pools.get(default).volume(custom,{volume}).files.{method}", json.dumps(arguments)).stdout

    def owner(self, path, volume="data"):
        return "{uid}:{gid} {mode:o}".format(**json.loads(self.bus("view", volume, path=path)))

    def add_links_to_outside(self):
        self.assertEqual(self.push("/absolute", str(self.outside), "symlink"), "")
        self.assertEqual(self.push("/relative", "../" * 20 + str(self.outside), "symlink"), "")

    def assert_outside_is_untouched(self):
        self.assertEqual([(one.name, one.read_text()) for one in self.outside.iterdir()], [("file", "host")])

    @contextlib.contextmanager
    def sftp_session(self, volume):
        with socket.socket(socket.AF_UNIX) as session:
            session.settimeout(COMMAND_SECONDS)
            session.connect(str(self.daemon.dir / "unix.socket"))
            session.sendall(f"GET {VOLUMES}/{volume}/sftp HTTP/1.1\r\nHost: x\r\nUpgrade: sftp\r\nConnection: Upgrade\r\n\r\n".encode())
            self.assertIn(b" 101 ", session.recv(4096))
            yield session

    def test_a_missing_path_is_created_with_its_owner_and_an_existing_one_is_kept(self):
        self.push("/old", "", "directory")
        self.assertEqual(self.attach("data/old/new/deep", {**OWNER, "initial.copy": "true"}), "")
        self.assertEqual(self.shell("echo text >/mnt/file; stat -c '%u:%g %a' /mnt; chown 5 /mnt"), "70:71 2750")
        self.assertEqual((self.owner("/old"), self.owner("/old/new"), self.pull("data/old/new/deep/file")), ("0:0 750", "70:71 2750", "text\n"))
        self.daemon.turn("stop", self.guest, force=True)
        self.daemon.troupe("storage", "volume", "attach", "default", "data/cold", self.guest, "/cold")
        self.daemon.turn("start", self.guest)
        self.assertEqual(self.shell("stat -c '%u %a' /mnt /cold; ls /mnt").splitlines(), ["5 2750", "0 711", "file"])
        self.daemon.troupe("storage", "volume", "detach", "default", "data/cold", self.guest)
        self.daemon.troupe("storage", "volume", "detach", "default", "data", self.guest)
        self.assertEqual(self.shell("ls /mnt"), "")

    def test_a_single_file_is_attached(self):
        self.push("/conf", "text")
        self.push("/link", "conf", "symlink")
        self.assertEqual(self.attach("data/link", {"path": "/etc/app.conf"}), "")
        self.assertEqual(self.shell("cat /etc/app.conf"), "text")

    def test_a_path_cannot_leave_its_volume(self):
        self.add_links_to_outside()
        for path in ("absolute", "relative", "absolute/new", "relative/new"):
            self.assertIn("leads out of the storage volume", self.attach(f"data/{path}"))
        self.assertEqual(self.attach("data/later"), "")
        self.daemon.turn("stop", self.guest, force=True)
        self.file("delete", "default", "data/later")
        self.push("/later", str(self.outside), "symlink")
        self.assertIn("leads out of the storage volume", self.daemon.outcome("PUT", f"{self.instance}/state", {"action": "start"})[1])
        self.file("delete", "default", "data/later")
        self.daemon.turn("start", self.guest)
        self.assert_outside_is_untouched()

    def test_invalid_disks_are_refused(self):
        self.must("POST", VOLUMES, {"name": "block", "content_type": "block", "config": {"size": "1MiB"}})
        for source, options, said in (
                ("data/a/../..", {}, 'without ".."'), ("missing/a", {}, 'no volume "missing"'), ("block/a", {}, "content type block"),
                ("block/a", {"path": ""}, "required for a source VOLUME/PATH"), ("data", OWNER, "is for a source VOLUME/PATH"),
                ("data/a", {"initial.uid": "4294967295"}, "initial.uid"), ("data/a", {"initial.mode": "8"}, "initial.mode"),
                ("data/a", {"initial.size": "1GiB"}, "root disk only"), ("data", {"initial.copy": "maybe"}, "true or false"),
                ("block", {"path": "", "initial.copy": "true"}, "is for a custom volume"), ("tmpfs:", {"pool": "", "initial.copy": "true"}, "is for a custom volume")):
            self.assertIn(said, self.attach(source, options))
        refused = self.daemon.troupe("storage", "volume", "attach", "default", f"container/{self.guest}", self.guest, "/mnt", check=False)
        self.assertIn("Only custom volumes", refused.stderr)
        self.assertEqual((self.daemon.get(self.instance)["devices"], self.daemon.get(f"{VOLUMES}/data/files?path=/")), ({}, []))

    def test_a_disk_with_a_path_uses_its_volume(self):
        self.attach("data/part")
        self.shell("echo old >/mnt/file")
        self.assertEqual(self.daemon.get(f"{VOLUMES}/data")["used_by"], [self.instance])
        for query in ("", "?trash=true"):
            self.assertIn("in use", self.daemon.outcome("DELETE", f"{VOLUMES}/data{query}")[1])
        self.daemon.troupe("snapshot", self.guest, "both", "--disk-volumes=all-exclusive")
        self.addCleanup(self.must, "DELETE", f"{self.instance}/snapshots/both")
        self.must("POST", f"{VOLUMES}/data", {"name": "renamed"})
        self.assertEqual(self.daemon.get(self.instance)["devices"]["d"]["source"], "renamed/part")
        self.shell("echo new >/mnt/file")
        self.assertEqual(self.pull("renamed/part/file"), "new\n")
        self.daemon.turn("stop", self.guest, force=True)
        self.daemon.troupe("restore", self.guest, "both", "--disk-volumes=all-exclusive")
        self.daemon.turn("start", self.guest)
        self.assertEqual(self.shell("cat /mnt/file"), "old")

    def test_only_a_new_empty_volume_gets_the_initial_owner(self):
        self.must("POST", VOLUMES, {"name": "owned", "config": OWNER})
        self.attach("owned")
        self.assertEqual(self.shell("stat -c '%u:%g %a' /mnt; chown 5 /mnt"), "70:71 2750")
        self.must("POST", VOLUMES, {"name": "copy", "source": {"type": "copy", "pool": "default", "name": "owned"}})
        self.must("PATCH", f"{VOLUMES}/data", {"config": OWNER})
        self.assertEqual((self.owner("/", "copy"), self.owner("/")), ("5:71 2750", "0:0 711"))
        for body in ({"config": {"initial.uid": "-1"}}, {"config": {"initial.mode": "rwx"}}, {"config": OWNER, "content_type": "block"}):
            self.assertIn("initial.", self.daemon.outcome("POST", VOLUMES, {"name": "bad", **body})[1])

    def test_a_pool_gives_its_default_owner_to_file_systems(self):
        self.daemon.troupe("storage", "set", "default", "volume.initial.uid=9")
        self.addCleanup(self.daemon.troupe, "storage", "unset", "default", "volume.initial.uid")
        self.must("POST", VOLUMES, {"name": "usual"})
        self.must("POST", VOLUMES, {"name": "block", "content_type": "block", "config": {"size": "1MiB"}})
        self.assertEqual(self.owner("/", "usual"), "9:0 711")

    def test_files_are_pushed_edited_pulled_and_deleted(self):
        self.file("push", "-", "default", "data/a/file", "-p", "--uid=33", "--mode=0640", stdin="one")
        self.attach("data")
        self.assertEqual(self.shell("stat -c '%u %a' /mnt/a/file; cat /mnt/a/file"), "33 640\none")
        self.file("edit", "default", "data/a/file", stdin="two")
        self.file("pull", "-r", "default", "data/a", self.daemon.home)
        self.assertEqual((self.daemon.home / "a/file").read_text(), "two")
        self.assertIn("root directory", self.file("delete", "-r", "default", "data/", check=False).stderr)
        self.assertIn("empty the directory", self.daemon.outcome("DELETE", f"{VOLUMES}/data/files?path=/a", None, {"X-Incus-force": "true"})[1])
        self.file("delete", "-r", "default", "data/a")
        self.assertEqual(self.shell("ls /mnt"), "")

        def events():
            history = (one["metadata"] for one in self.daemon.get("/1.0/events/history?entity=storage-volume/default/default/custom/data") if one["type"] == "lifecycle")
            return {(one["action"], one["source"]) for one in history if one.get("context", {}).get("path") == "/a/file"}
        eventually(lambda: len(events()) == 3, "the events")
        self.assertEqual(events(), {(f"storage-volume-file-{verb}", f"{VOLUMES}/data") for verb in ("pushed", "retrieved", "deleted")})

    def test_the_bus_reaches_the_files(self):
        self.bus("makeDirectory", path="/root", owner={"uid": 7, "mode": 0o700})
        self.assertEqual(self.owner("/root"), "7:0 700")
        got = json.loads(run(BIN / "bus_probe", self.daemon.dir / "bus.socket", "files", "default", "data").stdout)
        self.assertEqual((got["same"], got["entries"], got["gone"]), (True, ["big", "link"], "not_found"))
        self.assertEqual(self.daemon.get(f"{VOLUMES}/data/files?path=/root/d"), ["link"])

    def test_file_requests_and_sftp_stay_in_the_volume(self):
        self.add_links_to_outside()
        for path in ("/absolute", "/relative", "/.." * 20 + str(self.outside)):
            for method in ("GET", "POST", "DELETE"):
                self.assertEqual(self.daemon.request(method, f"{VOLUMES}/data/files?path={path}/file")[0], 404)
        script = f"put {self.outside}/file /../copy\n-put {self.outside}/file /absolute/new\n-rm /relative/file\n"
        run("sftp", "-b", "-", "-D", f"{BIN / 'troupe'} storage volume file sftp default data", stdin=script, env=self.daemon.env)
        self.assertEqual(self.pull("data/copy"), "host")
        self.assert_outside_is_untouched()

    def test_other_volumes_have_no_file_access(self):
        self.must("POST", VOLUMES, {"name": "block", "content_type": "block", "config": {"size": "1MiB"}})
        self.set("storage.backups_volume", "default/data")
        self.addCleanup(self.set, "storage.backups_volume", "")
        for volume, said in (("custom/block", "content type"), ("custom/data", "server"), ("custom/missing", "not found"), (f"container/{self.guest}", "custom volumes only")):
            for below in ("files?path=/", "sftp"):
                self.assertIn(said, self.daemon.outcome("GET", f"/1.0/storage-pools/default/volumes/{volume}/{below}", None, {"Upgrade": "sftp"})[1])

    def test_sftp_sessions_end_when_the_volume_is_replaced(self):
        self.must("POST", f"{VOLUMES}/data/snapshots", {"name": "one"})
        for volume, method, body in (("data", "PUT", {"restore": "one"}), ("data", "POST", {"name": "renamed"}), ("renamed", "DELETE", None)):
            with self.sftp_session(volume) as session:
                self.must(method, f"{VOLUMES}/{volume}", body)
                self.assertEqual(session.recv(4096), b"", method)

    def test_a_volume_that_is_sent_can_only_be_read(self):
        self.push("/file", "old")
        with self.sftp_session("data") as session, contextlib.ExitStack() as streams:
            reply = self.daemon.request("POST", f"{VOLUMES}/data", {"name": "data", "migration": True})[1]
            for which in ("control", "fs"):
                streams.callback(Stream(self.daemon, reply["operation"], reply["metadata"]["metadata"][which]).close)
            self.assertEqual(session.recv(4096), b"")
            self.assertIn("in use by another operation", self.push("/file", "new"))
            self.assertEqual(self.pull("data/file"), "old")
        self.daemon.get(reply["operation"] + "/wait")

    def member(self, name, *permissions):
        self.group(name, ("project", "/1.0/projects/default", "can_view"), *permissions)
        who = Identity(self.folder, name)
        self.must("POST", f"{self.IDENTITIES}/tls", {"name": name, "certificate": who.base64, "groups": [name]})
        return who

    def statuses(self, who, project="default"):
        """Of a download, an upload, a deletion and an SFTP session."""
        def status(method, below, headers):
            with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", self.port, context=context_of(who), timeout=COMMAND_SECONDS)) as connection:
                connection.request(method, f"{VOLUMES}/data/{below}project={project}", headers=headers)
                return connection.getresponse().status
        return [*(status(method, "files?path=/file&", {}) for method in ("GET", "POST", "DELETE")), status("GET", "sftp?", {"Upgrade": "sftp", "Connection": "Upgrade"})]

    def test_files_need_their_own_entitlements(self):
        self.push("/file", "kept")
        for entitlement, expected in (("can_view", [403] * 4), ("can_connect_sftp", [403, 403, 403, 101]), ("can_access_files", [200, 200, 200, 403])):
            self.assertEqual(self.pull("data/file"), "kept")
            self.assertEqual(self.statuses(self.member(entitlement, ("storage_volume", f"{VOLUMES}/data", entitlement))), expected)

    def test_an_inherited_volume_is_read_only(self):
        self.push("/file", "kept")
        self.must("POST", "/1.0/projects", {"name": "other", "config": {"features.storage.volumes": "false"}})
        self.addCleanup(self.must, "DELETE", "/1.0/projects/other")
        self.assertEqual(self.statuses(self.member("operator", ("project", "/1.0/projects/other", "operator")), "other"), [200, 403, 403, 403])
        self.assertEqual(self.pull("data/file"), "kept")

    def test_another_path_needs_permission_to_view_the_volume(self):
        self.attach("data/own")
        editor = ("instance", self.instance, "can_edit")
        change = {"devices": {"d": disk("data/other")}}
        self.assertIn("has no volume", str(self.call("PATCH", self.instance, change, self.member("editor", editor))))
        self.assertEqual(self.daemon.get(f"{VOLUMES}/data/files?path=/"), ["own"])
        self.assertEqual(self.call("PATCH", self.instance, change, self.member("viewer", editor, ("storage_volume", f"{VOLUMES}/data", "can_view")))[0], 200)


if __name__ == "__main__":
    unittest.main()
