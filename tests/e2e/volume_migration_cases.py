"""Custom volumes between two servers, on any storage driver. Their content is read from exports, which LXD has too."""

import io
import itertools
import json
import shutil
import tarfile

from driver_cases import VOLUMES, Api, disk_content, with_members
from https_e2e import Client
from identities import free_port
from real_lxd import Lxd
from troupe_e2e import eventually, require

MODES = ("pull", "push", "relay")
EXPIRY = "2100-01-02T03:04:05Z"
IDMAP = json.dumps([{"Isuid": uid, "Isgid": not uid, "Hostid": 3_000_000, "Nsid": 0, "Maprange": 65536} for uid in (True, False)])
_numbers = itertools.count()


class Volumes(Api):
    """Creates volumes on `self.daemon`, and reads them on any server of `self.client`."""

    servers = ()  # the client's remotes
    file_times = itertools.repeat(1)  # files differ only in their content

    def lxc(self, *args, **more):
        return self.client.lxc(*args, **more)

    def volume_name(self):
        name = f"vol{next(_numbers)}"
        for remote in self.servers:
            self.addCleanup(self.lxc, "storage", "volume", "delete", f"{remote}:default", name, check=False)
        return name

    def imported(self, archive):
        name = self.volume_name()
        self.must("POST", VOLUMES, archive, {"Content-Type": "application/octet-stream", "X-LXD-name": name})
        return name

    def with_file(self, content, owner=0, idmap=None):
        """A file system volume that holds "file"."""
        empty = self.export(f"{VOLUMES}/{self.volume(**({'user.idmap': idmap} if idmap else {}))}")
        out = io.BytesIO()
        with tarfile.open(fileobj=io.BytesIO(empty)) as old, tarfile.open(fileobj=out, mode="w") as new:
            for each in old:
                data = old.extractfile(each).read().replace(b"user.idmap", b"volatile.idmap.last") if each.isfile() else b""
                each.size, each.uid, each.gid = len(data), owner, owner
                new.addfile(each, io.BytesIO(data))
            entry = tarfile.TarInfo("backup/volume/file")
            entry.size, entry.uid, entry.gid, entry.mtime = len(content), owner, owner, next(self.file_times)
            new.addfile(entry, io.BytesIO(content))
        return self.imported(out.getvalue())

    def with_disk(self, content):
        empty = self.export(f"{VOLUMES}/{self.volume('block', size=str(len(content)))}")
        return self.imported(with_members(empty, {"backup/volume.img": content}))

    def replace(self, name, content):
        """Gives the volume another content, and keeps its snapshots."""
        kind = self.daemon.get(f"{VOLUMES}/{name}")["content_type"]
        source = self.with_disk(content) if kind == "block" else self.with_file(content)
        self.must("POST", VOLUMES, {"name": name, "source": {"type": "copy", "pool": "default", "name": source, "refresh": True, "volume_only": True}})

    def snapshot_volume(self, name, called, **more):
        self.must("POST", f"{VOLUMES}/{name}/snapshots", {"name": called, **more})

    def with_history(self, old=b"old", new=b"new", block=False):
        """Its snapshot "zulu" holds `old`, and the later one "alpha" holds `new`, as the volume does."""
        name = self.with_disk(old) if block else self.with_file(old)
        self.must("PATCH", f"{VOLUMES}/{name}", {"config": {"user.state": "old"}, "description": "a volume"})
        self.snapshot_volume(name, "zulu", description="the first", expires_at=EXPIRY)
        self.replace(name, new)
        self.must("PATCH", f"{VOLUMES}/{name}", {"config": {"user.state": "new"}})
        self.snapshot_volume(name, "alpha")
        return name

    def exported(self, remote, name):
        path = self.client.home / "export.tar"
        self.lxc("storage", "volume", "export", f"{remote}:default", name, path, "--compression=none")
        return tarfile.open(fileobj=io.BytesIO(path.read_bytes()))

    def contents(self, remote, name):
        """{snapshot: its file or disk}; the volume itself is ""."""
        with self.exported(remote, name) as tar:
            found = {each.name: tar.extractfile(each).read() for each in tar if each.name.endswith(("/file", ".img"))}
        stems = {path.removesuffix("/file").removesuffix(".img"): content for path, content in found.items()}
        return {"" if stem == "backup/volume" else stem.rsplit("/", 1)[1]: content for stem, content in stems.items()}

    def assert_contents(self, remote, name, expected):
        found = self.contents(remote, name)
        self.assertEqual(set(found), set(expected))
        self.assertEqual([key for key in expected if found[key] != expected[key]], [])

    def query(self, remote, path):
        return json.loads(self.lxc("query", f"{remote}:{VOLUMES}/{path}").stdout)

    def assert_history_arrived(self, remote, name, old=b"old", new=b"new"):
        self.assert_contents(remote, name, {"zulu": old, "alpha": new, "": new})
        volume, snapshots = self.query(remote, name), self.query(remote, f"{name}/snapshots?recursion=1")
        self.assertEqual((volume["description"], volume["config"]["user.state"]), ("a volume", "new"))
        self.assertEqual([(each["name"].split("/")[-1], each["config"]["user.state"]) for each in snapshots], [("zulu", "old"), ("alpha", "new")])
        self.assertEqual((snapshots[0]["description"], snapshots[0]["expires_at"]), ("the first", EXPIRY))

    def send(self, source, target, *options, verb="copy", **more):
        """Both are REMOTE:NAME."""
        return self.lxc("storage", "volume", verb, *(each.replace(":", ":default/") for each in (source, target)), *options, **more)

    def owner_of_file(self, remote, name):
        with self.exported(remote, name) as tar:
            return tar.getmember("backup/volume/file").uid


class LxdVolumeExchange(Volumes):
    """Mixed into a DaemonTest. A real LXD runs beside its daemon, with a pool of `lxd_driver`: by default the same driver."""

    lxd_driver = None
    servers = ("ours", "lxd")
    file_times = itertools.count(1)  # LXD takes files of equal size and time for equal

    @classmethod
    def furnish(cls):
        require(shutil.which("lxd"), "the package lxd")
        cls.lxd = Lxd(cls.daemon.home, cls.lxd_driver or cls.driver)
        try:
            assert cls.lxd.is_ready(), "LXD does not start on this host"
            cls.client = Client(cls.daemon.home)
            for remote, server in zip(cls.servers, (cls.daemon, cls.lxd)):
                address = f"127.0.0.1:{free_port()}"
                server.lxc("config", "set", f"core.https_address={address}", "core.trust_password=open")
                cls.client.lxc("remote", "add", remote, f"https://{address}", "--accept-certificate", "--password=open")
        except BaseException:
            cls.lxd.close()
            raise

    @classmethod
    def tearDownClass(cls):
        cls.lxd.lxc("profile", "device", "remove", "default", "root", check=False)
        cls.lxd.lxc("storage", "delete", "default", check=False)
        cls.lxd.close()
        super().tearDownClass()

    def there_and_back(self, name, mode, *history):
        back = self.volume_name()
        self.send(f"ours:{name}", f"lxd:{name}", "--mode", mode)
        self.assert_history_arrived("lxd", name, *history)
        self.send(f"lxd:{name}", f"ours:{back}", "--mode", mode, verb="move")
        self.assert_history_arrived("ours", back, *history)

    def test_a_file_system_goes_to_lxd_and_back(self):
        name = self.with_history()
        for mode in MODES:
            with self.subTest(mode):
                self.there_and_back(name, mode)

    def test_a_disk_goes_to_lxd_and_back(self):
        history = disk_content(1), disk_content(2)
        self.there_and_back(self.with_history(*history, block=True), "pull", *history)

    def test_a_disk_that_lxd_has_rounded_up_arrives(self):
        name = self.volume_name()
        self.lxc("storage", "volume", "create", "lxd:default", name, "--type=block", "size=10MB")
        self.send(f"lxd:{name}", f"ours:{name}")
        self.assertGreaterEqual(len(self.contents("ours", name)[""]), 10_000_000)

    def test_refreshes_in_both_directions(self):
        name, back = self.with_history(), self.volume_name()
        for state in (b"second", b"third"):  # the first refresh creates the copy
            self.replace(name, state)
            self.snapshot_volume(name, state.decode())
            self.send(f"ours:{name}", f"lxd:{name}", "--refresh")
            self.send(f"lxd:{name}", f"ours:{back}", "--refresh")
        self.must("DELETE", f"{VOLUMES}/{name}/snapshots/alpha")
        self.replace(name, b"last")
        self.send(f"ours:{name}", f"lxd:{name}", "--refresh")
        self.send(f"lxd:{name}", f"ours:{back}", "--refresh")
        for remote, volume in (("lxd", name), ("ours", back)):
            self.assert_contents(remote, volume, {"zulu": b"old", "second": b"second", "third": b"third", "": b"last"})

    def test_only_the_volume_goes_to_lxd_and_back(self):
        name, back = self.with_history(), self.volume_name()
        self.send(f"ours:{name}", f"lxd:{name}", "--volume-only")
        self.assert_contents("lxd", name, {"": b"new"})
        self.lxc("storage", "volume", "snapshot", "lxd:default", name, "theirs")
        self.send(f"lxd:{name}", f"ours:{back}", "--volume-only")
        self.assert_contents("ours", back, {"": b"new"})

    def test_an_id_map_comes_from_lxd_and_its_loss_on_the_way_there_is_reported(self):
        name, back = self.with_file(b"shifted", 3_000_005, IDMAP), self.volume_name()
        self.send(f"ours:{name}", f"lxd:{name}")
        warnings = lambda: [each for each in self.daemon.get("/1.0/warnings?recursion=1") if each["entity_url"].endswith(name)]
        idmap = eventually(warnings, "the warning")[0]["last_message"].split("volatile.idmap.last to ")[1]
        self.lxc("storage", "volume", "set", "lxd:default", name, "volatile.idmap.last", idmap)
        self.send(f"lxd:{name}", f"ours:{back}")
        self.assertEqual(self.owner_of_file("ours", back), 5)
