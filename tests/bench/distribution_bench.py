"""The data paths with Debian's files, beside a real LXD in turns: an image's import and first use, a copy from btrfs to `dir`,
an export with gzip, and its import. The ratio is LXD's median divided by ours.

`unsynced` is what a sync of the host takes right after the reply, in milliseconds: the data that a power cut would have lost."""

import json
import os
import pathlib
import shutil
import statistics
import sys
import tarfile
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from bench_client import BenchDaemon, Client, Refused, Timings, report  # noqa: E402
from cloud_init_test import image_root, write_metadata  # noqa: E402
from real_lxd import Lxd  # noqa: E402
from troupe_e2e import run  # noqa: E402

ROUNDS = int(os.environ.get("BENCH_ROUNDS", "3"))
POOL = "{size: 6GiB}"


def image_form(directory):
    write_metadata(directory / "metadata")
    with tarfile.open(image_root()) as root:
        root.extractall(directory / "tree", numeric_owner=True)
    run("mksquashfs", directory / "tree", directory / "rootfs", "-quiet", "-no-progress", timeout=600)
    head = '--part\r\nContent-Disposition: form-data; name="{0}"; filename="{0}"\r\n\r\n'
    return b"".join(head.format(name).encode() + (directory / name).read_bytes() + b"\r\n" for name in ("metadata", "rootfs")) + b"--part--\r\n"


class Side:
    def __init__(self, client):
        self.client, self.timings, self.unsynced, self.export_size = client, Timings(), Timings(), 0
        client.call("POST", "/1.0/storage-pools", {"name": "other", "driver": "dir"})

    def timed(self, name, work):
        os.sync()
        with self.timings.time(name):
            result = work()
        with self.unsynced.time(name):
            os.sync()
        return result

    def upload(self, path, content_type, body):
        head = f"POST {path} HTTP/1.1\r\nHost: bench\r\nContent-Type: {content_type}\r\nContent-Length: {len(body)}\r\n\r\n"
        self.client.socket.sendall(head.encode())
        self.client.socket.sendall(body)
        status, text = self.client.receive()
        if status != 202:
            raise Refused(f"POST {path}: {status} {text[:200]}")
        return self.client.wait(json.loads(text)["operation"])

    def create(self, name, pool, source):
        self.client.call("POST", "/1.0/instances", {"name": name, "source": source, "devices": {"root": {"type": "disk", "path": "/", "pool": pool}}})

    def export(self):
        self.client.call("POST", "/1.0/instances/first/backups", {"name": "b"})
        return self.client.raw("GET", "/1.0/instances/first/backups/b/export")[1]

    def round(self, form):
        image = self.timed("image_import", lambda: self.upload("/1.0/images", "multipart/form-data; boundary=part", form))["metadata"]["fingerprint"]
        self.timed("first_creation", lambda: self.create("first", "default", {"type": "image", "fingerprint": image}))
        self.timed("copy_to_dir", lambda: self.create("copy", "other", {"type": "copy", "source": "first"}))
        archive = self.timed("export", self.export)
        self.export_size = len(archive)
        self.client.call("DELETE", "/1.0/instances/first")
        self.timed("import", lambda: self.upload("/1.0/instances", "application/octet-stream", archive))
        for path in ("instances/first", "instances/copy", f"images/{image}"):
            self.client.call("DELETE", f"/1.0/{path}")

    def report(self):
        return {"times": self.timings.report(), "unsynced": self.unsynced.report(), "export_bytes": self.export_size}


def compare(daemon, lxd, form):
    ours, theirs = sides = Side(daemon.client()), Side(Client(lxd.dir / "unix.socket"))
    for number in range(ROUNDS):
        for side in sides if number % 2 else reversed(sides):
            side.round(form)
    for side in sides:
        side.client.call("DELETE", "/1.0/storage-pools/other")
    ratios = {name: round(statistics.median(theirs.timings.all[name]) / statistics.median(times), 2) for name, times in ours.timings.all.items()}
    return {"troupe": ours.report(), "lxd": theirs.report(), "ratio": ratios}


def main():
    if not Lxd.is_installed():
        return report({"skipped": "Debian's package lxd is not installed"})
    home = pathlib.Path(tempfile.mkdtemp(prefix="troupe-lxd-", dir="/var/tmp"))
    home.chmod(0o711)
    daemon, lxd = BenchDaemon("btrfs", POOL), Lxd(home, "btrfs", pool_config=POOL)
    try:
        daemon.start().set_up()
        daemon.client().call("PATCH", "/1.0/projects/default", {"config": {"trash.expiry": "0d"}})
        report(compare(daemon, lxd, image_form(home)) if lxd.is_ready() else {"skipped": "LXD does not start on this host"})
    finally:
        lxd.close()
        daemon.finish()
        shutil.rmtree(home, ignore_errors=True)


if __name__ == "__main__":
    main()
