"""A browser that brings a token over HTTPS, and is known by a cookie from then on."""

import base64
import contextlib
import datetime
import hashlib
import http.client
import json
import re
import shutil
import signal
import unittest
import urllib.parse

from browser_e2e import ask, read_until, rest_of, upgrade
from cluster_e2e import ClusterTest
from https_e2e import RolesTest
from identities import Identity, context_of
from troupe_e2e import COMMAND_SECONDS, eventually, run

HOST = "lab.example:8443"  # a name that the server's certificate does not have
ORIGIN = f"https://{HOST}"


def token_with(secret):
    return base64.b64encode(json.dumps({"secret": secret}).encode()).decode()


class LoginTest(RolesTest):
    def connect(self, identity=None):
        connection = http.client.HTTPSConnection("127.0.0.1", self.port, context=context_of(identity), timeout=COMMAND_SECONDS)
        self.addCleanup(connection.close)
        connection.connect()
        return connection

    def ask(self, method, path, body=None, identity=None, **headers):
        with contextlib.closing(self.connect(identity)) as connection:
            return ask(connection, method, path, body, **{"Host": HOST, "Origin": None if method == "GET" else ORIGIN, **headers})

    def token(self, *options):
        return self.daemon.troupe("config", "trust", "add", "--name", "phone", *options).stdout

    def bring(self, token, **more):
        return self.ask("POST", "/browser/login", {"token": token}, **more)

    def log_in(self, token):
        answer = self.bring(token)
        self.assertEqual((answer.status, answer.body["type"]), (200, "sync"), answer.body)
        return answer.headers["Set-Cookie"].split(";")[0]

    def auth(self, cookie):
        """Asked again if it was cut off: whoever has just lost rights loses the connections that he has."""
        with contextlib.suppress(http.client.RemoteDisconnected):
            return self.ask("GET", "/1.0", Cookie=cookie).body["metadata"]["auth"]
        return self.ask("GET", "/1.0", Cookie=cookie).body["metadata"]["auth"]

    def open_websocket(self, cookie, path="/1.0/events?type=lifecycle"):
        wire = self.connect().sock
        self.assertEqual(upgrade(wire, path, Host=HOST, Origin=ORIGIN, Cookie=cookie), 101)
        return wire

    def record_of(self, cookie):
        return "/1.0/certificates/" + cookie.split("=")[1].split(".")[0]


class TokenTest(LoginTest):
    driver = "dir"

    def test_a_token_makes_a_browser_a_client(self):
        token = self.token()
        answer = self.bring(f" {token[:40]}\n{token[40:]}")
        cookie, *attributes = answer.headers["Set-Cookie"].split("; ")
        self.assertRegex(cookie, "^__Host-browser=")
        self.assertEqual(set(attributes), {"Path=/", "Secure", "HttpOnly", "SameSite=Strict", f"Max-Age={30 * 86400}"})
        server, record = self.ask("GET", "/1.0", Cookie=cookie).body["metadata"], self.daemon.get(self.record_of(cookie))
        self.assertEqual((server["auth"], server["auth_user_method"], server["auth_user_name"], record["name"]), ("trusted", "tls", record["fingerprint"], "phone"))
        ends = lambda days: run("openssl", "x509", "-noout", "-checkend", days * 86400, stdin=record["certificate"], check=False).returncode
        self.assertEqual((ends(29), ends(31)), (0, 1))
        self.assertIn("phone", self.daemon.lxc_out("config", "trust", "list"))
        again = self.bring(token)
        self.assertEqual((again.status, again.headers["Set-Cookie"]), (403, None))
        self.daemon.stop()
        self.daemon.start()
        self.assertEqual(self.auth(cookie), "trusted")

    def test_only_the_secret_proves_it(self):
        one, other = self.log_in(self.token()), self.log_in(self.token())
        self.assertEqual(self.auth(one), "trusted")
        name, secret = one.split(".")
        for cookie in (name, f"{name}.", one + "0", f"{name}.{other.split('.')[1]}", f"{name}.{hashlib.sha256(secret.encode()).hexdigest()}"):
            self.assertEqual(self.auth(cookie), "untrusted", cookie)
            self.assertEqual(self.ask("POST", "/browser/logout", Cookie=cookie).status, 200)
        self.assertEqual(self.auth(one), "trusted")

    def test_tokens_give_their_rights_and_no_more(self):
        self.must("POST", "/1.0/projects", {"name": "mine"})
        self.addCleanup(self.must, "DELETE", "/1.0/projects/mine")
        self.group("lookers", ("project", "/1.0/projects/mine", "viewer"))
        for token in (self.token("--restricted", "--projects", "mine"), self.daemon.troupe("auth", "identity", "create", "tls/ann", "--groups", "lookers").stdout):
            cookie = self.log_in(token)
            self.assertEqual(self.ask("GET", "/1.0/projects", Cookie=cookie).body["metadata"], ["/1.0/projects/mine"])
            self.assertEqual(self.ask("POST", "/1.0/projects", {"name": "more"}, Cookie=cookie).status, 403)

    def test_logout_ends_it_on_the_server(self):
        self.group("admins", ("server", "/1.0", "admin"))
        for token in (self.token(), self.daemon.troupe("auth", "identity", "create", "tls/ann", "--groups", "admins").stdout):
            cookie = self.log_in(token)
            events = self.open_websocket(cookie)
            self.assertEqual(self.ask("POST", "/browser/logout", Cookie=cookie, Origin="https://site.example").status, 403)
            answer = self.ask("POST", "/browser/logout", Cookie=cookie)
            self.assertEqual(answer.status, 200)
            self.assertRegex(answer.headers["Set-Cookie"], "^__Host-browser=;.*Max-Age=0$")
            rest_of(events)
            self.assertEqual(self.auth(cookie), "untrusted")
        self.assertEqual(self.daemon.get(self.IDENTITIES + "?recursion=1"), [])

    def test_removal_and_narrowing_cut_what_is_open(self):
        name, bystander = self.daemon.launch("shell"), self.open_websocket(self.log_in(self.token()))
        for change in (("DELETE", None), ("PATCH", {"restricted": True, "projects": ["default"]})):
            cookie = self.log_in(self.token())
            begun = self.ask("POST", f"/1.0/instances/{name}/exec", {"command": ["sleep", "600"], "interactive": True, "wait-for-websocket": True}, Cookie=cookie).body
            wires = [self.open_websocket(cookie, f"{begun['operation']}/websocket?secret={secret}") for secret in begun["metadata"]["metadata"]["fds"].values()]
            wires.append(self.open_websocket(cookie))
            self.must(change[0], self.record_of(cookie), change[1])
            for wire in wires:
                rest_of(wire)
            self.assertNotEqual(self.daemon.get(begun["operation"] + "/wait?timeout=60")["status"], "Running")
        self.daemon.delete(name)
        read_until(bystander, b"instance-deleted")

    def test_an_old_connection_is_cut_after_many_others(self):
        cookie = self.log_in(self.token())
        events = self.open_websocket(cookie)
        self.assertEqual({self.auth(cookie) for _ in range(150)}, {"trusted"})
        self.must("DELETE", self.record_of(cookie))
        rest_of(events)

    def test_its_end_cuts_what_is_open(self):
        """With a certificate such as the server makes, but for seconds."""
        made, digest = Identity(self.folder, "brief"), hashlib.sha256(b"secret").hexdigest()
        (self.folder / "index").write_text("")
        (self.folder / "ca.cnf").write_text(f"[ca]\ndefault_ca=c\n[c]\nnew_certs_dir={self.folder}\ndatabase={self.folder}/index\nrand_serial=yes\ndefault_md=sha256\n"
                                            f"policy=p\nx509_extensions=x\n[p]\ncommonName=supplied\n[x]\nsubjectAltName=DNS:{digest[:32]}.{digest[32:]}.browser.troupe.invalid\n")
        run("openssl", "req", "-new", "-key", made.key, "-out", self.folder / "csr", "-subj", "/CN=browser")
        end = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(seconds=5)
        run("openssl", "ca", "-batch", "-notext", "-selfsign", "-config", self.folder / "ca.cnf", "-keyfile", made.key, "-enddate", end.strftime("%Y%m%d%H%M%SZ"),
            "-in", self.folder / "csr", "-out", made.crt)
        self.trust(made)
        cookie = f"__Host-browser={made.fingerprint}.secret"
        rest_of(self.open_websocket(cookie))
        self.assertEqual(self.auth(cookie), "untrusted")

    def test_other_pages_neither_log_in_nor_use_the_cookie(self):
        token = self.token()
        for origin in (None, "null", "https://site.example", "https://lab.example:9"):
            self.assertEqual(self.bring(token, Origin=origin).status, 403, origin)
        cookie = self.log_in(token)
        self.assertEqual(self.ask("PATCH", "/1.0/profiles/default", {}, Cookie=cookie).status, 200)
        self.assertEqual(self.ask("PATCH", "/1.0/profiles/default", {}, Cookie=cookie, Origin="https://lab.example:9").status, 403)

    def test_a_trusted_certificate_goes_first(self):
        me, token = Identity(self.folder, "me"), self.token()
        self.trust(me)
        self.assertEqual(self.bring(token, identity=me).status, 409)
        cookie = self.log_in(token)
        self.assertEqual(self.ask("GET", "/1.0", identity=me, Cookie=cookie).body["metadata"]["auth_user_name"], me.fingerprint)
        refused = self.ask("PATCH", "/1.0/profiles/default", {}, identity=me, Cookie=cookie)  # a site's own cookie does not open its name to the certificate
        self.assertEqual(refused.status, 403)
        self.assertIn("core.https_allowed_origin", refused.body["error"])
        self.assertEqual(self.ask("GET", "/1.0", identity=Identity(self.folder, "unknown"), Cookie=cookie).body["metadata"]["auth"], "trusted")

    def test_a_link_for_another_device(self):
        self.group("lookers", ("project", "/1.0/projects/default", "viewer"))
        for options, status in (((), 200), (("--groups", "lookers"), 403)):
            printed = self.daemon.troupe("ui", "--link", "phone", *options)
            address, fragment = printed.stdout.strip().split("#")
            self.assertEqual(address, f"{self.url}/ui/")
            self.assertIn("no other device can reach it", printed.stderr)
            cookie = self.log_in(urllib.parse.parse_qs(fragment)["token"][0])
            self.assertEqual((self.auth(cookie), self.ask("PATCH", "/1.0/profiles/default", {}, Cookie=cookie).status), ("trusted", status))
        self.set("core.https_address", "")
        self.addCleanup(self.set, "core.https_address", f"127.0.0.1:{self.port}")
        for options in ((), ("--groups", "lookers")):
            self.assertIn("does not listen on the network", self.daemon.troupe("ui", "--link", "late", *options, check=False).stderr)


class RefusalTest(LoginTest):
    bare = True

    def test_what_is_no_token_is_refused_and_guessing_is_limited(self):
        self.set("core.trust_password", "sesame")
        for body in (b"", b"{", b"[]", b'{"token": 1}', b'{"token": "sesame"}', json.dumps({"token": token_with(1)}).encode()):
            self.assertEqual(self.ask("POST", "/browser/login", body).status, 400, body)
        self.assertEqual([self.bring(token_with("sesame")).status for _ in range(6)], [403] * 5 + [409])
        self.assertEqual(self.daemon.get("/1.0/certificates"), [])

    def test_an_authority_leaves_no_room_for_it(self):
        cookie, token = self.log_in(self.token()), self.token()
        events = self.open_websocket(cookie)
        shutil.copy(Identity(self.folder, "authority", "-addext", "keyUsage=keyCertSign,cRLSign").crt, self.daemon.dir / "server.ca")
        self.daemon.process.send_signal(signal.SIGHUP)
        rest_of(events)
        eventually(lambda: self.auth(cookie) == "untrusted", "the authority")
        refused = self.bring(token)
        self.assertEqual(refused.status, 403)
        self.assertIn("server.ca", refused.body["error"])
        (self.daemon.dir / "server.ca").unlink()
        self.daemon.stop()
        self.daemon.start()


class MembersTest(ClusterTest):
    count = 2
    bare = True

    def test_a_cookie_counts_at_every_member(self):
        first, second = self.cluster[:2]

        def ask_at(member, path, *options):
            url = f"https://{member.https}"
            return first.there("curl", "-q", "-sik", "--noproxy", "*", "-H", f"Origin: {url}", *options, url + path).stdout

        token = first.troupe("config", "trust", "add", "--name", "phone").stdout
        cookie = re.search("__Host-browser=[^;]+", ask_at(first, "/browser/login", "-d", json.dumps({"token": token})))[0]
        eventually(lambda: '"auth":"trusted"' in ask_at(second, "/1.0", "-b", cookie), "trust at the second member")
        passed_on = ask_at(second, "/1.0/resources?target=m1", "-b", cookie)
        self.assertEqual((passed_on.split()[1], passed_on.count("Content-Security-Policy: sandbox")), ("200", 1))
        self.assertEqual(ask_at(second, "/browser/logout", "-X", "POST", "-b", cookie).split()[1], "200")
        eventually(lambda: '"auth":"untrusted"' in ask_at(first, "/1.0", "-b", cookie), "the end of trust at the first member")


if __name__ == "__main__":
    unittest.main()
