"""Networks beside a real LXD (Debian's package `lxd`), each on a host of its own and in turns in one run. `speedup` is LXD's median
divided by ours. The throughput with an ACL stands beside that of the same bridge without one."""

import contextlib
import json
import os
import pathlib
import shutil
import statistics
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from bench_client import Client, Timings, report, summary  # noqa: E402
from cluster_e2e import Cluster, Host  # noqa: E402
from network_damage import DAMAGES, Traffic  # noqa: E402
from network_e2e import OUTSIDE, Namespace, connect_outside  # noqa: E402
from network_peers import PEER_SETTINGS, ZONE_PORT, resolve, secondary_server  # noqa: E402
from real_lxd import Lxd  # noqa: E402
from troupe_e2e import eventually  # noqa: E402

ROUNDS = int(os.environ.get("BENCH_ROUNDS", "10"))
NICS, RULES, IPERF_PORT = 50, 200, 5201
SETTLE_SECONDS = 0.2  # so that the background work of one request is not measured with the next


def acl_body(variant, port=999):
    """Only the last rule allows iperf. `variant` changes all other rules, and `port` the first one."""
    rules = [{"action": "allow", "state": "enabled", "protocol": "tcp", "source": f"172.{16 + variant % 2}.{at}.0/24",
              "destination_port": str(1000 + at if at else port)} for at in range(RULES - 2)]
    last = {"action": "allow", "state": "enabled", "protocol": "tcp", "destination_port": str(IPERF_PORT)}
    return {"ingress": [*rules, last], "egress": [last], "config": {}, "description": ""}


def one_round(client, instance, at, timings):
    def timed(what, *request):
        time.sleep(SETTLE_SECONDS)
        with timings.time(what):
            client.call(*request)

    timed("create_network", "POST", "/1.0/networks", {"name": "bench", "config": {"ipv4.address": "10.9.0.1/24", "ipv4.nat": "true", "ipv6.address": "none"}})
    url = f"/1.0/instances/{instance}"
    before = client.get(url)
    timed("hot_plug_nic", "PUT", url, {**before, "devices": {**before["devices"], "eth1": {"type": "nic", "name": "eth1", "network": "bench"}}})
    client.call("PUT", url, {**client.get(url), "devices": before["devices"]})
    timed("delete_network", "DELETE", "/1.0/networks/bench")
    timed("change_all_rules", "PUT", "/1.0/network-acls/big", acl_body(at + 1))
    timed("change_one_rule", "PUT", "/1.0/network-acls/big", acl_body(at + 1, 998))


def beside_lxd(member, names, stack):
    host = Host("lxd")
    stack.callback(host.close)
    lxd = Lxd(member.home, "dir", "lxdbench", "10.8.0", host.enter)
    stack.callback(lxd.close)
    assert lxd.is_ready(), lxd.log.read_text()
    member.lxc("image", "export", "busybox", member.home / "busybox")
    lxd.lxc("image", "import", next(member.home.glob("busybox*")), "--alias", "busybox")
    sides = {"troupe": (Client(member.dir / "unix.socket"), member.bridge), "lxd": (Client(lxd.dir / "unix.socket"), lxd.bridge)}
    for name in names:
        sides["lxd"][0].call("POST", "/1.0/instances", {"name": name, "source": {"type": "image", "alias": "busybox"}})
        sides["lxd"][0].call("PUT", f"/1.0/instances/{name}/state", {"action": "start", "timeout": -1})
    sides["lxd"][0].call("POST", "/1.0/network-acls", {"name": "big", **acl_body(0)})
    timings = {side: Timings() for side in sides}
    for client, bridge in sides.values():
        client.call("PATCH", f"/1.0/networks/{bridge}", {"config": {"security.acls": "big"}})
    for at in range(ROUNDS):
        for side, (client, _) in sides.items():
            one_round(client, names[0], at, timings[side])
    ours, theirs = (timings[side].report() for side in sides)
    return {what: {"troupe": ours[what], "lxd": theirs[what], "speedup": round(theirs[what]["median_ms"] / ours[what]["median_ms"], 1)} for what in ours}


def throughput(member, client, server, address):
    found = {"": [], "big": []}
    with server.running("iperf3", "--server"):
        eventually(lambda: f":{IPERF_PORT}" in server.run("ss", "-ltn").stdout, "iperf3")
        for acl in [*found] * ROUNDS:
            member.must("PATCH", f"/1.0/networks/{member.bridge}", {"config": {"security.acls": acl}})
            found[acl].append(json.loads(client.run("iperf3", "--json", "--time=1", "--client", address).stdout)["end"]["sum_received"]["bits_per_second"] / 1e9)
    bare, filtered = map(statistics.median, found.values())
    return {"bare_gbit_per_s": round(bare, 1), "acl_gbit_per_s": round(filtered, 1), "ratio": round(filtered / bare, 3)}


def name_at_secondary(member, outside):
    """From the request that starts an instance, so with its start and its DHCP exchange."""
    zone, found = "lxd.example.net", []
    member.must("PATCH", "/1.0", {"config": {"core.dns_address": f"{member.ip}:{ZONE_PORT}"}})
    member.troupe("network", "zone", "create", zone, *PEER_SETTINGS)
    member.troupe("network", "set", member.bridge, f"dns.zone.forward={zone}")
    with secondary_server(outside, member.ip, zone):
        for name in (member.name(f"z{at}") for at in range(ROUNDS)):
            began = time.perf_counter()
            member.create(name, start=True)
            while not resolve(outside, f"{name}.{zone}"):
                assert time.perf_counter() < began + 60, f"{name} has not reached the secondary"
            found.append((time.perf_counter() - began) * 1000)
            member.delete(name)
    member.troupe("network", "unset", member.bridge, "dns.zone.forward")
    return summary(found)


def main():
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(contextlib.closing(Cluster(1)))
        member, outside = cluster[0].set_up(), connect_outside(cluster)
        member.add_busybox()
        with contextlib.closing(Traffic(member, outside)) as traffic:
            figures = {"repair": summary([traffic.damage(pattern) * 1000 for pattern in DAMAGES * 3])}
        figures["name_at_secondary"] = name_at_secondary(member, outside)
        names = [member.launch(f"n{at}") for at in range(NICS)]
        member.must("POST", "/1.0/network-acls", {"name": "big", **acl_body(0)})
        client, neighbor = (Namespace(member.get(f"/1.0/instances/{name}/state")["pid"]) for name in names[:2])
        figures["throughput_to_neighbor"] = throughput(member, client, neighbor, member.address(names[1]))
        figures["throughput_to_outside"] = throughput(member, client, outside, OUTSIDE)
        report({**figures, **(beside_lxd(member, names, stack) if shutil.which("lxd") else {"skipped": "Debian's package lxd is not installed"})})


if __name__ == "__main__":
    main()
