"""ISO images that the server fetches from a URL: what comes, what is refused, and that a failure leaves nothing."""

import contextlib
import hashlib
import json
import os
import pathlib
import signal
import tempfile
import threading
import unittest

from https_e2e import HttpsTest
from identities import Identity
from image_server import Authority, ImageServer, Proxy
from troupe_e2e import eventually

MIB = 1 << 20
VOLUMES = "/1.0/storage-pools/default/volumes/custom"
CONTENT = os.urandom(MIB + 5)
SUM = hashlib.sha256(CONTENT).hexdigest()


def unannounced(handler, path):
    """Does not say how large the file is."""
    content = handler.server.images.files[path]
    handler.send_response(200)
    handler.send_header("Transfer-Encoding", "chunked")
    handler.end_headers()
    handler.wfile.write(b"%x\r\n%s\r\n0\r\n\r\n" % (len(content), content))


class IsoDownloads(HttpsTest):
    driver = "dir"

    @classmethod
    def prepare(cls):
        cls.certificates = tempfile.TemporaryDirectory(prefix="images-", dir="/var/tmp")
        cls.addClassCleanup(cls.certificates.cleanup)
        authority = Authority(pathlib.Path(cls.certificates.name))
        cls.process_env = {"TROUPE_FAULTS": "", **authority.env}
        cls.web, cls.plain = ImageServer(authority), ImageServer(None)
        for server in (cls.web, cls.plain):
            cls.addClassCleanup(server.close)
            server.files.update({"/a.iso": CONTENT, "/empty.iso": b""})

    def setUp(self):
        super().setUp()
        self.web.reset()
        self.query = ""

    def tearDown(self):
        self.delete_all()
        self.assert_nothing_is_left()
        super().tearDown()

    def body(self, name="cd", path="/a.iso", **source):
        return {"name": name, "type": "custom", "content_type": "iso", "source": {"type": "url", "url": self.web.url + path, **source}}

    def fetch(self, *args, **more):
        return self.daemon.outcome("POST", VOLUMES + self.query, self.body(*args, **more))

    def begin(self, *args, **more):
        status, answer = self.daemon.request("POST", VOLUMES + self.query, self.body(*args, **more))
        self.assertEqual(status, 202, answer)
        return answer["operation"].split("?")[0]

    def hold_half_way(self):
        """The server sends the second half when the event that is given back is set."""
        go = threading.Event()
        self.addCleanup(go.set)

        def serve(handler, path):
            handler.reply(200, CONTENT[:MIB // 2], length=len(CONTENT))
            go.wait()
            handler.wfile.write(CONTENT[MIB // 2:])
        self.web.faults["a.iso"] = serve
        return go

    def project(self, **config):
        config = {"features.storage.volumes": "true", "features.images": "false", **config}
        self.assertEqual(self.daemon.outcome("POST", "/1.0/projects", {"name": "own", "config": config})[0], 201)
        self.addCleanup(self.daemon.outcome, "DELETE", "/1.0/projects/own")
        self.query = "?project=own"

    def delete_all(self):
        for volume in self.daemon.get(VOLUMES + (self.query + "&" if self.query else "?") + "recursion=1"):
            self.assertEqual(self.daemon.outcome("DELETE", f"{VOLUMES}/{volume['name']}{self.query}"), (200, ""))

    def disks(self):
        return list((self.daemon.dir / "storage-pools" / "default").glob("disks/*/root.img"))

    def spooled(self):
        found = []
        for each in pathlib.Path(f"/proc/{self.daemon.process.pid}/fd").iterdir():
            with contextlib.suppress(OSError):
                found += [each] * ("/spool/" in os.readlink(each))
        return found

    def assert_nothing_is_left(self):
        self.assertEqual(self.daemon.get(VOLUMES + self.query), [])
        eventually(lambda: not self.disks() and not self.spooled(), "the end of what had come", 10)

    def assert_fails(self, outcome, words):
        self.assertGreaterEqual(outcome[0], 400)
        self.assertIn(words, outcome[1])
        self.assert_nothing_is_left()

    def assert_came(self):
        shown = self.daemon.get(f"{VOLUMES}/cd{self.query}")
        self.assertEqual((shown["content_type"], shown["config"]["size"]), ("iso", str(MIB + 2048)))
        self.assertEqual([disk.read_bytes() == CONTENT.ljust(MIB + 2048, b"\0") for disk in self.disks()], [True])

    # --- tests

    def test_it_comes_by_way_of_a_redirect_and_shows_no_secret(self):
        self.web.faults["latest"] = lambda handler, path: handler.reply(302, b"", {"Location": "/a.iso"})
        operation = self.begin(path="/latest?token=hush", sha256=SUM.upper())
        self.assertEqual(self.daemon.get(operation + "/wait")["err"], "")
        self.assert_came()
        self.assertNotIn("hush", json.dumps([self.daemon.get(operation + "?recursion=2"), self.daemon.get("/1.0/events/history")]))
        told = self.daemon.get("/1.0/events/history?entity=storage-volume/default/default/custom/cd&limit=1")
        self.assertEqual(told[0]["metadata"]["action"], "storage-volume-created")

    def test_it_comes_over_http_if_its_sum_is_known(self):
        self.assert_fails(self.fetch(url=self.plain.url + "/a.iso"), 'An http URL needs "sha256"')
        self.web.faults["latest"] = lambda handler, path: handler.reply(302, b"", {"Location": self.plain.url + "/a.iso"})
        self.assert_fails(self.fetch(path="/latest"), "is not an HTTPS address")
        self.assertEqual(self.fetch(url=self.plain.url + "/a.iso", sha256=SUM), (200, ""))
        self.assert_came()

    def test_it_comes_through_the_proxy(self):
        proxy = Proxy()
        self.addCleanup(proxy.close)
        for key, value in (("core.proxy_https", proxy.url), ("core.proxy_ignore_hosts", "example.org")):
            self.set(key, value)
            self.addCleanup(self.set, key, "")
        self.assertEqual(self.fetch(url=self.web.proxied_url + "/a.iso"), (200, ""))
        self.assertEqual(proxy.asked, [self.web.proxied_url.removeprefix("https://")])

    def test_it_comes_for_the_bus(self):
        self.daemon.troupe("bus", "call", "pools.get(default).createVolume", json.dumps(self.body()), "--wait")
        self.assert_came()

    def test_a_plan_asks_no_server(self):
        plan = self.daemon.request("POST", VOLUMES + "?plan=true", self.body())[1]["metadata"]
        self.assertEqual((plan["possible"], plan["may_cancel"], [step["kind"] for step in plan["steps"]]),
                         (True, True, ["volume.download", "volume.import"]))
        self.assertEqual(self.web.asked, [])
        self.assert_nothing_is_left()

    def test_nonsense_is_refused_before_anybody_is_asked(self):
        self.daemon.lxc("storage", "volume", "create", "default", "taken")
        for body, code in ((self.body("taken"), 409), (self.body("a/b"), 400), (self.body(sha256="abc"), 400), (self.body(url=""), 400),
                           (self.body(url=self.web.url.replace("https", "ftp")), 400), (self.body(url=self.web.url.replace("//", "//me@")), 400),
                           ({**self.body(), "content_type": "block"}, 400), ({**self.body(), "config": {"colour": "red"}}, 400)):
            self.assertEqual(self.daemon.request("POST", VOLUMES, body)[0], code, body)
        self.assertEqual(self.web.asked, [])

    def test_it_shows_how_far_it_is_and_can_be_cancelled(self):
        self.hold_half_way()
        operation = self.begin()
        step = lambda: self.daemon.get(operation + "?recursion=2")["steps"][0]
        eventually(lambda: step().get("done"), "its first bytes")
        self.assertEqual((step()["unit"], step()["total"], step()["rate"] > 0, len(self.spooled())), ("bytes", len(CONTENT), True, 1))
        self.assertEqual(self.fetch(), (409, "A volume by that name is already being downloaded"))
        self.assertEqual(self.daemon.request("DELETE", operation)[0], 200)
        self.assertEqual(self.daemon.request("GET", operation + "/wait")[0], 200)
        self.assertEqual(self.daemon.get(operation)["status"], "Cancelled")
        self.assert_nothing_is_left()

    def test_a_daemon_that_is_killed_half_way_leaves_nothing(self):
        self.hold_half_way()
        operation = self.begin()
        eventually(lambda: self.daemon.get(operation + "?recursion=2")["steps"][0].get("done"), "its first bytes")
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start()
        self.assertIn("the operation was rolled back", self.daemon.get(operation + "/wait")["err"])
        self.assert_nothing_is_left()
        self.assertEqual(list((self.daemon.dir / "spool").iterdir()), [])

    def test_it_ends_with_the_actor_that_fetches_it(self):
        self.hold_half_way()
        operation = self.begin()
        eventually(self.spooled, "its file")
        self.assertEqual(self.daemon.request("POST", "/internal/faults", {"kill": {"kind": "images", "name": ""}})[0], 200)
        self.assertEqual(self.daemon.get(operation + "/wait")["status"], "Failure")
        self.assert_nothing_is_left()

    def test_it_keeps_nobody_waiting_and_is_judged_by_what_holds_at_its_end(self):
        go = self.hold_half_way()
        operation = self.begin()
        self.daemon.lxc("storage", "volume", "create", "default", "cd")
        go.set()
        self.daemon.request("GET", operation + "/wait")
        self.assertIn("already exists", self.daemon.get(operation)["err"])
        self.assertEqual((self.daemon.get(VOLUMES + "/cd")["content_type"], self.disks()), ("filesystem", []))

    def test_what_is_not_the_file_leaves_nothing(self):
        self.assert_fails(self.fetch(sha256="0" * 64), "/a.iso is not the file that was requested: its SHA-256 differs")
        self.assert_fails(self.fetch(path="/empty.iso"), "/empty.iso is an empty file")
        self.web.faults["gone"] = lambda handler, path: handler.reply(404, b"words of the server")
        self.assertEqual(self.fetch(path="/gone")[1], self.web.url + "/gone answered with status 404")

    def test_a_part_is_not_taken_for_the_whole(self):
        def only_a_part(handler, path):
            self.web.faults.clear()
            handler.reply(206, CONTENT[:1000], {"Content-Range": f"bytes 0-999/{len(CONTENT)}"})
        self.web.faults["a.iso"] = only_a_part
        self.assertEqual(self.fetch(), (200, ""))
        self.assert_came()

    def test_what_breaks_off_for_good_leaves_nothing(self):
        def cut(handler, path):
            self.web.faults["a.iso"] = lambda handler, path: handler.reply(410, b"")
            handler.cut(CONTENT[:1000], len(CONTENT))
        self.web.faults["a.iso"] = cut
        self.assert_fails(self.fetch(), "answered with status 410")

    def test_limits_hold_whether_or_not_the_size_is_announced(self):
        self.project()
        for key in ("limits.disk", "limits.disk.pool.default"):
            for limit in ("1000kB", str(len(CONTENT))):  # the second has room for the file, but not for its last sector
                self.daemon.lxc("project", "set", "own", key, limit)
                for faults in ({}, {"a.iso": unannounced}):
                    self.web.faults = faults
                    self.assert_fails(self.fetch(), f'Reached the limit of project "own": {key} is {limit}')
            self.daemon.lxc("project", "set", "own", key, str(MIB + 2048))
        self.assertEqual(self.fetch(), (200, ""))
        self.assert_came()
        self.assertEqual(self.daemon.request("POST", VOLUMES + self.query, self.body("more"))[0], 403)

    def test_limits_hold_however_many_come_at_once_and_are_given_back(self):
        self.project(**{"limits.disk": str(2 * (MIB + 2048))})
        go = self.hold_half_way()
        operations = [self.begin(f"cd{number}") for number in range(5)]
        eventually(lambda: self.web.count("a.iso") == 5, "all downloads")
        go.set()
        for operation in operations:
            self.daemon.request("GET", operation + "/wait")
        self.assertEqual(sorted(self.daemon.get(operation)["status"] for operation in operations), 3 * ["Failure"] + 2 * ["Success"])
        self.delete_all()
        self.assertEqual([self.fetch(name) for name in ("one", "two")], 2 * [(200, "")])

    def test_a_tenant_may_ask_the_servers_that_his_images_may_come_from(self):
        self.project(restricted="true")
        tenant = Identity(self.folder, "tenant")
        self.trust(tenant, restricted=True, projects=["own"])

        def fetch():
            status, answer = self.call("POST", VOLUMES + self.query, self.body(), tenant)
            if status != 202:
                return status, answer["error"]
            operation = answer["operation"].split("?")[0]
            self.daemon.request("GET", operation + "/wait")
            return self.daemon.get(operation)["status_code"], self.daemon.get(operation)["err"]
        self.assert_fails(fetch(), "does not have a public address")
        self.daemon.lxc("project", "set", "own", "restricted.images.servers", self.plain.url.removeprefix("http://"))
        self.assert_fails(fetch(), "is not allowed in project")
        self.assertEqual(self.web.asked, [])
        self.daemon.lxc("project", "set", "own", "restricted.images.servers", self.web.url.removeprefix("https://"))
        self.assertEqual(fetch(), (200, ""))


if __name__ == "__main__":
    unittest.main()
