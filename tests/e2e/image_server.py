"""A server of images on 127.0.0.1 for the tests: simplestreams over HTTPS, and what can go wrong with one."""

import contextlib
import hashlib
import io
import json
import pathlib
import re
import socket
import ssl
import tarfile
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from identities import Identity

ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
# The daemon uses no proxy for 127.0.0.1, but does for this name. Without a proxy, libcurl resolves it to loopback by itself.
PROXIED_HOST = "images.localhost"


class Proxy:
    """Forwards each CONNECT to that port of 127.0.0.1, and remembers what was asked for."""

    def __init__(self):
        self.asked = []
        self.socket = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self.socket.getsockname()[1]}"
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.forward, args=(self.socket.accept()[0],), daemon=True).start()

    def forward(self, client):
        head = b""
        while b"\r\n\r\n" not in head:
            head += client.recv(4096)
        place = head.split()[1].decode()
        self.asked.append(place)
        server = socket.create_connection(("127.0.0.1", int(place.rsplit(":", 1)[1])))
        client.sendall(b"HTTP/1.1 200 Connection established\r\n\r\n")
        back = threading.Thread(target=self.copy, args=(server, client), daemon=True)
        back.start()
        self.copy(client, server)
        back.join()
        for each in (client, server):
            each.close()

    @staticmethod
    def copy(source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)

    def close(self):
        self.socket.close()


class Authority:
    """Vouches for servers on 127.0.0.1. Whoever shall trust them has `env` in its environment."""

    def __init__(self, folder):
        self.identity = Identity(folder, "image-server", "-addext", f"subjectAltName=IP:127.0.0.1,DNS:{PROXIED_HOST}")
        # Nothing of a test goes through a proxy of the machine that it runs on.
        self.env = {"SSL_CERT_FILE": str(self.identity.crt), "NO_PROXY": "127.0.0.1", "no_proxy": "127.0.0.1"}

    def context(self):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.identity.crt, self.identity.key)
        return context


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def do_HEAD(self):
        self.do_GET()

    def do_GET(self):
        path = self.path.split("?")[0]
        server = self.server.images
        server.asked.append((path, self.headers.get("Range")))
        for pattern, misbehave in list(server.faults.items()):
            if re.search(pattern, path) and misbehave(self, path) is not False:
                return
        self.answer(path)

    def answer(self, path):
        content = self.server.images.files.get(path)
        if content is None:
            return self.reply(404, b"")
        tag = '"%s"' % hashlib.sha256(content).hexdigest()[:16]
        if self.headers.get("If-None-Match") == tag:
            return self.reply(304, b"")
        self.server.images.sent.append(path)
        wanted = re.fullmatch(r"bytes=(\d+)-", self.headers.get("Range") or "")
        begin = int(wanted[1]) if wanted and self.headers.get("If-Range", tag) == tag else 0
        headers = {"ETag": tag, "Accept-Ranges": "bytes"}
        if begin:
            headers["Content-Range"] = f"bytes {begin}-{len(content) - 1}/{len(content)}"
        self.reply(206 if begin else 200, content[begin:], headers)

    def reply(self, status, body, headers=None, length=None):
        self.send_response(status)
        for name, value in {"Content-Length": len(body) if length is None else length, **(headers or {})}.items():
            self.send_header(name, str(value))
        self.end_headers()
        if self.command != "HEAD":
            try:
                self.wfile.write(body)
            except OSError:
                self.close_connection = True

    def cut(self, body, length, headers=None):
        """Promises `length` bytes and breaks off after these."""
        self.reply(200, body, headers, length)
        self.wfile.flush()
        self.close_connection = True
        self.connection.close()


class Server(ThreadingHTTPServer):
    daemon_threads = True

    def handle_error(self, request, client_address):
        """Who does not trust us, or has heard enough, hangs up."""


class ImageServer:
    """Serves `files` (path -> bytes). `faults`: a pattern of paths -> what is done instead of answering; if that gives back
    False, the answer comes after all. Without an authority it speaks plain HTTP."""

    def __init__(self, authority):
        self.files, self.faults, self.asked, self.products = {}, {}, [], {}
        self.sent = []  # the paths that were answered with content
        self.http = Server(("127.0.0.1", 0), Handler)
        if authority:
            self.http.socket = authority.context().wrap_socket(self.http.socket, server_side=True, do_handshake_on_connect=False)
        self.http.images = self
        self.url = f"{'https' if authority else 'http'}://127.0.0.1:{self.http.server_port}"
        self.proxied_url = self.url.replace("127.0.0.1", PROXIED_HOST)
        threading.Thread(target=self.http.serve_forever, daemon=True).start()

    def close(self):
        self.http.shutdown()
        self.http.server_close()

    def count(self, pattern):
        return sum(bool(re.search(pattern, path)) for path, _ in self.asked)

    def reset(self):
        self.faults.clear()
        self.asked.clear()
        self.sent.clear()

    # --- simplestreams

    def add(self, product, aliases, serial, items, arch="x86_64", **facts):
        """One version of a product. `items`: file type -> (bytes, more fields)."""
        entry = self.products.setdefault(product, {"aliases": aliases, "arch": ARCHITECTURES.get(arch, arch), "os": "Busybox",
                                                   "release": "1", "release_title": "1", "versions": {}, **facts})
        version = entry["versions"][serial] = {"items": {}}
        for ftype, (content, more) in items.items():
            path = f"images/{product.replace(':', '/')}/{serial}/{ftype}"
            self.files["/" + path] = content
            version["items"][ftype] = {"ftype": ftype, "path": path, "size": len(content), "sha256": hashlib.sha256(content).hexdigest(), **more}
        self.publish()
        return version["items"]

    def publish(self):
        self.files["/streams/v1/images.json"] = json.dumps(
            {"content_id": "images", "datatype": "image-downloads", "format": "products:1.0", "products": self.products}).encode()
        self.files["/streams/v1/index.json"] = json.dumps({"format": "index:1.0", "index": {"images": {
            "datatype": "image-downloads", "path": "streams/v1/images.json", "format": "products:1.0",
            "products": list(self.products)}}}).encode()

    def add_split(self, product, aliases, serial, metadata, rootfs, ftype="root.tar.xz", prefix="lxd", **facts):
        """An image of two files; gives back its fingerprint."""
        fingerprint = hashlib.sha256(metadata + rootfs).hexdigest()
        sums = {"root.tar.xz": "combined_rootxz_sha256", "squashfs": "combined_squashfs_sha256", "disk-kvm.img": "combined_disk-kvm-img_sha256"}
        self.add(product, aliases, serial, {f"{prefix}.tar.xz": (metadata, {sums[ftype]: fingerprint}), ftype: (rootfs, {})}, **facts)
        return fingerprint


def split_image(path, mark):
    """The unified image in that file as two: its metadata, with `mark` as its serial, and its root file system."""
    metadata, rootfs = io.BytesIO(), io.BytesIO()
    with tarfile.open(path) as whole, tarfile.open(fileobj=metadata, mode="w:xz") as first, tarfile.open(fileobj=rootfs, mode="w:gz") as second:
        for entry in whole:
            name = entry.name.removeprefix("./")
            content = whole.extractfile(entry) if entry.isreg() else None
            if name == "metadata.yaml":
                text = content.read() + f"\n# {mark}\n".encode()
                entry.size, content = len(text), io.BytesIO(text)
            if name == "rootfs" or name.startswith("rootfs/"):
                entry.name = "." + name.removeprefix("rootfs")
                if entry.islnk():
                    entry.linkname = "./" + entry.linkname.removeprefix("./").removeprefix("rootfs/")
                second.addfile(entry, content)
            else:
                first.addfile(entry, content)
    return metadata.getvalue(), rootfs.getvalue()


def throttled(rate, pause=0.05):
    """Sends so many bytes a second."""
    def serve(handler, path):
        content = handler.server.images.files[path]
        handler.send_response(200)
        handler.send_header("Content-Length", str(len(content)))
        handler.end_headers()
        step = max(1, int(rate * pause))
        try:
            for at in range(0, len(content), step):
                handler.wfile.write(content[at:at + step])
                time.sleep(pause)
        except OSError:
            handler.close_connection = True
    return serve


def exported(daemon, image="busybox"):
    """The file of an image that a daemon has."""
    folder = pathlib.Path(daemon.home) / "exported"
    folder.mkdir(exist_ok=True)
    daemon.lxc("image", "export", image, folder / "image")
    return next(folder.iterdir())
