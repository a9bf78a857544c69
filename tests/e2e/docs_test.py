"""Every command that the README and the pages show is run as it is printed, in the order of its page."""

import os
import pathlib
import re
import select
import signal
import socket
import subprocess
import unittest

from troupe_e2e import BIN, COMMAND_SECONDS, DaemonTest

ROOT = pathlib.Path(__file__).resolve().parents[2]
PAGES = ["README.md", *sorted(str(page.relative_to(ROOT)) for page in (ROOT / "docs").rglob("*.md"))]
for name in ("install", "upgrade", "disaster-recovery"):  # their commands change a host: package_test has one for them
    PAGES.remove(f"docs/how-to/{name}.md")

BACKED_UP = ["lxc init busybox c1", "lxc storage volume create default data",
             "troupe backup-job create nightly repository=$PWD/repository password=secret configuration=false", "troupe backup-job run nightly"]
# What a page takes for granted.
BEFORE = {
    "README.md": ["lxc launch busybox first", "lxc init busybox c1"],
    "docs/how-to/backups.md": ["lxc init busybox c1", "lxc storage create fast dir", "lxc storage volume create default data"],
    "docs/how-to/backup-checks.md": BACKED_UP,
    "docs/how-to/backup-jobs.md": ["lxc init busybox db", "echo secret >password.txt"],
    "docs/how-to/restore.md": BACKED_UP,
    "docs/how-to/networks.md": ["lxc init busybox c1"],
    "docs/how-to/network-acls.md": ["lxc init busybox db", "lxc network acl create postgres"],
    "docs/how-to/port-forwarding.md": ["lxc launch busybox c1"],
    "docs/how-to/troubleshooting.md": ["lxc launch busybox c1"],
    "docs/reference/client.md": ["echo 'description: Staging' >staging.yaml", "lxc profile create web"],
    "docs/reference/bus.md": ["lxc init busybox c1"],
    "docs/reference/events.md": ["lxc init busybox c1"],
    "docs/how-to/air-gapped.md": ["lxc query -X PATCH -d '{\"public\":true}' /1.0/images/$(lxc image list busybox -f csv -c F)"],
    "docs/how-to/authorization.md": ["lxc project create ci", "lxc project create prod -c features.images=false -c features.profiles=false",
                      "lxc init busybox db --project prod", "lxc config set core.https_address 127.0.0.1:{port}", 
                      "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:secp384r1 -nodes -subj /CN=robot -keyout robot.key -out robot.crt"],
    "docs/how-to/sinks.md": ["echo secret >token.txt"],
    "docs/how-to/snapshots.md": ["lxc launch busybox c1", "lxc storage create other dir"],
    "docs/how-to/volumes.md": ["lxc launch busybox c1", "lxc launch busybox c2", "lxc storage create other btrfs size=1GiB"],
}
# The same for a later example of a page, named by its first command.
BEFORE_COMMAND = {
    "troupe storage volume file push index.html default data/www/ -p --uid 33": ["lxc delete -f c2", "lxc config device remove c1 site", "echo hello >index.html"],
    # A reader types slower than DHCP answers.
    "lxc exec app -- ping -c 1 first": ["timeout 60 sh -c 'until lxc exec app -- ping -c 1 first; do sleep 0.2; done'"],
    "troupe file push index.html web/var/www/html/": ["lxc exec web -- mkdir -p /var/www/html", "echo hello >index.html"],
}

BRIDGE = "$(lxc profile device get default eth0 network)"
# What stands for the reader's own, and servers that are not ours.
WORDS = {
    " ubuntu:24.04 ": " busybox ",
    "10.1.2.4": f"$(lxc network get {BRIDGE} ipv4.address | cut -d. -f1-3).4",
    " troupebr0": f" {BRIDGE}",
    "listen=tcp:0.0.0.0:8080": "listen=tcp:127.0.0.2:{port}",
    " create NAME": " create net-{tag}",
    " NAME": " one",
    "-- bash": "-- sh",
    "storage set default size 20GiB": "storage set default size 3GiB",
    "/srv/images": "images",
    "/mnt/backups/troupe": "$PWD/repository",
    "/var/lib/troupe": "$LXD_DIR",
    "https://example.org/events": "http://127.0.0.1:9/",
    "nats://10.0.0.5": "nats://127.0.0.1:9",
    "core.https_address :8443": "core.https_address 127.0.0.1:{port}",
}

# Tested elsewhere: the reason is the name of a test, or why there is none.
LEFT_OUT = {
    r"^\./dev ": "CI runs it",
    r"\b(images|images2|mirror|far|office):": "remote_images, image_tree, migration: needs another server",
    r"--type=sriov|network=fast": "host/passthrough_test: needs the hardware",
    r"cluster group (set|show) ": "cluster_moves: needs a cluster",
    r"\bw1\b": "vm_windows: needs an installer's ISO",
    r"remote add|--server |oidc\.issuer|image copy ubuntu:": "the same",
    r"\bv1\b|--vm\b|--type=iso": "machines, machine_state: needs a virtual machine",
    r"image (refresh|serve)": "remote_images, image_tree",
    r"launch cloud ": "cloud_init",
    r"core\.metrics_address": "metrics: it sets the key with a free port",
    r"backup-job verify|backup recover": "backup_jobs",
    r"--destination-target": "volume_migration: needs a cluster",
    r"operation attach": "exec_restart",
    r"^troupe ui\b": "ui_relay, browser_login: it serves until it is ended, or needs a listener",
    r"core\.dns_address|bgp": "network_services: needs peers",
    r"bridge\.mode=fan": "network_bridge: needs a cluster",
    r"parent=": "networks: needs a card of the host",
    r"^troupe init|apt-get": "package: needs a whole Debian",
}

WATCHES = re.compile(r"^(troupe monitor|examples/python/subscribe)")  # until it is ended
PROGRAMS = re.compile(r"^(lxc|troupe|examples/|openssl|\./dev)\b")


def commands_of(page):
    """The commands in a page's indented examples, without prompts and remarks."""
    for line in (ROOT / page).read_text().splitlines():
        if not line.startswith("    "):
            continue
        command = re.sub(r"^# ", "", line.strip())
        command = re.sub(r"\s+#\s.*$", "", command).removesuffix(" &")
        if PROGRAMS.match(command):
            yield command


def is_left_out(command):
    return any(re.search(pattern, command) for pattern in LEFT_OUT)


class DocsTest(DaemonTest):
    def setUp(self):
        super().setUp()
        self.scratch = self.daemon.home / "scratch"
        self.scratch.mkdir(exist_ok=True)
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.port = str(free.getsockname()[1])
        self.env = {**self.daemon.env, "PATH": f"{BIN}:{ROOT}:{os.environ['PATH']}"}

    def run_command(self, command):
        command = command.replace("{port}", self.port).replace("{tag}", self.daemon.tag)
        done = subprocess.run(["bash", "-c", command], cwd=self.scratch, env=self.env, stdin=subprocess.DEVNULL, text=True,
                              capture_output=True, timeout=COMMAND_SECONDS)
        self.assertEqual(done.returncode, 0, f"{command}\n{done.stdout}{done.stderr}")

    def watch(self, command):
        """It has to tell of a change that is made meanwhile."""
        watcher = subprocess.Popen(["bash", "-c", f"exec {command}"], cwd=ROOT, env=self.env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                   text=True)
        try:
            while watcher.poll() is None and not self.has_output(watcher):
                self.run_command("lxc config set c1 user.seen=$RANDOM")
            self.assertTrue(watcher.stdout.readline().strip(), command)
        finally:
            watcher.send_signal(signal.SIGTERM)
            watcher.wait(COMMAND_SECONDS)
            watcher.stdout.close()

    @staticmethod
    def has_output(process):
        return bool(select.select([process.stdout], [], [], 0.2)[0])

    def follow(self, command):
        for first in BEFORE_COMMAND.get(command, []):
            self.run_command(first)
        for word, instead in WORDS.items():
            command = command.replace(word, instead)
        self.watch(command) if WATCHES.match(command) else self.run_command(command)

    def clear(self):
        """The next page begins with a daemon as `init` leaves it."""
        for instance in self.daemon.get("/1.0/instances?recursion=1&all-projects=true"):
            self.daemon.lxc("delete", "-f", instance["name"], "--project", instance["project"])
        for url in self.daemon.get("/1.0/backup-jobs") + self.daemon.get("/1.0/trash"):
            self.daemon.outcome("DELETE", url)
        self.daemon.lxc("config", "set", "storage.images_volume=", "storage.backups_volume=")
        self.daemon.lxc("network", "set", self.daemon.bridge, "security.acls=")
        for pool in self.daemon.get("/1.0/storage-pools?recursion=1"):
            for volume in self.daemon.get(f"/1.0/storage-pools/{pool['name']}/volumes/custom?recursion=1"):
                self.daemon.lxc("storage", "volume", "delete", pool["name"], volume["name"])
            if pool["name"] != "default":
                self.daemon.lxc("storage", "delete", pool["name"])

    def test_examples(self):
        for page in PAGES:
            shown = [command for command in commands_of(page) if not is_left_out(command)]
            if not shown:
                continue
            self.clear()
            with self.subTest(page=page):
                for command in BEFORE.get(page, []):
                    self.run_command(command)
                for command in shown:
                    self.follow(command)

    def test_each_exception_is_needed(self):
        commands = [command for page in PAGES for command in commands_of(page)]
        for pattern in LEFT_OUT:
            self.assertTrue(any(re.search(pattern, command) for command in commands), f"no page shows {pattern}")


if __name__ == "__main__":
    unittest.main(verbosity=2)
