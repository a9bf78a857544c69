"""Random ACLs get the same verdicts from the evaluator, from nftables on a bridge, and from OVN with both placements.

Three networks have instances with the same addresses: a bridge, an OVN network on one chassis, and one on three.
TROUPE_ROUNDS and TROUPE_SEED choose the rule sets.
"""

import concurrent.futures
import itertools
import os
import random
import socket
import struct
import time
import unittest
import urllib.parse

from network_e2e import Guest, Responder
from ovn_e2e import GATEWAY, OvnGuest, OvnTest
from ovn_servers import IN_KERNEL

ROUNDS, SEED = int(os.environ.get("TROUPE_ROUNDS", "8")), int(os.environ.get("TROUPE_SEED", "1"))
PLACEMENTS = {"bridged": ("m1", "m1", "m1"), "together": ("m2", "m2", "m2"), "apart": ("m1", "m2", "m3")}
ACLS, PORTS = ("red", "green", "blue"), (80, 81, 443)
V4 = [f"10.1.0.{number}" for number in (10, 11, 20)]
V6 = [f"fd00:1::ff:fe00:{number}" for number in (1, 2, 3)]
SUBJECTS = [*V4, *V6, "10.1.0.8/29", "10.1.0.11-10.1.0.20", "fd00:1::/64", f"{V6[1]}-{V6[2]}", GATEWAY, "0.0.0.0/0", "@internal", "@external", "$some", *ACLS]
ACTIONS = ("allow", "allow", "reject", "drop")


def random_rule(chance):
    rule = {"action": chance.choice(ACTIONS), "state": chance.choice(["enabled"] * 6 + ["logged", "disabled"]), "description": str(chance.random())}
    for side in ("source", "destination"):
        if chance.random() < 0.5:  # with a name, a rule can have both families
            rule[side] = ",".join([*chance.sample(SUBJECTS, chance.randint(0, 2)), chance.choice(SUBJECTS[-6:])])
    rule["protocol"] = chance.choice(["", "tcp", "udp", "icmp4", "icmp6"])
    if rule["protocol"] in ("tcp", "udp"):
        rule |= {"destination_port": chance.choice(["", "80", "80-81", "81,443", "82-1000"]), "source_port": chance.choice(["", "", "1-1023", "1024-65535"])}
    elif rule["protocol"]:
        rule["icmp_type"] = chance.choice(["", "8", "128", "0"])
    return rule


def random_policy(chance):
    """Empty values unset their keys."""
    keys = {"security.acls": ",".join(chance.sample(ACLS, chance.choice([0, 0, 1, 2])))}
    return keys | {f"security.acls.default.{direction}.action": chance.choice(["", "allow", *ACTIONS]) for direction in ("egress", "ingress")}


def ping(client, address, seconds):
    v6 = ":" in address
    with client.open_socket(socket.AF_INET6 if v6 else socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMPV6 if v6 else socket.IPPROTO_ICMP) as raw:
        token = os.urandom(4)
        total = 0x0800 + sum(struct.unpack("!HH", token))
        raw.sendto(struct.pack("!BBH", 128 if v6 else 8, 0, 0 if v6 else ~((total & 0xffff) + (total >> 16)) & 0xffff) + token, (address, 0))
        deadline = time.monotonic() + seconds
        try:
            while True:
                raw.settimeout(max(deadline - time.monotonic(), 0.001))
                reply = raw.recv(2000)[0 if v6 else 20:]
                if token in reply and reply[0] in (0, 129, 3, 1):
                    return "allow" if reply[0] in (0, 129) else "reject"
        except TimeoutError:
            return "drop"


def observe(client, address, protocol, port, seconds):
    if protocol == "icmp":
        return ping(client, address, seconds)
    reply = client.ask(address, port, socket.SOCK_STREAM if protocol == "tcp" else socket.SOCK_DGRAM, seconds)
    return {"dropped": "drop", "rejected": "reject"}.get(reply, "allow")


class AclTest(OvnTest):
    def set_up_networks(self):
        must = self.daemon.must
        must("POST", "/1.0/network-address-sets", {"name": "some", "addresses": [V4[0], V6[2], GATEWAY]})
        for name in ACLS:
            must("POST", "/1.0/network-acls", {"name": name})
        self.enterContext(Responder(self.outside, "outside", *PORTS))
        self.outside.ip(f"route add {self.daemon.ip} dev whole src {GATEWAY}")  # for its UDP replies to the bridge
        self.cluster[0].host.run("sysctl", "net.ipv4.icmp_ratelimit=0", "net.ipv6.icmp.ratelimit=0")
        self.guests = {}
        for network, members in PLACEMENTS.items():
            config = {"ipv4.address": "10.1.0.1/24", "ipv4.nat": "true", "ipv6.address": "fd00:1::1/64", "ipv6.nat": "true"}
            must("POST", "/1.0/networks", {"name": network} | ({"config": config} if network == "bridged" else {"type": "ovn", "config": config | {"network": "UPLINK"}}))
            self.addCleanup(must, "DELETE", f"/1.0/networks/{network}")
            nics = [{"ipv4.address": V4[index], "hwaddr": f"02:00:00:00:00:0{index + 1}"} for index in range(3)]
            self.guests[network] = [self.enterContext(Guest(self.daemon, f"{network}{index}", network, members[index], nics[index])) for index in range(3)]
            for guest in self.guests[network]:
                self.enterContext(Responder(guest, "guest", *PORTS))
        for guests in self.guests.values():
            self.assertEqual([OvnGuest.address6.fget(guest) for guest in guests], V6)

    def change_rules(self, chance):
        for name in ACLS:
            self.daemon.must("PUT", f"/1.0/network-acls/{name}", {direction: [random_rule(chance) for _ in range(chance.randint(0, 4))] for direction in ("egress", "ingress")})
        of_network, of_nics = random_policy(chance), [random_policy(chance) if chance.random() < 0.6 else {} for _ in range(3)]
        for network, guests in self.guests.items():
            self.daemon.must("PATCH", f"/1.0/networks/{network}", {"config": of_network})
            for guest, policy in zip(guests, of_nics, strict=True):
                nic = {key: value for key, value in self.daemon.get(f"/1.0/instances/{guest.name}")["devices"]["eth0"].items() if not key.startswith("security.")}
                self.daemon.must("PATCH", f"/1.0/instances/{guest.name}", {"devices": {"eth0": nic | {key: value for key, value in policy.items() if value}}})
        self.ovn.settle()
        for chassis in self.chassis.values():
            chassis.appctl("revalidator/purge")  # cached flows are updated a moment later, and all pings of a pair share one
            if not IN_KERNEL:  # there, Open vSwitch 3.1 can fail an assertion once it tracks thousands of connections
                chassis.appctl("dpctl/flush-conntrack")

    def check(self, network, sender, source, destination, protocol, port):
        query = urllib.parse.urlencode({"source": source, "destination": destination, "protocol": protocol, "destination-port": port})
        expected = self.daemon.get(f"/1.0/networks/{network}/acl-decision?{query}")["action"]
        # Only silence depends on time, so only that gets another try.
        for seconds in (0.5,) if expected == "drop" else (1, 5, 20):
            if (seen := observe(self.guests[network][sender], destination, protocol, port, seconds)) != "drop":
                break
        return expected, seen

    def test_all_agree(self):
        self.set_up_networks()
        pairs = [(sender, addresses[sender], addresses[receiver]) for addresses in (V4, V6) for sender, receiver in itertools.permutations(range(3), 2)]
        pairs += [(sender, V4[sender], GATEWAY) for sender in range(3)]
        verdicts = set()
        for seed in range(SEED, SEED + ROUNDS):
            chance = random.Random(seed)
            self.change_rules(chance)
            probes = [(*pair, protocol, chance.choice(PORTS)) for pair in pairs for protocol in ("tcp", "udp", "icmp")]
            with concurrent.futures.ThreadPoolExecutor(32) as threads:
                results = {probe: {network: threads.submit(self.check, network, *probe) for network in PLACEMENTS} for probe in probes}
            for probe, by_network in results.items():
                found = {network: future.result() for network, future in by_network.items()}
                self.assertEqual(found, dict.fromkeys(PLACEMENTS, (found["bridged"][0],) * 2), f"seed {seed}, {probe[1:]}: (evaluator, packets)")
                verdicts.add(found["bridged"][0])
        self.assertEqual(verdicts, {"allow", "reject", "drop"})


if __name__ == "__main__":
    unittest.main()
