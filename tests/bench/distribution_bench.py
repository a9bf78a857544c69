"""The data paths with Debian's files, in turns with a real LXD, and with Incus if it is installed: an image's import and first use,
a copy from btrfs to `dir`, an export and a publication with gzip, and the export's import. The ratio is the best peer's median
divided by ours. BENCH_ROOT names a tar of another root, and BENCH_COPIES puts the files into the image that many times.

`unsynced` is what a sync of the host takes right after the reply, in milliseconds: the data that a power cut would have lost.
`floor` is the bare work, not a strict lower bound: the image's SHA-256 beside its synced write, and the work of the kernel and libdeflate (tree_bench.cpp).
`tools` is the same work by unsquashfs, cp and tar, with a sync."""

import concurrent.futures
import hashlib
import json
import os
import pathlib
import shutil
import statistics
import sys
import tarfile
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from bench_client import BenchDaemon, Client, Refused, Timings, report, status_kb  # noqa: E402
from cloud_init_test import image_root, write_metadata  # noqa: E402
from real_lxd import Incus, Lxd  # noqa: E402
from troupe_e2e import BIN, run  # noqa: E402

ROUNDS = int(os.environ.get("BENCH_ROUNDS", "3"))
COPIES = int(os.environ.get("BENCH_COPIES", "1"))
POOL = f"{{size: {5 + COPIES}GiB}}"


def root_archive():
    return pathlib.Path(os.environ.get("BENCH_ROOT") or image_root())


def image_form(directory):
    write_metadata(directory / "metadata")
    for number in range(COPIES):
        with tarfile.open(root_archive()) as root:
            root.extractall(directory / "tree" / (f"copy{number}" if number else ""), numeric_owner=True)
    run("mksquashfs", directory / "tree", directory / "rootfs", "-quiet", "-no-progress", "-no-duplicates", timeout=600 * COPIES)
    head = '--part\r\nContent-Disposition: form-data; name="{0}"; filename="{0}"\r\n\r\n'
    return b"".join(head.format(name).encode() + (directory / name).read_bytes() + b"\r\n" for name in ("metadata", "rootfs")) + b"--part--\r\n"


class Side:
    def __init__(self, client):
        self.client, self.timings, self.unsynced, self.archive = client, Timings(), Timings(), b""
        client.call("POST", "/1.0/storage-pools", {"name": "other", "driver": "dir"})

    def reconnect(self):
        """A server closes a connection that has been idle during the others' turns."""
        self.client.close()
        self.client = Client(self.client.path)
        return self.client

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
        self.reconnect()
        image = self.timed("image_import", lambda: self.upload("/1.0/images", "multipart/form-data; boundary=part", form))["metadata"]["fingerprint"]
        self.timed("first_creation", lambda: self.create("first", "default", {"type": "image", "fingerprint": image}))
        self.timed("copy_to_dir", lambda: self.create("copy", "other", {"type": "copy", "source": "first"}))
        self.archive = self.timed("export", self.export)
        published = self.timed("publish", lambda: self.client.call("POST", "/1.0/images", {"source": {"type": "instance", "name": "first"}}))
        self.client.call("DELETE", "/1.0/instances/first")
        self.timed("import", lambda: self.upload("/1.0/instances", "application/octet-stream", self.archive))
        for path in ("instances/first", "instances/copy", f"images/{image}", f"images/{published['metadata']['fingerprint']}"):
            self.client.call("DELETE", f"/1.0/{path}")

    def report(self):
        return {"times": self.timings.report(), "unsynced": self.unsynced.report(), "export_bytes": len(self.archive)}


class Baselines:
    """Works in `btrfs` and `plain`, which are on the file systems of the two pools."""

    def __init__(self, home, btrfs, plain):
        self.home, self.btrfs, self.plain, self.floor, self.tools = home, btrfs, plain, Timings(), Timings()

    def synced(self, timings, name, into, *command):
        os.sync()
        with timings.time(name):
            run(*command, timeout=600 * COPIES)
            run("sync", "-f", into)

    def image_floor(self, form):
        with self.floor.time("sha256"):
            hashlib.sha256(form)
        os.sync()
        with open(self.home / "image", "wb", buffering=0) as file, self.floor.time("store_image"), concurrent.futures.ThreadPoolExecutor() as beside:
            beside.submit(hashlib.sha256, form)
            file.write(form)
            os.fsync(file.fileno())
        (self.home / "image").unlink()

    def tree_floor(self, mode, into, threads):
        """Milliseconds. It reads a new snapshot, as a server does, whose files are not in the page cache."""
        tree, twin, target = self.btrfs / "root", self.btrfs / f"twin-{mode}-{threads}", into / f"{mode}-{threads}"
        run("btrfs", "subvolume", "snapshot", tree, twin)
        target.mkdir()
        return float(run(BIN / "bench_tree", mode, tree, twin, target, str(threads), timeout=600 * COPIES).stdout)

    def round(self, form, archive):
        self.image_floor(form)
        for place in (self.btrfs, self.plain):
            place.mkdir()
        run("btrfs", "subvolume", "create", self.btrfs / "root")
        (self.home / "export").write_bytes(archive)
        self.synced(self.tools, "first_creation", self.btrfs, "unsquashfs", "-quiet", "-no-progress", "-force", "-dest", self.btrfs / "root", self.home / "rootfs")
        self.synced(self.tools, "copy_to_dir", self.plain, "cp", "-a", self.btrfs / "root", self.plain)
        self.synced(self.tools, "import", self.btrfs, "tar", "-xzf", self.home / "export", "-C", self.btrfs)
        for mode, into in (("unpack", self.btrfs), ("pack", self.plain), ("copy", self.plain)):
            self.floor.add(mode, min(self.tree_floor(mode, into, each * os.cpu_count()) for each in (1, 4)))
        for place in (self.btrfs, self.plain):
            shutil.rmtree(place)


def compare(daemon, peers, home):
    form, ours = image_form(home), Side(daemon.client())
    theirs = {name: Side(Client(peer.dir / "unix.socket")) for name, peer in peers.items()}
    sides, baselines = [ours, *theirs.values()], Baselines(home, daemon.dir / "storage-pools/default/baseline", home / "baseline")
    for number in range(ROUNDS):
        for side in sides if number % 2 else reversed(sides):
            side.round(form)
        baselines.round(form, ours.archive)
    for side in sides:
        side.reconnect().call("DELETE", "/1.0/storage-pools/other")
    best = lambda name: min(statistics.median(side.timings.all[name]) for side in theirs.values())
    return {"troupe": ours.report(), **{name: side.report() for name, side in theirs.items()},
            "ratio": {name: round(best(name) / statistics.median(times), 2) for name, times in ours.timings.all.items()},
            "floor": baselines.floor.report(), "tools": baselines.tools.report(), "peak_kb": status_kb(daemon.process.pid, "VmHWM")}


def main():
    if not Lxd.is_installed():
        return report({"skipped": "Debian's package lxd is not installed"})
    home = pathlib.Path(tempfile.mkdtemp(prefix="troupe-lxd-", dir="/var/tmp"))
    home.chmod(0o711)
    daemon, peers = BenchDaemon("btrfs", POOL), {}
    try:
        daemon.start().set_up()
        daemon.client().call("PATCH", "/1.0/projects/default", {"config": {"trash.expiry": "0d"}})
        for name, kind in {"lxd": Lxd, "incus": Incus}.items():
            if kind.is_installed():
                (home / name).mkdir(mode=0o711)
                peers[name] = kind(home / name, "btrfs", pool_config=POOL)
        report(compare(daemon, peers, home) if all(peer.is_ready() for peer in peers.values()) else {"skipped": "A peer does not start on this host"})
    finally:
        for peer in peers.values():
            peer.close()
        daemon.finish()
        shutil.rmtree(home, ignore_errors=True)


if __name__ == "__main__":
    main()
