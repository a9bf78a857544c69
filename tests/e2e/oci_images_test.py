"""OCI images from a registry and from archives: their identity, their layers, and what is refused."""

import base64
import http.server
import json
import os
import pathlib
import ssl
import threading
import unittest
import urllib.parse

from identities import Identity, free_port
from oci_registry import ARCHITECTURE, PASSWORD, SERVE, USER, RegistryTest, hardlink, layer, symlink
from troupe_e2e import run


class Images(RegistryTest):
    def refused_pull(self, image):
        before = self.daemon.get("/1.0/images")
        said = self.refusal("create", image, self.daemon.name("refused"))
        self.assertEqual((self.daemon.get("/1.0/images"), os.listdir(self.daemon.dir / "spool")), (before, []))
        return said

    def test_tags_with_the_same_layers_are_different_images_and_a_layer_comes_once(self):
        layers = [self.registry.busybox, layer({"shared": "by both"})]
        for version in "12":
            manifest = self.registry.upload("app", layers, {"Cmd": ["sh", "-c", "echo version $V"], "Env": [f"V={version}"]})
            digest = self.registry.put_manifest(f"app:{version}", manifest)["digest"]
            name = self.launch(f"tag{version}", self.registry.image(f"app:{version}"))
            self.await_output(name, f"version {version}")
            self.assertEqual("sha256:" + self.instance(name)["config"]["volatile.base_image"], digest)
        self.assertEqual((self.registry.home / "log").read_text().count(f"GET /v2/app/blobs/{manifest['layers'][1]['digest']}"), 1)
        self.await_output(self.launch("pinned", self.registry.image(f"app:1@{digest}")), "version 2")

    def test_an_index_gives_the_image_of_this_architecture_with_its_zstd_layers(self):
        def entry(architecture):
            manifest = self.registry.upload("multi", [self.registry.busybox], {"Cmd": ["echo", "for", architecture]}, "zstd", architecture)
            return {**self.registry.put_manifest(f"multi:{architecture}", manifest), "platform": {"os": "linux", "architecture": architecture}}
        for tag, architectures in (("both", ["s390x", ARCHITECTURE]), ("other", ["s390x"])):
            self.registry.put_manifest(f"multi:{tag}", {"mediaType": "application/vnd.oci.image.index.v1+json", "manifests": list(map(entry, architectures))})
        self.await_output(self.launch("multi", self.registry.image("multi:both")), f"for {ARCHITECTURE}")
        self.assertIn("has no container image", self.refused_pull(self.registry.image("multi:other")))
        self.assertIn("another architecture", self.refused_pull(self.registry.image("multi:s390x")))

    def test_layers_replace_and_hide_what_lower_ones_have(self):
        lower = layer({"t/gone/deep/file": "", "t/gone.txt": "", "t/opaque/old": "", "t/opaque/sub/old": "", "t/to-file/inner": "", "t/to-directory": "",
                       "t/real/": "", "t/link": symlink("real"), "t/first": "old", "t/second": hardlink("t/first"), "t/again": "old"})
        upper = layer({"t/.wh.gone": "", "t/.wh.never": "", "t/opaque/sub/early": "", "t/opaque/.wh..wh..opq": "", "t/opaque/late": "", "t/to-file": "",
                       "t/to-directory/": "", "t/link/through": "", "t/first": "new", "t/again": "new", "t/.wh.again": ""})
        name = self.launch("layers", self.registry.push("layers", lower.rstrip(b"\0"), layer({}), upper))
        self.assertEqual(self.sh(name, "cd /t; find * -type f | sort").split(),
                         ["again", "first", "gone.txt", "opaque/late", "opaque/sub/early", "real/through", "second", "to-file"])
        self.assertEqual(self.sh(name, "cd /t; cat first second again; test -d to-directory -a ! -e gone"), "newoldnew")

    def test_no_layer_touches_anything_outside(self):
        outside = self.daemon.home / "outside"
        outside.mkdir()
        (outside / "kept").write_text("kept")
        links = layer({"absolute": symlink(outside), "relative": symlink("../" * 20 + str(outside)), "up": symlink(".."), "loop": symlink("loop")})
        through = layer({"absolute/.wh.kept": "", "relative/.wh..wh..opq": "", "absolute/a": "a", "relative/b": "b", "up/metadata.yaml": "c"})
        name = self.launch("links", self.registry.push("links", links, through))
        self.assertEqual(self.sh(name, f"cat {outside}/* /metadata.yaml"), "abc")
        for number, (entries, why) in enumerate((({"../x": ""}, "outside"), ({"../.wh.metadata.yaml": ""}, "outside"), ({".wh...": ""}, "invalid whiteout"),
                                                 ({"x": hardlink("absolute/kept")}, "hard link"), ({"loop/x": ""}, "loop"), ({".": symlink(outside)}, "root"))):
            self.assertIn(why, self.refused_pull(self.registry.push(f"links:{number}", links, layer(entries))))
        self.assertEqual([(each.name, each.read_text(), each.stat().st_nlink) for each in outside.iterdir()], [("kept", "kept", 1)])

    def test_a_wrong_digest_and_an_oversized_layer_are_refused(self):
        manifest = self.registry.upload("wrong", [layer({"wrong": "digest"})], {})
        self.registry.put_manifest("wrong", manifest)
        stored = self.registry.blob_file(manifest["layers"][0]["digest"])
        stored.write_bytes(stored.read_bytes()[:4] + b"time" + stored.read_bytes()[8:])
        self.assertIn("Digest did not match", self.refused_pull(self.registry.image("wrong")))
        os.truncate(stored, 1 << 30)
        self.assertIn("more than it announced", self.refused_pull(self.registry.image("wrong")))
        manifest["layers"][0]["size"] = 1 << 40
        self.registry.put_manifest("wrong:huge", manifest)
        self.assertIn("64 GiB", self.refused_pull(self.registry.image("wrong:huge")))
        self.assertIn("no such image", self.refused_pull(self.registry.image("missing")))

    def test_a_registry_that_is_down_is_not_blamed_on_the_images_name(self):
        said = self.refused_pull(f"docker:127.0.0.1:{free_port()}/app")
        self.assertIn("connection refused", said)
        self.assertNotIn("parsing", said)

    def test_a_rate_limit_is_named(self):
        class Limited(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.send_response_only(200 if self.path == "/v2/" else 429)
                self.send_header("Retry-After", "0")
                self.send_header("Content-Length", "0")
                self.end_headers()
        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Limited))
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.registry.identity.crt, self.registry.identity.key)
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        self.assertIn("rate limit", self.refused_pull(f"docker:127.0.0.1:{server.server_port}/app"))

    def test_credentials_are_used_and_appear_nowhere(self):
        self.registry.push("private", layer({"private": ""}))
        host = self.registry.private_host()
        image, logins = f"docker:{host}/private", self.daemon.home / ".docker/config.json"
        self.assertIn("needs credentials", self.refused_pull(image))
        logins.parent.mkdir()
        encoded = lambda password: base64.b64encode(f"{USER}:{password}".encode()).decode()
        logins.write_text(json.dumps({"auths": {host: {"auth": encoded("wrong")}}}))
        self.assertIn("refuses the credentials", self.refused_pull(image))
        logins.write_text(json.dumps({"auths": {host: {"auth": encoded("wrong")}}, "credHelpers": {host: "missing"}}))
        self.assertIn("docker-credential-missing", self.refused_pull(image))
        logins.write_text(json.dumps({"auths": {host: {"auth": encoded(PASSWORD)}}}))
        self.assertIn("already has", self.daemon.troupe("update", self.launch("private", image)).stdout)
        files = [self.daemon.home / "trouped.out", *(self.daemon.dir / "database").rglob("*"), *(self.daemon.dir / "logs").rglob("*")]
        stored = b"".join(each.read_bytes() for each in files if each.is_file())
        self.assertIn(host.encode(), stored)
        for secret in (PASSWORD, encoded(PASSWORD), urllib.parse.quote(PASSWORD, safe="")):
            self.assertFalse(secret.encode() in stored, secret)

    def test_a_restricted_project_pulls_only_from_listed_registries(self):
        self.registry.push("tenant")
        tenant, address = Identity(self.daemon.home, "tenant"), f"127.0.0.1:{free_port()}"
        self.daemon.lxc("config", "set", "core.https_address", address)
        self.daemon.lxc("project", "create", "tenant", "-c", "restricted=true")
        self.daemon.lxc("config", "trust", "add", tenant.crt, "--restricted", "--projects", "tenant")
        body = json.dumps({"source": {"type": "image", "mode": "pull", "protocol": "oci", "server": f"https://{self.registry.host}", "alias": "tenant"}})
        for listed, reply in (("", "may only use the registries"), ("127.0.0.1:1", "is not allowed"), (self.registry.host, '"possible":true')):
            self.daemon.lxc("project", "set", "tenant", f"restricted.images.servers={listed}")
            self.assertNotIn("GET /v2/tenant/", (self.registry.home / "log").read_text())
            self.assertIn(reply, run("curl", "-sk", "--cert", tenant.crt, "--key", tenant.key, f"https://{address}/1.0/images?project=tenant&plan=true", "-d", body).stdout)

    def test_archives_are_imported_and_exported(self):
        self.registry.push("saved", script=f"echo from an archive; {SERVE}")
        for transport in ("docker-archive", "oci-archive"):
            file = self.daemon.home / f"{transport}.tar"
            run("skopeo", "copy", f"docker://{self.registry.host}/saved", f"{transport}:{file}", env={**os.environ, **self.registry.env})
            self.daemon.troupe("image", "import", file, "--alias", transport)
            self.await_output(self.launch(transport, transport), "from an archive")
        fingerprint, exports = self.daemon.get("/1.0/images/aliases/oci-archive")["target"], self.daemon.home / "exports"
        exports.mkdir()
        self.daemon.troupe("image", "export", "oci-archive", exports)
        (exported,) = exports.iterdir()
        self.assertEqual(json.loads(run("skopeo", "inspect", f"oci-archive:{exported}").stdout)["Digest"], f"sha256:{fingerprint}")
        self.daemon.lxc("image", "delete", fingerprint)
        whole = exported.read_bytes()
        for damaged, why in ((whole[:-512], "truncated"), (whole[:9000] + b"damage" + whole[9006:], "does not match its digest")):
            self.assertIn(why, self.daemon.outcome("POST", "/1.0/images", damaged, {"Content-Type": "application/octet-stream"})[1])
        self.assertIn(fingerprint, self.daemon.troupe("image", "import", exported).stdout)

    def test_an_image_needs_neither_a_shell_nor_etc(self):
        only = layer({"busybox": pathlib.Path("/bin/busybox").read_bytes()})
        config = {"Entrypoint": ["/busybox", "sleep", "1000"], "User": "65532", "Healthcheck": {"Test": ["CMD", "/busybox", "true"]}}
        self.registry.put_manifest("bare", self.registry.upload("bare", [only], config))
        self.await_health(self.launch("bare", self.registry.image("bare")), "healthy")


if __name__ == "__main__":
    unittest.main(verbosity=2)
