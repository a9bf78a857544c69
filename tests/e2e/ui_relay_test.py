"""`troupe ui`: the relay on loopback, its one-time links and its cookie."""

import contextlib
import hashlib
import http.client
import os
import pty
import pwd
import select
import signal
import socket
import subprocess
import threading
import unittest
import urllib.parse

from browser_e2e import ask, frame, read_until, rest_of, upgrade
from https_e2e import HttpsTest
from identities import free_port
from troupe_e2e import BIN, COMMAND_SECONDS, eventually, run


class Relay:
    """A running `troupe ui`, which ends with the test."""

    def __init__(self, test, *options, env=None, stdin=subprocess.DEVNULL):
        self.test = test
        self.process = subprocess.Popen([BIN / "troupe", "ui", *options], env=env or test.env, stdin=stdin, stdout=subprocess.PIPE,
                                        stderr=subprocess.DEVNULL, bufsize=0)
        test.addCleanup(self.close)
        self.link = self.next_link()
        self.cookie = None

    def close(self):
        self.process.terminate()
        rest, _ = self.process.communicate(timeout=COMMAND_SECONDS)
        self.test.assertEqual((self.process.returncode, rest), (0, b""))

    def next_link(self):
        self.test.assertTrue(select.select([self.process.stdout], [], [], COMMAND_SECONDS)[0])
        line = self.process.stdout.readline().decode()
        self.test.assertRegex(line, r"^http://troupe-\w{16}\.localhost:\d+/ui/\?token=\w{40}\n$")
        return urllib.parse.urlsplit(line.strip())

    def connect(self):
        connection = http.client.HTTPConnection("127.0.0.1", self.link.port, timeout=COMMAND_SECONDS)
        self.test.addCleanup(connection.close)
        connection.connect()
        return connection

    def ask(self, method, path, body=None, on=None, **headers):
        return ask(on or self.connect(), method, path, body, **{"Host": self.link.netloc, "Cookie": self.cookie, **headers})

    def open(self, link=None, **headers):
        return self.ask("GET", f"/ui/?{(link or self.link).query}", **headers)

    def enter(self):
        self.cookie = self.open().headers["Set-Cookie"].split(";")[0]
        return self

    def websocket(self, path, **headers):
        wire = self.connect().sock
        return upgrade(wire, path, **{"Host": self.link.netloc, "Origin": f"http://{self.link.netloc}", "Cookie": self.cookie, **headers}), wire

    def head(self, line, cookie=True):
        return (f"{line} HTTP/1.1\r\nHost: {self.link.netloc}\r\n" + (f"Cookie: {self.cookie}\r\n" if cookie else "")).encode()


class RelayTest(HttpsTest):
    driver = "dir"

    @classmethod
    def furnish(cls):
        cls.env = {name: value for name, value in cls.daemon.env.items() if name not in ("DISPLAY", "WAYLAND_DISPLAY", "SUDO_UID")}
        cls.instance = f"/1.0/instances/{cls.daemon.launch('relayed')}"

    # --- who gets in

    def test_a_link_works_once(self):
        relay = Relay(self)
        self.assertEqual(relay.ask("GET", "/ui/?token=" + "0" * 40).status, 403)
        first = relay.open()
        cookie, *attributes = first.headers["Set-Cookie"].split("; ")
        self.assertEqual((first.status, set(attributes)), (200, {"Path=/", "HttpOnly", "SameSite=Strict"}))
        self.assertIn(b'content="0; url=/ui/"', first.body)
        second = relay.open()
        self.assertEqual((second.status, second.headers["Set-Cookie"]), (403, None))
        self.assertEqual(relay.open(Cookie=cookie).status, 200)
        self.assertEqual(relay.ask("GET", "/1.0", Cookie=f"a=b; {cookie}; c=d").body["metadata"]["auth_user_method"], "unix")

    def test_enter_prints_another_link(self):
        keys, terminal = pty.openpty()
        self.addCleanup(os.close, keys)
        self.addCleanup(os.close, terminal)
        relay = Relay(self, stdin=terminal)
        os.write(keys, b"\n")
        self.assertEqual([relay.open(link).status for link in (relay.next_link(), relay.link)], [200, 200])

    def test_every_request_needs_the_cookie(self):
        relay, other = Relay(self).enter(), Relay(self).enter()
        for cookie in (None, relay.cookie[:-1], other.cookie):
            kept = relay.connect()
            self.assertEqual(relay.ask("GET", "/1.0", on=kept).status, 200)
            refused = relay.ask("GET", "/1.0", on=kept, Cookie=cookie)
            self.assertEqual((refused.status, refused.body["type"], refused.body["error_code"]), (403, "error", 403))
        self.assertIn(b"troupe ui", relay.ask("GET", "/ui/instances", Cookie=None).body)
        self.assertEqual(relay.websocket("/1.0/events", Cookie="")[0], 403)

    def test_nothing_rides_behind_a_request_that_has_it(self):
        relay = Relay(self).enter()
        rider = relay.head("POST /1.0/profiles", cookie=False) + b'Content-Length: 16\r\n\r\n{"name":"rider"}'
        for first in (b"\r\n", b"Content-Length: 2\r\n\r\n{}", b"Transfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n",
                      b"Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n"):  # which the daemon does not grant
            wire = relay.connect().sock
            wire.sendall(relay.head("GET /1.0/profiles") + first + rider)
            self.assertRegex(rest_of(wire), rb"(?s)^HTTP/1.1 200 .*HTTP/1.1 403 ")
        self.assertNotIn("/1.0/profiles/rider", self.daemon.get("/1.0/profiles"))

    def test_only_its_own_names_and_pages(self):
        relay = Relay(self)
        for host in ("site.example", "troupe-0000000000000000.localhost", "localhost.site.example", ""):
            self.assertEqual(relay.open(Host=host).status, 403, host)
        relay.cookie = relay.open(Host="localhost:9").headers["Set-Cookie"].split(";")[0]
        for host in (relay.link.netloc, "localhost:9", "127.0.0.1:80", "[::1]:9"):
            self.assertEqual(relay.ask("GET", "/1.0", Host=host, Origin=f"http://{host}").status, 200, host)
        self.assertEqual(relay.ask("GET", "/1.0", Host="site.example").status, 403)
        for origin in ("null", "https://site.example", f"http://{relay.link.hostname}:9"):
            self.assertEqual(relay.ask("GET", "/1.0", Origin=origin).status, 403, origin)
            self.assertEqual(relay.websocket("/1.0/events", Origin=origin)[0], 403, origin)

    def test_it_listens_on_all_of_loopback_and_nowhere_else(self):
        for address in (":0", "0.0.0.0:0", "[::]:0", "127.0.0.1:port"):
            self.assertIn("limited to this host", self.daemon.troupe("ui", "--listen", address, check=False).stderr)
        port = free_port()
        self.assertEqual(Relay(self, "--listen", f"127.0.0.1:{port}").link.port, port)
        listening = run("ss", "-Hltn", f"sport = :{port}").stdout.split()[3::5]
        self.assertEqual(set(listening), {f"127.0.0.1:{port}"} | ({f"[::1]:{port}"} if "::1/128" in run("ip", "address", "show", "lo").stdout else set()))

    def test_heads_are_bounded(self):
        relay = Relay(self).enter()
        for sent, status in ((b"GET / HTTP/1.1\r\n" + b"A: b\r\n" * 20000, b"431"), (b"GET /" + b"a" * 70000, b"431"), (b"\x16\x03\x01 hello\r\n\r\n", b"400")):
            wire = relay.connect().sock
            wire.sendall(sent)
            self.assertEqual(rest_of(wire).split()[1], status)
        self.assertEqual(relay.ask("GET", "/1.0").status, 200)

    def test_under_sudo_the_callers_browser_starts_and_only_it_gets_in(self):
        caller, folder = pwd.getpwnam("nobody"), self.daemon.home / "desktop"
        folder.mkdir()
        os.chown(folder, caller.pw_uid, -1)
        (folder / "xdg-open").write_text(f'#!/bin/sh\necho "$(id -u) $1" >{folder}/new && mv {folder}/new {folder}/opened\n')
        (folder / "xdg-open").chmod(0o755)
        relay = Relay(self, env={**self.env, "PATH": f"{folder}:{os.environ['PATH']}", "DISPLAY": ":none", "SUDO_UID": str(caller.pw_uid)})
        eventually((folder / "opened").exists, "the browser")
        user, url = (folder / "opened").read_text().split()
        self.assertEqual(int(user), caller.pw_uid)
        self.assertNotIn(relay.link.hostname, url)
        self.assertEqual(relay.open(urllib.parse.urlsplit(url)).status, 403)  # another user has read it off the command line
        led_to = subprocess.run(["curl", "-q", "-s", "--noproxy", "*", "-w", "%{redirect_url}", url], user=caller.pw_uid, capture_output=True, text=True,
                                timeout=COMMAND_SECONDS).stdout
        self.assertEqual(urllib.parse.urlsplit(led_to).netloc, relay.link.netloc)
        self.assertEqual(relay.open(urllib.parse.urlsplit(led_to)).status, 200)

    # --- what passes

    def test_large_bodies_are_streamed_both_ways(self):
        relay, piece, pieces = Relay(self).enter(), os.urandom(1 << 20), 96
        file, kept = f"{self.instance}/files?path=/large", relay.connect()
        self.addCleanup(self.daemon.request, "DELETE", file)
        self.assertEqual(relay.ask("POST", file, [piece] * pieces, on=kept, Content_Length=len(piece) * pieces).status, 200)
        self.assertEqual(hashlib.sha256(relay.ask("GET", file, on=kept).body).digest(), hashlib.sha256(piece * pieces).digest())
        with open(f"/proc/{relay.process.pid}/status") as status:
            self.assertLess(next(int(line.split()[1]) for line in status if line.startswith("VmHWM")), 48 << 10)
        self.assertEqual(relay.ask("POST", file, iter([b"in ", b"chunks"]), on=kept, Expect="100-continue").status, 200)
        self.assertEqual(relay.ask("HEAD", file, on=kept).status, 200)
        self.assertEqual(relay.ask("GET", file, on=kept).body, b"in chunks")

    def test_an_early_refusal_of_a_body_arrives(self):
        relay = Relay(self).enter()
        wire = relay.connect().sock
        wire.sendall(relay.head("POST /1.0/profiles") + b"Content-Length: 99000000\r\n\r\n" + b" " * 100000)
        self.assertRegex(rest_of(wire), rb"^HTTP/1.1 413 ")

    def test_a_guests_file_cannot_run_as_a_page(self):
        relay, file = Relay(self).enter(), f"{self.instance}/files?path=/page.html"
        relay.ask("POST", file, b"<script>run()</script>")
        for path in (file, f"{self.instance}/console"):
            answer = relay.ask("GET", path, Accept="text/html")
            self.assertEqual((answer.status, answer.headers["Content-Type"], answer.headers["X-Content-Type-Options"]), (200, "application/octet-stream", "nosniff"))
            self.assertRegex(answer.headers["Content-Security-Policy"], "^sandbox;")

    def test_a_terminal(self):
        relay = Relay(self).enter()
        begun = relay.ask("POST", f"{self.instance}/exec", {"command": ["sh"], "interactive": True, "wait-for-websocket": True}).body
        wires = {name: relay.websocket(f"{begun['operation']}/websocket?secret={secret}")[1] for name, secret in begun["metadata"]["metadata"]["fds"].items()}
        wires["0"].sendall(frame(b"echo $((6 * 7))th; exit 3\n"))
        read_until(wires["0"], b"42th")
        self.assertEqual(relay.ask("GET", begun["operation"] + "/wait").body["metadata"]["metadata"]["return"], 3)

    def test_it_outlives_the_daemon(self):
        relay = Relay(self).enter()
        kept, (_, events) = relay.connect(), relay.websocket("/1.0/events")
        relay.ask("GET", "/1.0", on=kept)
        self.daemon.stop(signal.SIGKILL)
        try:
            rest_of(events)
            self.assertEqual(kept.sock.recv(1), b"")
            down = relay.ask("GET", "/1.0")
            self.assertEqual((down.status, down.body["error_code"]), (503, 503))
            self.assertIn("not running", down.body["error"])
            self.assertEqual(relay.websocket("/1.0/events")[0], 503)
        finally:
            self.daemon.start()
        self.assertEqual(relay.ask("GET", "/1.0").status, 200)

    def test_a_remote_sees_our_certificate(self):
        self.daemon.troupe("remote", "add", "lab", self.daemon.troupe("config", "trust", "add", "--name", "laptop").stdout.strip())
        relay = Relay(self, "lab:").enter()
        self.assertEqual(relay.ask("GET", "/1.0").body["metadata"]["auth_user_method"], "tls")
        status, events = relay.websocket("/1.0/events?type=lifecycle")
        file, content = f"{self.instance}/files?path=/remote", os.urandom(8 << 20)
        self.assertEqual((status, relay.ask("POST", file, content, Origin=f"http://{relay.link.netloc}").status), (101, 200))
        self.assertTrue(relay.ask("GET", file).body == content)
        read_until(events, b"instance-file-pushed")

    def test_the_daemon_gets_none_of_its_secrets(self):
        folder, heads = self.daemon.home / "listener", []
        folder.mkdir()

        def listen(door):
            for answer in (b'HTTP/1.1 200 OK\r\nContent-Length: 29\r\n\r\n{"type":"sync","metadata":[]}', b""):
                with contextlib.closing(door.accept()[0]) as wire:
                    heads.append(read_until(wire, b"\r\n\r\n").decode())
                    wire.sendall(answer)

        with socket.socket(socket.AF_UNIX) as door:
            door.bind(str(folder / "unix.socket"))
            door.listen()
            threading.Thread(target=listen, args=[door], daemon=True).start()
            relay = Relay(self, "--dir", folder).enter()
            self.assertEqual(relay.ask("GET", "/1.0", Origin=f"http://{relay.link.netloc}", Referer=relay.link.geturl(), If_Match="kept").status, 503)
        self.assertIn("if-match: kept", heads[1])
        for secret in (relay.cookie, relay.link.hostname):
            self.assertNotIn(secret, heads[1])


if __name__ == "__main__":
    unittest.main()
