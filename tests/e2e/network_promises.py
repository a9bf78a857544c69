"""The manual's promises about ACLs, forwards and load balancers, as cases that every type of network must pass.

A cell is one connection. Its packets and `acl explain` must both give the promised action, and the doctor must agree.
"""

import concurrent.futures
import contextlib
import itertools
import socket
import typing
import urllib.parse

from network_e2e import SILENCE_SECONDS, Namespace, Responder
from ovn_e2e import WAIT_SECONDS, Project
from troupe_e2e import eventually

NETWORK = "/1.0/networks/net"
KINDS = {"tcp": socket.SOCK_STREAM, "udp": socket.SOCK_DGRAM}
REPLY_SECONDS = 2  # after which a cell that expects an answer is tried again
ALLOW, REJECT, DROP = "allow", "reject", "drop"

# By IP version. NAMED and OTHER are clients outside, and the rules name only the first.
NAMED, OTHER = {4: "192.0.2.7", 6: "2001:db8:c::7"}, {4: "192.0.2.8", 6: "2001:db8:c::8"}
FORWARD, BALANCER = {4: "198.51.100.1", 6: "2001:db8:100::1"}, {4: "198.51.100.2", 6: "2001:db8:100::2"}
PORT, LISTEN_PORT, CLOSED_PORT = 80, 8080, 8081


def rule(action, **fields):
    return {"action": action, "state": "enabled", **fields}


class Promise(typing.NamedTuple):
    """An ACL, and the action that each client meets: directly, through a forward and through a load balancer."""

    holder: str  # "network", "nic" for the target's, or none
    ingress: list
    egress: list
    named: str
    other: str
    neighbor: str  # an instance on the same network


ALL = [rule(ALLOW)]
CLIENT, LISTEN_ADDRESSES = ",".join(NAMED.values()), ",".join([*FORWARD.values(), *BALANCER.values()])
TARGET_PORT = [rule(ALLOW, protocol=protocol, destination_port=str(PORT)) for protocol in KINDS]
PROMISES = {
    "no ACL": Promise("", [], [], ALLOW, ALLOW, ALLOW),
    "block list": Promise("network", [*ALL, rule(DROP, source=CLIENT)], ALL, DROP, ALLOW, ALLOW),
    "allow list": Promise("network", [rule(ALLOW, source=CLIENT)], ALL, ALLOW, REJECT, REJECT),
    "only internal clients": Promise("network", [rule(ALLOW, source="@internal")], ALL, REJECT, REJECT, ALLOW),
    "no egress rules": Promise("network", TARGET_PORT, [], ALLOW, ALLOW, REJECT),
    "egress rules see the target": Promise("network", ALL, [rule(ALLOW, destination="@internal")], ALLOW, ALLOW, ALLOW),
    "egress rules protect the target": Promise("network", ALL, [*ALL, rule(DROP, destination="@internal")], ALLOW, ALLOW, DROP),
    "ingress rules see no listen address": Promise("network", [*ALL, rule(DROP, destination=LISTEN_ADDRESSES)], ALL, ALLOW, ALLOW, ALLOW),
    "block list of the NIC": Promise("nic", [*ALL, rule(REJECT, source=CLIENT)], [], REJECT, ALLOW, ALLOW),
    "allow list of the NIC": Promise("nic", [rule(ALLOW, source=CLIENT)], [], ALLOW, REJECT, REJECT),
}


class Cell(typing.NamedTuple):
    client: Namespace
    source: str
    destination: str
    port: int
    protocol: str
    action: str
    may_time_out: bool = False  # instead of a refusal, if `acl explain` warns of that

    def send(self):
        seconds = SILENCE_SECONDS if self.action == DROP or self.may_time_out else REPLY_SECONDS
        reply = self.client.ask(self.destination, self.port, KINDS[self.protocol], seconds, self.source)
        return {"dropped": REJECT if self.may_time_out else DROP, "rejected": REJECT}.get(reply, ALLOW)

    def explain(self, member):
        query = urllib.parse.urlencode({"source": self.source, "destination": self.destination, "protocol": self.protocol, "destination-port": self.port})
        status, envelope = member.request("GET", f"{NETWORK}/acl-decision?{query}")
        assert status == 200, envelope
        decision = envelope["metadata"]
        return decision["action"] + (" without a note" if self.may_time_out and "may time out" not in decision.get("note", "") else "")


def await_equal(look, wanted, what):
    """A failure shows the last value."""
    seen = []
    try:
        eventually(lambda: seen.append(look()) or seen[-1] == wanted, what, WAIT_SECONDS)
    except AssertionError as error:
        raise AssertionError(f"{error}: wanted {wanted!r}, got {seen[-1] if seen else None}") from None


def send_all_icmp_errors(namespace):
    """With the kernel's rate limit, a rejected datagram would look dropped."""
    namespace.run("sysctl", "net.ipv4.icmp_ratemask=0", "net.ipv6.icmp.ratelimit=0")


def address_of(guest, version):
    return guest.address if version == 4 else guest.address6


class Promises:
    """For a NetworkTest or an OvnTest that has `create_network`. The first member listens, and the last one runs `target`."""

    versions = (4, 6)
    closed_port_action = REJECT
    protocols_of_stopped = tuple(KINDS)  # whose health checks always find a stopped backend

    @classmethod
    def furnish(cls):
        super().furnish()
        cls.project = Project(cls.daemon)
        cls.outside.ip(*(f"address add {address} dev lo" for client in (NAMED, OTHER) for address in client.values()))
        for member in cls.cluster:
            send_all_icmp_errors(member.host)

    def setUp(self):
        super().setUp()
        self.daemon.must("POST", "/1.0/network-acls", {"name": "rules"})
        self.addCleanup(self.daemon.must, "DELETE", "/1.0/network-acls/rules")
        self.create_network()
        self.addCleanup(self.daemon.must, "DELETE", NETWORK)
        self.addCleanup(self.project.delete_instances)
        self.target = self.launch("target")

    def launch(self, word, member=-1):
        guest = self.project.launch(word, "net", self.cluster[member].member if self.formed else None)
        self.enterContext(Responder(guest, word, PORT))
        return guest

    def stop(self, guest):
        guest.turn("stop")
        for member in self.cluster:  # the kernel would trust its entries for up to a minute
            member.host.run("ip", "neighbor", "flush", "dev", "net", check=False)

    def settle(self):
        """Returns when the earlier changes apply to packets."""

    def apply(self, promise):
        self.daemon.must("PUT", "/1.0/network-acls/rules", {"ingress": promise.ingress, "egress": promise.egress})
        self.daemon.must("PATCH", NETWORK, {"config": {"security.acls": "rules" if promise.holder == "network" else ""}})
        self.target.set_nic(security_acls="rules" if promise.holder == "nic" else "")
        self.settle()

    @contextlib.contextmanager
    def listener(self, kind, address, **body):
        self.daemon.must("POST", f"{NETWORK}/{kind}", {"listen_address": address, **body})
        try:
            yield
        finally:
            self.daemon.must("DELETE", f"{NETWORK}/{kind}/{address}")

    def balancer(self, version, **backends):
        """`backends`: (target, port) by name."""
        return self.listener(
            "load-balancers", BALANCER[version], config={"healthcheck": "true", "healthcheck.interval": "1", "healthcheck.timeout": "1"},
            backends=[{"name": name, "target_address": target, "target_port": str(port)} for name, (target, port) in backends.items()],
            ports=[{"protocol": protocol, "listen_port": str(LISTEN_PORT), "target_backend": list(backends)} for protocol in KINDS])

    @contextlib.contextmanager
    def listeners(self, instance=None):
        """A forward and a load balancer of each IP version, to the addresses of `target` or to the name of an instance."""
        with contextlib.ExitStack() as stack:
            for version in self.versions:
                target = instance or address_of(self.target, version)
                ports = [{"protocol": protocol, "listen_port": str(LISTEN_PORT), "target_address": target, "target_port": str(PORT)} for protocol in KINDS]
                stack.enter_context(self.listener("forwards", FORWARD[version], ports=ports))
                stack.enter_context(self.balancer(version, target=(target, PORT)))
            yield

    def await_health(self, protocols=tuple(KINDS), **wanted):
        def look(version):
            health = self.daemon.get(f"{NETWORK}/load-balancers/{BALANCER[version]}/state")["backend_health"]
            return {name: {port["protocol"]: port["status"] for port in one["ports"] if port["protocol"] in protocols} for name, one in health.items()}
        for version in self.versions:
            await_equal(lambda: look(version), {name: dict.fromkeys(protocols, status) for name, status in wanted.items()}, f"the health of the IPv{version} backends")

    def addresses(self, guest):
        return {version: address_of(guest, version) for version in self.versions}

    def cells_to(self, destination, port, client, source, action):
        return [Cell(client, source[version], destination[version], port, protocol, action) for version, protocol in itertools.product(self.versions, KINDS)]

    def listener_cells(self, client, source, action, port=LISTEN_PORT):
        return [cell for listen in (FORWARD, BALANCER) for cell in self.cells_to(listen, port, client, source, action)]

    def target_cells(self, client, source, action):
        return self.cells_to(self.addresses(self.target), PORT, client, source, action) + self.listener_cells(client, source, action)

    def check(self, cells):
        """All cells must hold in the same round, so that a network that carries nothing does not pass for one that drops."""
        def broken():
            with concurrent.futures.ThreadPoolExecutor(len(cells)) as threads:
                sent = list(threads.map(Cell.send, cells))
            explained = [{cell.explain(member) for member in self.cluster} for cell in cells]
            return "".join(f"\n  {cell.source} to {cell.destination} {cell.protocol}/{cell.port}: promised {cell.action}, packets {packets}, explained {answers}"
                           for cell, packets, answers in zip(cells, sent, explained) if {packets, *answers} != {cell.action})
        self.settle()
        await_equal(broken, "", "the promised actions")

    def check_doctor(self, *statuses):
        """The findings about the targets of one port of each listen address."""
        def look():
            return sorted(one["status"] for one in self.daemon.get("/1.0/network-doctor?network=net") if one["check"] == "forward")
        await_equal(look, sorted(statuses * len(KINDS) * len(self.versions)), "the doctor's findings about the targets")

    def warns_of_ingress(self):
        findings = self.daemon.get(f"{self.target.url}/network-doctor")
        return any(one["status"] == "warning" and "deny ingress" in one["message"] and f"TCP port {PORT}" in one["message"] for one in findings)

    def cells_of(self, promise, neighbor):
        return (self.target_cells(self.outside, NAMED, promise.named) + self.target_cells(self.outside, OTHER, promise.other)
                + self.target_cells(neighbor, self.addresses(neighbor), promise.neighbor))

    def test_the_table(self):
        neighbor = self.launch("neighbor", 0)
        for name, promise in PROMISES.items():
            self.apply(promise)
            with self.subTest(name), self.listeners():  # a new load balancer has no health from earlier rules
                self.await_health(target="online")
                self.check_doctor(*["ok" if promise.other == ALLOW else "warning"] * 2)
                self.assertEqual(self.warns_of_ingress(), promise.other != ALLOW)
                self.check(self.cells_of(promise, neighbor))

    def test_a_packet_for_a_closed_port_does_not_return_to_the_router(self):
        tap = self.enterContext(self.outside.open_socket(socket.AF_PACKET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK, socket.htons(0x0003)))

        def received_destinations():
            with contextlib.suppress(BlockingIOError):
                while True:
                    header, (_, protocol, kind, *_) = tap.recvfrom(40)
                    if kind == socket.PACKET_HOST and protocol in (0x0800, 0x86dd):
                        yield socket.inet_ntoa(header[16:20]) if protocol == 0x0800 else socket.inet_ntop(socket.AF_INET6, header[24:40])

        self.enterContext(self.listeners())
        closed, served = self.listener_cells(self.outside, NAMED, self.closed_port_action, CLOSED_PORT), self.listener_cells(self.outside, NAMED, ALLOW)
        for name in ("no ACL", "allow list"):
            with self.subTest(name):
                self.apply(PROMISES[name])
                self.check(closed + served)
                list(received_destinations())
                seen = set()
                for cell in (one for one in closed + served if one.protocol == "udp"):
                    cell.send()
                    seen.update(received_destinations())
                self.assertIn(NAMED[4], seen)
                self.assertEqual(seen & set(LISTEN_ADDRESSES.split(",")), set())

    def test_health_checks_find_dead_backends_without_egress_rules(self):
        def cells(action):
            return [one for one in self.cells_to(BALANCER, LISTEN_PORT, self.outside, OTHER, action) if one.protocol in self.protocols_of_stopped]

        second = self.launch("second")
        send_all_icmp_errors(self.target)
        self.apply(PROMISES["no egress rules"])
        for version in self.versions:
            target = address_of(self.target, version)
            self.enterContext(self.balancer(version, target=(target, PORT), closed=(target, CLOSED_PORT), second=(address_of(second, version), PORT)))
        self.await_health(target="online", closed="offline", second="online")
        self.stop(second)
        self.await_health(self.protocols_of_stopped, target="online", closed="offline", second="offline")
        self.check(cells(ALLOW) * 3)
        if "udp" in self.protocols_of_stopped:
            self.check_doctor("ok", "error", "error")
        self.stop(self.target)
        self.await_health(self.protocols_of_stopped, target="offline", closed="offline", second="offline")
        self.check(cells(REJECT))

    def test_a_target_follows_the_instance_of_its_name(self):
        def check(step, named, other, status):
            with self.subTest(step):
                self.check_doctor(status, status)
                self.check(self.listener_cells(self.outside, NAMED, named) + self.listener_cells(self.outside, OTHER, other))

        self.apply(PROMISES["block list"])
        self.enterContext(self.listeners(self.daemon.name("late")))
        check("missing", REJECT, REJECT, "error")
        late = self.launch("late")
        check("created", DROP, ALLOW, "ok")
        free = min({f"{late.address.rpartition('.')[0]}.{last}" for last in (100, 101, 102)} - {late.address, self.target.address})
        late.turn("stop")
        late.set_nic(ipv4_address=free)
        late.turn("start")
        self.assertEqual(late.address, free)
        self.enterContext(Responder(late, "late", PORT))
        check("with another address", DROP, ALLOW, "ok")
        self.await_reply(self.outside, FORWARD[4], LISTEN_PORT, "late")
        self.daemon.delete(late.name)
        check("deleted", REJECT, REJECT, "error")
