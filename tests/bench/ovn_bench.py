"""OVN beside a real LXD (Debian's package `lxd`), each on a chassis of its own with one OVN, in turns in one run.

200 running containers each get a NIC at once. `ovn_s` is the time with NICs on an OVN network, less that with NICs of type
p2p, which are the same veth pairs without OVN. `central_cpu_s` is the CPU time of both databases and ovn-northd.
The gateway's failover has no peer: OVN does it by itself.
"""

import concurrent.futures
import contextlib
import os
import pathlib
import shutil
import socket
import statistics
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from bench_client import Client, Refused, report  # noqa: E402
from network_e2e import Responder  # noqa: E402
from ovn_e2e import GATEWAY, UPLINK, OvnTest, Tenant  # noqa: E402
from real_lxd import Lxd  # noqa: E402
from troupe_e2e import eventually  # noqa: E402

NICS, ROUNDS = int(os.environ.get("BENCH_NICS", "200")), int(os.environ.get("BENCH_ROUNDS", "5"))
NETWORK = {"name": "net", "type": "ovn", "config": {"network": "UPLINK", "ipv4.address": "10.1.0.1/16", "ipv4.nat": "true", "ipv6.address": "none"}}
ROOT = {"root": {"type": "disk", "path": "/", "pool": "default"}}


class Stage(OvnTest):
    """Three members with OVN, without any test."""


def central_cpu_seconds():
    fields = (pathlib.Path(f"/proc/{process.pid}/stat").read_text().split() for process in Stage.ovn.processes.values())
    return sum(int(one[13]) + int(one[14]) for one in fields) / os.sysconf("SC_CLK_TCK")


def at_once(path, names, request, threads=NICS):
    """(seconds, failures) of one request per name."""
    clients = {name: Client(path) for name in names}

    def send(name):
        with contextlib.closing(clients[name]) as client, contextlib.suppress(Refused):
            client.call(*request(name))
            return True

    began = time.perf_counter()
    with concurrent.futures.ThreadPoolExecutor(threads) as pool:
        failures = list(pool.map(send, names)).count(None)
    return time.perf_counter() - began, failures


def plug_all(path, names, nic):
    """Each measurement starts from instances without a NIC."""
    with contextlib.closing(Client(path)) as client:
        for url in [f"/1.0/instances/{name}" for name in names]:
            if (instance := client.get(url))["devices"]:
                client.call("PUT", url, instance | {"devices": {}})
    Stage.ovn.settle()
    cpu = central_cpu_seconds()
    seconds, failures = at_once(path, names, lambda name: ("PATCH", f"/1.0/instances/{name}", {"devices": {"eth0": {"type": "nic", **nic}}}))
    return seconds, failures, central_cpu_seconds() - cpu


def measure_nics(path, names, rounds, target=""):
    """The preparation is serial, because LXD 5.0 can hang in parallel starts and removals of NICs."""
    client = Client(path)
    client.call("POST", "/1.0/networks", NETWORK)
    client.call("PUT", "/1.0/profiles/default", {"devices": ROOT})
    for name in names:
        client.call("POST", f"/1.0/instances{target}", {"name": name, "source": {"type": "image", "alias": "busybox"}})
        client.call("PUT", f"/1.0/instances/{name}/state", {"action": "start", "timeout": -1})
    found = [(plug_all(path, names, {"nictype": "p2p"}), plug_all(path, names, {"network": "net"})) for _ in range(rounds)]
    p2p, ovn, cpu = (statistics.median(one[side][field] for one in found) for side, field in ((0, 0), (1, 0), (1, 2)))
    return {"all_s": round(ovn, 2), "p2p_s": round(p2p, 2), "ovn_s": round(ovn - p2p, 2), "ovn_s_by_round": [round(one[1][0] - one[0][0], 2) for one in found],
            "central_cpu_s": round(cpu, 2), "failures": sum(one[1][1] for one in found)}


def measure_lxd(names):
    """On the host of the last member, whose daemon rests meanwhile."""
    member = Stage.cluster[2]
    member.host.ip("link add lxdup up type bridge")
    with contextlib.closing(Lxd(member.home, launcher=member.host.enter)) as lxd:
        assert lxd.is_ready(), lxd.log.read_text()
        member.lxc("image", "export", "busybox", member.home / "busybox")
        lxd.lxc("image", "import", next(member.home.glob("busybox*")), "--alias", "busybox")
        lxd.lxc("config", "set", "network.ovn.northbound_connection", Stage.ovn.northbound)
        lxd.lxc("network", "create", "UPLINK", "--type=physical", "parent=lxdup", *(f"{key}={value}" for key, value in UPLINK.items()))
        return measure_nics(lxd.dir / "unix.socket", names, 1)


def measure_failover():
    """From cutting all links of the gateway's host to the next reply from the outside."""
    tenant, found = Tenant(Stage.daemon, {}), []
    tenant.network("net")
    eventually(lambda: "candidates: 3" in tenant.troupe("network", "doctor", "--network=net", check=False).stdout, "the gateways")
    gateway = Stage.ovn.preferred_gateway()
    guest = tenant.launch("a", "net", "m2" if gateway == "m1" else "m1")
    links = [f"{name}{gateway[1]}" for name in ("port", "tunnels", "ext")]
    with Responder(Stage.outside, "outside", 80):
        for _ in range(ROUNDS):
            eventually(lambda: (text := tenant.troupe("network", "doctor", guest.name, check=False).stdout).count(" is up") == 4 and f"UPLINK is {gateway}" in text, "the first gateway")
            eventually(lambda: guest.ask(GATEWAY, 80, seconds=0.3).startswith("outside"), "traffic")
            Stage.cluster.switch.ip(*(f"link set {link} down" for link in links))
            began = time.perf_counter()
            while not guest.ask(GATEWAY, 80, socket.SOCK_DGRAM, 0.02).startswith("outside"):
                assert time.perf_counter() < began + 60, "no traffic"
            found.append(round(time.perf_counter() - began, 2))
            Stage.cluster.switch.ip(*(f"link set {link} up" for link in links))
            eventually(lambda: all(one.request("GET", tenant.url(f"{guest.url}/state"))[0] == 200 for one in Stage.cluster), "the cluster")
    tenant.close()
    return {"median_s": statistics.median(found), "max_s": max(found)}


def main():
    Stage.setUpClass()
    try:
        names = [Stage.daemon.name(f"n{number}") for number in range(NICS)]
        figures = {"gateway_failover": measure_failover(), "nics": NICS, "troupe": measure_nics(Stage.daemon.dir / "unix.socket", names, ROUNDS, "?target=m1")}
        at_once(Stage.daemon.dir / "unix.socket", names, lambda name: ("PUT", f"/1.0/instances/{name}/state", {"action": "stop", "force": True}), 8)
        report(figures | {"lxd": measure_lxd(names) if shutil.which("lxd") and "BENCH_NO_LXD" not in os.environ else "skipped"})
    finally:
        Stage.tearDownClass()


if __name__ == "__main__":
    main()
