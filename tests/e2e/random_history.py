"""Random histories of containers and custom volumes with few names, compared with a model. TROUPE_SEED and TROUPE_STEPS choose them.

A test class mixes RandomHistoryCases into a DaemonTest, whose pool "default" is the one under test."""

import dataclasses
import io
import os
import random
import signal
import sys
import tarfile

from driver_cases import INSTANCES, VOLUMES, Api, members_of
from troupe_e2e import eventually

SNAPSHOT_NAMES = ("snap0", "snap1", "snap2")
IMAGE_TEXT = "from the image"
STEPS_BETWEEN_READINGS = 20
TRASH_MAX = 3


@dataclasses.dataclass(frozen=True)
class Kind:
    url: str
    names: tuple
    file: str  # in the file API
    tree: str  # in an export
    snapshot_trees: str


CONTAINERS = Kind(INSTANCES, ("a", "b", "c81d4e2e-bcf2-41e6-869b-7df92533d2db"), "/file", "backup/container/rootfs", "backup/snapshots/{}/rootfs")
CUSTOM_VOLUMES = Kind(VOLUMES, ("x", "y", "z"), "/file", "backup/volume", "backup/volume-snapshots/{}")


@dataclasses.dataclass
class Contents:
    """The text of a volume's one file, and of that file in each snapshot."""

    text: str
    snapshots: dict = dataclasses.field(default_factory=dict)


def tiny_image():
    out = io.BytesIO()
    files = {"metadata.yaml": f"architecture: {os.uname().machine}\ncreation_date: 1\n", "rootfs/file": IMAGE_TEXT}
    with tarfile.open(fileobj=out, mode="w") as tar:
        for name, text in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(text)
            tar.addfile(entry, io.BytesIO(text.encode()))
    return out.getvalue()


class History:
    """Each step_* method changes the server and the model in the same way. It returns False if it is not possible now."""

    def __init__(self, test, seed):
        self.test, self.random, self.log = test, random.Random(seed), []
        self.volumes = {CONTAINERS: {}, CUSTOM_VOLUMES: {}}  # Contents by name
        self.trash = {}  # kind and Contents, by the ID of the entry
        self.image = {"type": "image", "alias": "tiny"}

    def send(self, method, path, body=None, headers=None):
        self.log.append(f"{method} {path} {body or ''}")
        self.test.must(method, path, body, headers)

    def pick(self, choices):
        choices = list(choices)
        return self.random.choice(choices) if choices else None

    def free_name(self, kind):
        return self.pick(name for name in kind.names if name not in self.volumes[kind])

    def with_snapshot(self, kind):
        """The names of a volume and of one of its snapshots, or None."""
        return self.pick((name, snapshot) for name, contents in self.volumes[kind].items() for snapshot in contents.snapshots)

    def write(self, kind, name):
        text = f"written at request {len(self.log)}"
        self.send("POST", f"{kind.url}/{name}/files?path={kind.file}", text.encode(), {"X-LXD-type": "file"})
        self.volumes[kind][name].text = text

    def assert_text(self, kind, name):
        found = self.test.daemon.request("GET", f"{kind.url}/{name}/files?path={kind.file}")
        self.test.assertEqual(found, (200, self.volumes[kind][name].text.encode()), name)

    def read_back_everything(self):
        for kind, volumes in self.volumes.items():
            for name, contents in volumes.items():
                wanted = {kind.snapshot_trees.format(snapshot) + kind.file: text for snapshot, text in contents.snapshots.items()}
                wanted[kind.tree + kind.file] = contents.text
                members = members_of(self.test.export(f"{kind.url}/{name}"))
                self.test.assertEqual({path: data.decode() for path, data in members.items() if path.endswith(kind.file)}, wanted, name)

    def may_use_trash(self):
        return len(self.trash) < TRASH_MAX and self.random.random() < 0.3

    def send_to_trash(self, kind, contents, method, path, body=None):
        self.send(method, f"{path}?trash=true", body)
        entry, = {each["id"] for each in self.test.daemon.get("/1.0/trash?recursion=1")} - self.trash.keys()
        self.trash[entry] = kind, contents

    def overwrite(self, kind, name, text, method, path, body):
        contents = self.volumes[kind][name]
        if self.may_use_trash():
            self.send_to_trash(kind, Contents(contents.text), method, path, body)
        else:
            self.send(method, path, body)
        contents.text = text
        self.assert_text(kind, name)

    def step_create(self, kind):
        name = self.free_name(kind)
        if not name or len(self.volumes[kind]) > 1:  # the last name is left to copies
            return False
        self.send("POST", kind.url, {"name": name, "source": self.image} if kind is CONTAINERS else {"name": name})
        self.volumes[kind][name] = Contents("")
        self.write(kind, name)
        return True

    def step_snapshot(self, kind):
        """Takes snapshots of one name of several volumes, as a schedule does."""
        snapshot = self.pick(SNAPSHOT_NAMES)
        names = [name for name, contents in self.volumes[kind].items() if snapshot not in contents.snapshots and self.random.random() < 0.8]
        for name in names:
            self.write(kind, name)
            self.send("POST", f"{kind.url}/{name}/snapshots", {"name": snapshot})
            self.volumes[kind][name].snapshots[snapshot] = self.volumes[kind][name].text
        return bool(names)

    def send_copy(self, kind, source, name, contents):
        where = {"source": source} if kind is CONTAINERS else {"pool": "default", "name": source}
        without_snapshots = {} if contents.snapshots else {"instance_only" if kind is CONTAINERS else "volume_only": True}
        self.send("POST", kind.url, {"name": name, "source": {"type": "copy", **where, **without_snapshots}})
        self.volumes[kind][name] = contents

    def step_copy(self, kind):
        source, name = self.pick(self.volumes[kind]), self.free_name(kind)
        if not source or not name:
            return False
        original = self.volumes[kind][source]
        self.send_copy(kind, source, name, Contents(original.text, dict(original.snapshots) if self.random.random() < 0.6 else {}))
        return True

    def step_copy_snapshot(self, kind):
        source, name = self.with_snapshot(kind), self.free_name(kind)
        if not source or not name:
            return False
        self.send_copy(kind, "/".join(source), name, Contents(self.volumes[kind][source[0]].snapshots[source[1]]))
        return True

    def step_restore(self, kind):
        if not (chosen := self.with_snapshot(kind)):
            return False
        name, snapshot = chosen
        self.overwrite(kind, name, self.volumes[kind][name].snapshots[snapshot], "PUT", f"{kind.url}/{name}", {"restore": snapshot})
        return True

    def step_rebuild(self, kind):
        name = self.pick(name for name, contents in self.volumes[kind].items() if not contents.snapshots)
        if kind is not CONTAINERS or not name:
            return False
        self.overwrite(kind, name, IMAGE_TEXT, "POST", f"{kind.url}/{name}/rebuild", {"source": self.image})
        return True

    def step_rename(self, kind):
        former, name = self.pick(self.volumes[kind]), self.free_name(kind)
        if not former or not name:
            return False
        self.send("POST", f"{kind.url}/{former}", {"name": name})
        self.volumes[kind][name] = self.volumes[kind].pop(former)
        return True

    def step_delete_snapshot(self, kind):
        if not (chosen := self.with_snapshot(kind)):
            return False
        name, snapshot = chosen
        self.send("DELETE", f"{kind.url}/{name}/snapshots/{snapshot}")
        del self.volumes[kind][name].snapshots[snapshot]
        return True

    def step_delete(self, kind):
        if len(self.volumes[kind]) < 2:
            return False
        name = self.pick(self.volumes[kind])
        contents = self.volumes[kind].pop(name)
        if self.may_use_trash():
            self.send_to_trash(kind, contents, "DELETE", f"{kind.url}/{name}")
        else:
            self.send("DELETE", f"{kind.url}/{name}")
        return True

    def step_restore_from_trash(self, kind):
        entry = self.pick(entry for entry, (its_kind, _) in self.trash.items() if its_kind is kind)
        name = self.free_name(kind)
        if not entry or not name:
            return False
        self.send("POST", f"/1.0/trash/{entry}/restore", {"name": name})
        self.volumes[kind][name] = self.trash.pop(entry)[1]
        self.assert_text(kind, name)
        return True

    def step_delete_from_trash(self, _):
        if not (entry := self.pick(self.trash)):
            return False
        self.send("DELETE", f"/1.0/trash/{entry}")
        del self.trash[entry]
        return True

    def step_restart(self, _):
        """Reads first, because a start finds the parts again, and so hides what the daemon had wrong in memory."""
        self.read_back_everything()
        how = self.pick((signal.SIGTERM, signal.SIGKILL))
        self.log.append(f"restart by {how.name}")
        self.test.daemon.stop(how)
        self.test.daemon.start()
        return True

    def take_step(self):
        weights = {self.step_create: 4, self.step_snapshot: 10, self.step_copy: 10, self.step_copy_snapshot: 3, self.step_restore: 8,
                   self.step_rebuild: 10, self.step_rename: 2, self.step_delete_snapshot: 8, self.step_delete: 4,
                   self.step_restore_from_trash: 6, self.step_delete_from_trash: 0.5, self.step_restart: 0.7}
        while not self.random.choices(list(weights), list(weights.values()))[0](self.pick(self.volumes)):
            pass

    def delete_all_volumes(self):
        for kind, volumes in self.volumes.items():
            for name in volumes:
                self.send("DELETE", f"{kind.url}/{name}")
            volumes.clear()

    def read_and_delete_everything(self):
        while True:
            self.read_back_everything()
            self.delete_all_volumes()
            if not any([self.step_restore_from_trash(kind) for kind in self.volumes]):
                return


class RandomHistoryCases(Api):
    steps = 80

    def leftovers(self):
        """What the driver's own tools show of containers and custom volumes."""
        return []

    def test_every_snapshot_keeps_its_data_in_a_random_history(self):
        seed, steps = int(os.environ.get("TROUPE_SEED", "1")), int(os.environ.get("TROUPE_STEPS", self.steps))
        image = self.daemon.home / "tiny.tar"
        image.write_bytes(tiny_image())
        self.daemon.troupe("image", "import", image, "--alias", "tiny")
        history = History(self, seed)
        try:
            for step in range(1, steps + 1):
                history.take_step()
                if step % STEPS_BETWEEN_READINGS == 0:
                    history.read_back_everything()
            history.read_and_delete_everything()
        except AssertionError:
            print(f"TROUPE_SEED={seed} failed in step {step}, after:", *history.log, sep="\n", file=sys.stderr)
            raise
        eventually(lambda: not self.leftovers(), "the end of the deleted volumes")
        self.assertEqual(self.warnings(), {})
