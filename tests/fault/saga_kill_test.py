"""The daemon is killed (SIGKILL, by itself) at every journal point of every saga, on the way forth, on the way back, and again and
again while it recovers. In the end the operation has come to the one end that its journal asks for, and the host is clean.

The points are not listed here: the daemon tells its sagas and the moments of their lives (GET /internal/faults, only in a
daemon started with TROUPE_FAULTS), and the plan of each request (?plan=true) its steps. A saga for which there is no case
here, and a moment this test does not know, fail it; a new step is killed at without a change here.
TROUPE_SAGAS=KIND,... limits a run to some; TROUPE_PART=2/4 to the second of four parts of all.
"""

import base64
import hashlib
import io
import json
import os
import pathlib
import ssl
import subprocess
import sys
import tarfile
import tempfile
import time
import unittest
import uuid

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from host_state import Host  # noqa: E402
from identities import free_port  # noqa: E402
from image_server import Authority, ImageServer  # noqa: E402
from kill_points import BACK, Case, KillPoints, tiny_image  # noqa: E402
from troupe_e2e import DaemonTest, eventually  # noqa: E402

SETTLE_SECONDS = int(os.environ.get("TROUPE_SETTLE", "20"))   # bounds the wait for what goes on behind a finished operation
ONLY = set(filter(None, os.environ.get("TROUPE_SAGAS", "").split(",")))
PART, PARTS = map(int, os.environ.get("TROUPE_PART", "1/1").split("/"))


def split_form(metadata, rootfs):
    """The two files of a split image as the stock client posts them: (body, headers)."""
    mark = "a-boundary"
    part = lambda name, data: (f'--{mark}\r\nContent-Disposition: form-data; name="{name}"; filename="{name}"\r\n'
                               "Content-Type: application/octet-stream\r\n\r\n").encode() + data + b"\r\n"
    body = part("metadata", metadata) + part("rootfs", rootfs) + f"--{mark}--\r\n".encode()
    return body, {"Content-Type": f"multipart/form-data; boundary={mark}"}


def tar_of(**files):
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(name.replace("__", "/").replace("_yaml", ".yaml"))
            entry.size = len(content)
            tar.addfile(entry, io.BytesIO(content))
    return out.getvalue()


class SagaKillTest(KillPoints, DaemonTest):
    driver = "dir"

    @classmethod
    def prepare(cls):
        cls.certificates = tempfile.TemporaryDirectory(prefix="images-", dir="/var/tmp")
        authority = Authority(pathlib.Path(cls.certificates.name))
        cls.process_env = {"TROUPE_FAULTS": "", **authority.env}
        cls.image_server = ImageServer(authority)

    @classmethod
    def tearDownClass(cls):
        cls.image_server.close()
        cls.certificates.cleanup()
        super().tearDownClass()

    def setUp(self):
        super().setUp()
        self.host = Host(self.daemon)
        self.serial = 0

    # --- the cases, by the kind of their saga; each makes what its request needs

    CASES = {
        "instance.create": ["create_from_image", "create_from_server", "create_empty", "copy_instance", "copy_to_pool", "receive_instance"],
        "instance.move": ["move_to_pool", "move_to_project"], "instance.refresh": ["refresh_copy", "receive_again"], "instance.rebuild": ["rebuild"],
        "instance.start": ["start"], "instance.stop": ["stop_forced", "stop_gracefully"], "instance.restart": ["restart"],
        "instance.freeze": ["freeze"], "instance.unfreeze": ["unfreeze"], "instance.rename": ["rename_instance"],
        "instance.restore": ["restore_stopped", "restore_running"],
        "instance.import": ["import_instance", "import_streams"], "image.publish": ["publish_instance", "publish_snapshot"],
        "backup.create": ["create_backup"], "backup.rename": ["rename_backup"], "backup.delete": ["delete_backup"],
        "snapshot.create": ["create_snapshot", "snapshot_with_volume"], "snapshot.update": ["update_snapshot"], "snapshot.rename": ["rename_snapshot"],
        "snapshot.delete": ["delete_snapshot"], "snapshot.prune": ["prune_snapshots"],
        "instance.update": ["update_instance", "update_running"], "instance.delete": ["delete_instance", "trash_instance"],
        "instance.undelete": ["undelete_instance"], "volume.undelete": ["undelete_volume"], "trash.delete": ["delete_from_trash"],
        "image.import": ["import_unified", "import_split"], "image.delete": ["delete_image", "delete_unpacked_image"],
        "image.copy": ["copy_image"], "image.refresh": ["refresh_image"],
        "image.update": ["update_image"], "image.alias": ["create_alias"],
        "network.create": ["create_network"], "network.update": ["update_network"], "network.rename": ["rename_network"],
        "network.delete": ["delete_network"],
        "pool.create": ["create_pool"], "pool.update": ["update_pool", "grow_pool"], "pool.delete": ["delete_pool"],
        "pool.recover": ["recover_pool"], "instance.recover": ["recover_instance"], "volume.recover": ["recover_volume"],
        "volume.create": ["create_volume", "copy_volume", "copy_volume_with_snapshots", "download_iso"], "volume.update": ["update_volume"],
        "volume.move": ["rename_volume", "move_volume", "rename_volume_in_use"], "volume.refresh": ["refresh_volume"],
        "volume.delete": ["delete_volume", "trash_volume"], "volume.restore": ["restore_volume", "restore_volume_with_trash"],
        "volume.backup.create": ["back_up_volume"], "volume.backup.rename": ["rename_volume_backup"], "volume.backup.delete": ["delete_volume_backup"],
        "volume.import": ["import_volume"],
        "volume.snapshot.create": ["snapshot_volume"], "volume.snapshot.rename": ["rename_volume_snapshot"],
        "volume.snapshot.update": ["update_volume_snapshot"], "volume.snapshot.delete": ["delete_volume_snapshot"],
        "profile.create": ["create_profile"], "profile.update": ["update_profile", "update_profile_in_use"], "profile.rename": ["rename_profile"],
        "profile.delete": ["delete_profile"],
        "certificate.create": ["create_certificate"], "certificate.update": ["update_certificate"],
        "certificate.delete": ["delete_certificate"],
        "auth.group": ["update_group", "rename_group"], "auth.identity": ["create_identity"], "auth.mapping": ["create_mapping"],
        "project.create": ["create_project"], "project.update": ["update_project"], "project.rename": ["rename_project"],
        "project.delete": ["delete_project"],
        "server.update": ["update_server", "move_images"],
        "sink.create": ["create_sink"], "sink.update": ["update_sink"], "sink.delete": ["delete_sink"],
    }

    def name(self, word="s"):
        self.serial += 1
        return self.daemon.name(f"{word}{self.serial}")

    def must(self, method, path, body=None, headers=None):
        status, problem = self.daemon.outcome(method, path, body, headers)
        self.assertIn(status, (200, 201), f"{method} {path}: {problem}")

    def found(self, path):
        status, envelope = self.daemon.request("GET", path)
        self.assertIn(status, (200, 404), envelope)
        return envelope["metadata"] if status == 200 else None

    def status(self, name):
        return (self.found(f"/1.0/instances/{name}") or {}).get("status")

    def instance(self, status="Stopped", image=True):
        name = self.name()
        source = {"type": "image", "alias": "busybox"} if image else {"type": "none"}
        self.must("POST", "/1.0/instances", {"name": name, "source": source})
        if status != "Stopped":
            self.must("PUT", f"/1.0/instances/{name}/state", {"action": "start"})
        if status == "Frozen":
            self.must("PUT", f"/1.0/instances/{name}/state", {"action": "freeze"})
        return name

    def create_from_image(self):
        name = self.name()
        return Case("POST", "/1.0/instances", {"name": name, "source": {"type": "image", "alias": "busybox"}},
                    lambda: self.status(name) == "Stopped")

    def on_server(self, word=None, serial="20240101"):
        """An image at another server: its source, as requests name it."""
        word = word or self.name()
        self.image_server.add(word, word, serial, {"lxd_combined.tar.gz": (tiny_image(self.arch()), {})}, arch=self.arch())
        return {"type": "image", "protocol": "simplestreams", "server": self.image_server.url, "alias": word}

    def create_from_server(self):
        name = self.name()
        return Case("POST", "/1.0/instances", {"name": name, "source": self.on_server()}, lambda: self.status(name) == "Stopped")

    def kept_from(self, source):
        """The image that was copied from there; one that was only fetched does not count."""
        images = self.found("/1.0/images?recursion=1")
        return next((each["fingerprint"] for each in images if not each["cached"] and each.get("update_source", {}).get("alias") == source["alias"]), None)

    def copy_image(self):
        source = self.on_server()
        return Case("POST", "/1.0/images", {"source": source, "aliases": [{"name": source["alias"]}]}, lambda: self.kept_from(source) is not None)

    def refresh_image(self):
        source = self.on_server()
        self.must("POST", "/1.0/images", {"source": source, "aliases": [{"name": source["alias"]}]})
        old = self.kept_from(source)
        self.on_server(source["alias"], "20240201")
        return Case("POST", f"/1.0/images/{old}/refresh", None, lambda: self.found(f"/1.0/images/aliases/{source['alias']}")["target"] != old)

    def create_empty(self):
        name = self.name()
        return Case("POST", "/1.0/instances", {"name": name, "source": {"type": "none"}}, lambda: self.status(name) == "Stopped")

    def power(self, before, after, half_way=False, **put):
        name = self.instance(before)
        return Case("PUT", f"/1.0/instances/{name}/state", put, lambda: self.status(name) == after, half_way=half_way)

    def start(self):
        return self.power("Stopped", "Running", action="start")

    def stop_forced(self):
        return self.power("Running", "Stopped", half_way=True, action="stop", force=True)

    def stop_gracefully(self):
        return self.power("Running", "Stopped", half_way=True, action="stop", timeout=60)

    def restart(self):
        name = self.instance("Running")
        first = self.found(f"/1.0/instances/{name}/state")["pid"]
        again = lambda: self.status(name) == "Running" and self.found(f"/1.0/instances/{name}/state")["pid"] != first
        return Case("PUT", f"/1.0/instances/{name}/state", {"action": "restart", "force": True}, again, half_way=True)

    def freeze(self):
        return self.power("Running", "Frozen", action="freeze")

    def unfreeze(self):
        return self.power("Frozen", "Running", action="unfreeze")

    def rename_instance(self):
        old, new = self.instance(), self.name()
        return Case("POST", f"/1.0/instances/{old}", {"name": new},
                    lambda: self.one_of(new, old, lambda name: self.status(name) == "Stopped"))

    def one_of(self, wanted, other, there):
        """Exactly one of the two is there; true: the wanted one."""
        self.assertNotEqual(there(wanted), there(other), (wanted, other))
        return there(wanted)

    def update_instance(self):
        name = self.instance(image=False)
        return Case("PATCH", f"/1.0/instances/{name}", {"config": {"user.x": "1"}},
                    lambda: self.found(f"/1.0/instances/{name}")["config"].get("user.x") == "1")

    def snapshot(self, name, called="one"):
        self.must("POST", f"/1.0/instances/{name}/snapshots", {"name": called})
        return f"/1.0/instances/{name}/snapshots/{called}"

    def copy_instance(self):
        source, name = self.instance(), self.name()
        self.snapshot(source)
        return Case("POST", "/1.0/instances", {"name": name, "source": {"type": "copy", "source": source}},
                    lambda: self.status(name) == "Stopped" and self.found(f"/1.0/instances/{name}/snapshots/one") is not None)

    def other_pool(self):
        if self.found("/1.0/storage-pools/other") is None:
            self.must("POST", "/1.0/storage-pools", {"name": "other", "driver": "dir"})
        return "other"

    def copy_to_pool(self):
        source, name, pool = self.instance(), self.name(), self.other_pool()
        self.snapshot(source)
        root = {"root": {"type": "disk", "path": "/", "pool": pool}}
        return Case("POST", "/1.0/instances", {"name": name, "devices": root, "source": {"type": "copy", "source": source}},
                    lambda: self.status(name) == "Stopped" and self.found(f"/1.0/instances/{name}/snapshots/one") is not None)

    def from_another_server(self, source):
        """Where a migration comes from: the daemon is its own source, and both sides of it die together."""
        if not hasattr(self, "port"):
            self.port = free_port()
            self.must("PATCH", "/1.0", {"config": {"core.https_address": f"127.0.0.1:{self.port}"}})
        status, begun = self.daemon.request("POST", f"/1.0/instances/{source}", {"migration": True})
        self.assertEqual(status, 202, begun)
        return {"type": "migration", "mode": "pull", "operation": f"https://127.0.0.1:{self.port}{begun['operation']}",
                "certificate": self.daemon.get("/1.0")["environment"]["certificate"], "secrets": begun["metadata"]["metadata"]}

    def receive_instance(self):
        source, name = self.instance(), self.name()
        self.snapshot(source)
        return Case("POST", "/1.0/instances", {"name": name, "source": self.from_another_server(source)},
                    lambda: self.status(name) == "Stopped" and self.found(f"/1.0/instances/{name}/snapshots/one") is not None)

    def receive_again(self):
        source, name = self.instance(), self.name()
        self.must("POST", "/1.0/instances", {"name": name, "source": {"type": "copy", "source": source}})
        self.snapshot(name, "old")
        self.snapshot(source, "new")
        body = {"name": name, "source": {**self.from_another_server(source), "refresh": True}}
        return Case("POST", "/1.0/instances", body, lambda: self.one_of(f"/1.0/instances/{name}/snapshots/new", f"/1.0/instances/{name}/snapshots/old",
                                                                        lambda path: self.found(path) is not None))

    def move_to_pool(self):
        name, pool = self.instance(), self.other_pool()
        self.snapshot(name)
        return Case("POST", f"/1.0/instances/{name}", {"name": name, "migration": True, "pool": pool},
                    lambda: self.found(f"/1.0/instances/{name}")["expanded_devices"]["root"]["pool"] == pool)

    def move_to_project(self):
        name, project = self.instance(), self.name("p")
        self.must("POST", "/1.0/projects", {"name": project, "config": {"features.images": "false", "features.profiles": "false"}})
        self.snapshot(name)
        found = lambda path: self.found(path) is not None
        return Case("POST", f"/1.0/instances/{name}", {"name": name, "migration": True, "project": project},
                    lambda: self.one_of(f"/1.0/instances/{name}/snapshots/one?project={project}", f"/1.0/instances/{name}/snapshots/one", found))

    def refresh_copy(self):
        source, name = self.instance(), self.name()
        copy = {"name": name, "source": {"type": "copy", "source": source}}
        self.must("POST", "/1.0/instances", copy)
        self.snapshot(name, "old")
        self.snapshot(source, "new")
        copy["source"]["refresh"] = True
        return Case("POST", "/1.0/instances", copy, lambda: self.one_of(f"/1.0/instances/{name}/snapshots/new", f"/1.0/instances/{name}/snapshots/old",
                                                                        lambda path: self.found(path) is not None))

    def rebuild(self):
        name = self.instance()
        return Case("POST", f"/1.0/instances/{name}/rebuild", {"source": {"type": "none"}},
                    lambda: "volatile.base_image" not in self.found(f"/1.0/instances/{name}")["config"])

    def prune_snapshots(self):
        name = self.instance()
        path = f"/1.0/instances/{name}"
        self.must("PATCH", path, {"config": {"snapshots.schedule": "@startup"}})
        self.must("PUT", f"{path}/state", {"action": "start"})
        eventually(lambda: self.found(f"{path}/snapshots"), "the snapshot of the start")
        self.must("PATCH", path, {"config": {"snapshots.schedule": "", "snapshots.keep.hourly": "0"}})
        return Case("POST", f"{path}/retention", None, lambda: not self.found(f"{path}/snapshots"))

    def volumes(self, pool):
        return f"/1.0/storage-pools/{pool}/volumes/custom"

    def volume(self):
        name = self.name()
        self.must("POST", self.volumes("default"), {"name": name})
        return name

    def there_is(self, path):
        return lambda: self.found(path) is not None

    def create_volume(self):
        name = self.name()
        return Case("POST", self.volumes("default"), {"name": name}, self.there_is(f"{self.volumes('default')}/{name}"))

    def download_iso(self):
        name = self.name()
        self.image_server.files["/a.iso"] = b"an ISO image"
        body = {"name": name, "content_type": "iso", "source": {"type": "url", "url": self.image_server.url + "/a.iso"}}
        return Case("POST", self.volumes("default"), body, self.there_is(f"{self.volumes('default')}/{name}"))

    def copy_volume(self):
        source, name, pool = self.volume(), self.name(), self.other_pool()
        return Case("POST", self.volumes(pool), {"name": name, "source": {"type": "copy", "name": source, "pool": "default"}},
                    self.there_is(f"{self.volumes(pool)}/{name}"))

    def volume_with_snapshot(self):
        name = self.volume()
        self.must("POST", f"{self.volumes('default')}/{name}/snapshots", {"name": "one"})
        return name

    def copy_volume_with_snapshots(self):
        source, name, pool = self.volume_with_snapshot(), self.name(), self.other_pool()
        return Case("POST", self.volumes(pool), {"name": name, "source": {"type": "copy", "name": source, "pool": "default"}},
                    self.there_is(f"{self.volumes(pool)}/{name}/snapshots/one"))

    def restore_volume(self):
        name = self.volume_with_snapshot()
        later = self.daemon.dir / f"storage-pools/default/custom/default_{name}/later"
        later.touch()
        return Case("PUT", f"{self.volumes('default')}/{name}", {"restore": "one"}, lambda: not later.exists())

    def snapshot_volume(self):
        path = f"{self.volumes('default')}/{self.volume()}/snapshots"
        return Case("POST", path, {"name": "one"}, self.there_is(f"{path}/one"))

    def rename_volume_snapshot(self):
        path = f"{self.volumes('default')}/{self.volume_with_snapshot()}/snapshots"
        return Case("POST", f"{path}/one", {"name": "two"}, lambda: self.one_of(f"{path}/two", f"{path}/one", lambda at: self.found(at) is not None))

    def update_volume_snapshot(self):
        path = f"{self.volumes('default')}/{self.volume_with_snapshot()}/snapshots/one"
        return Case("PATCH", path, {"description": "mine"}, lambda: self.found(path)["description"] == "mine")

    def delete_volume_snapshot(self):
        path = f"{self.volumes('default')}/{self.volume_with_snapshot()}/snapshots/one"
        return Case("DELETE", path, None, lambda: self.found(path) is None)

    def volume_backup(self):
        path = f"{self.volumes('default')}/{self.volume_with_snapshot()}/backups"
        self.must("POST", path, {"name": "kept", "compression_algorithm": "none"})
        return f"{path}/kept"

    def back_up_volume(self):
        path = f"{self.volumes('default')}/{self.volume_with_snapshot()}/backups"
        return Case("POST", path, {"name": "kept", "compression_algorithm": "none"}, self.there_is(f"{path}/kept"))

    def rename_volume_backup(self):
        old = self.volume_backup()
        new = old[:-4] + "other"
        return Case("POST", old, {"name": "other"}, lambda: self.one_of(new, old, lambda path: self.found(path) is not None))

    def delete_volume_backup(self):
        path = self.volume_backup()
        return Case("DELETE", path, None, lambda: self.found(path) is None)

    def import_volume(self):
        if not hasattr(self, "packed_volume"):
            status, self.packed_volume = self.daemon.request("GET", self.volume_backup() + "/export")
            self.assertEqual(status, 200)
        name = self.name()
        return Case("POST", self.volumes("default"), self.packed_volume, headers={"Content-Type": "application/octet-stream", "X-LXD-name": name},
                    there=self.there_is(f"{self.volumes('default')}/{name}/snapshots/one"))

    def update_volume(self):
        path = f"{self.volumes('default')}/{self.volume()}"
        return Case("PATCH", path, {"description": "changed"}, lambda: self.found(path)["description"] == "changed")

    def moved_volume(self, body):
        old = f"{self.volumes('default')}/{self.volume()}"
        new = f"{self.volumes(body.get('pool', 'default'))}/{body['name']}"
        return Case("POST", old, body, lambda: self.one_of(new, old, lambda path: self.found(path) is not None))

    def rename_volume(self):
        return self.moved_volume({"name": self.name()})

    def move_volume(self):
        return self.moved_volume({"name": self.name(), "pool": self.other_pool()})

    def with_volume(self):
        """A running instance, and the volume that it has at /data."""
        name, volume = self.instance("Running"), self.volume()
        self.must("PATCH", f"/1.0/instances/{name}", {"devices": {"data": {"type": "disk", "pool": "default", "source": volume, "path": "/data"}}})
        return name, volume

    def rename_volume_in_use(self):
        (name, old), new = self.with_volume(), self.name()
        self.daemon.exec(name, "sh", "-c", "mkdir /data/inner; mount -t tmpfs none /data/inner; touch /data/inner/mark")

        def there():
            self.must("PATCH", f"/1.0/instances/{name}", {"config": {"limits.processes": "500"}})
            self.daemon.exec(name, "ls", "/data/inner/mark")  # lost if the device was replugged
            return self.found(f"/1.0/instances/{name}")["devices"]["data"]["source"] == new
        return Case("POST", f"{self.volumes('default')}/{old}", {"name": new}, there)

    def refresh_volume(self):
        source, name = self.volume_with_snapshot(), self.volume_with_snapshot()
        stale = self.daemon.dir / f"storage-pools/default/custom/default_{name}/stale"
        stale.touch()
        body = {"name": name, "source": {"type": "copy", "name": source, "pool": "default", "refresh": True}}
        return Case("POST", self.volumes("default"), body, lambda: not stale.exists())

    def snapshot_with_volume(self):
        name, volume = self.with_volume()

        def there():
            self.daemon.exec(name, "true")  # it is not left paused
            return self.found(f"{self.volumes('default')}/{volume}/snapshots/snap0") is not None
        return Case("POST", f"/1.0/instances/{name}/snapshots", {"name": "one", "disk_volumes_mode": "all-exclusive"}, there)

    def move_images(self):
        name, key = self.volume(), "storage.images_volume"
        places = [self.daemon.dir / "images", self.daemon.dir / f"storage-pools/default/custom/default_{name}"]
        self.must("PATCH", "/1.0", {"config": {key: ""}})
        files = sorted(each.name for each in places[0].iterdir())

        def there():
            moved = bool(self.daemon.get("/1.0")["config"].get(key))
            found = [sorted(each.name for each in place.rglob("*") if each.is_file()) for place in places]
            self.assertEqual(found, [[], files] if moved else [files, []])
            self.must("PATCH", "/1.0", {"config": {key: ""}})
            return moved
        return Case("PATCH", "/1.0", {"config": {key: f"default/{name}"}}, there)

    def delete_volume(self):
        path = f"{self.volumes('default')}/{self.volume()}"
        return Case("DELETE", path, None, lambda: self.found(path) is None)

    def restore(self, status, half_way=False):
        name = self.instance(status)
        self.snapshot(name)
        self.must("PATCH", f"/1.0/instances/{name}", {"config": {"user.x": "1"}})
        return Case("PUT", f"/1.0/instances/{name}", {"restore": "one"}, half_way=half_way,
                    there=lambda: self.status(name) == status and "user.x" not in self.found(f"/1.0/instances/{name}")["config"])

    def restore_stopped(self):
        return self.restore("Stopped")

    def restore_running(self):
        return self.restore("Running", half_way=True)

    def create_snapshot(self):
        name = self.instance()
        return Case("POST", f"/1.0/instances/{name}/snapshots", {"name": "one"},
                    lambda: self.found(f"/1.0/instances/{name}/snapshots/one") is not None)

    def update_snapshot(self):
        path = self.snapshot(self.instance())
        return Case("PUT", path, {"expires_at": "2099-01-01T00:00:00Z"}, lambda: self.found(path)["expires_at"].startswith("2099"))

    def rename_snapshot(self):
        old = self.snapshot(self.instance())
        new = old[:-3] + "two"
        return Case("POST", old, {"name": "two"}, lambda: self.one_of(new, old, lambda path: self.found(path) is not None))

    def delete_snapshot(self):
        path = self.snapshot(self.instance())
        return Case("DELETE", path, None, lambda: self.found(path) is None)

    def backup(self, name, called="kept"):
        self.must("POST", f"/1.0/instances/{name}/backups", {"name": called, "compression_algorithm": "none"})
        return f"/1.0/instances/{name}/backups/{called}"

    def create_backup(self):
        name = self.instance()
        self.snapshot(name)
        return Case("POST", f"/1.0/instances/{name}/backups", {"name": "kept", "compression_algorithm": "none"},
                    lambda: self.found(f"/1.0/instances/{name}/backups/kept") is not None)

    def rename_backup(self):
        old = self.backup(self.instance())
        new = old[:-4] + "other"
        return Case("POST", old, {"name": "other"}, lambda: self.one_of(new, old, lambda path: self.found(path) is not None))

    def delete_backup(self):
        path = self.backup(self.instance())
        return Case("DELETE", path, None, lambda: self.found(path) is None)

    def exported(self):
        """A backup with a snapshot, made once."""
        if not hasattr(self, "archive"):
            name = self.instance()
            self.snapshot(name)
            status, self.archive = self.daemon.request("GET", self.backup(name) + "/export")
            self.assertEqual(status, 200)
            self.must("DELETE", f"/1.0/instances/{name}")
        return self.archive

    def import_instance(self):
        name = self.name()
        return Case("POST", "/1.0/instances", self.exported(), headers={"Content-Type": "application/octet-stream", "X-LXD-name": name},
                    there=lambda: self.status(name) == "Stopped" and self.found(f"/1.0/instances/{name}/snapshots/one") is not None)

    def import_streams(self):
        """The same of an optimised backup, which makes its volumes anew."""
        if not hasattr(self, "streams"):
            name = self.name()
            self.must("POST", "/1.0/storage-pools", {"name": "streams", "driver": "btrfs", "config": {"size": "256MiB"}})
            self.must("POST", "/1.0/instances", {"name": name, "source": {"type": "none"}, "devices": {"root": {"type": "disk", "path": "/", "pool": "streams"}}})
            self.snapshot(name)
            self.must("POST", f"/1.0/instances/{name}/backups", {"name": "kept", "compression_algorithm": "none", "optimized_storage": True})
            status, self.streams = self.daemon.request("GET", f"/1.0/instances/{name}/backups/kept/export")
            self.assertEqual(status, 200)
            self.must("DELETE", f"/1.0/instances/{name}")
        name = self.name()
        return Case("POST", "/1.0/instances", self.streams, headers={"Content-Type": "application/octet-stream", "X-LXD-name": name},
                    there=lambda: self.status(name) == "Stopped" and self.found(f"/1.0/instances/{name}/snapshots/one") is not None)

    def publish(self, **source):
        before = self.images()
        body = {"source": source, "compression_algorithm": "none", "properties": {"serial": uuid.uuid4().hex}}
        return Case("POST", "/1.0/images", body, lambda: len(self.images()) > len(before))

    def publish_instance(self):
        return self.publish(type="instance", name=self.instance())

    def publish_snapshot(self):
        name = self.instance()
        self.snapshot(name)
        return self.publish(type="snapshot", name=f"{name}/one")

    def has_scratch(self, name, recorded):
        """What runs is as its record says, after an undoing as well."""
        pid = self.found(f"/1.0/instances/{name}/state")["pid"]
        mounted = " /scratch " in pathlib.Path(f"/proc/{pid}/mounts").read_text()
        if mounted != recorded():
            raise AssertionError(f"/scratch of {name}: {mounted} inside, {recorded()} on record")
        return mounted

    def update_running(self):
        name = self.instance("Running")
        change = {"config": {"limits.processes": "99"}, "devices": {"scratch": {"type": "disk", "source": "tmpfs:", "path": "/scratch"}}}
        return Case("PATCH", f"/1.0/instances/{name}", change,
                    lambda: self.has_scratch(name, lambda: "scratch" in self.found(f"/1.0/instances/{name}")["devices"]))

    def delete_instance(self):
        name = self.instance()
        return Case("DELETE", f"/1.0/instances/{name}", None, lambda: self.status(name) is None)

    def trash_entry(self, name):
        return next((f"/1.0/trash/{one['id']}" for one in self.daemon.get("/1.0/trash?recursion=1") if one["name"] == name), None)

    def trashing(self, path):
        return Case("DELETE", f"{path}?trash=true", None, lambda: self.trash_entry(path.split("/")[-1]) is not None)

    def trash_instance(self):
        name = self.instance()
        self.snapshot(name)
        return self.trashing(f"/1.0/instances/{name}")

    def trash_volume(self):
        return self.trashing(f"{self.volumes('default')}/{self.volume_with_snapshot()}")

    def trashed(self, case):
        """The URLs of the resource and of its entry."""
        self.must("DELETE", case.path)
        path = case.path.split("?")[0]
        return path, self.trash_entry(path.split("/")[-1])

    def undeletion(self, path, entry):
        return Case("POST", f"{entry}/restore", {}, self.there_is(f"{path}/snapshots/one"))

    def undelete_instance(self):
        return self.undeletion(*self.trashed(self.trash_instance()))

    def undelete_volume(self):
        return self.undeletion(*self.trashed(self.trash_volume()))

    def delete_from_trash(self):
        _, entry = self.trashed(self.trash_instance())
        return Case("DELETE", entry, None, lambda: self.found(entry) is None)

    def restore_volume_with_trash(self):
        case = self.restore_volume()
        name = case.path.split("/")[-1]

        def is_kept():
            entry = self.trash_entry(name)
            return entry is not None and any(self.daemon.dir.glob(f"storage-pools/default/custom/*{entry.split('/')[-1]}/later"))
        return Case("PUT", f"{case.path}?trash=true", case.body, lambda: case.there() and is_kept())

    def images(self):
        return {i["fingerprint"] for i in self.daemon.get("/1.0/images?recursion=1")}

    def arch(self):
        return self.daemon.get("/1.0/images?recursion=1")[0]["architecture"]

    def import_unified(self):
        before = self.images()
        return Case("POST", "/1.0/images", tiny_image(self.arch()), lambda: len(self.images()) > len(before),
                    {"Content-Type": "application/octet-stream"})

    def import_split(self):
        before = self.images()
        text = json.dumps({"architecture": self.arch(), "creation_date": 1, "properties": {"serial": uuid.uuid4().hex}}).encode()
        body, headers = split_form(tar_of(metadata_yaml=text), tar_of(etc__motd=b"hello\n"))
        return Case("POST", "/1.0/images", body, lambda: len(self.images()) > len(before), headers)

    def image(self):
        before = self.images()
        self.must("POST", "/1.0/images", tiny_image(self.arch()), {"Content-Type": "application/octet-stream"})
        return (self.images() - before).pop()

    def delete_image(self):
        image = self.image()
        return Case("DELETE", f"/1.0/images/{image}", None, lambda: image not in self.images())

    def delete_unpacked_image(self):
        image, name = self.image(), self.name()
        self.must("POST", "/1.0/instances", {"name": name, "source": {"type": "image", "fingerprint": image}})
        self.must("DELETE", f"/1.0/instances/{name}")
        return Case("DELETE", f"/1.0/images/{image}", None, lambda: image not in self.images())

    def update_image(self):
        image = self.image()
        return Case("PATCH", f"/1.0/images/{image}", {"properties": {"x": "1"}},
                    lambda: self.found(f"/1.0/images/{image}")["properties"].get("x") == "1")

    def create_alias(self):
        name, target = self.name(), next(iter(self.images()))
        return Case("POST", "/1.0/images/aliases", {"name": name, "target": target},
                    lambda: self.found(f"/1.0/images/aliases/{name}") is not None)

    def link(self):
        self.serial += 1
        return f"{self.serial:x}{self.daemon.tag}"[:15]

    def network_body(self, **more):
        self.serial += 1
        address = f"10.{60 + os.getpid() % 40}.{self.serial % 256}.1/24"
        return {"config": {"ipv4.address": address, "ipv4.nat": "true", "ipv6.address": "none"}, **more}

    def network(self):
        name = self.link()
        self.must("POST", "/1.0/networks", self.network_body(name=name))
        return name

    def is_network(self, name):
        return self.found(f"/1.0/networks/{name}") is not None and self.found(f"/1.0/networks/{name}")["managed"]

    def create_network(self):
        name = self.link()
        return Case("POST", "/1.0/networks", self.network_body(name=name), lambda: self.is_network(name))

    def update_network(self):
        name, body = self.network(), self.network_body()
        return Case("PATCH", f"/1.0/networks/{name}", body,
                    lambda: self.found(f"/1.0/networks/{name}")["config"]["ipv4.address"] == body["config"]["ipv4.address"])

    def rename_network(self):
        old, new = self.network(), self.link()
        return Case("POST", f"/1.0/networks/{old}", {"name": new}, lambda: self.one_of(new, old, self.is_network))

    def delete_network(self):
        name = self.network()
        return Case("DELETE", f"/1.0/networks/{name}", None, lambda: not self.is_network(name))

    def pool(self):
        name = self.name()
        self.must("POST", "/1.0/storage-pools", {"name": name, "driver": "dir"})
        return name

    def is_pool(self, name):
        return self.found(f"/1.0/storage-pools/{name}") is not None

    def create_pool(self):
        name = self.name()
        return Case("POST", "/1.0/storage-pools", {"name": name, "driver": "dir"}, lambda: self.is_pool(name))

    def update_pool(self):
        name = self.pool()
        return Case("PATCH", f"/1.0/storage-pools/{name}", {"config": {"user.x": "1"}},
                    lambda: self.found(f"/1.0/storage-pools/{name}")["config"].get("user.x") == "1")

    def grow_pool(self):
        if getattr(self, "grown", None):  # each takes the next start of the daemon some time
            self.must("DELETE", f"/1.0/storage-pools/{self.grown}")
        name = self.grown = self.name()
        self.must("POST", "/1.0/storage-pools", {"name": name, "driver": "btrfs", "config": {"size": "128MiB"}})

        def there():
            config, total = self.found(f"/1.0/storage-pools/{name}")["config"], self.found(f"/1.0/storage-pools/{name}/resources")["space"]["total"]
            options = next(line.split()[3] for line in pathlib.Path("/proc/self/mounts").read_text().splitlines() if line.split()[1] == f"{self.daemon.dir}/storage-pools/{name}")
            grown = config["size"] == "256MiB"
            self.assertEqual((total >> 20, config.get("btrfs.mount_options"), "noatime" in options), (256, "noatime", True) if grown else (128, None, False))
            return grown
        return Case("PATCH", f"/1.0/storage-pools/{name}", {"config": {"size": "256MiB", "btrfs.mount_options": "noatime"}}, there)

    def lost(self, kind, steps, folder, url):
        """What lies in a folder and has no record. If it gets none, it does so now: the next case is not to find it."""
        (self.daemon.dir / "storage-pools" / folder).mkdir(parents=True)

        def there():
            has_record = self.found(url) is not None
            if not has_record:
                self.must("POST", "/internal/recover/import", {})
            return has_record
        return Case("POST", "/internal/recover/import", {}, there, plan={"kind": kind, "steps": [{"kind": step} for step in steps]})

    def recover_pool(self):
        name = self.name()
        return self.lost("pool.recover", ["pool.take"], f"{name}/.trash", f"/1.0/storage-pools/{name}")

    def recover_instance(self):
        name = self.name()
        return self.lost("instance.recover", ["volume.check", "instance.find"], f"default/containers/{name}/rootfs", f"/1.0/instances/{name}")

    def recover_volume(self):
        name = self.name()
        return self.lost("volume.recover", ["volume.check"], f"default/custom/default_{name}", f"/1.0/storage-pools/default/volumes/custom/{name}")

    def delete_pool(self):
        name = self.pool()
        return Case("DELETE", f"/1.0/storage-pools/{name}", None, lambda: not self.is_pool(name))

    def profile(self):
        name = self.name()
        self.must("POST", "/1.0/profiles", {"name": name})
        return name

    def is_profile(self, name):
        return self.found(f"/1.0/profiles/{name}") is not None

    def create_profile(self):
        name = self.name()
        return Case("POST", "/1.0/profiles", {"name": name}, lambda: self.is_profile(name))

    def update_profile(self):
        name = self.profile()
        return Case("PATCH", f"/1.0/profiles/{name}", {"config": {"user.x": "1"}},
                    lambda: self.found(f"/1.0/profiles/{name}")["config"].get("user.x") == "1")

    def update_profile_in_use(self):
        name, user = self.profile(), self.instance("Running")
        self.must("PATCH", f"/1.0/instances/{user}", {"profiles": ["default", name]})
        change = {"devices": {"scratch": {"type": "disk", "source": "tmpfs:", "path": "/scratch"}}}
        return Case("PATCH", f"/1.0/profiles/{name}", change,
                    lambda: self.has_scratch(user, lambda: "scratch" in self.found(f"/1.0/profiles/{name}")["devices"]))

    def rename_profile(self):
        old, new = self.profile(), self.name()
        return Case("POST", f"/1.0/profiles/{old}", {"name": new}, lambda: self.one_of(new, old, self.is_profile))

    def delete_profile(self):
        name = self.profile()
        return Case("DELETE", f"/1.0/profiles/{name}", None, lambda: not self.is_profile(name))

    def a_certificate(self):
        """The body of a request that trusts a new one, and its fingerprint."""
        pem = subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "2",
                              "-subj", "/CN=" + self.name(), "-keyout", "/dev/null"], check=True, capture_output=True, text=True).stdout
        der = ssl.PEM_cert_to_DER_cert(pem)
        return {"type": "client", "name": self.name(), "certificate": base64.b64encode(der).decode()}, hashlib.sha256(der).hexdigest()

    def certificate(self):
        body, fingerprint = self.a_certificate()
        self.must("POST", "/1.0/certificates", body)
        return fingerprint

    def is_certificate(self, fingerprint):
        return self.found(f"/1.0/certificates/{fingerprint}") is not None

    def create_certificate(self):
        body, fingerprint = self.a_certificate()
        return Case("POST", "/1.0/certificates", body, lambda: self.is_certificate(fingerprint),
                    plan={"kind": "certificate.create", "steps": []})

    def update_certificate(self):
        url = "/1.0/certificates/" + self.certificate()
        return Case("PATCH", url, {"restricted": True, "projects": ["default"]}, lambda: self.found(url)["restricted"])

    def delete_certificate(self):
        fingerprint = self.certificate()
        return Case("DELETE", f"/1.0/certificates/{fingerprint}", None, lambda: not self.is_certificate(fingerprint))

    def group(self):
        name = self.name()
        self.must("POST", "/1.0/auth/groups", {"name": name})
        return f"/1.0/auth/groups/{name}"

    def update_group(self):
        url = self.group()
        viewer = {"entity_type": "server", "url": "/1.0", "entitlement": "viewer"}
        return Case("PATCH", url, {"permissions": [viewer]}, lambda: self.found(url)["permissions"] == [viewer])

    def rename_group(self):
        url, name = self.group(), self.name()
        return Case("POST", url, {"name": name}, lambda: self.found(url) is None and self.found(f"/1.0/auth/groups/{name}") is not None)

    def create_identity(self):
        body, fingerprint = self.a_certificate()
        return Case("POST", "/1.0/auth/identities/tls", {"name": "x", "certificate": body["certificate"]},
                    lambda: self.found(f"/1.0/auth/identities/tls/{fingerprint}") is not None,
                    plan={"kind": "auth.identity", "steps": []})

    def create_mapping(self):
        name = self.name()
        return Case("POST", "/1.0/auth/identity-provider-groups", {"name": name},
                    lambda: self.found(f"/1.0/auth/identity-provider-groups/{name}") is not None)

    def project(self):
        name = self.name()
        self.must("POST", "/1.0/projects", {"name": name})
        return name

    def is_project(self, name):
        there = self.found(f"/1.0/projects/{name}") is not None
        own = self.daemon.request("GET", f"/1.0/profiles/default?project={name}")[0] == 200
        assert there == own, f"project {name} and its profile are not of one mind"
        return there

    def create_project(self):
        name = self.name()
        return Case("POST", "/1.0/projects", {"name": name}, lambda: self.is_project(name))

    def update_project(self):
        name = self.project()
        return Case("PATCH", f"/1.0/projects/{name}", {"config": {"limits.instances": "3"}},
                    lambda: self.found(f"/1.0/projects/{name}")["config"].get("limits.instances") == "3")

    def rename_project(self):
        old, new = self.project(), self.name()
        return Case("POST", f"/1.0/projects/{old}", {"name": new}, lambda: self.one_of(new, old, self.is_project))

    def delete_project(self):
        name = self.project()
        return Case("DELETE", f"/1.0/projects/{name}", None, lambda: not self.is_project(name))

    def update_server(self):
        self.serial += 1
        days = str(100 + self.serial)
        return Case("PATCH", "/1.0", {"config": {"operations.retention.days": days}},
                    lambda: self.daemon.get("/1.0")["config"].get("operations.retention.days") == days)

    def sink(self):
        name = self.name()
        self.must("POST", "/1.0/sinks", {"name": name, "type": "file"})
        self.addCleanup(self.daemon.request, "DELETE", f"/1.0/sinks/{name}")
        return name

    def is_sink(self, name):
        return self.found(f"/1.0/sinks/{name}") is not None

    def create_sink(self):
        name = self.name()
        self.addCleanup(self.daemon.request, "DELETE", f"/1.0/sinks/{name}")
        return Case("POST", "/1.0/sinks", {"name": name, "type": "file"}, lambda: self.is_sink(name))

    def update_sink(self):
        name = self.sink()
        return Case("PATCH", f"/1.0/sinks/{name}", {"description": "other"},
                    lambda: self.found(f"/1.0/sinks/{name}")["description"] == "other")

    def delete_sink(self):
        name = self.sink()
        return Case("DELETE", f"/1.0/sinks/{name}", None, lambda: not self.is_sink(name))

    def judge(self, case, operation, committed):
        problems = []
        wanted = ("succeeded",) if committed else BACK
        if operation["state"] not in wanted:
            problems.append(f"it ended as {operation['state']}: {operation['err']}, {operation['left_behind']}")
        if case.there() != committed and not (case.half_way and not committed):
            problems.append(f"after {operation['state']} the change is {'there' if case.there() else 'not there'}")
        deadline = time.monotonic() + SETTLE_SECONDS
        while (left := self.host.problems()) and time.monotonic() < deadline:
            time.sleep(0.1)
        return problems + left

    def kill_everywhere(self, kind, make, seen):
        report = []
        points = self.points(self.plan_of(make()), seen)
        for point, again, committed in points:
            case = make()
            operation = self.kill_at(case, kind, point, again)
            story = f"{make.__name__}, {point}" + "".join(f", then {later}" for later in again)
            problems = [f"{story}: {problem}" for problem in self.judge(case, operation, committed)]
            report += problems
            for problem in problems:
                print(problem, file=sys.stderr)
            self.assertLess(len(report), 10, "\n".join(report))
        return report

    def test_every_saga_survives_a_kill_at_each_point(self):
        known = set(self.daemon.get("/internal/faults")["sagas"]) - {"instance.arrive", "instance.depart", "instance.takeover"}  # the tests of clusters have several daemons for them
        known -= {"backup.store", "instance.view"}  # in backup_kill_test.py
        derived = {f"{kind['type']}.{verb}" for kind in self.daemon.get("/1.0/metadata/resources") for verb in ("create", "update", "rename", "delete")}
        self.assertEqual(known - derived - {"apply.document", "apply.force", "apply.revert", "apply.release"}, set(self.CASES) - derived, "each saga has a case here, in resource_contract_test.py or in apply_kill_test.py")
        report = []
        for kind, cases in list(self.CASES.items())[PART - 1::PARTS]:
            if ONLY and kind not in ONLY:
                continue
            begin = time.monotonic()
            kills, seen = self.kills, set()
            for case in cases:
                report += self.kill_everywhere(kind, getattr(self, case), seen)
            print(f"{kind}: {self.kills - kills} kills, {time.monotonic() - begin:.0f} s", file=sys.stderr)
            self.clear()
        print(f"{self.kills} kills", file=sys.stderr)
        self.assertEqual(report, [], "\n".join(report))

    def clear(self):
        """The instances that the cases made."""
        for url in self.daemon.get("/1.0/instances"):
            self.daemon.outcome("PUT", f"{url}/state", {"action": "stop", "force": True})
            self.must("DELETE", url)
        for url in self.daemon.get("/1.0/trash"):
            self.must("DELETE", url)


if __name__ == "__main__":
    unittest.main(verbosity=2)
