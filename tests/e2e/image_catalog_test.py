"""GET /1.0/image-catalog: what another server has to launch from, as the daemon is told by it. See docs/how-to/images.md."""

import json
import os
import pathlib
import shutil
import tempfile
import threading
import unittest
import urllib.parse

from https_e2e import RolesTest
from identities import Identity, free_port
from image_server import Authority, ImageServer, Proxy, exported, split_image
from troupe_e2e import COMMAND_SECONDS, Daemon, _UnixConnection

HOST = os.uname().machine


class CatalogTest(RolesTest):
    driver = "dir"

    @classmethod
    def prepare(cls):
        keys = pathlib.Path(tempfile.mkdtemp(prefix="catalog-", dir="/var/tmp"))
        cls.addClassCleanup(shutil.rmtree, keys)
        cls.authority = Authority(keys)
        cls.process_env = cls.authority.env

    @classmethod
    def furnish(cls):
        cls.image = exported(cls.daemon)
        cls.metadata, cls.rootfs = split_image(cls.image, "catalog")
        cls.daemon.lxc("project", "create", "tenants", "-c", "restricted=true")

    def setUp(self):
        super().setUp()
        self.streams = ImageServer(self.authority)
        self.addCleanup(self.streams.close)
        self.newest = self.streams.add_split("bb:1", "bb/1,bb", "20240202_01:00", self.metadata, self.rootfs, arch=HOST, variant="small")

    def add(self, product, aliases, serial, arch=HOST, **more):
        """An image that is good for lists only."""
        return self.streams.add_split(product, aliases, serial, f"{product} {serial}".encode(), str(more).encode(), arch=arch, **more)

    def path(self, **query):
        return "/1.0/image-catalog?" + urllib.parse.urlencode({"server": self.streams.url, "protocol": "simplestreams", **query})

    def aliases(self, **query):
        return {one["fingerprint"]: one["aliases"] for one in self.daemon.get(self.path(**query))}

    def launches(self, entry, **source):
        source = {"type": "image", "server": self.streams.url, "protocol": "simplestreams", "alias": entry["aliases"][0], **source}
        self.must("POST", "/1.0/instances", {"name": "listed", "source": source})
        self.addCleanup(self.daemon.delete, "listed")
        self.assertEqual(self.daemon.get("/1.0/instances/listed")["config"]["volatile.base_image"], entry["fingerprint"])

    def test_it_has_the_newest_version_of_each_type_for_this_host(self):
        self.add("bb:1", "", "20240101_01:00")
        machine = self.add("bb:1", "", "20240115_01:00", ftype="disk-kvm.img")
        self.add("bb:1:other", "bb/1,bb", "20240303_01:00", arch="s390x")
        container, other = self.daemon.get(self.path())
        self.assertIn("Busybox 1", container["properties"].pop("description"))
        self.assertEqual(container, {
            "aliases": ["bb/1", "bb"], "fingerprint": self.newest, "type": "container", "architecture": HOST, "created_at": "2024-02-02T00:00:00Z",
            "size": len(self.metadata) + len(self.rootfs), "properties": {"os": "Busybox", "release": "1", "variant": "small"}})
        self.assertEqual((other["fingerprint"], other["type"], other["aliases"]), (machine, "virtual-machine", ["bb/1", "bb"]))
        self.launches(container)

    def test_an_alias_is_shown_with_the_image_that_it_leads_to(self):
        older, nameless = self.add("bb:0", "bb,bb/0", "20230101_01:00"), self.add("bb:00", "bb", "20220101_01:00")
        self.assertEqual(self.aliases(), {self.newest: ["bb/1", "bb"], older: ["bb/0"], nameless: [nameless]})

    def test_an_alias_of_two_lists_is_that_of_the_first(self):
        files, first = self.streams.files, self.streams.files["/streams/v1/images.json"]
        self.streams.products.clear()
        newer = self.add("bb:2", "bb,bb/2", "20250101_01:00")
        index = json.loads(files["/streams/v1/index.json"])
        index["index"]["first"] = {**index["index"]["images"], "path": "first.json"}
        files.update({"/first.json": first, "/streams/v1/index.json": json.dumps(index).encode()})
        self.assertEqual(self.aliases(), {self.newest: ["bb/1", "bb"], newer: ["bb/2"]})

    def test_aliases_name_the_architecture_where_another_one_is_the_default(self):
        self.set("images.default_architecture", "s390x")
        self.addCleanup(self.set, "images.default_architecture", "")
        entry, = self.daemon.get(self.path())
        self.assertEqual(entry["aliases"], [f"bb/1/{HOST}", f"bb/{HOST}"])
        self.launches(entry)

    def test_another_daemon_lists_its_public_images(self):
        other, port = Daemon("dir").start(), free_port()
        self.addCleanup(lambda: self.assertEqual(other.close(), []))
        other.lxc("config", "set", "core.https_address", f"127.0.0.1:{port}")
        files = [self.folder / "metadata.tar.xz", self.folder / "rootfs.tar.gz"]
        for file, content in zip(files, split_image(self.image, "of a daemon")):
            file.write_bytes(content)
        other.lxc("image", "import", *files, "--public", "--alias", "shared")
        other.lxc("image", "import", self.image, "--alias", "private")
        source = {"server": f"https://127.0.0.1:{port}", "protocol": "lxd"}
        self.assertEqual(self.daemon.outcome("GET", self.path(**source))[0], 500)  # nobody vouches for it
        source["certificate"] = (other.dir / "server.crt").read_text()
        entry, = self.daemon.get(self.path(**source))
        self.assertEqual(entry["aliases"], ["shared"])
        self.launches(entry, **source)

    def test_what_is_no_server_of_images_is_refused(self):
        for query in ({"server": ""}, {"server": self.streams.url.replace("https", "http")}, {"protocol": "direct"}, {"protocol": "gopher"}):
            self.assertEqual(self.daemon.outcome("GET", self.path(**query))[0], 400, query)
        self.assertEqual(self.daemon.outcome("GET", self.path(project="nowhere")), (404, "Project not found"))
        self.assertEqual(self.streams.asked, [])
        self.streams.files.update({"/streams/v1/images.json": b"<html>", "/1.0/images": b"{}"})
        self.assertEqual(self.daemon.outcome("GET", self.path()), (500, f"{self.streams.url}: its list of images cannot be read"))
        self.assertIn("does not answer as an LXD server does", self.daemon.outcome("GET", self.path(protocol="lxd"))[1])

    def test_the_server_is_asked_through_the_proxy(self):
        proxy = Proxy()
        self.addCleanup(proxy.close)
        for key, value in (("core.proxy_https", proxy.url), ("core.proxy_ignore_hosts", "nobody.invalid")):
            self.set(key, value)
            self.addCleanup(self.set, key, "")
        self.assertIn(self.newest, self.aliases(server=self.streams.proxied_url))
        self.assertEqual(set(proxy.asked), {self.streams.proxied_url.removeprefix("https://")})

    def test_the_call_ends_when_its_client_has_gone(self):
        asked, ended = threading.Event(), threading.Event()
        self.streams.faults["index.json"] = lambda handler, _: (asked.set(), handler.rfile.read(1), ended.set())
        connection = _UnixConnection(str(self.daemon.dir / "unix.socket"))
        connection.request("GET", self.path())
        self.assertTrue(asked.wait(COMMAND_SECONDS))
        connection.close()
        self.assertTrue(ended.wait(12))  # after 15 s of silence it would end anyway

    def test_a_tenant_may_ask_the_servers_that_he_may_launch_from(self):
        tenant = Identity(self.folder, "tenant")
        self.trust(tenant, restricted=True, projects=["tenants"])
        ask = lambda project="tenants": self.call("GET", self.path(project=project), identity=tenant)
        allow = lambda servers: self.daemon.lxc("project", "set", "tenants", "restricted.images.servers", servers)
        self.assertEqual(ask("default")[0], 404)
        self.assertIn("does not have a public address", ask()[1]["error"])
        allow("images.invalid")
        self.assertIn("restricted.images.servers=images.invalid", ask()[1]["error"])
        self.assertEqual(self.streams.asked, [])
        allow(self.streams.url.removeprefix("https://"))
        self.assertEqual(ask()[1]["metadata"][0]["fingerprint"], self.newest)

    def test_it_takes_the_right_to_create_instances_and_a_page_of_our_own(self):
        self.group("makers", ("project", "/1.0/projects/default", "viewer"))
        maker = Identity(self.folder, "maker")
        self.must("POST", f"{self.IDENTITIES}/tls", {"name": "maker", "certificate": maker.base64, "groups": ["makers"]})
        ask = lambda identity, site: self.call("GET", self.path(), identity=identity, headers={"Sec-Fetch-Site": site})[0]
        self.assertEqual((ask(None, "same-origin"), ask(maker, "same-origin")), (403, 403))
        self.give("makers", ("project", "/1.0/projects/default", "viewer"), ("project", "/1.0/projects/default", "can_create_instances"))
        self.assertEqual(ask(maker, "cross-site"), 403)
        self.assertEqual(self.streams.asked, [])
        self.assertEqual(ask(maker, "same-origin"), 200)


if __name__ == "__main__":
    unittest.main()
