"""Images of other servers: `lxc launch streams:busybox c1` with the stock client, and servers that break off, lie, hang and lead elsewhere."""

import hashlib
import json
import os
import pathlib
import re
import shutil
import signal
import tempfile
import threading
import unittest

from https_e2e import HttpsTest
from identities import Identity
from image_server import Authority, ImageServer, Proxy, exported, split_image, throttled
from troupe_e2e import DaemonTest, eventually, run


class StreamsTest(DaemonTest):
    """A daemon and a server of images that it trusts."""

    @classmethod
    def prepare(cls):
        cls.folder = pathlib.Path(tempfile.mkdtemp(prefix="images-", dir="/var/tmp"))
        cls.addClassCleanup(shutil.rmtree, cls.folder)
        cls.authority = Authority(cls.folder)
        cls.process_env = cls.authority.env
        cls.streams = ImageServer(cls.authority)

    @classmethod
    def furnish(cls):
        cls.daemon.env.update(cls.authority.env)
        cls.image = exported(cls.daemon)
        cls.metadata, cls.rootfs = split_image(cls.image, "first")
        cls.fingerprint = cls.streams.add_split("busybox:1:amd64:default", "busybox,bb/1", "20240101_01:00", cls.metadata, cls.rootfs)
        cls.daemon.lxc("remote", "add", "streams", cls.streams.url, "--protocol=simplestreams")

    @classmethod
    def tearDownClass(cls):
        cls.streams.close()
        super().tearDownClass()

    def setUp(self):
        super().setUp()
        self.streams.reset()
        self.forget()

    def forget(self):
        """No image of a server is here, nor what it has said of one."""
        for image in self.daemon.get("/1.0/images?recursion=1"):
            if image.get("update_source"):
                self.assertEqual(self.daemon.outcome("DELETE", f"/1.0/images/{image['fingerprint']}"), (200, ""))

    def source(self, alias="busybox", **more):
        return {"type": "image", "mode": "pull", "protocol": "simplestreams", "server": self.streams.url, "alias": alias, **more}

    def create(self, word, **source):
        """Makes a stopped instance over the API: (its name, status, error)."""
        name = self.daemon.name(word)
        self.addCleanup(self.daemon.request, "DELETE", f"/1.0/instances/{name}")
        return name, *self.daemon.outcome("POST", "/1.0/instances", {"name": name, "source": self.source(**source)})

    def must_create(self, word, **source):
        name, status, error = self.create(word, **source)
        self.assertEqual((status, error), (200, ""))
        return name

    def another(self, word):
        """One more image on the server, with that word as its alias."""
        metadata, rootfs = split_image(self.image, word)
        return self.streams.add_split(f"{word}:1:amd64:default", word, "20240101_01:00", metadata, rootfs)


class RemoteImagesTest(StreamsTest):
    def test_launch_from_an_alias(self):
        name = self.daemon.launch("first", "streams:busybox")
        self.addCleanup(self.daemon.lxc, "delete", "-f", name)
        self.assertEqual(self.daemon.exec(name, "echo", "here").stdout, "here\n")
        self.assertEqual(self.daemon.lxc_out("config", "get", name, "volatile.base_image"), self.fingerprint)
        self.assertEqual(self.daemon.lxc_out("config", "get", name, "image.os"), "Busybox")
        image = self.daemon.get(f"/1.0/images/{self.fingerprint}")
        self.assertTrue(image["cached"])
        self.assertEqual({key: image["update_source"][key] for key in ("server", "alias", "protocol")},
                         {"server": self.streams.url, "alias": "busybox", "protocol": "simplestreams"})

    def test_many_launches_share_one_download(self):
        self.another("crowded")
        self.streams.faults["root.tar.xz"] = throttled(1 << 20)
        names = [self.daemon.name(f"many{i}") for i in range(20)]
        ended = {}
        make = lambda name: ended.update({name: self.daemon.outcome("POST", "/1.0/instances", {"name": name, "source": self.source("crowded")})})
        threads = [threading.Thread(target=make, args=(name,)) for name in names]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        for name in names:
            self.addCleanup(self.daemon.request, "DELETE", f"/1.0/instances/{name}")
        self.assertEqual(set(ended.values()), {(200, "")})
        self.assertEqual(self.streams.count("index.json"), 1)
        self.assertEqual(self.streams.count("root.tar.xz"), 1)

    def test_what_is_here_is_not_asked_for_again(self):
        self.must_create("once")
        self.streams.reset()
        self.must_create("again")
        self.assertEqual(self.streams.asked, [])

    def test_a_server_that_is_down_keeps_nobody_from_what_is_here(self):
        self.must_create("once")
        self.daemon.lxc("config", "set", "images.auto_update_interval=0")  # each launch asks
        self.addCleanup(self.daemon.lxc, "config", "unset", "images.auto_update_interval")
        self.streams.faults["."] = lambda handler, path: handler.cut(b"", 100)
        self.must_create("again")
        self.assertGreater(len(self.streams.asked), 0)

    def test_a_broken_line_is_taken_up_where_it_broke(self):
        whole = self.streams.files[next(path for path in self.streams.files if path.endswith("root.tar.xz") and "/busybox/" in path)]
        tag = {}

        def break_off(handler, path):
            if handler.headers.get("Range"):
                return False
            tag["ETag"] = '"%s"' % hashlib.sha256(whole).hexdigest()[:16]
            handler.cut(whole[:len(whole) // 2], len(whole), tag)

        self.streams.faults["/busybox/.*root.tar.xz"] = break_off
        self.must_create("broken")
        ranges = [wanted for path, wanted in self.streams.asked if path.endswith("root.tar.xz")]
        self.assertEqual(ranges[0], None)
        self.assertRegex(ranges[1], r"bytes=\d+-")

    def test_servers_that_lie_change_nothing_here(self):
        files = self.streams.files
        path = next(path for path in files if path.endswith("root.tar.xz") and "/busybox/" in path)
        whole = files[path]
        before = self.daemon.get("/1.0/images")
        lies = {
            "not the file": lambda handler, _: handler.reply(200, whole[::-1]),
            "announced": lambda handler, _: handler.reply(200, whole + b"more"),
            "is longer than": lambda handler, _: endless(handler),
            "status 404": lambda handler, _: handler.reply(404, b""),
            "not an HTTPS address": lambda handler, _: handler.reply(302, b"", {"Location": "file:///etc/passwd"}),
            "too many times": lambda handler, _: handler.reply(302, b"", {"Location": path}),
        }

        def endless(handler):
            handler.send_response(200)
            handler.end_headers()
            handler.close_connection = True
            try:
                while True:
                    handler.wfile.write(bytes(1 << 16))
            except OSError:
                pass

        for sentence, lie in lies.items():
            with self.subTest(sentence):
                self.streams.faults.clear()
                self.streams.faults["/busybox/.*root.tar.xz"] = lie
                _, status, error = self.create("lied")
                self.assertEqual(status, 400)
                self.assertIn(sentence, error)
                self.assertIn("127.0.0.1", error)
                self.assertEqual(self.daemon.get("/1.0/images"), before)
        self.assertEqual(self.daemon.get("/1.0/instances"), [])

    def test_another_image_than_promised_is_refused(self):
        metadata, rootfs = split_image(self.image, "swapped")
        fingerprint = self.streams.add_split("swapped:1:amd64:default", "swapped", "20240101_01:00", metadata, rootfs)
        items = self.streams.products["swapped:1:amd64:default"]["versions"]["20240101_01:00"]["items"]
        items["lxd.tar.xz"]["combined_rootxz_sha256"] = "0" * 64
        self.streams.publish()
        _, status, error = self.create("swapped", alias="swapped")
        self.assertEqual(status, 400)
        self.assertIn("sent a different image than it announced: its fingerprint is " + fingerprint, error)

    def test_a_server_that_never_answers_is_named(self):
        released = threading.Event()
        self.addCleanup(released.set)
        self.streams.faults["index.json"] = lambda handler, path: released.wait(60)
        _, status, error = self.create("silent", alias="silent")
        self.assertGreaterEqual(status, 400)
        self.assertIn(self.streams.url, error)

    def test_a_download_is_shown_and_cancelled(self):
        self.streams.faults["root.tar.xz"] = throttled(100_000)
        name = self.daemon.name("cancelled")
        status, begun = self.daemon.request("POST", "/1.0/instances", {"name": name, "source": self.source()})
        self.assertEqual(status, 202)
        operation = begun["operation"]
        text = eventually(lambda: (self.daemon.get(operation)["metadata"] or {}).get("download_progress"), "progress")
        self.assertRegex(text, r"^\d+% of [\d.]+[kM]B \([\d.]+k?B/s, .* left\)$")
        self.assertEqual(self.daemon.request("DELETE", operation)[0], 200)
        self.assertEqual(self.daemon.get(operation + "/wait")["status"], "Cancelled")
        running = lambda: self.daemon.get("/1.0/operations").get("running", [])
        eventually(lambda: not running(), "the end of the download")
        self.assertNotIn(self.fingerprint, json.dumps(self.daemon.get("/1.0/images")))

    def test_a_killed_daemon_leaves_nothing_of_a_download(self):
        self.streams.faults["root.tar.xz"] = throttled(100_000)
        name = self.daemon.name("killed")
        status, begun = self.daemon.request("POST", "/1.0/instances", {"name": name, "source": self.source()})
        self.assertEqual(status, 202)
        eventually(lambda: self.streams.count("root.tar.xz"), "the download")
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start()
        self.assertEqual(os.listdir(self.daemon.dir / "spool"), [])
        self.assertNotIn(self.fingerprint, os.listdir(self.daemon.dir / "images"))
        self.assertEqual(self.daemon.get("/1.0/instances"), [])
        eventually(lambda: not self.daemon.get("/1.0/operations").get("running", []), "the end of what is undone")
        self.streams.reset()
        self.must_create("after")

    def test_copies_stay_and_are_refreshed(self):
        self.another("moving")
        self.daemon.lxc("image", "copy", "streams:moving", "local:", "--copy-aliases", "--alias", "mine", "--auto-update", "--public")
        image = self.daemon.get("/1.0/images/aliases/mine")["target"]
        facts = self.daemon.get(f"/1.0/images/{image}")
        self.assertEqual((facts["cached"], facts["auto_update"], facts["public"]), (False, True, True))
        self.assertEqual({alias["name"] for alias in facts["aliases"]}, {"moving", "moving/amd64", "mine"})
        self.assertIn("up to date", self.daemon.lxc_out("image", "refresh", "mine"))
        metadata, rootfs = split_image(self.image, "moved")
        newer = self.streams.add_split("moving:1:amd64:default", "moving", "20240201_01:00", metadata, rootfs)
        self.assertIn("refreshed successfully", self.daemon.lxc_out("image", "refresh", "mine"))
        self.assertEqual(self.daemon.get("/1.0/images/aliases/mine")["target"], newer)
        self.assertEqual(self.daemon.request("GET", f"/1.0/images/{image}")[0], 404)
        self.assertTrue(self.daemon.get(f"/1.0/images/{newer}")["auto_update"])

    def test_an_image_that_a_launch_has_fetched_can_be_kept(self):
        self.must_create("first")
        self.streams.reset()
        self.daemon.lxc("image", "copy", "streams:busybox", "local:", "--alias", "kept")
        self.assertFalse(self.daemon.get(f"/1.0/images/{self.fingerprint}")["cached"])
        self.assertEqual(self.streams.count("root.tar.xz"), 0)

    def test_a_url_tells_which_image_it_has(self):
        unified = self.image.read_bytes()
        digest = hashlib.sha256(unified).hexdigest()
        self.assertEqual(self.daemon.outcome("DELETE", f"/1.0/images/{digest}"), (200, ""))
        self.addCleanup(self.daemon.troupe, "image", "build", "busybox")
        self.streams.files["/where/image.tar.gz"] = unified
        self.streams.faults["^/image$"] = lambda handler, path: handler.reply(
            200, b"", {"LXD-Image-Hash": digest, "LXD-Image-URL": self.streams.url + "/where/image.tar.gz"})
        self.daemon.lxc("image", "import", self.streams.url + "/image", "--alias", "by-url")
        self.assertEqual(self.daemon.get("/1.0/images/aliases/by-url")["target"], digest)


    def test_an_image_of_a_machine_is_copied_into_another_project(self):
        disk = self.folder / "disk.qcow2"
        run("qemu-img", "create", "-f", "qcow2", disk, "1M")
        metadata, _ = split_image(self.image, "machine")
        fingerprint = self.streams.add_split("both:1:amd64:machine", "both", "20240101", metadata, disk.read_bytes(), "disk-kvm.img")
        self.another("both")  # a container of the same name
        self.daemon.lxc("project", "create", "other", "-c", "features.images=true")
        self.addCleanup(self.daemon.lxc, "project", "delete", "other")
        self.addCleanup(self.daemon.request, "DELETE", f"/1.0/images/{fingerprint}?project=other")
        self.daemon.lxc("image", "copy", "streams:both", "local:", "--vm", "--target-project", "other", "--alias", "machine")
        self.assertEqual(self.daemon.get("/1.0/images/aliases/machine?project=other")["target"], fingerprint)
        self.assertEqual(self.daemon.get(f"/1.0/images/{fingerprint}?project=other")["type"], "virtual-machine")

    @unittest.skipUnless(shutil.which("incus"), "needs incus-client")
    def test_incus_launches_from_a_server_too(self):
        env = {**self.daemon.env, "INCUS_SOCKET": str(self.daemon.dir / "unix.socket"), "INCUS_CONF": str(self.daemon.home / "incus")}
        self.another("incus")
        name = self.daemon.name("incus")
        run("incus", "remote", "add", "streams", self.streams.url, "--protocol=simplestreams", env=env)
        run("incus", "launch", "streams:incus", name, env=env)
        self.addCleanup(self.daemon.lxc, "delete", "-f", name)
        self.daemon.note_cards()
        self.assertEqual(self.daemon.exec(name, "echo", "here").stdout, "here\n")

    def test_servers_are_reached_through_a_proxy(self):
        proxy = Proxy()
        self.addCleanup(proxy.close)
        self.another("far")
        self.daemon.lxc("config", "set", f"core.proxy_https={proxy.url}")
        self.addCleanup(self.daemon.request, "PATCH", "/1.0", {"config": {"core.proxy_https": "", "core.proxy_ignore_hosts": ""}})
        self.must_create("through", alias="far", server=self.streams.proxied_url)
        self.assertEqual(set(proxy.asked), {self.streams.proxied_url.removeprefix("https://")})

        def is_proxied(server, ignored):
            proxy.asked.clear()
            self.assertEqual(self.daemon.outcome("PATCH", "/1.0", {"config": {"core.proxy_ignore_hosts": ignored}}), (200, ""))
            self.daemon.get(f"/1.0/image-catalog?protocol=simplestreams&server={server}")
            return bool(proxy.asked)

        self.assertFalse(is_proxied(self.streams.url, "other.example"))
        for ignored in ("images.localhost:8443", "other.example, IMAGES.localhost", ".localhost", "localhost:1", "*"):
            self.assertFalse(is_proxied(self.streams.proxied_url, ignored), ignored)
        for ignored in ("ages.localhost", "a.images.localhost", "10.0.0.0/8,[::1]:80,:,."):
            self.assertTrue(is_proxied(self.streams.proxied_url, ignored), ignored)

    def test_memory_does_not_grow_with_an_image(self):
        size = int(os.environ.get("TROUPE_IMAGE_MIB", 64)) << 20
        piece = bytes(1 << 20)
        digest = hashlib.sha256()
        for _ in range(size >> 20):
            digest.update(piece)
        items = self.streams.add("large:1:amd64:default", "large", "20240101", {"lxd_combined.tar.gz": (b"", {})})
        items["lxd_combined.tar.gz"].update(size=size, sha256=digest.hexdigest())
        self.streams.publish()

        def zeros(handler, path):
            handler.reply(200, b"", length=size)
            for _ in range(size >> 20):
                handler.wfile.write(piece)

        self.streams.faults["lxd_combined"] = zeros
        self.daemon.restart_for_measuring_memory()
        peak = lambda: int(re.search(r"VmHWM:\s+(\d+) kB", pathlib.Path(f"/proc/{self.daemon.process.pid}/status").read_text())[1]) >> 10
        pathlib.Path(f"/proc/{self.daemon.process.pid}/clear_refs").write_text("5")
        before = peak()
        _, status, error = self.create("large", alias="large")
        self.assertEqual(status, 400)
        self.assertIn("not a tarball", error)
        self.assertLess(peak() - before, 32)


class TenantsTest(StreamsTest, HttpsTest):
    """Who works in a restricted project must not use this host to reach what only it can reach."""

    PROJECT = "/1.0/projects/tenants"

    @classmethod
    def furnish(cls):
        super().furnish()
        cls.profile = cls.daemon.get("/1.0/profiles/default")
        cls.tenant = Identity(cls.folder, "tenant")

    def setUp(self):
        super().setUp()
        config = {"features.images": "true", "features.profiles": "true", "restricted": "true"}
        self.assertEqual(self.daemon.outcome("POST", "/1.0/projects", {"name": "tenants", "config": config})[0], 201)
        self.addCleanup(self.daemon.outcome, "DELETE", self.PROJECT)
        root = {"root": self.profile["devices"]["root"]}
        self.assertEqual(self.daemon.outcome("PUT", "/1.0/profiles/default?project=tenants", {"devices": root})[0], 200)
        self.trust(self.tenant, restricted=True, projects=["tenants"])

    def copy(self, identity=None, **more):
        """(status, error) of a copy of an image into the project."""
        body = {"source": {**self.source(), "fingerprint": "busybox", **more}}
        status, answer = self.call("POST", "/1.0/images?project=tenants", body, identity) if identity else \
            self.daemon.request("POST", "/1.0/images?project=tenants", body)
        if status != 202:
            return status, answer["error"]
        ended = self.daemon.get(answer["operation"].split("?")[0] + "/wait")
        if ended["status_code"] == 200:
            self.assertEqual(self.daemon.outcome("DELETE", f"/1.0/images/{ended['metadata']['fingerprint']}?project=tenants"), (200, ""))
        return ended["status_code"], ended["err"]

    def allow(self, servers):
        status, error = self.daemon.outcome("PATCH", self.PROJECT, {"config": {"restricted.images.servers": servers}})
        self.assertEqual(status, 200, error)

    def test_a_tenant_reaches_public_servers_and_those_that_are_named(self):
        status, error = self.copy(self.tenant)
        self.assertEqual(status, 403)
        self.assertIn("does not have a public address", error)
        self.assertEqual(self.streams.asked, [])
        self.allow("images.example.org")
        status, error = self.copy(self.tenant)
        self.assertEqual(status, 403)
        self.assertIn("restricted.images.servers=images.example.org", error)
        self.allow(self.streams.url.removeprefix("https://"))
        self.assertEqual(self.copy(self.tenant), (200, ""))

    def test_an_administrator_may_use_any_server(self):
        self.assertEqual(self.copy(), (200, ""))

    def test_a_named_server_leads_a_tenant_to_no_other_port_of_this_host(self):
        other = ImageServer(self.authority)
        self.addCleanup(other.close)
        self.allow(self.streams.url.removeprefix("https://"))
        self.streams.faults["index.json"] = lambda handler, path: handler.reply(302, b"", {"Location": other.url + path})
        status, error = self.copy(self.tenant)
        self.assertEqual(status, 403)
        self.assertIn("does not have a public address", error)
        self.assertEqual(other.asked, [])


if __name__ == "__main__":
    unittest.main()
