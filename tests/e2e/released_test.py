"""State folders that released versions wrote (tests/data) open in this build, with everything that was in them."""

import json
import unittest

from released_state import DATA, released_daemon, shown
from troupe_e2e import eventually, require_root, run


def missing(before, now, where=""):
    """What was there and is no more, or is otherwise. There may be more now: later versions show more."""
    if isinstance(before, dict) and isinstance(now, dict):
        return [line for key, value in before.items() for line in missing(value, now.get(key), f"{where}/{key}")]
    if isinstance(before, list) and isinstance(now, list) and len(before) <= len(now):
        return [line for at, value in enumerate(before) for line in missing(value, now[at], f"{where}/{at}")]
    return [] if before == now else [f"{where}: {before!r} is now {now!r}"]


class ReleasedTest(unittest.TestCase):
    def setUp(self):
        require_root()

    def test_what_a_release_wrote_is_there_and_works(self):
        archives = sorted(DATA.glob("*.tar.zst"))
        self.assertTrue(archives)
        for archive in archives:
            with self.subTest(archive.name), released_daemon() as daemon:
                try:
                    run("tar", "--numeric-owner", "--xattrs", "--xattrs-include=*", "--acls", "-C", daemon.home, "-xf", archive)
                    daemon.start()
                    before = json.loads((DATA / archive.name.replace(".tar.zst", ".json")).read_text())
                    self.assertEqual(missing(before, shown(daemon)), [])
                    self.ids_and_trash_work(daemon)
                    self.container_works(daemon)
                    self.machine_goes_on(daemon)
                finally:
                    problems = daemon.close()
                self.assertEqual(problems, [])

    def ids_and_trash_work(self, daemon):
        web = daemon.name("web")
        ids = {one["id"]: one["url"] for one in daemon.get("/1.0/ids")}
        self.assertLessEqual({*daemon.get("/1.0/instances"), *daemon.get("/1.0/profiles"), *daemon.get(f"/1.0/instances/{web}/snapshots")}, set(ids.values()))
        daemon.troupe("delete", web, "--trash")
        daemon.troupe("trash", "restore", web)
        self.assertEqual({one["id"]: one["url"] for one in daemon.get("/1.0/ids")}, ids)

    def container_works(self, daemon):
        web = daemon.name("web")
        inside = lambda path: daemon.exec(web, "cat", path).stdout.strip()
        daemon.turn("start", web)
        self.assertEqual((inside("/root/note"), inside("/srv/file")), ("second", "kept"))
        daemon.turn("stop", web, force=True)
        daemon.lxc("restore", web, "before")
        daemon.turn("start", web)
        self.assertEqual(inside("/root/note"), "first")

    def machine_goes_on(self, daemon):
        """It counts on its serial port, and begins with a word if it boots."""
        counter = daemon.name("counter")
        daemon.turn("start", counter)
        log = lambda: daemon.lxc_out("console", "--show-log", counter).partition("Console log:")[2]
        said = eventually(lambda: log().split()[1:-1], "its next numbers")  # whole ones
        self.assertNotIn("begun", said)
        self.assertGreater(int(said[0]), 3)


if __name__ == "__main__":
    unittest.main(verbosity=2)
