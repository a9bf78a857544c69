"""Sinks report what their receivers did: rsyslog, NATS, an SMTP server, and web servers for webhooks, chats and traces."""

import base64
import email.policy
import hmac
import http.server
import json
import pathlib
import shutil
import signal
import socket
import ssl
import subprocess
import threading
import unittest

import sinks_test
from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult
from identities import Identity, free_port
from troupe_e2e import DaemonTest, eventually, require, run

CREATED = ("--filter", "default.profile.*.created")
TRACE, CALLER = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
CONDA_PYTHON = pathlib.Path(__file__).resolve().parents[2] / "build/pycapnp/bin/python"
COUNT_SPANS = """
import sys
from google.protobuf.json_format import Parse
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
print(sum(len(one.scope_spans[0].spans) for line in sys.stdin for one in Parse(line, ExportTraceServiceRequest()).resource_spans))
"""


class WebReceiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.body = self.rfile.read(int(self.headers["Content-Length"]))
        status, reply = self.server.answer(self.body)
        if status == 200:
            self.server.taken.append(self)
        self.send_response(status)
        self.end_headers()
        self.wfile.write(reply)

    def log_message(self, *_):
        pass


class Mailbox:
    def __init__(self):
        self.mails, self.answer = [], "250 OK"

    async def handle_RCPT(self, server, session, envelope, address, options):
        envelope.rcpt_tos.append(address)
        return {"gone@example.org": "550 User unknown", "later@example.org": "450 Greylisted"}.get(address, "250 OK")

    async def handle_DATA(self, server, session, envelope):
        self.greeting = session.host_name
        if self.answer.startswith("250"):
            self.mails.append((envelope.rcpt_tos, email.message_from_bytes(envelope.content, policy=email.policy.default)))
        return self.answer


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def spans_in(bodies):
    return [span for body in bodies for resource in json.loads(body)["resourceSpans"] for scope in resource["scopeSpans"] for span in scope["spans"]]


class Receivers(DaemonTest):
    driver = "dir"

    @classmethod
    def furnish(cls):
        cls.ca = Identity(cls.daemon.home, "ca")
        cls.server = Identity(cls.daemon.home, "server", "-addext", "subjectAltName=IP:127.0.0.1,DNS:localhost", authority=cls.ca)
        issuer = Identity(cls.daemon.home, "issuer", authority=cls.ca)
        client = Identity(cls.daemon.home, "client", authority=issuer)
        client.crt.write_text(client.crt.read_text() + issuer.crt.read_text())
        cls.client_keys = (f"client.cert=@{client.crt}", f"client.key=@{client.key}")

    def sink(self, *words):
        self.daemon.troupe("sink", "create", "it", *words)
        self.addCleanup(self.daemon.troupe, "sink", "delete", "it")

    def state(self):
        return self.daemon.get("/1.0/sinks/it/state")

    def warnings(self):
        return [one["type"] for one in self.daemon.get("/1.0/warnings?recursion=1") if one["entity_url"] == "/1.0/sinks/it" and one["status"] != "resolved"]

    def profile(self, name, headers=None):
        self.assertEqual(self.daemon.request("POST", "/1.0/profiles", {"name": name}, headers)[0], 201)
        self.addCleanup(self.daemon.request, "DELETE", f"/1.0/profiles/{name}")

    def tls(self):
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=self.ca.crt)
        context.load_cert_chain(self.server.crt, self.server.key)
        return context

    def web(self, tls=None):
        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), WebReceiver))
        server.socket = tls.wrap_socket(server.socket, server_side=True) if tls else server.socket
        server.taken, server.answer = [], lambda body: (200, b"{}")
        server.key = f"url={'https' if tls else 'http'}://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        return server

    def serve(self, port, *command):
        program = self.enterContext(subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        self.addCleanup(program.kill)
        eventually(lambda: listens(port), command[0])

    def assert_needs_the_certificate(self):
        self.profile("first")
        eventually(lambda: self.state()["failed"] >= 2, "the refusal")
        self.assertEqual(self.state()["delivered"], 0)
        self.assertIn('troupe_sink_failing{sink="it"} 1', self.daemon.request("GET", "/1.0/metrics")[1].decode())
        self.daemon.troupe("sink", "set", "it", *self.client_keys)
        eventually(lambda: self.state()["delivered"] == 1, "the delivery")
        self.assertNotIn("PRIVATE KEY", json.dumps([self.daemon.get(path) for path in ("/1.0/sinks/it", "/1.0/events/history")]))

    def test_rsyslog_with_a_client_certificate(self):
        require(shutil.which("rsyslogd"), "rsyslog")
        home, port = self.daemon.home, free_port()
        (home / "rsyslog.conf").write_text(f"""
global(DefaultNetstreamDriverCAFile="{self.ca.crt}" DefaultNetstreamDriverCertFile="{self.server.crt}" DefaultNetstreamDriverKeyFile="{self.server.key}")
module(load="imtcp" StreamDriver.Name="gtls" StreamDriver.Mode="1" StreamDriver.AuthMode="x509/certvalid")
input(type="imtcp" address="127.0.0.1" port="{port}")
*.* {home}/received
""")
        self.serve(port, "rsyslogd", "-n", "-f", home / "rsyslog.conf", "-i", "NONE")
        self.sink("syslog", f"url=tls://127.0.0.1:{port}", f"ca=@{self.ca.crt}", *CREATED)
        self.assert_needs_the_certificate()
        eventually(lambda: (home / "received").read_text().count("/1.0/profiles/first") == 1, "its line")

    def test_nats_with_a_client_certificate(self):
        nats = sinks_test.NatsServer(self.daemon.home, "--tlsverify", "--tlscacert", self.ca.crt, "--tlscert", self.server.crt, "--tlskey", self.server.key).start()
        self.addCleanup(nats.stop)
        self.sink("nats", f"url=tls://localhost:{nats.port}", f"ca=@{self.ca.crt}", *CREATED)
        self.assert_needs_the_certificate()

    def test_a_signed_webhook_with_a_client_certificate(self):
        tls, key = self.tls(), bytes(range(32))
        tls.verify_mode = ssl.CERT_REQUIRED
        web = self.web(tls)
        self.sink("webhook", web.key, f"ca=@{self.ca.crt}", f"secret=whsec_{base64.b64encode(key).decode()}", *CREATED)
        self.assert_needs_the_certificate()
        got = web.taken[0]
        signed = f"{got.headers['webhook-id']}.{got.headers['webhook-timestamp']}.".encode() + got.body
        self.assertEqual(got.headers["webhook-signature"], "v1," + base64.b64encode(hmac.digest(key, signed, "sha256")).decode())
        self.assertIn(self.daemon.get("/1.0")["environment"]["event_log_id"], json.loads(got.body)["source"])

    def test_a_dead_letter_stays_until_it_is_taken(self):
        web, refused = self.web(), []
        web.answer = lambda body: refused.append(body) or (422, b"no")
        self.sink("webhook", web.key, *CREATED)
        for name in ("early", "later"):
            self.profile(name)
        eventually(lambda: self.state()["dead_letters"] == 2 and self.warnings() == ["Sink has dead letters"], "two dead letters")
        web.answer = lambda body: (422 if b"early" in body else 200, b"")
        self.assertIn("took 1 of 2", self.daemon.troupe("sink", "dead-letters", "it", "--resend", check=False).stderr)
        self.assertEqual([one["subject"] for one in self.daemon.get("/1.0/sinks/it/dead-letters")], ["default.profile.early.created"])
        web.answer = lambda body: (200, b"")
        self.daemon.troupe("sink", "dead-letters", "it", "--resend")
        self.assertEqual([one.body for one in web.taken], [refused[-1], refused[0]])
        eventually(lambda: not self.warnings(), "the end of the warning")

    def test_mail_reports_a_crash_and_warns_while_it_is_refused(self):
        box, port = Mailbox(), free_port()
        server = Controller(box, "127.0.0.1", port, server_hostname="mail", tls_context=self.tls(), require_starttls=True, auth_required=True,
                            authenticator=lambda *args: AuthResult(success=args[-1].password == b"sesame", handled=False))
        server.start()
        self.addCleanup(server.stop)
        self.sink("mail", f"url=smtp://127.0.0.1:{port}", f"ca=@{self.ca.crt}", "from=troupe@example.org", "to=a@example.org, b@example.org",
                  "user=troupe", "password=wrong", "group.wait=0", "group.interval=0")
        self.assertIn("535", self.daemon.troupe("sink", "test", "it", check=False).stderr)
        box.answer = "554 Rejected as spam"
        self.daemon.troupe("sink", "set", "it", "password=sesame")
        name = self.daemon.launch("victim")
        self.addCleanup(self.daemon.delete, name)
        subprocess.run(["kill", "-9", str(self.daemon.get(f"/1.0/instances/{name}/state")["pid"])], check=True)
        eventually(lambda: self.warnings() == ["Sink cannot deliver"], "the warning")
        self.assertIn("Rejected as spam", self.state()["last_error"])
        self.daemon.stop(signal.SIGKILL)
        box.answer = "250 OK"
        self.daemon.start()
        recipients, mail = eventually(lambda: [one for one in box.mails if "Instance crashed" in one[1]["Subject"]], "the mail")[0]
        self.assertEqual(recipients, ["a@example.org", "b@example.org"])
        self.assertIn(f"{name}: cause=signal, signal=9", mail.get_body().get_content())
        self.assertNotIn("started", mail.get_body().get_content())
        eventually(lambda: not self.warnings(), "the end of the warning")

    def test_mail_is_not_sent_in_plain_text_unasked(self):
        box, port = Mailbox(), free_port()
        server = Controller(box, "127.0.0.1", port, server_hostname="mail")
        server.start()
        self.addCleanup(server.stop)
        self.sink("mail", f"url=smtp://127.0.0.1:{port}", "from=troupe@example.org", "to=a@example.org", *CREATED)
        self.assertIn("starttls=false", self.daemon.troupe("sink", "test", "it", check=False).stderr)
        self.assertIn("mail address", self.daemon.troupe("sink", "set", "it", "to=a@example.org\nBcc: c@example.org", check=False).stderr)
        self.daemon.troupe("sink", "set", "it", "starttls=false", f"url=smtp://127.0.0.1:{port}/host.example.org")
        self.daemon.troupe("sink", "test", "it")
        self.assertEqual(box.greeting, "host.example.org")
        self.assertEqual([mail["Subject"].split(": ")[1] for _, mail in box.mails], ["Sink tested"])

    def test_a_closed_mailbox_does_not_hold_up_the_others(self):
        box, port = Mailbox(), free_port()
        server = Controller(box, "127.0.0.1", port, server_hostname="mail")
        server.start()
        self.addCleanup(server.stop)
        self.sink("mail", f"url=smtp://127.0.0.1:{port}", "from=troupe@example.org", "to=a@example.org,later@example.org", "starttls=false", "group.wait=0", *CREATED)
        self.profile("told")
        eventually(lambda: "Greylisted" in self.state()["last_error"], "the refusal")
        self.daemon.troupe("sink", "set", "it", "to=a@example.org,gone@example.org,b@example.org")
        eventually(lambda: self.warnings() == ["Recipient of a sink is refused"], "the warning")
        self.assertEqual([to for to, _ in box.mails], [["a@example.org", "b@example.org"]])
        self.assertIn("refuses gone@example.org (550", self.daemon.troupe("sink", "test", "it", check=False).stderr)

    def test_nats_insists_on_tls(self):
        nats = sinks_test.NatsServer(self.daemon.home).start()
        self.addCleanup(nats.stop)
        self.sink("nats", f"url=TLS://localhost:{nats.port}", *CREATED)
        self.assertIn("Secure Connection not available", self.daemon.troupe("sink", "test", "it", check=False).stderr)

    def test_the_notice_of_an_operation_names_its_resource(self):
        web, name = self.web(), self.daemon.name("named")
        self.sink("chat", web.key, "group.wait=0", "group.interval=0", "--filter", "default.operation.*.success")
        self.daemon.troupe("create", name, "--empty")
        self.addCleanup(self.daemon.delete, name)
        eventually(lambda: any(f"/1.0/instances/{name}" in json.loads(one.body)["text"] for one in web.taken), "the message")

    def test_a_storm_is_one_chat_message(self):
        web = self.web()
        self.sink("chat", f"{web.key}/sesame", "group.wait=3600", *CREATED)
        for name in ("<!everyone>```", *range(299)):
            self.profile(f"storm{name}")
        self.daemon.troupe("sink", "set", "it", "group.wait=3")
        eventually(lambda: self.state()["delivered"] == 300, "the message")
        [text] = [json.loads(one.body)["text"] for one in web.taken]
        self.assertRegex(text, r"^```[^`<]*Profile created \(300\)[^`<]*&lt;!everyone[^`<]*and 2\d\d more\n```$")
        self.assertNotIn("sesame", json.dumps([self.daemon.get(path) for path in ("/1.0/sinks/it", "/1.0/events/history")]))
        for name, part in {"discord": '"allowed_mentions":{"parse":[]}', "teams": '"inlines":[{"text":"Sink tested","type":"TextRun"}]', "text": "\nSink tested\n"}.items():
            self.daemon.troupe("sink", "set", "it", f"format={name}")
            self.daemon.troupe("sink", "test", "it")
            self.assertIn(part, web.taken[-1].body.decode())

    def test_a_filter_of_another_type_and_a_header_in_another_case(self):
        self.sink("otlp", self.web().key, "header.Authorization=old", *CREATED)
        self.daemon.troupe("sink", "set", "it", "header.authorization=new")
        self.assertEqual(self.daemon.get("/1.0/sinks/it")["secrets"], ["header.authorization"])
        eventually(lambda: self.warnings() == ["Filter of a sink cannot match"], "the warning")

    def test_a_dead_filter_is_a_warning(self):
        self.sink("file", "--filter", "default.instances.>")
        eventually(lambda: self.warnings() == ["Filter of a sink cannot match"], "the warning")
        self.daemon.troupe("sink", "set", "it", "--filter", "default.instance.>")
        eventually(lambda: not self.warnings(), "its end")

    def assert_traces_an_apply(self, bodies):
        name = self.daemon.name("traced")
        document = {"name": "traced", "instances": [{"name": name, "image": "busybox"}]}
        self.assertEqual(self.daemon.outcome("POST", "/1.0/apply", {"document": document}, {"traceparent": f"00-{TRACE}-{CALLER}-01"}), (200, ""))
        self.addCleanup(self.daemon.delete, name)
        eventually(lambda: any(one.get("parentSpanId") == CALLER for one in spans_in(bodies())), "the last span")
        spans = {one["spanId"]: one for one in spans_in(bodies()) if one["traceId"] == TRACE}
        step = next(one for one in spans.values() if one["name"].startswith("volume."))
        creation = spans[step["parentSpanId"]]
        self.assertEqual((creation["name"], spans[creation["parentSpanId"]]["parentSpanId"]), ("instance.create", CALLER))
        times = [int(span[f"{end}TimeUnixNano"]) for span, end in ((creation, "start"), (step, "start"), (step, "end"), (creation, "end"))]
        self.assertEqual(times, sorted(times))

    def test_operations_and_steps_are_spans(self):
        web = self.web()
        self.sink("otlp", web.key)
        self.assert_traces_an_apply(lambda: [one.body for one in web.taken if one.path == "/v1/traces"])
        web.answer = lambda body: (200, b'{"partialSuccess": {"rejectedSpans": "1", "errorMessage": "too old"}}')
        self.assertIn("too old", self.daemon.troupe("sink", "test", "it", check=False).stderr)

    @unittest.skipUnless(CONDA_PYTHON.exists(), "Debian lacks OpenTelemetry's schemas, and ./dev test found no micromamba")
    def test_spans_fit_the_official_schema(self):
        web = self.web()
        self.sink("otlp", web.key)
        self.assert_traces_an_apply(lambda: [one.body for one in web.taken])
        self.daemon.outcome("POST", "/1.0/instances", {"name": "no-init", "source": {"type": "none"}})
        self.daemon.troupe("start", "no-init", check=False)
        self.addCleanup(self.daemon.delete, "no-init", check=False)
        self.daemon.troupe("sink", "test", "it")
        bodies = eventually(lambda: any(b'"status":{"code":2' in one.body for one in web.taken) and [one.body for one in web.taken], "a failed span")
        self.assertEqual(int(run(CONDA_PYTHON, "-c", COUNT_SPANS, stdin=b"\n".join(bodies).decode()).stdout), len(spans_in(bodies)))
        for span in spans_in(bodies):
            self.assertRegex(f"{span['traceId']} {span['spanId']}", "^[0-9a-f]{32} [0-9a-f]{16}$")


if __name__ == "__main__":
    unittest.main()
