"""Kills and power cuts in operations on a volume that has a dataset below it (zfs.delegate). Runs inside the emulated host."""

import contextlib
import pathlib
import tempfile
import unittest

import storage_fault_cases
from driver_steps import HEAD, Step
from troupe_e2e import eventually, run


class OnZfs(storage_fault_cases.OnZfs):
    """Such a volume has no backups, so the host reads the file in its dataset. Only the cases of volumes apply."""

    test_kills_in_operations_on_instances = test_kills_in_operations_on_block_volumes = test_kills_in_operations_on_pools = None
    test_cuts_after_operations_on_instances = test_cuts_after_operations_on_block_volumes = test_cuts_after_operations_on_pools = None
    test_cuts_after_starts_that_shift_ids = None

    def dataset(self, url):
        return f"{self.pool}/custom/default_{url.rsplit('/', 1)[1]}"

    @contextlib.contextmanager
    def file_below(self, url):
        """None while the dataset does not have its final name."""
        with tempfile.TemporaryDirectory() as directory:
            if run("mount", "-i", "-t", "zfs", f"{self.dataset(url)}/data", directory, check=False).returncode != 0:
                yield None
                return
            try:
                yield pathlib.Path(directory, "file")
            finally:
                run("umount", directory)

    def write_below(self, url, content):
        with self.file_below(url) as file:
            file.write_text(content)
        run("zpool", "sync", self.pool)
        self.state[url] = {**self.state[url], HEAD: content}

    def delegate(self, url):
        """Does what a container's start and `zfs create` in it do. The daemon reads `zoned` when it opens the pool."""
        eventually(lambda: self.dataset(url) in self.parts(), "the dataset's name")
        self.daemon.stop()
        run("zfs", "set", "zoned=on", self.dataset(url))
        run("zfs", "create", "-o", "mountpoint=legacy", f"{self.dataset(url)}/data")
        self.daemon.start()
        self.await_pool()

    def steps_of(self, kind):
        first, copy, renamed = (f"{kind.url}/{word}" for word in ("first", "copy", "renamed"))
        self.perform(Step("create", "POST", kind.url, {"name": "first", "config": {"zfs.delegate": "true"}}, {first: {}}))
        self.delegate(first)
        self.write_below(first, "then")
        yield Step("snapshot", "POST", f"{first}/snapshots", {"name": "one"}, {first: {HEAD: "then", "one": True}})
        self.write_below(first, "now")
        source = {"type": "copy", "pool": self.pool, "name": "first"}
        yield Step("copy", "POST", kind.url, {"name": "copy", "source": source}, {copy: self.state[first]}, keeps=(first,))
        yield Step("restore", "PUT", copy, {"restore": "one"}, {copy: {HEAD: "then", "one": True}}, keeps=(first,))
        yield Step("rename", "POST", copy, {"name": "renamed"}, {copy: None, renamed: self.state[copy]})
        yield Step("delete snapshot", "DELETE", f"{first}/snapshots/one", None, {first: {HEAD: "now"}}, keeps=(renamed,))
        yield Step("delete", "DELETE", first, None, {first: None}, keeps=(renamed,))

    def observe(self, kind, url):
        if url == self.pool_url:
            return super().observe(kind, url)
        if self.daemon.request("GET", url)[0] == 404:
            return None
        with self.file_below(url) as file:
            return {HEAD: file and file.read_text()} | {each.rsplit("/", 1)[1]: True for each in self.daemon.get(f"{url}/snapshots")}

    def assert_state(self, kind, urls, state, when):
        """Datasets get their names after the operation has answered."""
        self.await_none(lambda: [(url, seen) for url in urls if (seen := self.observe(kind, url)) != state.get(url)], f"in a wrong state: {when}")


if __name__ == "__main__":
    unittest.main()
