"""The backup and restore of a whole server, by the commands of the manual. A test class mixes these into a DaemonTest."""

import pathlib
import re
import textwrap

from driver_cases import POOL, Api
from troupe_e2e import BIN, eventually, run

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs/how-to/disaster-recovery.md"


class ServerRestoreCases(Api):
    def follow(self, heading, check=True):
        """Runs the commands of that section with the test's paths. The test starts and stops the daemon in the place of systemd."""
        commands = re.search(rf"^## {heading}\n.*?\n((?:    [^\n]*\n)+)", PAGE.read_text(), re.MULTILINE | re.DOTALL)[1]
        paths = {"/var/lib/troupe": self.daemon.dir, "/usr/lib/troupe/trouped": BIN / "trouped", "/root/troupe.tar": self.archive()}
        for path, own in paths.items():
            commands = commands.replace(path, str(own))
        self.daemon.stop()
        done = run("sh", "-c", re.sub(r"systemctl .*\n", "", textwrap.dedent(commands)), check=check)
        self.daemon.start()
        eventually(lambda: self.daemon.get(POOL)["status"] == "Created", "the pool")
        return done

    def archive(self):
        return self.daemon.home / "troupe.tar"

    def back_up_and_change(self):
        name = self.history("first", "at the backup", start=True)
        self.follow("Back up the whole server")
        self.addCleanup(self.archive().unlink)
        eventually(lambda: self.daemon.status(name) == "Running", "the start of the container")
        self.write(name, "after the backup")
        return name

    def assert_restored(self, name):
        eventually(lambda: self.daemon.status(name) == "Running", "the start of the restored container")
        self.daemon.turn("stop", name, force=True)
        self.assert_history(name, "first", "at the backup")

    def test_the_server_returns_to_its_backup_and_a_pool_elsewhere_stays(self):
        source = self.daemon.home / "elsewhere"
        source.mkdir()
        self.daemon.troupe("storage", "create", "far", "dir", f"source={source}")
        self.addCleanup(self.daemon.troupe, "storage", "delete", "far")
        name, far = self.back_up_and_change(), source / "precious"
        far.write_text("outside of the archive")
        self.addCleanup(far.unlink)
        self.follow("Restore the whole server")
        self.assert_restored(name)
        self.assertEqual(far.read_text(), "outside of the archive")

    def test_a_server_without_a_database_is_restored(self):
        name = self.back_up_and_change()
        self.daemon.turn("stop", name, force=True)
        self.daemon.stop()
        (self.daemon.dir / "database/cluster.mdb").unlink()
        self.follow("Restore the whole server")
        self.assert_restored(name)

    def test_nothing_is_deleted_without_an_archive(self):
        name = self.history("orders")
        self.assertNotEqual(self.follow("Restore the whole server", check=False).returncode, 0)
        self.assertEqual(self.read(name), "orders")
