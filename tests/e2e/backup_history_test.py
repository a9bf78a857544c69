"""The short form of the simulated year (tests/sim/backup_year.cpp), with the installed restic on each kind of repository.

Two servers with the same host, job and instance names share the repository. The S3 case needs `minio` in the PATH.
"""

import collections
import itertools
import os
import random
import shutil
import signal
import socket
import subprocess
import unittest

from identities import free_port
from jobs_e2e import SFTP_SERVER, BackupJob
from troupe_e2e import Daemon, eventually, require, require_root

SEED = int(os.environ.get("TROUPE_SEED", "1"))
KEPT = 2


class Site:
    """A server, and the restore points that its retention promises. Each instance's file names the instance and the day."""

    def __init__(self, daemon, names, config):
        self.daemon, self.names, self.job = daemon, names, BackupJob(daemon, "daily", {"keep.last": str(KEPT), "verify.data": "100", **config})
        self.history, self.pinned = collections.defaultdict(list), set()
        for name in names:
            daemon.lxc("init", "busybox", name)

    def ids(self):
        return {one["url"].split("/")[-1]: one["id"] for one in self.daemon.get("/1.0/ids") if one["url"].startswith("/1.0/instances/")}

    def write(self, day):
        for name, key in self.ids().items():
            self.history[key].append(f"{key} {day}")
            self.daemon.lxc("file", "push", "-", f"{name}/root/file", stdin=self.history[key][-1])

    def read(self, backup):
        return self.daemon.request("GET", f"{self.job.url}/backups/{backup['id']}/files?path=/root/file")[1].decode()

    def own_backups(self):
        return [one for one in self.job.backups() if one["own"]]

    def promised(self):
        return {(key, text) for key, texts in self.history.items() for text in texts if text in texts[-KEPT:] or text in self.pinned}

    def swap_names(self):
        for old, new in itertools.pairwise(("aside", *self.names, "aside")):
            self.daemon.lxc("rename", new, old)

    def reuse_a_name(self):
        self.daemon.delete(self.names[0])
        self.daemon.lxc("init", "busybox", self.names[0])

    def pin(self):
        backup = self.own_backups()[-1]
        self.pinned.add(self.read(backup))
        self.daemon.troupe("backup", "pin", self.job.name, backup["id"])

    def drill(self):
        self.job.command("drill", self.names[1])

    def crash_in_a_run(self):
        self.write("crash")
        url = self.daemon.request("POST", f"{self.job.url}/state", {"action": "run"})[1]["operation"]
        eventually(lambda: self.job.stores(self.daemon.get(url)), "the first backup")
        self.daemon.stop(signal.SIGKILL)
        assert self.daemon.start().get(url + "/wait")["status"] == "Success"


class History(unittest.TestCase):
    def setUp(self):
        require_root()
        self.daemons = [Daemon("dir"), Daemon("dir")]
        for daemon in self.daemons:
            self.addCleanup(lambda daemon=daemon: self.assertEqual(daemon.close(), []))
            daemon.start().set_up().add_busybox()
        self.store = self.daemons[0].home / "store"

    def live(self, config):
        chance, names = random.Random(SEED), [self.daemons[0].name(word) for word in ("a", "b")]
        sites = [Site(daemon, names, config) for daemon in self.daemons]
        for day, event in enumerate((None, *chance.sample((Site.swap_names, Site.reuse_a_name, Site.pin, Site.drill, Site.crash_in_a_run), 5))):
            if event:
                event(chance.choice(sites))
            for site in sites:
                site.write(day)
                site.job.run()
        for site in sites:
            self.assertEqual(sorted((one["resource_id"], site.read(one)) for one in site.own_backups()), sorted(site.promised()), f"seed {SEED}")
            site.job.run("verify")
            site.job.restore(names[0], "restored")
            self.assertEqual(site.daemon.lxc_out("file", "pull", "restored/root/file", "-"), site.history[site.ids()[names[0]]][-1])

    def test_directory(self):
        self.live({"repository": str(self.store)})

    def test_sftp(self):
        require(SFTP_SERVER.exists(), "openssh-sftp-server")
        self.live({"repository": f"sftp:vault:{self.store}", "sftp.command": str(SFTP_SERVER)})

    @unittest.skipUnless(shutil.which("minio"), "minio is not installed")
    def test_s3(self):
        port, secret = free_port(), os.urandom(12).hex()
        settings = {"MINIO_ROOT_USER": "troupe", "MINIO_ROOT_PASSWORD": secret, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off", "HOME": str(self.store.parent)}
        server = self.enterContext(subprocess.Popen([shutil.which("minio"), "server", "--quiet", "--address", f"127.0.0.1:{port}", self.store], env=settings))
        self.addCleanup(server.kill)
        eventually(lambda: self.enterContext(socket.socket()).connect_ex(("127.0.0.1", port)) == 0, "the S3 server")
        self.live({"repository": f"s3:http://127.0.0.1:{port}/backups", "s3.access_key": "troupe", "s3.secret_key": secret})


if __name__ == "__main__":
    unittest.main(verbosity=2)
