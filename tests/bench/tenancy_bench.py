"""What one tenant notices of another that uses all default limits of its project at once, on one server with OVN.

`alone`: before the other tenant does anything. `held`: it has all its rules, entries, records, events, streams and operations,
and repeats a request that is refused. `busy`: instead of its last operations, 32 clients launch and delete without a pause.
None of its streams reads anything.
"""

import concurrent.futures
import contextlib
import ipaddress
import itertools
import multiprocessing
import os
import pathlib
import re
import socket
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from bench_client import Client, Refused, report, summary  # noqa: E402
from identities import Identity, context_of  # noqa: E402
from network_e2e import Namespace  # noqa: E402
from ovn_e2e import OvnTest, Tenant  # noqa: E402
from troupe_e2e import eventually  # noqa: E402

ROUNDS, LAUNCHERS = int(os.environ.get("BENCH_ROUNDS", "200")), 32
HTTPS_PORT, SILENT_PORT = 8443, 8444


class Stage(OvnTest):
    count, formed = 1, False


class Remote(Client):
    """A connection of a tenant over HTTPS."""

    def __init__(self, tenant):
        self.tenant, self.left = tenant, b""
        plain = Namespace(Stage.daemon.host.holder.pid).open_socket()
        plain.connect(("127.0.0.1", HTTPS_PORT))
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket = context_of(tenant.identity).wrap_socket(plain)

    def send(self, method, path, body=None, headers=None):
        super().send(method, self.tenant.url(path), body, headers)

    def begin(self, *request):
        status, text = self.raw(*request)
        if status >= 400:
            raise Refused(text)
        return self

    def cycle(self, word):
        """The milliseconds of each request in the life of one instance."""
        body = self.tenant.instance(word, "net", start=True)
        url, found = f"/1.0/instances/{body['name']}", {}
        for title, *request in (("launch", "POST", "/1.0/instances", body), ("list", "GET", "/1.0/instances?recursion=2"),
                                ("stop", "PUT", f"{url}/state", {"action": "stop", "force": True}), ("delete", "DELETE", url)):
            began = time.perf_counter()
            self.call(*request)
            found[title] = 1000 * (time.perf_counter() - began)
        return found


def add_tenant():
    tenant = Tenant(Stage.daemon, {"trash.expiry": "0d", "restricted.images.servers": f"127.0.0.1:{SILENT_PORT}"})
    tenant.identity = Identity(Stage.daemon.home, tenant.name)
    Stage.daemon.must("POST", "/1.0/certificates", {"type": "client", "name": tenant.name, "certificate": tenant.identity.base64, "restricted": True, "projects": [tenant.name]})
    tenant.network("net")
    return tenant


def until_refused(key, action):
    results = []
    try:
        for number in itertools.count():
            results.append(action(number))
    except Refused as error:
        assert key + " is " in str(error), error
    return results


def fill_firewall(tenant):
    client, first = Remote(tenant), ipaddress.ip_address("100.64.0.0")
    for name, size in (("a", 60000), ("b", 60000), ("c", 49000)):
        client.call("POST", "/1.0/network-address-sets", {"name": name, "addresses": [str(first + 2 * number) for number in range(size)]})
    names = [f"acl{number}" for number in range(10)]
    for number, name in enumerate(names):
        rules = [{"action": "drop", "state": "enabled", "source": "$a" if number + port == 1 else str(first + port), "protocol": "tcp", "destination_port": str(1000 * number + port)} for port in range(1, 993)]
        client.call("POST", "/1.0/network-acls", {"name": name, "ingress": rules})
    tenant.network("guarded", security_acls=",".join(names))
    Stage.ovn.settle()


def fill_records(tenant):
    def fill(worker):
        client = Remote(tenant)
        until_refused("limits.records", lambda number: client.call("POST", "/1.0/profiles", {"name": f"p{worker}-{number}", "config": {"user.a": "x" * 2800}}))

    tenant.daemon.must("PATCH", f"/1.0/projects/{tenant.name}", {"config": {"limits.events": "1GiB"}})  # at the default, it could add no more load
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(fill, range(8)))
    client, values = Remote(tenant), itertools.cycle("yz")
    while usage(tenant)["events"] < 128 << 20:
        for _ in range(500):
            client.call("PATCH", "/1.0/profiles/p0-0", {"config": {"user.a": next(values) * 2800}})
    for number in range(2 * LAUNCHERS):
        tenant.must("DELETE", f"/1.0/profiles/p0-{number}")


def fill_streams(tenant):
    upgrade = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ=="}
    return until_refused("limits.streams", lambda _: Remote(tenant).begin("GET", "/1.0/events", None, upgrade))


def download(client):
    source = {"type": "url", "url": f"https://127.0.0.1:{SILENT_PORT}/a.iso"}
    client.begin("POST", "/1.0/storage-pools/default/volumes/custom", {"name": f"v{time.monotonic_ns()}", "content_type": "iso", "source": source})


def keep_operations(tenant, stop):
    client = Remote(tenant)
    while not stop.wait(0.01):
        with contextlib.suppress(Refused):
            download(client)


def keep_launching(tenant, stop):
    def repeat(worker):
        client = Remote(tenant)
        while not stop.is_set():
            client.cycle(f"h{worker}")

    with concurrent.futures.ThreadPoolExecutor(LAUNCHERS) as pool:
        list(pool.map(repeat, range(LAUNCHERS)))


def repair_ms():
    host = Stage.daemon.host
    tables = sorted(host.run("nft", "list", "tables").stdout.splitlines())
    assert tables
    began = time.perf_counter()
    host.run("nft", "flush", "ruleset")
    eventually(lambda: sorted(host.run("nft", "list", "tables").stdout.splitlines()) == tables, "the rules")
    return round(1000 * (time.perf_counter() - began))


def measure(tenant):
    client = Remote(tenant)
    rounds = [client.cycle("v") for _ in range(ROUNDS + 1)][1:]
    peak = re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{Stage.daemon.process.pid}/status").read_text())
    return {title: summary([one[title] for one in rounds]) for title in ("list", "launch", "stop")} | {"repair_ms": repair_ms(), "peak_resident_mib": int(peak[1]) // 1024}


def usage(tenant):
    return {key: one["Usage"] for key, one in Stage.daemon.get(f"/1.0/projects/{tenant.name}/state")["shares"].items()}


def measure_beside(quiet, greedy, load):
    stop = multiprocessing.Event()
    process = multiprocessing.get_context("fork").Process(target=load, args=(greedy, stop))
    process.start()
    try:
        return {"used_before": usage(greedy)} | measure(quiet) | {"used_after": usage(greedy)}
    finally:
        stop.set()
        process.join()
        assert process.exitcode == 0


def measure_all(quiet, greedy):
    figures = {"alone": measure(quiet)}
    fill_firewall(greedy)
    fill_records(greedy)
    streams, client = fill_streams(greedy), Remote(greedy)
    for _ in range(256 - 2 * LAUNCHERS):
        download(client)
    figures["busy"] = measure_beside(quiet, greedy, keep_launching)
    streams += fill_streams(greedy)
    client = Remote(greedy)
    until_refused("limits.operations", lambda _: download(client))
    return figures | {"held": measure_beside(quiet, greedy, keep_operations)}


def main():
    Stage.setUpClass()
    try:
        Stage.daemon.must("PATCH", "/1.0", {"config": {"core.https_address": f"127.0.0.1:{HTTPS_PORT}"}})
        with Namespace(Stage.daemon.host.holder.pid).open_socket() as silent:
            silent.bind(("127.0.0.1", SILENT_PORT))
            silent.listen(4096)
            report(measure_all(add_tenant(), add_tenant()))
    finally:
        Stage.tearDownClass()


if __name__ == "__main__":
    main()
