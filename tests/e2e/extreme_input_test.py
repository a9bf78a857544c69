"""Deep trees, deep JSON, far dates and long durations neither crash the daemon nor overflow."""

import base64
import datetime
import json
import os
import select
import socket
import subprocess
import unittest
from pathlib import Path

from troupe_e2e import DaemonTest, eventually

DEPTH = 1200  # with these names the path is longer than PATH_MAX


def descend(path, create=False):
    """A descriptor of the directory DEPTH levels below `path`."""
    at = os.open(path, os.O_RDONLY)
    for _ in range(DEPTH):
        if create:
            os.mkdir("level", dir_fd=at)
        above, at = at, os.open("level", os.O_RDONLY, dir_fd=at)
        os.close(above)
    return at


class ExtremeInput(DaemonTest):
    driver = "dir"

    def launch(self, word):
        name = self.daemon.launch(word)
        self.addCleanup(self.daemon.delete, name, check=False)
        return name

    def pid(self, name):
        return self.daemon.get(f"/1.0/instances/{name}/state")["pid"]

    def test_deep_directories_are_copied_and_deleted_and_an_export_names_its_limit(self):
        name, copy = self.launch("deep"), self.daemon.name("copy")
        self.daemon.exec(name, "sh", "-c", f"cd /root; for i in $(seq {DEPTH // 100}); do mkdir -p {'level/' * 100}; cd -P {'level/' * 100}; done; touch last")
        self.daemon.lxc("snapshot", name, "s")
        self.daemon.lxc("copy", f"{name}/s", copy)
        self.addCleanup(self.daemon.delete, copy, check=False)
        self.daemon.turn("start", copy)
        bottom = descend(f"/proc/{self.pid(copy)}/root/root")
        self.assertEqual(os.listdir(bottom), ["last"])
        os.close(bottom)
        status, text = self.daemon.outcome("POST", f"/1.0/instances/{name}/backups", {"name": "b"})
        self.assertEqual(status, 400)
        self.assertIn("more than 200 levels", text)
        self.daemon.delete(name)
        self.daemon.delete(copy)
        trash = self.daemon.dir / "storage-pools/default/.trash"
        eventually(lambda: not os.listdir(trash), "the trash to be emptied")

    def test_deep_cgroups_are_removed_with_their_container(self):
        name = self.launch("cgroups")
        unified = next(line for line in Path(f"/proc/{self.pid(name)}/cgroup").read_text().splitlines() if line.startswith("0::"))
        top = next(each for each in ("/sys/fs/cgroup/unified", "/sys/fs/cgroup") if os.path.exists(f"{each}/cgroup.controllers"))
        os.close(descend(top + unified[3:], create=True))
        self.daemon.turn("stop", name, force=True)
        eventually(lambda: not os.path.exists(top + unified[3:]), "the cgroup to be removed")

    def test_deep_json_and_huge_numbers_are_refused(self):
        name = self.launch("json")
        deep = "[" * 30_000 + "]" * 30_000
        for body, reason in ((f'{{"name":"p","unknown":{deep}}}', "deeper than 200 levels"), ('{"name":1e999}', "out of range")):
            status, text = self.daemon.outcome("POST", "/1.0/profiles", body.encode())
            self.assertEqual(status, 400)
            self.assertIn(reason, text)
        script = ("import socket, sys; s = socket.socket(socket.AF_UNIX); s.connect('sock'); body = sys.stdin.buffer.read();"
                  "s.sendall(b'PATCH /1.0 HTTP/1.1\\r\\nHost: g\\r\\nContent-Length: %d\\r\\n\\r\\n' % len(body) + body); print(s.recv(12).decode())")
        pid = self.pid(name)
        root = os.stat(f"/proc/{pid}").st_uid
        guest = subprocess.run(["/usr/bin/python3", "-c", script], cwd=f"/proc/{pid}/root/dev/lxd", user=root, group=root,
                               input=f'{{"state":{deep}}}', text=True, capture_output=True, timeout=60)
        self.assertEqual(guest.stdout.strip(), "HTTP/1.1 400", guest.stderr)

    def test_an_empty_chunked_body_may_arrive_byte_by_byte(self):
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(60)
            connection.connect(str(self.daemon.dir / "unix.socket"))
            connection.sendall(b"GET /1.0 HTTP/1.1\r\nHost: t\r\nTransfer-Encoding: chunked\r\n\r\n")
            for byte in b"0\r\n\r\n":
                self.assertEqual(select.select([connection], [], [], 0.1)[0], [])  # also lets the daemon read each byte alone
                connection.sendall(bytes([byte]))
            self.assertEqual(connection.recv(12), b"HTTP/1.1 200")

    def test_a_huge_config_is_refused_with_the_limit(self):
        status, text = self.daemon.outcome("POST", "/1.0/profiles", {"name": "p", "config": {str(n): "" for n in range(65537)}})
        self.assertEqual(status, 400)
        self.assertIn("at most 65536 entries long, but has 65537", text)

    def test_long_expiries_end_in_the_right_year(self):
        name, volume = self.launch("expiry"), "/1.0/storage-pools/default/volumes/custom/v"
        self.daemon.lxc("storage", "volume", "create", "default", "v")
        self.addCleanup(self.daemon.lxc, "storage", "volume", "delete", "default", "v")
        for years in (550, 999, 10_000_000):
            for url in (f"/1.0/instances/{name}", volume):
                with self.subTest(url=url, years=years):
                    self.assertEqual(self.daemon.outcome("PATCH", url, {"config": {"snapshots.expiry": f"{years}y"}})[0], 200)
                    self.assertEqual(self.daemon.outcome("POST", f"{url}/snapshots", {"name": f"y{years}"})[0], 200)
                    self.assert_years_ahead(self.daemon.get(f"{url}/snapshots/y{years}")["expires_at"], years)

    def test_a_token_with_a_long_expiry_stays(self):
        with socket.create_server(("127.0.0.1", 0)) as probe:
            port = probe.getsockname()[1]
        self.daemon.lxc("config", "set", "core.remote_token_expiry=550y", f"core.https_address=127.0.0.1:{port}")
        self.addCleanup(self.daemon.lxc, "config", "set", "core.remote_token_expiry=", "core.https_address=")
        token = self.daemon.lxc_out("config", "trust", "add", "--name", "far").split()[-1]
        self.assert_years_ahead(json.loads(base64.b64decode(token))["expires_at"], 550)
        self.assertIn("far", self.daemon.lxc_out("config", "trust", "list-tokens"))

    def test_far_dates_are_shown_as_given(self):
        name = self.launch("dates")
        for kind in ("snapshots", "backups"):
            for date in ("3000-01-01T00:00:00Z", "9999-12-31T23:59:59Z"):
                url = f"/1.0/instances/{name}/{kind}"
                self.assertEqual(self.daemon.outcome("POST", url, {"name": f"y{date[:4]}", "expires_at": date, "instance_only": True})[0], 200)
                self.assertEqual(self.daemon.get(f"{url}/y{date[:4]}")["expires_at"], date)
        image = self.daemon.name("far")
        self.daemon.lxc("publish", f"{name}/y3000", "--alias", image, "--expire", "3000-01-01T00:00:00Z")
        self.addCleanup(self.daemon.lxc, "image", "delete", image)
        fingerprint = self.daemon.get(f"/1.0/images/aliases/{image}")["target"]
        self.assertEqual(self.daemon.get(f"/1.0/images/{fingerprint}")["expires_at"], "3000-01-01T00:00:00Z")

    def test_the_longest_stop_timeout_does_not_expire_at_once(self):
        name = self.launch("stop")
        self.assertEqual(self.daemon.outcome("PUT", f"/1.0/instances/{name}/state", {"action": "stop", "timeout": 2**63 - 1})[0], 200)

    def assert_years_ahead(self, shown, years):
        year = datetime.datetime.now(datetime.timezone.utc).year
        self.assertIn(int(shown[:4]), (min(year + years, 9999), min(year - 1 + years, 9999)), shown)


if __name__ == "__main__":
    unittest.main()
