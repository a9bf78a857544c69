"""Instances and custom volumes with chosen data on the near daemon of a Pair, whose pool is dir or btrfs."""

import contextlib
import itertools
import os
import random

from driver_cases import INSTANCES, MIB, VOLUMES
from metered_transfer import MeteredTransfers
from pair_e2e import Pair
from volume_tree import add_small_image, root_of

_numbers = itertools.count()


def overwrite(path, at, data):
    """Keeps the file's size and time."""
    before = path.stat()
    with open(path, "r+b") as file:
        file.seek(at)
        file.write(data)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def write_small_files(directory, count):
    for number in range(count):
        (directory / f"d{number // 100:02}").mkdir(parents=True, exist_ok=True)
        (directory / f"d{number // 100:02}/f{number:04}").write_bytes(random.randbytes(4096))


class Sources(MeteredTransfers, Pair):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        add_small_image(cls.near)

    def must(self, daemon, method, path, body=None):
        status, error = daemon.outcome(method, path, body)
        self.assertIn(status, (200, 201), f"{method} {path}: {error}")

    def configure(self, daemon, key, value):
        self.addCleanup(self.must, daemon, "PATCH", "/1.0", {"config": {key: ""}})
        self.must(daemon, "PATCH", "/1.0", {"config": {key: value}})

    def create(self, collection, name=None, **spec):
        name = name or self.near.name(f"s{next(_numbers)}")
        self.addCleanup(self.near.outcome, "DELETE", f"{collection}/{name}")
        self.must(self.near, "POST", collection, {"name": name, **spec})
        return f"{collection}/{name}"

    def instance(self, root=None, **spec):
        return self.create(INSTANCES, profiles=[], devices={"root": {"type": "disk", "path": "/", "pool": "default", **(root or {})}}, **spec)

    def container(self):
        return self.instance(source={"type": "image", "alias": "small"})

    def vm(self, mib):
        return self.instance({"size": f"{mib}MiB"}, type="virtual-machine", source={"type": "none"})

    def block_volume(self, mib):
        url = self.create(VOLUMES, content_type="block", config={"size": f"{mib}MiB"})
        overwrite(self.disk(url), 0, random.randbytes(mib * MIB))
        return url

    def file_volume(self, content, name=None):
        url = self.create(VOLUMES, name)
        with self.files(url) as root:
            (root / "file").write_bytes(content)
        return url

    def snapshot(self, url, name, daemon=None):
        self.must(daemon or self.near, "POST", f"{url}/snapshots", {"name": name})

    def disk(self, url):
        kind = "disks/default_" if "/volumes/" in url else "virtual-machines/"
        return self.near.dir / f"storage-pools/default/{kind}{url.rsplit('/', 1)[1]}/root.img"

    def files(self, url, daemon=None):
        """A context with the root directory."""
        name, daemon = url.rsplit("/", 1)[1], daemon or self.near
        if "/volumes/" in url:
            return contextlib.nullcontext(daemon.dir / f"storage-pools/default/custom/default_{name}")
        return root_of(daemon, name, writable=True)
