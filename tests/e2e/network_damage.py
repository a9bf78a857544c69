"""Random damage to a host's network while two instances send traffic. The repair test and the network benchmark share it."""

import collections
import select
import socket
import struct
import threading
import time

from network_e2e import OUTSIDE, Guest
from troupe_e2e import COMMAND_SECONDS

PORT = 7000
PERIOD_SECONDS = 0.005
IP_TRANSPARENT = 19
# B is the bridge, V the host end of the sender's NIC, N the network's table and I the sender's.
DAMAGES = ("nft flush ruleset", "nft delete table inet {N}", "nft flush table inet {N}", "nft delete table bridge {I}", "nft flush table bridge {I}",
           "ip link delete {B}", "ip link set {B} down", "ip link set {B} down; link set {B} name other", "ip address flush dev {B}", "sysctl net.ipv4.ip_forward=0",
           "ip link set {V} down", "ip link set {V} nomaster", "ip link set {V} down; link set {V} name other; link set other up")


class Traffic:
    """Three flows of datagrams that carry their send time: to a neighbor, through NAT, and to the neighbor with a forged source."""

    def __init__(self, member, outside):
        self.member = member
        self.sender = Guest(member, "sender", nic={"security.ipv4_filtering": "true"})
        self.neighbor = Guest(member, "neighbor")
        # A guest forgets its neighbors when it loses the carrier, and would repeat a lost ARP request only after a second.
        self.sender.run("sysctl", "net.ipv4.neigh.eth0.retrans_time_ms=20")
        self.receivers = [self._bound(place, ("", PORT)) for place in (self.neighbor, outside)]
        self.honest, self.forging = self._bound(self.sender, ("", 0)), self._bound(self.sender, (f"{member.subnet}.253", 0))
        self.flows = {self.sender.address: "neighbor", member.ip: "nat", f"{member.subnet}.253": "forged"}
        self.arrived = collections.defaultdict(list)  # the send times, by flow
        self.ending = False
        self.thread = threading.Thread(target=self._run, daemon=True)
        self.thread.start()

    @staticmethod
    def _bound(namespace, address):
        made = namespace.open_socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        made.setsockopt(socket.SOL_IP, IP_TRANSPARENT, 1)
        made.bind(address)
        return made

    def _run(self):
        while not self.ending:
            stamp = struct.pack("d", time.monotonic())
            for sender, address in ((self.forging, self.neighbor.address), (self.honest, self.neighbor.address)):
                self._send(sender, stamp, address)
            self._send(self.honest, stamp, OUTSIDE)
            time.sleep(PERIOD_SECONDS)
            while ready := select.select(self.receivers, [], [], 0)[0]:
                data, (source, _) = ready[0].recvfrom(8)
                is_untranslated = ready[0] is self.receivers[1] and source != self.member.ip
                self.arrived["untranslated" if is_untranslated else self.flows.get(source)].append(struct.unpack("d", data)[0])

    @staticmethod
    def _send(sender, data, address):
        try:
            sender.sendto(data, (address, PORT))
        except OSError:
            pass  # the NIC has no carrier

    def _host_state(self):
        lines = self.member.host.run("sh", "-c", "nft list ruleset; ip -4 -brief address | tr -s ' ' | sed 's/@[^ ]*//'; bridge link | cut -d' ' -f2,7").stdout
        return sorted(lines.splitlines())

    def _await(self, check, what):
        deadline = time.monotonic() + COMMAND_SECONDS
        while not check():
            assert time.monotonic() < deadline, f"never came: {what}"
            time.sleep(PERIOD_SECONDS)
        return time.monotonic()

    def _await_flows(self, since):
        return self._await(lambda: all(self.arrived[flow] and self.arrived[flow][-1] > since for flow in ("neighbor", "nat")), "the traffic")

    def damage(self, pattern):
        """The seconds until the host is as before and the traffic flows. Fails if a forged datagram passes after that."""
        self._await_flows(time.monotonic())
        before = self._host_state()
        tables = {words[1]: words[2] for line in before if (words := line.split())[:1] == ["table"]}
        program, commands = pattern.format(B=self.member.bridge, V=self.sender.host_name, N=tables["inet"], I=tables["bridge"]).split(" ", 1)
        # The daemon may undo the first command of a batch before the second one runs, which then fails.
        self.member.host.run(program, "-batch" if program == "ip" else "-f", "-", stdin=commands.replace("; ", "\n") + "\n", check="; " not in commands)
        damaged = time.monotonic()
        repaired = self._await(lambda: self._host_state() == before, f"the repair of {pattern}")
        flowing = self._await_flows(repaired)
        self._await_flows(flowing + 10 * PERIOD_SECONDS)
        assert max(self.arrived["forged"], default=0) < repaired, f"a forged datagram has passed after the repair of {pattern}"
        return flowing - damaged

    def close(self):
        self.ending = True
        self.thread.join()
        for one in (*self.receivers, self.honest, self.forging):
            one.close()
        for guest in (self.sender, self.neighbor):
            self.member.delete(guest.name)
