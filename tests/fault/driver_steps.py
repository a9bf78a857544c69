"""The storage operations that the fault tests interrupt, each with the state that it must leave. They work on any driver.

A state maps the URL of an instance, a volume or the pool to what `observe` returns for it; None means that it does not exist."""

import dataclasses
import hashlib
import io
import pathlib
import platform
import tarfile

from driver_cases import INSTANCES, MIB, Api, disk_content, members_of, with_members
from kill_points import tiny_image
from troupe_e2e import BIN, COMMAND_SECONDS, Daemon, eventually, require_root, run

POOLS, UPLOAD = "/1.0/storage-pools", {"Content-Type": "application/octet-stream"}
HEAD, SIZE = "(head)", "(size)"  # the keys of an observation, beside the names of the snapshots
DISK_MIB = 4
LEAK_SECONDS = COMMAND_SECONDS // 4  # bounds the wait for the clean-up in the background


@dataclasses.dataclass
class Step:
    name: str
    method: str
    path: str
    body: object
    after: dict  # the entries of the state that it changes
    keeps: tuple = ()  # URLs that share data with those, and must not change
    headers: dict = None


@dataclasses.dataclass
class Kind:
    """Instances, or custom volumes of one content type."""

    url: str
    empty: dict  # the request that creates one without content
    head_file: str  # in a backup
    snapshot_file: str
    blank: bytes = b""
    then: bytes = b"then"
    now: bytes = b"now"


def digest(content):
    """Without the zeros at the end: a disk whose growth is undone stays larger."""
    content = content.rstrip(b"\0")
    return content if len(content) < 32 else f"{len(content)} bytes, {hashlib.sha256(content).hexdigest()[:12]}"


def with_files(archive, files):
    """Replaces members of the archive, or adds each after the first member of its directory."""
    out = io.BytesIO()
    with tarfile.open(fileobj=io.BytesIO(archive)) as old, tarfile.open(fileobj=out, mode="w") as new:
        missing = files.keys() - old.getnames()
        for each in old:
            each.pax_headers = {}  # a sparse file is written in full
            new.addfile(each, old.extractfile(each) if each.isfile() else None)
            for name in [name for name in missing if pathlib.PurePath(each.name).is_relative_to(pathlib.PurePath(name).parent)]:
                new.addfile(tarfile.TarInfo(name))
                missing.remove(name)
    return with_members(out.getvalue(), files)


class DriverSteps(Api):
    """Each test has its own daemon, and a pool named `self.pool`. A subclass names the driver, and implements:

        parts()      the names of all that the driver stores for volumes in that pool
        has_store()  whether anything of that pool exists in the driver's backend
    """

    driver = None
    program = "trouped"
    process_env = {}
    pool_config = {"volume.size": "16MiB"}
    new_sizes = ("32MiB", "8MiB")  # that a file system is given, in turn
    exhaustive = True  # False for slow hosts

    def setUp(self):
        require_root()
        self.daemon = Daemon(self.driver)
        self.daemon.program, self.daemon.process_env = BIN / self.program, dict(self.process_env)
        self.pool = self.daemon.tag
        self.pool_url = f"{POOLS}/{self.pool}"
        self.root = {"type": "disk", "path": "/", "pool": self.pool}
        self.state, self.archives = {}, {}
        volumes = f"{self.pool_url}/volumes/custom"
        self.instances = Kind(INSTANCES, {"source": {"type": "none"}, "devices": {"root": self.root}},
                              "backup/container/rootfs/file", "backup/snapshots/{}/rootfs/file")
        self.volumes = Kind(volumes, {}, "backup/volume/file", "backup/volume-snapshots/{}/file")
        self.disks = Kind(volumes, {"content_type": "block", "config": {"size": f"{DISK_MIB}MiB"}}, "backup/volume.img",
                          "backup/volume-snapshots/{}.img", bytes(DISK_MIB * MIB), disk_content(1, DISK_MIB), disk_content(2, DISK_MIB))

    # --- the steps. They are generated one by one, since each is derived from `self.state` after the one before.

    def pool_creation(self):
        return Step("create pool", "POST", POOLS, {"name": self.pool, "driver": self.driver, "config": self.pool_config}, {self.pool_url: True})

    def pool_deletion(self):
        return Step("delete pool", "DELETE", self.pool_url, None, {self.pool_url: None})

    def steps_of(self, kind):
        names = [self.daemon.name(word) for word in ("empty", "first", "copy", "renamed")]
        empty, first, copy, renamed = (f"{kind.url}/{name}" for name in names)
        size = kind.empty.get("config", {}).get("size", "")
        yield Step("create", "POST", kind.url, {"name": names[0], **kind.empty}, {empty: {HEAD: digest(kind.blank), SIZE: size}})
        yield Step("import", "POST", kind.url, self.archive_from(kind, empty), {first: {HEAD: digest(kind.now), "one": digest(kind.then), SIZE: size}},
                   headers={**UPLOAD, "X-LXD-name": names[1]})
        if kind is self.instances:
            yield self.creation_from_image()
            self.write(names[1], "not synced", "/file")
            self.state[first] = {**self.state[first], HEAD: b"not synced"}
        changed = lambda url, **values: {url: {**self.state[url], **values}}
        yield Step("snapshot", "POST", f"{first}/snapshots", {"name": "two"}, changed(first, two=self.state[first][HEAD]))
        source = {"source": names[1]} if kind is self.instances else {"name": names[1], "pool": self.pool}
        yield Step("copy", "POST", kind.url, {"name": names[2], "source": {"type": "copy", **source}}, {copy: self.state[first]})
        yield Step("restore", "PUT", first, {"restore": "one"}, changed(first, **{HEAD: self.state[first]["one"]}))
        yield Step("rename", "POST", copy, {"name": names[3]}, {copy: None, renamed: self.state[copy]})
        for size in (f"{2 * DISK_MIB}MiB",) if kind is self.disks else self.new_sizes:
            body = {"devices": {"root": {**self.root, "size": size}}} if kind is self.instances else {"config": {"size": size}}
            yield Step(f"resize to {size}", "PATCH", first, body, changed(first, **{SIZE: size}))
        rest = {key: value for key, value in self.state[first].items() if key != "two"}
        yield Step("delete snapshot", "DELETE", f"{first}/snapshots/two", None, {first: rest})
        yield Step("delete", "DELETE", first, None, {first: None}, keeps=(renamed,))

    def creation_from_image(self):
        image = with_files(tiny_image(platform.machine()), {"rootfs/file": b"image"})
        self.must("POST", "/1.0/images", image, UPLOAD)
        name, source = self.daemon.name("launched"), {"type": "image", "fingerprint": hashlib.sha256(image).hexdigest()}
        return Step("create from image", "POST", INSTANCES, {"name": name, "source": source, "devices": {"root": self.root}},
                    {f"{INSTANCES}/{name}": {HEAD: b"image", SIZE: ""}})

    def archive_from(self, kind, empty):
        """A backup with `kind.now`, and a snapshot "one" with `kind.then`."""
        if kind.head_file not in self.archives:
            self.must("POST", f"{empty}/snapshots", {"name": "one"})
            self.archives[kind.head_file] = with_files(self.export(empty), {kind.head_file: kind.now, kind.snapshot_file.format("one"): kind.then})
            self.must("DELETE", f"{empty}/snapshots/one")
        return self.archives[kind.head_file]

    def perform(self, step):
        self.must(step.method, step.path, step.body, step.headers)
        self.state |= step.after

    # --- the checks

    def observe(self, kind, url):
        """Contents are read from a backup, which has every snapshot and needs no running instance."""
        status, envelope = self.daemon.request("GET", url)
        self.assertIn(status, (200, 404), envelope)
        if url == self.pool_url:
            return self.observe_pool(status == 200)
        if status == 404:
            return None
        record, files = envelope["metadata"], members_of(self.export(url))
        snapshots = [each.split("?")[0].rsplit("/", 1)[1] for each in self.daemon.get(f"{url}/snapshots")]
        paths = {HEAD: kind.head_file} | {name: kind.snapshot_file.format(name) for name in snapshots}
        size = (record["devices"]["root"] if kind is self.instances else record["config"]).get("size", "")
        if kind is self.disks:
            self.assertGreaterEqual(len(files[kind.head_file]), int(size.removesuffix("MiB")) * MIB, url)
        is_default = size == self.pool_config["volume.size"]
        return {key: digest(files.get(path, b"")) for key, path in paths.items()} | {SIZE: "" if is_default else size}

    def observe_pool(self, is_recorded):
        if is_recorded:
            self.await_pool()
            return True
        directory = self.daemon.dir / "storage-pools" / self.pool
        remains = lambda: [*self.daemon.dir.glob("disks/*"), *self.attached(str(directory), f"/disks/{self.pool}"),
                           *[directory] * directory.exists(), *["its store"] * self.has_store()]
        self.await_none(remains, "of a pool that does not exist")
        return None

    def await_pool(self):
        eventually(lambda: self.daemon.request("GET", f"{self.pool_url}/resources")[0] == 200, "the pool")

    def assert_state(self, kind, urls, state, when):
        self.assertEqual({url: self.observe(kind, url) for url in urls}, {url: state.get(url) for url in urls}, when)

    def attached(self, *words):
        """The mounts and the files of loop devices that have one of the words in their path."""
        mounts = [line.split()[4] for line in pathlib.Path("/proc/self/mountinfo").read_text().splitlines()]
        files = run("losetup", "-l", "-n", "-O", "BACK-FILE").stdout.splitlines()
        return [path for path in mounts + files if any(word in path for word in words)]

    def await_none(self, remains, what):
        try:
            eventually(lambda: not remains(), what, LEAK_SECONDS)
        except AssertionError:
            self.assertEqual(remains(), [], f"left behind {what}\n{self.daemon.log_tail()}")

    def delete_everything(self, when):
        """Leaves the pool, which must then be empty."""
        self.await_pool()
        for collection in (INSTANCES, f"{self.pool_url}/volumes/custom", "/1.0/images"):
            for url in self.daemon.get(collection):
                if "/snapshots/" not in url:
                    self.must("DELETE", url)
        self.state = {self.pool_url: True}
        catalog = self.daemon.dir / "storage-pools" / self.pool / ".catalog"
        entries = lambda: [str(each) for each in catalog.glob("*/[!.]*") if each.is_symlink()]
        self.await_none(lambda: entries() or self.parts() + self.attached(f"{self.pool}/.mounts/", f"/disks/{self.pool}/"), f"after {when}")
