"""Support for the tests of backup jobs and replication jobs."""

import json
import os
import pathlib
import shutil

from troupe_e2e import Daemon, DaemonTest, require, run

PASSWORD = "correct horse"
SFTP_SERVER = pathlib.Path("/usr/lib/openssh/sftp-server")
MIB = 1 << 20


class BackupJob:
    """A job of `daemon`. Its repository is a directory in the daemon's home, unless `config` names one."""

    def __init__(self, daemon, name, config=None):
        require(shutil.which("restic"), "restic")
        self.daemon, self.name, self.url = daemon, name, f"/1.0/backup-jobs/{name}"
        self.config = {"repository": str(daemon.home / f"repository-{name}"), "password": PASSWORD, "configuration": "false", **(config or {})}
        self.repository = self.config["repository"]
        status, error = daemon.outcome("POST", "/1.0/backup-jobs", {"name": name, "config": self.config})
        assert status in (200, 201), error

    def set(self, config):
        status, error = self.daemon.outcome("PATCH", self.url, {"config": config})
        assert status == 200, error

    def delete(self):
        self.daemon.outcome("DELETE", self.url)

    def act(self, action="run"):
        """The operation, once it has ended."""
        status, envelope = self.daemon.request("POST", f"{self.url}/state", {"action": action})
        assert status == 202, envelope
        return self.daemon.get(envelope["operation"] + "/wait")

    def run(self, action="run"):
        operation = self.act(action)
        assert operation["status"] == "Success", operation["err"]
        return operation

    def stores(self, operation):
        """The metadata of each backup that a run has stored."""
        by_status = self.daemon.get("/1.0/operations?all=1&recursion=2&limit=100000")
        return [one["metadata"] for some in by_status.values() for one in some if one["kind"] == "backup.store" and one["parent"] == operation["id"]]

    def backups(self):
        return self.daemon.get(f"{self.url}/backups")

    def restore(self, *words, **more):
        return self.daemon.troupe("backup", "restore", self.name, *words, **more)

    def pull(self, what, path, *words):
        return self.daemon.troupe("backup", "pull", self.name, what, path, "-", *words).stdout

    def command(self, verb, *words, **more):
        return self.daemon.troupe("backup-job", verb, self.name, *words, **more)

    def shell(self, script, directory="/"):
        """Runs a script in which restic knows the repository."""
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.daemon.home), "RESTIC_PASSWORD": PASSWORD, "RESTIC_REPOSITORY": self.repository}
        return run("env", "-C", directory, "sh", "-ec", script, env=environment).stdout

    def snapshots(self):
        return json.loads(self.shell("restic snapshots --json --no-lock"))


class JobTest(DaemonTest):
    def job(self, name, config=None):
        job = BackupJob(self.daemon, name, config)
        self.addCleanup(job.delete)
        return job

    def name(self, word):
        self.addCleanup(self.daemon.delete, self.daemon.name(word), check=False)
        return self.daemon.name(word)

    def container(self, word, *options):
        name = self.name(word)
        self.daemon.lxc("init", "busybox", name, *options)
        return name

    def volume(self, name, *options):
        self.daemon.lxc("storage", "volume", "create", "default", name, *options)
        return self.volume_path(name)

    def volume_path(self, name):
        self.addCleanup(self.daemon.outcome, "DELETE", f"/1.0/storage-pools/default/volumes/custom/{name}")
        return volume_path(self.daemon, name)

    def spare(self):
        spare = Daemon("dir")
        self.addCleanup(spare.close)
        return spare.start()

    def disk(self, word, size):
        """A small file system."""
        path = self.daemon.home / word
        path.mkdir()
        run("mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", path)
        self.addCleanup(run, "umount", "-l", path)
        return path

    def refusal(self, *words, **more):
        done = self.daemon.troupe(*words, check=False, **more)
        self.assertEqual(done.returncode, 1, done.stdout + done.stderr)
        return done.stderr

    def write(self, name, text):
        self.daemon.lxc("file", "push", "-", f"{name}/root/file", stdin=text)

    def read(self, name):
        return self.daemon.lxc_out("file", "pull", f"{name}/root/file", "-")


def volume_path(daemon, name):
    [path] = (daemon.dir / "storage-pools/default").glob(f"*/default_{name}")
    return path


def open_warnings(daemon):
    """The message of each warning that is not resolved, by its type."""
    return {one["type"]: one["last_message"] for one in daemon.get("/1.0/warnings?recursion=1") if one["status"] != "resolved"}


def job_metric(daemon, name, job, action="run"):
    lines = daemon.request("GET", "/1.0/metrics")[1].decode().splitlines()
    [value] = [line.split()[-1] for line in lines if line.startswith(f"{name}{{") and f'"{job}"' in line and ("action=" not in line or f'action="{action}"' in line)]
    return float(value)
