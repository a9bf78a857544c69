"""The client reads simplestreams servers as lxc does, also through a proxy."""

import base64
import contextlib
import io
import json
import platform
import shutil
import socket
import subprocess
import threading
import unittest

import yaml

from image_server import ARCHITECTURES, Authority, ImageServer, Proxy
from troupe_e2e import BIN, COMMAND_SECONDS, DaemonTest

NATIVE = ARCHITECTURES[platform.machine()]


class FixedProxy(Proxy):
    """Speaks HTTP CONNECT or SOCKS5, wants the login "ann:p@ss", and connects every tunnel to one port of the loopback."""

    def __init__(self, port):
        self.port = port
        super().__init__()

    def forward(self, client):
        with client, client.makefile("rb", buffering=0) as raw, contextlib.suppress(OSError):
            stream = io.BufferedReader(raw)
            if (self.socks if stream.peek(1)[:1] == b"\5" else self.http)(stream, client):
                with socket.create_connection(("127.0.0.1", self.port)) as server:
                    threading.Thread(target=self.copy, args=(server, client), daemon=True).start()
                    self.copy(client, server)

    def http(self, stream, client):
        head = list(iter(lambda: stream.readline().strip(), b""))
        self.asked.append(head[0].split()[1].decode())
        known = b"Proxy-Authorization: Basic " + base64.b64encode(b"ann:p@ss") in head
        client.sendall(b"HTTP/1.1 200 OK\r\nVia: test\r\n\r\n" if known else b"HTTP/1.1 407 Proxy Authentication Required\r\n\r\n")
        return known

    def socks(self, stream, client):
        field = lambda: stream.read(stream.read(1)[0])
        stream.read(1)
        if 2 not in field():
            return client.sendall(b"\5\xff")
        client.sendall(b"\5\2")
        if (stream.read(1), field(), field()) != (b"\1", b"ann", b"p@ss"):
            return client.sendall(b"\1\1")
        client.sendall(b"\1\0")
        assert stream.read(4) == b"\5\1\0\3"
        self.asked.append(f"{field().decode()}:{int.from_bytes(stream.read(2), 'big')}")
        client.sendall(b"\5\0\0\1\x7f\0\0\1\0\0")
        return True


class ClientImageServersTest(DaemonTest):
    @classmethod
    def furnish(cls):
        authority = Authority(cls.daemon.home)
        cls.server = ImageServer(authority)
        cls.addClassCleanup(cls.server.close)
        cls.daemon.troupe("image", "export", "busybox", cls.daemon.home / "exported")
        image = next(cls.daemon.home.glob("exported.*")).read_bytes()
        cls.daemon.troupe("image", "delete", "busybox")
        cls.fingerprint = cls.server.add("a", "debian/12,debian/bookworm", "20260102", {"lxd_combined.tar.gz": (image, {})}, arch=NATIVE,
                                         os="Debian")["lxd_combined.tar.gz"]["sha256"]
        cls.server.add("b", "debian/12,debian/bookworm", "20260102", {"lxd_combined.tar.gz": (b"b", {})}, arch="ppc64el", os="Debian")
        cls.server.add("c", "alpine/edge", "20260102", {"lxd_combined.tar.gz": (b"c", {})}, arch=NATIVE, os="Alpine")
        certificates = cls.daemon.conf / "servercerts"
        certificates.mkdir(exist_ok=True)
        # Only the proxy knows the second host.
        for name, url in (("far", cls.server.url), ("hidden", "https://images.invalid:8444"), ("moved", cls.server.url + "/old")):
            shutil.copy(authority.identity.crt, certificates / f"{name}.crt")
            cls.daemon.troupe("remote", "add", name, url, "--protocol", "simplestreams")

    def listed(self, client, *words):
        return sorted(client("image", "list", *words, "-f", "csv", "-c", "F").stdout.split())

    def test_filters_find_what_lxc_finds(self):
        for words, count in ((("far:debian/12",), 2), (("far:", "debian", "12", NATIVE), 1), (("far:bookworm", "ppc64el"), 1),
                             (("far:", "o=Alp.*"), 1), (("far:", f"architecture={NATIVE}"), 2), (("far:", self.fingerprint[20:40]), 1),
                             (("far:", "fedora"), 0)):
            with self.subTest(words):
                ours = self.listed(self.daemon.troupe, *words)
                self.assertEqual((len(ours), ours), (count, self.listed(self.daemon.lxc, *words)))
        self.assertEqual(self.daemon.troupe("image", "alias", "list", "far:12/ppc64el", "-f", "csv", "-c", "a").stdout, "debian/12\n")
        self.assertIn('no remote "typo"', self.daemon.troupe("image", "list", "typo:debian", check=False).stderr)

    def test_an_image_of_a_server_is_shown(self):
        self.assertIn(f"Fingerprint: {self.fingerprint}\n", self.daemon.troupe("image", "info", "far:debian/12").stdout)
        self.assertIn("Architecture: ppc64le\n", self.daemon.troupe("image", "info", "far:debian/12/ppc64el").stdout)
        self.assertEqual(yaml.safe_load(self.daemon.troupe("image", "show", "far:" + self.fingerprint[:12]).stdout)["properties"]["os"], "Debian")
        self.assertEqual(self.daemon.troupe("image", "get-property", "far:alpine/edge", "os").stdout, "Alpine\n")
        self.assertIn('no VM image "debian/12"', self.daemon.troupe("image", "info", "far:debian/12", "--vm", check=False).stderr)
        self.assertIn("troupe image copy far:debian/12 local:", self.daemon.troupe("image", "export", "far:debian/12", check=False).stderr)

    def test_a_copy_gets_all_aliases(self):
        wanted = {name + end: self.fingerprint for name in ("debian/12", "debian/bookworm") for end in ("", "/" + NATIVE)}
        for _ in range(2):
            done = self.daemon.troupe("image", "copy", "far:debian/12", "local:", "--copy-aliases", "-q")
            self.assertEqual(done.stdout + done.stderr, "")
            self.assertEqual({alias["name"]: alias["target"] for alias in self.daemon.get("/1.0/images/aliases?recursion=1")}, wanted)

    def test_redirects_are_followed(self):
        self.addCleanup(self.server.reset)
        self.server.faults["^/old/"] = lambda handler, path: handler.reply(301, b"", {"Location": path.removeprefix("/old")})
        self.assertEqual(len(self.listed(self.daemon.troupe, "moved:")), 3)
        self.server.faults["^/old/"] = lambda handler, path: handler.reply(302, b"", {"Location": path})
        self.assertIn("redirects too often", self.daemon.troupe("image", "list", "moved:", check=False).stderr)

    def test_the_proxy_of_the_environment_is_used(self):
        proxy = FixedProxy(self.server.http.server_port)
        self.addCleanup(proxy.close)
        place = proxy.url.removeprefix("http://")

        def list_through(remote, **variables):
            env = {name: value for name, value in self.daemon.env.items() if not name.lower().endswith("_proxy")}
            return subprocess.run([BIN / "troupe", "image", "list", remote, "-f", "json"], env=env | variables, stdin=subprocess.DEVNULL,
                                  capture_output=True, text=True, timeout=COMMAND_SECONDS)

        self.assertEqual(len(json.loads(list_through("far:", HTTPS_PROXY=proxy.url).stdout)), 3)
        self.assertEqual(proxy.asked, [], "the loopback is reached directly")
        for variable, scheme, refusal in (("HTTPS_PROXY", "http", "407 Proxy Authentication Required"), ("https_proxy", "socks5", "password")):
            with self.subTest(scheme):
                proxy.asked.clear()
                self.assertEqual(len(json.loads(list_through("hidden:", **{variable: f"{scheme}://ann:p%40ss@{place}"}).stdout)), 3)
                self.assertEqual(set(proxy.asked), {"images.invalid:8444"})
                refused = list_through("hidden:", **{variable: f"{scheme}://ann:wrong@{place}"})
                self.assertEqual(refused.returncode, 1)
                self.assertRegex(refused.stderr, f"through the proxy {scheme}://{place} .*{refusal}")
                self.assertNotIn("wrong", refused.stderr)


if __name__ == "__main__":
    unittest.main()
