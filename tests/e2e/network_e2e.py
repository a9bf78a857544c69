"""Support for network tests: a daemon on a host of its own, a machine beside it, and sockets in any of their namespaces."""

import concurrent.futures
import contextlib
import ctypes
import json
import select
import socket
import subprocess
import threading

from cluster_e2e import SUBNET, ClusterTest
from event_stream import EventStream
from troupe_e2e import COMMAND_SECONDS, eventually, run

OUTSIDE = f"{SUBNET}.254"  # the default gateway of the hosts
CLONE_NEWNET = 0x40000000
SILENCE_SECONDS = 0.3  # after which a packet counts as dropped
LIBC = ctypes.CDLL(None, use_errno=True)


class Namespace:
    """The network namespace of a process."""

    def __init__(self, pid):
        self.path = f"/proc/{pid}/ns/net"
        self.enter = ["nsenter", f"--net={self.path}"]

    def run(self, *argv, **more):
        return run(*self.enter, *argv, **more)

    def ip(self, *commands):
        self.run("ip", "-batch", "-", stdin="\n".join(commands))

    def links(self):
        return {link["ifname"]: link for link in json.loads(self.run("ip", "-json", "-details", "address").stdout)}

    def open_socket(self, *args):
        """A socket stays in the namespace of the thread that has created it."""
        def create():
            with open(self.path) as namespace:
                assert LIBC.setns(namespace.fileno(), CLONE_NEWNET) == 0, ctypes.get_errno()
            return socket.socket(*args)
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            return thread.submit(create).result()

    def ask(self, address, port, kind=socket.SOCK_STREAM, seconds=COMMAND_SECONDS, source=""):
        """The reply of a Responder, or "rejected", or "dropped" after `seconds`."""
        with self.open_socket(socket.AF_INET6 if ":" in address else socket.AF_INET, kind) as client:
            client.settimeout(seconds)
            client.bind((source, 0))
            try:
                client.connect((address, port))
                if kind == socket.SOCK_DGRAM:
                    client.send(b"?")
                return client.recv(200).decode()
            except TimeoutError:
                return "dropped"
            except OSError:
                return "rejected"

    @contextlib.contextmanager
    def running(self, *argv):
        process = subprocess.Popen([*self.enter, *map(str, argv)], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            yield process
        finally:
            process.terminate()
            process.wait()


class Responder:
    """Answers on TCP and UDP ports of both IP families with "NAME PORT CLIENT-ADDRESS"."""

    def __init__(self, namespace, name, *ports):
        self.name = name
        self.sockets = [self._bound(namespace, kind, port) for port in ports for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM)]
        self.stop, self.stopped = socket.socketpair()
        self.thread = threading.Thread(target=self._serve, daemon=True)
        self.thread.start()

    @staticmethod
    def _bound(namespace, kind, port):
        made = namespace.open_socket(socket.AF_INET6, kind)
        made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        made.bind(("::", port))
        if kind == socket.SOCK_STREAM:
            made.listen()
        return made

    def _serve(self):
        while self.stopped not in (ready := select.select([*self.sockets, self.stopped], [], [])[0]):
            for one in ready:
                with contextlib.suppress(OSError):
                    self._answer(one)

    def _answer(self, server):
        connection, peer = server.accept() if server.type == socket.SOCK_STREAM else (None, server.recvfrom(200)[1])
        reply = f"{self.name} {server.getsockname()[1]} {peer[0].removeprefix('::ffff:')}".encode()
        if not connection:
            server.sendto(reply, peer)
            return
        with connection:
            connection.send(reply)

    def close(self):
        self.stop.close()
        self.thread.join()
        for one in (*self.sockets, self.stopped):
            one.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


class Guest(Namespace):
    """A running busybox container. `nic`: options of its NIC."""

    def __init__(self, member, word, network=None, target=None, nic=None):
        self.member, self.name = member, member.name(word)
        devices = {"eth0": {"type": "nic", "name": "eth0", "network": network or member.bridge, **(nic or {})}}
        member.create(self.name, target, start=True, devices=devices)
        self.address = member.address(self.name)
        state = member.get(f"/1.0/instances/{self.name}/state")
        self.host_name = state["network"]["eth0"]["host_name"]
        super().__init__(state["pid"])

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.member.delete(self.name)


def connect_outside(cluster):
    """Makes the switch the default gateway of all hosts, and returns its namespace."""
    cluster.switch.ip(f"address add {OUTSIDE}/24 dev whole")
    for member in cluster.members:
        member.host.ip(f"route add default via {OUTSIDE}")
        # As on a host without br_netfilter, so that only a bridge with ACLs uses it.
        member.host.run("sysctl", "--ignore", "net.bridge.bridge-nf-call-iptables=0", "net.bridge.bridge-nf-call-ip6tables=0")
    return Namespace(cluster.switch.holder.pid)


def restricted_client(daemon, namespace, *projects):
    """`lxc` with a certificate that is restricted to the projects."""
    daemon.must("PATCH", "/1.0", {"config": {"core.https_address": daemon.https}})
    env = daemon.env | {"LXD_CONF": str(daemon.home / f"client-{'-'.join(projects)}")}

    def lxc(*args, **more):
        return run(*namespace.enter, "lxc", *args, env=env, **more)

    token = daemon.lxc_out("config", "trust", "add", "--name", projects[0], "--restricted", "--projects", ",".join(projects), "--quiet")
    lxc("remote", "add", "cloud", token, "--project", projects[0])
    lxc("remote", "switch", "cloud")
    return lxc


class NetworkTest(ClusterTest):
    """`daemon` runs on `host`, whose default gateway is `outside`."""

    count = 1
    formed = False

    @classmethod
    def furnish(cls):
        cls.daemon = cls.cluster[0]
        cls.bridge, cls.subnet = cls.daemon.bridge, cls.daemon.subnet
        cls.host = Namespace(cls.daemon.host.holder.pid)
        cls.outside = connect_outside(cls.cluster)

    def network(self, *args, **more):
        """Runs `troupe network`, and returns its output."""
        return self.daemon.troupe("network", *args, **more).stdout

    def create(self, *command, names, settings=()):
        """Runs `troupe network COMMAND create NAMES SETTINGS`, and deletes the resource after the test."""
        self.network(*command, "create", *names, *settings)
        self.addCleanup(self.network, *command, "delete", *names)

    def configure(self, *settings):
        """Sets keys of the bridge until the test ends."""
        self.network("set", self.bridge, *settings)
        self.addCleanup(self.network, "set", self.bridge, *(one.split("=")[0] + "=" for one in settings))

    def rejects(self, *args, saying):
        done = self.daemon.troupe("network", *args, check=False)
        self.assertNotEqual(done.returncode, 0, args)
        self.assertIn(saying, done.stderr)

    def events(self):
        return self.enterContext(EventStream(self.daemon.dir, COMMAND_SECONDS, type="lifecycle"))

    def next_event(self, stream, action):
        return next(frame["metadata"] for frame in stream if frame.get("metadata", {}).get("action") == action)

    def warnings(self):
        return {one["type"]: one["last_message"] for one in self.daemon.get("/1.0/warnings?recursion=1") if one["status"] != "resolved"}

    def await_reply(self, client, address, port, beginning):
        return eventually(lambda: client.ask(address, port, seconds=SILENCE_SECONDS).startswith(beginning), f"{beginning} from {address}:{port}", 30)
