"""The images of the guests, and a registry for those of applications."""

import hashlib
import http.server
import io
import json
import os
import pathlib
import ssl
import tarfile
import threading

from world.host import SWITCH_ADDRESS
from world.system import run

REGISTRY = f"{SWITCH_ADDRESS}:5000"
APPLICATIONS = {"app:1": "application", "app:2": "application", "app:broken": "broken"}  # with the role of their guest
MANIFEST = "application/vnd.oci.image.manifest.v1+json"
APPLETS = "sh cat dd df echo ip mkdir rm sleep stat sync true false udhcpc".split()

USE_LEASE = """#!/bin/sh
case $1 in
  bound) ip address flush dev "$interface"; ip address add "$ip/$mask" dev "$interface" ;;
  deconfig) ip link set "$interface" up ;;
esac
"""

FILL = """#!/bin/sh
# fill MOUNT PERCENT: writes a file so that its file system is that full, with at most 400 MiB.
[ -d "$1/store" ] || { echo "$1 is no disk" >&2; exit 1; }
rm -f "$1/store/n-bulk"
set -- "$1" "$2" $(stat -f -c '%b %a %S' "$1")
mib=$((($4 - $3 * (100 - $2) / 100) * $5 / 1048576))
[ $mib -gt 0 ] || exit 0
[ $mib -le 400 ] || mib=400
dd if=/dev/urandom of="$1/store/n-bulk" bs=1M count=$mib conv=fsync || [ "$2" = 100 ]
"""


def archive(files, links=None):
    """A tar of executable files and symbolic links. A path that ends in a slash is a directory."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        for path, content in files.items():
            entry = tarfile.TarInfo(path)
            entry.mode, entry.size = 0o755, len(content)
            entry.type = tarfile.DIRTYPE if path.endswith("/") else tarfile.REGTYPE
            tar.addfile(entry, io.BytesIO(content))
        for path, target in (links or {}).items():
            entry = tarfile.TarInfo(path)
            entry.type, entry.linkname = tarfile.SYMTYPE, target
            tar.addfile(entry)
    return packed.getvalue()


def root_file_system(guest, prefix=""):
    """The files and the links."""
    files = {f"{name}/": b"" for name in "bin dev etc mnt proc root sbin srv sys tmp".split()}
    files |= {"sbin/init": guest.read_bytes(), "bin/busybox": pathlib.Path("/bin/busybox").read_bytes(),
              "bin/use-lease": USE_LEASE.encode(), "bin/fill": FILL.encode(), "etc/passwd": b"root:x:0:0::/root:/bin/sh\n"}
    return {prefix + path: content for path, content in files.items()}, {f"{prefix}bin/{name}": "busybox" for name in APPLETS}


def system_image(guest):
    files, links = root_file_system(guest, "rootfs/")
    metadata = {"architecture": os.uname().machine, "creation_date": 1700000000, "properties": {"os": "explorer"}}
    return archive({"metadata.yaml": json.dumps(metadata).encode(), "rootfs/": b"", **files}, links)


def digest_of(content):
    return "sha256:" + hashlib.sha256(content).hexdigest()


def registry_contents(guest):
    """Manifests and blobs, by the last part of their URLs. Each application keeps its data in the volume /data."""
    contents = {}

    def add(content, media_type):
        contents[digest_of(content)] = content
        return {"mediaType": media_type, "digest": digest_of(content), "size": len(content)}

    layer = add(archive(*root_file_system(guest)), "application/vnd.oci.image.layer.v1.tar")
    architecture = run("dpkg", "--print-architecture").strip()
    for name, role in APPLICATIONS.items():
        config = {"Cmd": ["/sbin/init", role], "Env": ["PATH=/bin", f"IMAGE={name}"], "Volumes": {"/data": {}}}
        image = {"os": "linux", "architecture": architecture, "config": config, "rootfs": {"type": "layers", "diff_ids": [layer["digest"]]}}
        manifest = {"schemaVersion": 2, "mediaType": MANIFEST, "layers": [layer],
                    "config": add(json.dumps(image).encode(), "application/vnd.oci.image.config.v1+json")}
        contents[name.partition(":")[2]] = contents[add(json.dumps(manifest).encode(), MANIFEST)["digest"]]
    return contents


def serve_registry(guest, directory):
    """Returns the file of its certificate."""
    contents = registry_contents(guest) | {"v2": b"{}"}

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_HEAD(self):
            content = contents.get(self.path.strip("/").rpartition("/")[2], b"")
            self.send_response(200 if content else 404)
            self.send_header("Content-Type", MANIFEST if "/manifests/" in self.path else "application/octet-stream")
            self.send_header("Content-Length", str(len(content)))
            self.send_header("Docker-Content-Digest", digest_of(content))
            self.end_headers()
            return content

        def do_GET(self):
            self.wfile.write(self.do_HEAD())

        def log_message(self, *_):
            pass

    certificate, key = directory / "registry.crt", directory / "registry.key"
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "3650", "-subj", "/CN=registry",
        "-addext", f"subjectAltName=IP:{SWITCH_ADDRESS}", "-keyout", key, "-out", certificate)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    server = http.server.ThreadingHTTPServer((SWITCH_ADDRESS, int(REGISTRY.rpartition(":")[2])), Handler)
    server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    server.handle_error = lambda *_: None  # the daemon is killed in the middle of downloads
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return certificate
