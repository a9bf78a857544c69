"""/1.0/metrics as a scraper sees it: the kernel's figures of running instances, whatever these do. See docs/reference/metrics.md."""

import contextlib
import http.client
import json
import pathlib
import re
import shutil
import socket
import ssl
import subprocess
import tempfile
import unittest
import urllib.error
import urllib.parse
import urllib.request

from event_stream import EventStream
from identities import Identity, context_of, free_port
from pages import commands_of, examples_of
from troupe_e2e import DaemonTest, eventually, run

EXAMPLES = pathlib.Path(__file__).resolve().parents[2] / "examples"
PROMETHEUS = EXAMPLES / "prometheus"
NOT_COUNTED_EVERYWHERE = {"lxd_disk_read_bytes_total", "lxd_disk_written_bytes_total"}  # by kernels without the io controller

SAMPLE = re.compile(r"([A-Za-z_]+)(?:\{(.*)\})? (\S+)$")
LABEL = re.compile(r'([a-z]+)="((?:[^"\\]|\\.)*)"')


def parse(text):
    """[(name, labels, value)], after a look at the form."""
    assert text.endswith("# EOF\n"), text[-200:]
    samples, family, seen = [], None, set()
    for line in text.splitlines()[:-1]:
        if line.startswith("# "):
            family = line.split()[2]
            if line.startswith("# HELP"):
                assert family not in seen, f"{family} comes twice"
                seen.add(family)
            continue
        name, labels, value = SAMPLE.match(line).groups()
        assert name == family, line
        samples.append((name, dict(LABEL.findall(labels or "")), float(value)))
    return samples


def panel_queries():
    """The queries of the dashboard, by their panels' titles."""
    board = json.loads((EXAMPLES / "grafana-dashboard.json").read_text())
    return {f"{panel['title']} {at}": target["expr"] for panel in board["panels"] for at, target in enumerate(panel.get("targets", ()))}


class MetricsTest(DaemonTest):
    driver = "dir"
    process_env = {"TROUPE_FAULTS": ""}  # actors can be killed

    def scrape(self, query=""):
        status, text = self.daemon.request("GET", f"/1.0/metrics{query}")
        self.assertEqual(status, 200)
        return parse(text.decode())

    def of(self, samples, instance):
        return [one for one in samples if one[1].get("name") == instance]

    def value(self, samples, metric, /, **labels):
        found = [value for each, have, value in samples if each == metric and labels.items() <= have.items()]
        self.assertEqual(len(found), 1, (metric, labels, found))
        return found[0]

    def test_a_running_instance_is_told_as_the_kernel_counts_it(self):
        name = self.daemon.launch("metric")
        stopped = self.daemon.name("stopped")
        self.daemon.lxc("init", "busybox", stopped)
        self.addCleanup(self.daemon.lxc, "delete", stopped)
        before = self.scrape()
        self.daemon.exec(name, "sh", "-c", "i=0; while [ $i -lt 200000 ]; do i=$((i+1)); done")
        self.daemon.exec(name, "sh", "-c", "ping -c 3 -i 0.2 127.0.0.1 >/dev/null")
        after = self.scrape()
        cpu = [sum(v for n, _, v in self.of(s, name) if n == "lxd_cpu_seconds_total") for s in (before, after)]
        self.assertGreater(cpu[1], cpu[0])
        received = [self.value(s, "lxd_network_receive_packets_total", name=name, device="lo") for s in (before, after)]
        self.assertGreaterEqual(received[1], received[0] + 3)
        self.assertGreater(self.value(after, "lxd_network_receive_bytes_total", name=name, device="eth0"), 0)
        processes = lambda: self.daemon.get(f"/1.0/instances/{name}/state")["processes"]
        eventually(lambda: self.value(self.scrape(), "lxd_procs_total", name=name) == processes(), "the same number of processes")
        for field in ("RSS", "Active", "Inactive", "Cached", "MemTotal", "MemFree", "MemAvailable"):
            self.assertGreater(self.value(after, f"lxd_memory_{field}_bytes", name=name), 0, field)
        size = self.value(after, "lxd_filesystem_size_bytes", name=name, mountpoint="/")
        self.assertEqual(size, self.daemon.get("/1.0/storage-pools/default/resources")["space"]["total"])
        for each, labels, _ in self.of(after, name):
            self.assertEqual((labels["project"], labels["type"]), ("default", "container"), each)
        self.assertEqual(self.of(after, stopped), [])
        self.assertEqual(self.value(after, "lxd_instances", project="default", type="container"),
                         len(self.daemon.get("/1.0/instances")))
        self.assertGreater(self.value(after, "lxd_uptime_seconds"), self.value(before, "lxd_uptime_seconds"))
        self.assertGreater(self.value(after, "troupe_events_total"), self.value(before, "troupe_events_total") - 1)
        self.assertEqual(self.value(after, "lxd_operations_total"), 0)

    def test_a_frozen_instance_is_told_too(self):
        name = self.daemon.launch("frozen")
        self.daemon.lxc("pause", name)
        self.assertGreater(self.value(self.scrape(), "lxd_procs_total", name=name), 0)
        self.daemon.turn("start", name)

    def test_one_project_is_told_alone(self):
        self.daemon.lxc("project", "create", "measured", "-c", "features.images=false", "-c", "features.profiles=false")
        self.addCleanup(self.daemon.lxc, "project", "delete", "measured")
        name = self.daemon.name("inproject")
        self.daemon.lxc("launch", "busybox", name, "--project", "measured")
        self.addCleanup(self.daemon.lxc, "delete", "-f", name, "--project", "measured")
        alone = self.scrape("?project=measured")
        self.assertEqual({labels["project"] for _, labels, _ in alone}, {"measured"})
        self.assertEqual(self.value(alone, "lxd_instances", type="container"), 1)
        self.assertEqual(self.value(self.scrape(), "lxd_memory_MemTotal_bytes", name=name, project="measured"),
                         self.value(alone, "lxd_memory_MemTotal_bytes", name=name))
        self.assertEqual(self.daemon.request("GET", "/1.0/metrics?project=nosuch")[0], 404)

    def test_the_daemon_tells_of_its_parts_and_operations(self):
        self.daemon.launch("counted")
        self.assertNotEqual(self.daemon.outcome("PUT", f"/1.0/instances/{self.daemon.name('counted')}/state", {"action": "start"})[0], 200)
        before = self.scrape()
        for metric in ("waiting_messages", "handled_messages_total", "busy_seconds_total"):
            self.assertGreaterEqual(self.value(before, f"troupe_mailbox_{metric}", actor="instances"), 0)
        self.assertGreater(self.value(before, "troupe_mailbox_handled_messages_total", actor="operations"), 0)
        ended = self.value(before, "troupe_operations_ended_total", kind="instance.create", result="success")
        self.assertGreater(self.value(before, "troupe_operations_seconds_total", kind="instance.create", result="success"), 0)
        self.daemon.lxc("init", "busybox", self.daemon.name("another"))
        self.assertEqual(self.value(self.scrape(), "troupe_operations_ended_total", kind="instance.create", result="success"), ended + 1)
        self.assertEqual(self.daemon.request("POST", "/internal/faults", {"kill": {"kind": "scheduler", "name": ""}})[0], 200)
        eventually(lambda: any(name == "troupe_actor_restarts_total" and labels == {"actor": "scheduler"} and value == 1
                               for name, labels, value in self.scrape()), "the restart")

    # --- the examples for Prometheus and Grafana

    def furnish_all(self, word):
        """Whatever is told of only when there is one."""
        self.daemon.launch(word)
        subscription = EventStream(str(self.daemon.dir), timeout=30, durable=word, filter=">")
        self.addCleanup(self.daemon.request, "DELETE", f"/1.0/events/subscriptions/{word}")
        self.addCleanup(subscription.socket.close)
        next(iter(subscription))
        self.assertEqual(self.daemon.request("POST", "/internal/faults", {"kill": {"kind": "sinks", "name": ""}})[0], 200)

    def test_dashboard_and_alerts_ask_for_what_there_is(self):
        self.furnish_all("asked")
        told = lambda: {line.split()[2] for line in self.daemon.request("GET", "/1.0/metrics")[1].decode().splitlines() if line.startswith("# TYPE")}
        rules = (PROMETHEUS / "alerts.yml").read_text()
        asked = {word for text in [*panel_queries().values(), rules] for word in re.findall(r"\b(?:lxd|troupe)_\w+", text)}
        asked = {word for word in asked if not word.startswith("troupe_cluster_")}  # cluster_upkeep_test.py checks those
        self.assertGreater(len(asked), 20)
        eventually(lambda: asked <= told() | NOT_COUNTED_EVERYWHERE, "all that is asked for")

    @unittest.skipUnless(shutil.which("promtool"), "needs Debian's package prometheus")
    def test_alerts_are_raised_when_they_should_be(self):
        run("promtool", "test", "rules", PROMETHEUS / "alerts-test.yml")

    @unittest.skipUnless(shutil.which("prometheus"), "needs Debian's package prometheus")
    def test_prometheus_scrapes_by_the_example(self):
        """Certificates as docs/how-to/monitoring.md makes them, and every panel of the dashboard has something to show."""
        folder, door, port = self.daemon.home / "prometheus", free_port(), free_port()
        shutil.copytree(PROMETHEUS, folder)
        (folder / "tls").mkdir()
        self.set(metrics_address=f"127.0.0.1:{door}")
        self.addCleanup(self.set, metrics_address="")
        for command in commands_of("how-to/monitoring.md", "openssl"):
            run("bash", "-ec", f"cd {folder}/tls\n{command.replace('/var/lib/troupe', str(self.daemon.dir))}", env=self.daemon.env)
        self.addCleanup(lambda: [self.daemon.request("DELETE", url) for url in self.daemon.get("/1.0/certificates")])
        config = (folder / "prometheus.yml").read_text()
        self.assertIn(examples_of("how-to/monitoring.md", "yaml")[0], config)
        for ours, here in (("10.0.0.1:9100", f"127.0.0.1:{door}"), ("my-server", socket.gethostname()), ("15s", "500ms")):
            self.assertIn(ours, config)
            config = config.replace(ours, here)
        (folder / "prometheus.yml").write_text(config)
        run("promtool", "check", "config", folder / "prometheus.yml")
        self.furnish_all("shown")
        with open(folder / "log", "wb") as log:
            process = subprocess.Popen(["prometheus", f"--config.file={folder}/prometheus.yml", f"--storage.tsdb.path={folder}/data",
                                        f"--web.listen-address=127.0.0.1:{port}"], stdout=log, stderr=log)
        self.addCleanup(process.wait, 30)
        self.addCleanup(process.terminate)

        def ask(query):
            with contextlib.suppress(urllib.error.URLError), urllib.request.urlopen(f"http://127.0.0.1:{port}/api/v1/query?" + urllib.parse.urlencode({"query": query})) as reply:
                return json.load(reply)["data"]["result"]

        eventually(lambda: [one["value"][1] for one in ask("up") or []] == ["1"], "the first scrape", 30)
        eventually(lambda: ask("rate(lxd_uptime_seconds[1m])"), "the second scrape")
        self.daemon.lxc("restart", "-f", self.daemon.name("shown"))  # something for each rate to see
        for title, query in panel_queries().items():
            for variable, value in (("$job", "troupe"), ("$project", ".*"), ("$name", ".*"), ("$__rate_interval", "1m")):
                query = query.replace(variable, value)
            if not any(name in query for name in NOT_COUNTED_EVERYWHERE):
                eventually(lambda: ask(query), f"something to show for {title}: {query}")

    # --- over the network

    def ask(self, port, path, identity=None):
        connection = http.client.HTTPSConnection("127.0.0.1", port, context=context_of(identity), timeout=30)
        try:
            connection.request("GET", path)
            answer = connection.getresponse()
            return answer.status, answer.read().decode()
        finally:
            connection.close()

    def set(self, **config):
        status, error = self.daemon.outcome("PATCH", "/1.0", {"config": {f"core.{key}": value for key, value in config.items()}})
        self.assertEqual(status, 200, error)

    def trust(self, identity, **more):
        self.daemon.outcome("POST", "/1.0/certificates", {"certificate": identity.base64, "name": identity.crt.stem, **more})
        self.addCleanup(self.daemon.request, "DELETE", f"/1.0/certificates/{identity.fingerprint}")

    def test_a_door_of_its_own_and_certificates_for_nothing_else(self):
        folder = pathlib.Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, folder)
        whole, door = free_port(), free_port()
        self.set(https_address=f"127.0.0.1:{whole}", metrics_address=f"127.0.0.1:{door}")
        self.addCleanup(self.set, https_address="", metrics_address="", metrics_authentication="")
        scraper, part, nobody, admin, stranger = (Identity(folder, name) for name in ("scraper", "part", "nobody", "admin", "stranger"))
        self.trust(scraper, type="metrics")
        self.daemon.lxc("project", "create", "quiet")
        self.addCleanup(self.daemon.lxc, "project", "delete", "quiet")
        self.trust(part, type="metrics", restricted=True, projects=["quiet"])
        self.trust(nobody, type="metrics", restricted=True)
        self.trust(admin, type="client")
        name = self.daemon.launch("scraped")
        for port in (whole, door):
            status, text = self.ask(port, "/1.0/metrics", scraper)
            self.assertEqual(status, 200)
            self.assertGreater(self.value(parse(text), "lxd_procs_total", name=name), 0)
            self.assertEqual(self.ask(port, "/1.0/instances", scraper)[0], 403 if port == whole else 404)
            self.assertEqual(self.ask(port, "/1.0/metrics", stranger)[0], 403)
            self.assertEqual(self.ask(port, "/1.0/metrics")[0], 403)
            for one in (part, nobody):  # not even how long the daemon runs
                self.assertEqual(self.ask(port, "/1.0/metrics", one), (200, "# EOF\n"))
            self.assertEqual(self.ask(port, "/1.0/metrics?project=quiet", part), (200, "# EOF\n"))
            self.assertEqual(self.ask(port, "/1.0/metrics?project=quiet", scraper)[0], 200)
            for one, project in ((part, "default"), (nobody, "quiet"), (scraper, "nosuch")):
                self.assertEqual(self.ask(port, f"/1.0/metrics?project={project}", one)[0], 404)
        self.assertEqual(self.ask(whole, "/1.0/instances", admin)[0], 200)
        self.assertEqual(self.ask(door, "/1.0/instances", admin)[0], 404)
        self.assertEqual(self.ask(door, "/1.0", admin)[0], 200)
        self.set(metrics_authentication="false")
        self.assertEqual(self.ask(door, "/1.0/metrics")[0], 200)
        self.assertEqual(self.ask(whole, "/1.0/instances")[0], 403)
        self.set(metrics_authentication="true")
        self.assertEqual(self.ask(door, "/1.0/metrics")[0], 403)
        self.set(metrics_address="")
        with self.assertRaises((ConnectionRefusedError, ssl.SSLError)):
            self.ask(door, "/1.0")


if __name__ == "__main__":
    unittest.main(verbosity=2)
