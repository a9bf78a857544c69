"""Random transfers of containers beside random pushes, deletes, restores and expiries. A transfer that succeeds must bring a state that its
source really had, with all of its snapshots; a move must bring every acknowledged write; a transfer that fails must leave nothing.

TROUPE_ROUNDS (40), TROUPE_SEED (1), TROUPE_FIRST_ROUND (0) and TROUPE_WORKERS (6) choose what runs. A round's choices depend on the seed and
its number only; the timing of the race differs from run to run."""

import collections
import concurrent.futures
import datetime
import os
import random
import stat
import threading
import time
import unittest

from migration_cases import MODES
from pair_e2e import Pair
from troupe_e2e import eventually
from volume_tree import add_small_image, differences, hash_of, root_of, tree_of

ROUNDS, SEED, FIRST_ROUND, WORKERS = (int(os.environ.get(f"TROUPE_{name}", default))
                                      for name, default in (("ROUNDS", 40), ("SEED", 1), ("FIRST_ROUND", 0), ("WORKERS", 6)))
KINDS = ("copy", "move", "refresh", "copy_of_snapshot", "remote_copy", "remote_move", "remote_refresh", "remote_copy_of_snapshot", "backup", "publish")
SAME_TIME = (1_700_000_000, 1_700_000_000)
SLOW_WRITE = "Writing a file"  # on `dir`, an answered push holds its pin until the kernel has flushed the file system
Place = collections.namedtuple("Place", "remote daemon pool")


class Failed(Exception):
    """The transfer has reported a failure."""


def must(daemon, *request):
    status, error = eventually(lambda: SLOW_WRITE not in (got := daemon.outcome(*request))[1] and got, "the end of a write")
    assert status in (200, 201), f"{request[:2]}: {error}"


def attempt(daemon, *request):
    status, error = daemon.outcome(*request)
    if status != 200:
        raise Failed(error)


def root_disk(pool):
    return {"root": {"type": "disk", "path": "/", "pool": pool}}


def change_files(root, choose):
    """Random changes in root/data. All files have the same time and few sizes, so that neither tells them apart."""
    data = root / "root" / "data"
    data.mkdir(exist_ok=True)
    for _ in range(choose.randint(2, 8)):
        path, other = (data / name for name in choose.sample("abcdef", 2))
        what = choose.choice(("write", "write", "write", "swap", "hard link", "split", "symlink", "fifo", "directory", "remove", "owner", "attribute", "attribute"))
        is_plain = lambda each: each.is_file() and not each.is_symlink()
        if what in ("owner", "attribute"):
            if is_plain(path) or path.is_dir() and not path.is_symlink():
                change_metadata(path, what, choose)
            elif os.path.lexists(path):  # a link or a FIFO, which can have no user.* attributes
                os.setxattr(path, "trusted.note", choose.randbytes(8), follow_symlinks=False)
            continue
        content = path.read_bytes() if what == "split" and is_plain(path) else choose.randbytes(choose.choice((0, 16, 16, 16, 70_000)))
        if os.path.lexists(path):
            path.rmdir() if stat.S_ISDIR(path.lstat().st_mode) else path.unlink()
        if what in ("write", "split"):
            path.write_bytes(content)
            os.utime(path, SAME_TIME)
        elif what in ("swap", "hard link") and is_plain(other):
            other.rename(path) if what == "swap" else os.link(other, path)
        elif what == "symlink":
            path.symlink_to(choose.choice(("/nowhere", "../file")))
        elif what in ("fifo", "directory"):
            os.mkfifo(path) if what == "fifo" else path.mkdir()
    if choose.random() < 0.3 and (root / "etc" / "b").exists():  # same size and time, and on an overlay a whiteout
        (root / "etc" / "b").rename(root / "etc" / "a")


def change_metadata(path, what, choose):
    if what == "owner":
        os.chown(path, choose.randrange(3000), choose.randrange(3000))
        return path.chmod(choose.choice((0o600, 0o755, 0o4751, 0o2770)))
    name = choose.choice(("user.note", "trusted.note", "trusted.other"))
    os.removexattr(path, name) if name in os.listxattr(path) else os.setxattr(path, name, choose.randbytes(choose.choice((0, 1, 200))))


class Round:
    """One source, one transfer, and what happens to the source meanwhile."""

    def __init__(self, test, number):
        self.test, self.choose = test, random.Random(f"{SEED}/{number}")
        self.kind, self.mode = KINDS[number % len(KINDS)], self.choose.choice(MODES)
        self.source = self.choose.choice(test.places)
        is_remote = self.kind.startswith("remote")
        self.target = self.choose.choice([each for each in test.places if (each.daemon is not self.source.daemon) == is_remote
                                          and (each != self.source or self.kind != "move")])
        self.disturbances = self.choose.choices(("push", "push", "delete_file", "delete_snapshot", "expire", "restore", "delete"), k=self.choose.randrange(4))
        if self.kind == "remote_copy" and number // len(KINDS) % 2 == 0:  # as test_copies_in_all_modes_bring_files_and_snapshots
            self.source, self.target, self.mode, self.disturbances = test.places[0], test.places[2], MODES[number // len(KINDS) % 3], []
        self.name, self.copy = (test.near.name(f"{word}{number}") for word in ("source", "target"))
        self.url = f"/1.0/instances/{self.name}"
        self.snapshots, self.states = {}, []  # the trees of the snapshots; those that the source has had since the transfer began
        self.doomed, self.log = set(), []  # snapshots that may be missing
        self.title = f"round {number} of seed {SEED}: {self.kind} ({self.mode}) from {self.source.remote}/{self.source.pool} to {self.target.remote}/{self.target.pool}"

    def run(self):
        try:
            self.prepare()
            before = tree_of(self.target.daemon, self.copy) if self.kind.endswith("refresh") else None
            failure = self.race()
            self.check_failed(failure, before) if failure else self.check_arrived()
            return "failed" if failure else "arrived"
        except Exception as problem:
            raise AssertionError("\n".join([self.title, *self.log, str(problem)])) from problem
        finally:
            self.source.daemon.delete(self.name, check=False)
            self.target.daemon.delete(self.copy, check=False)

    # --- the source

    def prepare(self):
        daemon = self.source.daemon
        must(daemon, "POST", "/1.0/instances", {"name": self.name, "profiles": [], "devices": root_disk(self.source.pool), "source": {"type": "image", "alias": "small"}})
        for text, snapshot in (("first", "one"), ("second", "two"), ("third", None)):
            with root_of(daemon, self.name, writable=True) as root:
                change_files(root, self.choose)
            if snapshot:
                must(daemon, "POST", f"{self.url}/files?path=/root/file", text.encode())
                must(daemon, "POST", f"{self.url}/snapshots", {"name": snapshot})
                self.snapshots[snapshot] = tree_of(daemon, self.name)
            else:
                daemon.lxc("file", "push", "-", f"{self.name}/root/file", stdin=text)
            if snapshot == "one" and self.kind.endswith("refresh"):
                self.remote("copy") if self.kind.startswith("remote") else self.local_copy(self.name)
        self.states.append(tree_of(daemon, self.name))
        assert self.states[0]["root/file"]["content"] == hash_of(b"third"), "the push is not in the source"

    def disturb(self, what, choose):
        """Does one thing to the source, and notes its effect if it was acknowledged."""
        snapshot, content, now = choose.choice(list(self.snapshots)), choose.randbytes(choose.choice((5, 300_000))), self.states[-1]
        path = choose.choice(("root/file", "root/pushed"))
        pushed = {"mode": stat.S_IFREG | 0o644, "owner": (0, 0), "attributes": {}, "inode": path, **now.get(path, {}), "content": hash_of(content)}
        past = (datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(seconds=5)).isoformat()
        request, after = {
            "push": (("POST", f"{self.url}/files?path=/{path}", content), {**now, path: pushed}),
            "delete_file": (("DELETE", f"{self.url}/files?path=/{path}"), {key: entry for key, entry in now.items() if key != path}),
            "delete_snapshot": (("DELETE", f"{self.url}/snapshots/{snapshot}"), now),
            "expire": (("PUT", f"{self.url}/snapshots/{snapshot}", {"expires_at": past}), now),
            "restore": (("PUT", self.url, {"restore": snapshot}), self.snapshots[snapshot]),
            "delete": (("DELETE", self.url), now),
        }[what]
        status, error = self.source.daemon.outcome(*request)
        self.log.append(f"{what} {request[1]}: {status} {error}")
        if status == 200:
            self.states.append(after)
            self.doomed |= {snapshot} if what in ("delete_snapshot", "expire") else set()

    def race(self):
        """Runs the transfer beside the disturbances, and returns its error."""
        choose, usual = random.Random(self.choose.random()), self.test.durations[self.kind]

        def disturb_all():
            for what in self.disturbances:
                time.sleep(choose.random() ** 2 * usual / len(self.disturbances))
                self.disturb(what, choose)

        with concurrent.futures.ThreadPoolExecutor(1) as beside:
            disturbed, begun, failure = beside.submit(disturb_all), time.monotonic(), None
            try:
                getattr(self, f"do_{self.kind}")()
                self.test.durations[self.kind] = min(time.monotonic() - begun, 1.5 * usual)
            except Failed as problem:
                failure = str(problem)
            self.log.append(f"the transfer: {failure or 'success'}")
            disturbed.result()
        return failure

    # --- the transfers

    def local_copy(self, source, **more):
        attempt(self.source.daemon, "POST", "/1.0/instances", {"name": self.copy, "profiles": [], "devices": root_disk(self.target.pool),
                                                               "source": {"type": "copy", "source": source, **more}})

    def remote(self, verb, *options, snapshot=""):
        done = self.test.lxc(verb, f"{self.source.remote}:{self.name}{snapshot}", f"{self.target.remote}:{self.copy}", "--mode", self.mode,
                             "--storage", self.target.pool, *options, check=False)
        if done.returncode != 0:
            raise Failed(done.stderr)

    def do_copy(self):
        self.local_copy(self.name)

    def do_refresh(self):
        self.local_copy(self.name, refresh=True)

    def do_copy_of_snapshot(self):
        self.local_copy(f"{self.name}/two")

    def do_move(self):
        attempt(self.source.daemon, "POST", self.url, {"name": self.copy, "pool": self.target.pool, "migration": True})

    def do_remote_copy(self):
        self.remote("copy")

    def do_remote_refresh(self):
        self.remote("copy", "--refresh")

    def do_remote_copy_of_snapshot(self):
        self.remote("copy", snapshot="/two")

    def do_remote_move(self):
        self.remote("move")

    def do_backup(self):
        daemon = self.source.daemon
        attempt(daemon, "POST", f"{self.url}/backups", {"name": "b", "compression_algorithm": "none"})
        status, archive = daemon.request("GET", f"{self.url}/backups/b/export")
        if status != 200:
            raise Failed(archive["error"])
        must(daemon, "POST", "/1.0/instances", archive, {"Content-Type": "application/octet-stream", "X-LXD-name": self.copy, "X-LXD-pool": self.target.pool})

    def do_publish(self):
        daemon = self.source.daemon
        attempt(daemon, "POST", "/1.0/images", {"source": {"type": "instance", "name": self.name}, "aliases": [{"name": self.copy}], "properties": {"round": self.copy},
                                                "compression_algorithm": "none"})
        must(daemon, "POST", "/1.0/instances", {"name": self.copy, "profiles": [], "devices": root_disk(self.target.pool), "source": {"type": "image", "alias": self.copy}})
        must(daemon, "DELETE", f"/1.0/images/{daemon.get(f'/1.0/images/aliases/{self.copy}')['target']}")

    # --- what must hold

    def check_failed(self, failure, before):
        if "has changed since it was copied" in failure:  # a move has kept its source, because a write came before the client's delete
            assert self.kind == "remote_move" and {"push", "delete_file", "restore"} & set(self.disturbances), f"nothing was written: {failure}"
            assert "delete" in self.disturbances or tree_of(self.source.daemon, self.name) == self.states[-1], "the source has lost a write"
            return self.check_tree(self.states, "the instance")
        assert set(self.disturbances) - {"push", "delete_file"} or SLOW_WRITE in failure, f"it failed without a reason: {failure}"
        if not self.test.is_there(self.copy, self.target.daemon):
            assert before is None, "the instance that was to be refreshed is gone"
        elif self.kind == "remote_move" and "delete" in self.disturbances:  # the client has copied it, and then found no source to delete
            self.check_arrived()
        else:
            assert before is not None, "a failed transfer has left an instance"
            self.check_tree([before], "the instance after a failed refresh")

    def check_tree(self, allowed, what):
        got = tree_of(self.target.daemon, self.copy)
        assert got in allowed, "\n".join([f"{what} differs from the last of {len(allowed)} allowed states:", *differences(got, allowed[-1])])
        return got

    def check_arrived(self):
        daemon, url = self.target.daemon, f"/1.0/instances/{self.copy}"
        allowed = [self.snapshots["two"]] if self.kind.endswith("of_snapshot") else self.states[-1:] if self.kind.endswith("move") else self.states
        tree = self.check_tree(allowed, "the instance")
        if "root/file" in tree and self.kind == "remote_copy" and not self.disturbances:
            assert daemon.lxc_out("file", "pull", f"{self.copy}/root/file", "-") == "third", "the pull differs from the file"
        elif "root/file" in tree:
            pulled = daemon.request("GET", f"{url}/files?path=/root/file")[1]
            assert not isinstance(pulled, bytes) or hash_of(pulled) == tree["root/file"]["content"], "the pull differs from the file"  # else it was valid JSON
        if self.kind == "publish" or self.kind.endswith("of_snapshot"):
            return
        for name, wanted in self.snapshots.items():
            status, error = daemon.outcome("PUT", url, {"restore": name})
            assert status == 200 or name in self.doomed, f"the snapshot {name}: {error}"
            if status == 200:
                self.check_tree([wanted], f"the snapshot {name}")


class TransferRounds(Pair):
    drivers = ("btrfs", "dir")

    def test_every_transfer_is_complete_or_fails(self):
        self.places, self.durations = [], collections.defaultdict(lambda: 0.2)  # of each kind, so that disturbances fall into the transfer
        for remote, daemon, other in (("near", self.near, {"driver": "dir"}), ("far", self.far, {"driver": "btrfs", "config": {"size": "2GiB"}})):
            must(daemon, "POST", "/1.0/storage-pools", {"name": "other", **other})
            add_small_image(daemon)
            self.places += [Place(remote, daemon, "default"), Place(remote, daemon, "other")]
        stop, begun = threading.Event(), time.monotonic()

        def play(number):
            try:
                return None if stop.is_set() else Round(self, number).run()
            except BaseException:
                stop.set()
                raise

        with concurrent.futures.ThreadPoolExecutor(WORKERS) as workers:
            results = collections.Counter(workers.map(play, range(FIRST_ROUND, FIRST_ROUND + ROUNDS)))
        print(f"{ROUNDS} rounds of seed {SEED}: {dict(results)}, {(time.monotonic() - begun) / ROUNDS:.2f} s a round")
        self.assertGreater(results["arrived"], results["failed"] if ROUNDS >= 20 else -1)


if __name__ == "__main__":
    unittest.main(verbosity=2)
