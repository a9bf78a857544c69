"""Support for tests of OVN networks: a cluster whose members are chassis, an uplink with a machine on it, and tenants."""

import contextlib
import itertools
import json
import shutil
import socket

from cluster_e2e import ClusterTest
from event_stream import EventStream
from network_e2e import OUTSIDE, SILENCE_SECONDS, Namespace, connect_outside
from ovn_servers import Central, Chassis
from troupe_e2e import COMMAND_SECONDS, eventually, require

GATEWAY, GATEWAY6 = "203.0.113.1", "2001:db8:ffff::1"
UPLINK = {"ipv4.gateway": f"{GATEWAY}/24", "ipv4.ovn.ranges": "203.0.113.100-203.0.113.199", "ipv4.routes": "198.51.100.0/24",
          "ipv6.gateway": f"{GATEWAY6}/64", "ipv6.routes": "2001:db8:100::/48"}
WAIT_SECONDS = COMMAND_SECONDS / 4  # for a change to reach the chassis
numbers = itertools.count(1)


class OvnGuest(Namespace):
    """A running busybox container of a tenant."""

    def __init__(self, tenant, name):
        self.tenant, self.name = tenant, name
        self.url = f"/1.0/instances/{name}"
        self.follow()

    def follow(self):
        """After a start, it has another namespace."""
        state = eventually(lambda: (found := self.state()) and self.addresses(found, "inet") and found, f"an address of {self.name}", WAIT_SECONDS)
        self.address, self.pid = self.addresses(state, "inet")[0], state["pid"]
        super().__init__(self.pid)

    def state(self):
        return self.tenant.get(f"{self.url}/state")

    @staticmethod
    def addresses(state, family):
        return [one["address"] for one in (state["network"] or {}).get("eth0", {}).get("addresses", []) if one["family"] == family and one["scope"] == "global"]

    @property
    def address6(self):
        """Once it can be used."""
        def usable():
            found = json.loads(self.run("ip", "-json", "-6", "address", "show", "eth0", "scope", "global", "-tentative").stdout)
            return next((one["local"] for link in found for one in link["addr_info"] if one), None)
        return eventually(usable, f"an IPv6 address of {self.name}", WAIT_SECONDS)

    def turn(self, action):
        self.tenant.must("PUT", f"{self.url}/state", {"action": action, "force": True})
        if action != "stop":
            self.follow()

    def set_nic(self, **options):
        """The dots in the names of the options are underscores."""
        nic = self.tenant.get(self.url)["devices"]["eth0"] | {key.replace("_", "."): value for key, value in options.items()}
        self.tenant.must("PATCH", self.url, {"devices": {"eth0": {key: value for key, value in nic.items() if value}}})


class Project:
    """Requests in an existing project."""

    def __init__(self, daemon, name="default"):
        self.daemon, self.name = daemon, name

    def url(self, path):
        return f"{path}{'&' if '?' in path else '?'}project={self.name}"

    def get(self, path):
        return self.daemon.get(self.url(path))

    def must(self, method, path, body=None):
        self.daemon.must(method, self.url(path), body)

    def error(self, method, path, body=None):
        """Empty if the request succeeds."""
        return self.daemon.outcome(method, self.url(path), body)[1]

    def troupe(self, *args, **more):
        return self.daemon.troupe("--project", self.name, *args, **more)

    def network(self, name, subnet="10.1.0.1/24", **config):
        """With NAT, and by default without IPv6. Returns its config."""
        config = {"ipv4.address": subnet, "ipv4.nat": "true", "ipv6.address": "none"} | {key.replace("_", "."): value for key, value in config.items()}
        self.must("POST", "/1.0/networks", {"name": name, "type": "ovn", "config": config})
        return self.get(f"/1.0/networks/{name}")["config"]

    def instance(self, word, network, nic=None, **more):
        """The body of a request that creates a container."""
        return {"name": self.daemon.name(word), "source": {"type": "image", "alias": "busybox"},
                "devices": {"eth0": {"type": "nic", "name": "eth0", "network": network, **(nic or {})}}, **more}

    def launch(self, word, network, member=None, nic=None, **more):
        body = self.instance(word, network, nic, start=True, **more)
        self.must("POST", "/1.0/instances" + (f"?target={member}" if member else ""), body)
        return OvnGuest(self, body["name"])

    def leases(self, network):
        return {one["address"]: one["hostname"] for one in self.get(f"/1.0/networks/{network}/leases") if one["type"] != "gateway"}

    def delete_instances(self):
        for one in self.get("/1.0/instances?recursion=1"):
            if one["status"] != "Stopped":
                self.must("PUT", f"/1.0/instances/{one['name']}/state", {"action": "stop", "force": True})
            self.must("DELETE", f"/1.0/instances/{one['name']}")


class Tenant(Project):
    """A restricted project with its own networks."""

    def __init__(self, daemon, config):
        super().__init__(daemon, f"t{next(numbers)}")
        daemon.must("POST", "/1.0/projects", {"name": self.name, "config": {
            "features.images": "false", "features.networks": "true", "features.networks.zones": "true", "features.profiles": "true", "restricted": "true",
            "restricted.cluster.target": "allow", "restricted.networks.uplinks": "UPLINK", **config}})
        self.must("PATCH", "/1.0/profiles/default", {"devices": {"root": {"type": "disk", "path": "/", "pool": "default"}}})

    def close(self):
        self.delete_instances()
        networks, acls = self.get("/1.0/networks"), self.get("/1.0/network-acls")
        for url in acls:
            self.must("PUT", url.split("?")[0], {})
        for url in [peer for network in networks for peer in self.get(network.split("?")[0] + "/peers")] + networks + acls:
            self.must("DELETE", url.split("?")[0])
        for url in self.get("/1.0/network-zones") + self.get("/1.0/network-address-sets"):
            self.must("DELETE", url.split("?")[0])
        self.daemon.must("DELETE", f"/1.0/projects/{self.name}")


def add_chassis(cluster, member, southbound):
    """Connects the member's host to the bridges `tunnels` and `outside` of the switch. Its interface `ext` leads to the uplink."""
    number = cluster.members.index(member) + 1
    for bridge, inner in (("tunnels", "tunnels"), ("outside", "ext")):
        port = f"{inner}{number}"
        cluster.switch.ip(f"link add {port} type veth peer name {inner} netns {member.host.holder.pid}", f"link set {port} master {bridge} up")
        cluster.switch.run("ethtool", "-K", port, "tx", "off")  # the userspace datapath does not complete checksums
    return Chassis(member.host, member.member, number, member.home / "chassis", southbound)


class OvnTest(ClusterTest):
    """The physical network UPLINK leads to `outside`, which is its gateway. `ovn` runs there too."""

    servers = 1  # of the northbound database

    @classmethod
    def furnish(cls):
        require(shutil.which("ovn-northd"), "ovn-central and ovn-host")
        cls.daemon, cls.chassis = cls.cluster[0], {}
        cls.outside = connect_outside(cls.cluster)
        cls.cluster.add_segment("tunnels")
        cls.cluster.add_segment("outside")
        cls.outside.ip(f"address add {GATEWAY}/24 dev outside", f"address add {GATEWAY6}/64 dev outside nodad",
                       f"route add {UPLINK['ipv4.routes']} dev outside", f"route add {UPLINK['ipv6.routes']} dev outside")
        try:
            cls.ovn = cls.start_central()
            for member in cls.cluster:
                cls.chassis[member.member] = add_chassis(cls.cluster, member, cls.ovn.southbound)
            cls.daemon.must("PATCH", "/1.0", {"config": {"network.ovn.northbound_connection": cls.ovn.northbound}})
            cls.add_uplink("UPLINK", "ext", UPLINK)
        except BaseException:
            cls.stop_ovn()
            raise

    @classmethod
    def start_central(cls, tls=None):
        return Central(cls.cluster.switch, OUTSIDE, cls.daemon.home / "central", cls.servers, tls)

    @classmethod
    def add_uplink(cls, name, parent, config):
        for member in cls.cluster if cls.formed else ():
            cls.daemon.must("POST", f"/1.0/networks?target={member.member}", {"name": name, "type": "physical", "config": {"parent": parent}})
        cls.daemon.must("POST", "/1.0/networks", {"name": name, "type": "physical", "config": config | ({} if cls.formed else {"parent": parent})})

    @classmethod
    def stop_ovn(cls):
        for programs in [*cls.chassis.values(), *([cls.ovn] if hasattr(cls, "ovn") else [])]:
            programs.stop()

    @classmethod
    def tearDownClass(cls):
        try:
            for member in cls.cluster:  # it needs Open vSwitch for that
                if member.process:
                    member.kill()
                member.host.run(member.program, "--clear-host", "--dir", member.dir)
        finally:
            cls.stop_ovn()
            super().tearDownClass()

    def setUp(self):
        super().setUp()
        self.addCleanup(self.assert_nothing_left)

    def assert_nothing_left(self):
        self.assertEqual([crash for one in (self.ovn, *self.chassis.values()) for crash in one.crashes()], [])
        eventually(lambda: not self.ovn.rows() and not any(one.own_rows() for one in self.chassis.values()), "the removal of all rows", WAIT_SECONDS)

    def tenant(self, **config):
        made = Tenant(self.daemon, {key.replace("_", ".").replace("uplink.ips", "uplink_ips"): value for key, value in config.items()})
        self.addCleanup(made.close)
        return made

    def configure_uplink(self, **config):
        """Until the test ends."""
        config = {key.replace("__", "."): value for key, value in config.items()}
        self.daemon.must("PATCH", "/1.0/networks/UPLINK", {"config": config})
        self.addCleanup(self.daemon.must, "PATCH", "/1.0/networks/UPLINK", {"config": {key: UPLINK.get(key, "") for key in config}})

    def await_reply(self, client, address, port, beginning, **more):
        """The whole reply."""
        def ask():
            reply = client.ask(address, port, seconds=SILENCE_SECONDS, **more)
            return reply.startswith(beginning) and reply
        return eventually(ask, f"{beginning} from {address}:{port}", WAIT_SECONDS)

    def assert_unreachable(self, client, address, port, **more):
        self.ovn.settle()
        self.assertIn(client.ask(address, port, seconds=2 * SILENCE_SECONDS, **more), ("dropped", "rejected"))

    def events(self, tenant):
        return self.enterContext(EventStream(self.daemon.dir, COMMAND_SECONDS, type="lifecycle", project=tenant.name))

    def next_event(self, stream, action):
        return next(frame["metadata"] for frame in stream if frame.get("metadata", {}).get("action") == action)

    def warnings(self):
        return {one["type"]: one["last_message"] for one in self.daemon.get("/1.0/warnings?recursion=1") if one["status"] != "resolved"}

    def capture(self, namespace):
        """Returns a function that gives the source MAC addresses of the frames that `eth0` has received since."""
        tap = self.enterContext(namespace.open_socket(socket.AF_PACKET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK, socket.htons(0x0003)))

        def frames():
            found = []
            with contextlib.suppress(BlockingIOError):
                while True:
                    _, (name, _, kind, _, hwaddr) = tap.recvfrom(2000)
                    found += [hwaddr.hex(":")] if name == "eth0" and kind != socket.PACKET_OUTGOING else []
            return set(found)
        return frames
