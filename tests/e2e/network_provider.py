"""The rules that a provider imposes on the NICs of a restricted project, as cases for bridges and OVN networks."""

import select
import time

from network_e2e import SILENCE_SECONDS, Responder
from network_promises import ALL, REJECT, rule
from ovn_e2e import WAIT_SECONDS
from troupe_e2e import eventually

RATE, BYTES_PER_SECOND, BURST_BYTES = "1Mbit", 125_000, 500_000


def keeps_rate(sender, receiver):
    """Sends as fast as possible for half a second. A slow machine cannot exceed the bound."""
    sender.setblocking(False)
    start, received = time.monotonic(), 0
    while time.monotonic() < start + 0.5:
        readable, writable, _ = select.select([receiver], [sender], [], 0.1)
        if writable:
            sender.send(bytes(65536))
        if readable:
            received += len(receiver.recv(1 << 20))
    return 0 < received < BURST_BYTES + 2 * BYTES_PER_SECOND * (time.monotonic() - start)


class ProviderRules:
    """For a test class with `server`, an address of `outside`, and with `create_tenant`, which returns a project and its network."""

    count = 2
    formed = True
    unfiltered = {}  # the options with which a NIC turns IP filtering off

    def setUp(self):
        super().setUp()
        self.daemon.must("POST", "/1.0/network-address-sets", {"name": "servers", "addresses": [self.server]})
        self.addCleanup(self.daemon.must, "DELETE", "/1.0/network-address-sets/servers")
        self.daemon.must("POST", "/1.0/network-acls", {"name": "no-mail", "egress": [self.rejecting(25)]})
        self.addCleanup(self.daemon.must, "DELETE", "/1.0/network-acls/no-mail")
        self.project, self.net = self.create_tenant()
        self.project_url = f"/1.0/projects/{self.project.name}"
        self.enterContext(Responder(self.outside, "outside", 25, 80, 587))

    @staticmethod
    def rejecting(port):
        return rule(REJECT, destination="$servers", protocol="tcp", destination_port=str(port))

    def restriction_error(self, **keys):
        """Sets keys below restricted.networks. Empty if that succeeds."""
        return self.daemon.outcome("PATCH", self.project_url, {"config": {f"restricted.networks.{key.replace('_', '.')}": value for key, value in keys.items()}})[1]

    def impose(self, **keys):
        self.assertEqual(self.restriction_error(**keys), "")

    def launch_on_each_member(self, nic=None):
        guests = [self.project.launch(one.member, self.net, one.member, nic) for one in self.cluster]
        self.await_ports(guests, served=80)
        return guests

    def await_ports(self, guests, served, rejected=None):
        for guest in guests:
            if rejected:
                self.await_reply(guest, self.server, rejected, "rejected")
            self.await_reply(guest, self.server, served, "outside")

    def test_an_imposed_acl_wins_over_the_nic(self):
        guests = self.launch_on_each_member()
        self.impose(acls="no-mail")
        self.await_ports(guests, served=80, rejected=25)
        self.assertNotIn("no-mail", str(self.project.get(guests[0].url)))
        self.project.must("POST", "/1.0/network-acls", {"name": "open", "egress": [*ALL, rule(REJECT, protocol="tcp", destination_port="80")]})
        for guest in guests:
            guest.set_nic(security_acls="open", security_acls_default_egress_action="allow")
        self.await_ports(guests, served=587, rejected=80)
        guests[0].turn("restart")
        self.await_ports(guests, served=587, rejected=25)
        self.daemon.must("PUT", "/1.0/network-acls/no-mail", {"egress": [self.rejecting(587)]})
        self.await_ports(guests, served=25, rejected=587)
        self.daemon.troupe("network", "address-set", "remove", "servers", self.server)
        self.await_ports(guests, served=587)
        self.daemon.troupe("network", "address-set", "add", "servers", self.server)
        self.await_ports(guests, served=25, rejected=587)
        self.impose(acls="")
        self.await_ports(guests, served=587)

    def test_imposed_filtering_wins_over_the_nic(self):
        def await_reply_to_second_address(reply):
            for guest, source in guests.items():
                eventually(lambda: guest.ask(self.server, 80, seconds=SILENCE_SECONDS, source=source).startswith(reply), f"{reply} for {guest.name}", WAIT_SECONDS)

        guests = {guest: guest.address.rpartition(".")[0] + (".201" if guest.address.endswith(".200") else ".200")
                  for guest in self.launch_on_each_member(self.unfiltered)}
        for guest, second in guests.items():
            guest.ip(f"address add {second}/24 dev eth0")
        if self.unfiltered:
            await_reply_to_second_address("outside")
        self.impose(filtering="true")
        await_reply_to_second_address("dropped")
        self.await_ports(guests, served=80)

    def is_limited(self, guest, direction):
        with self.outside.open_socket() as listening, guest.open_socket() as near:
            listening.bind((self.server, 0))
            listening.listen()
            for one in (listening, near):
                one.settimeout(WAIT_SECONDS)
            near.connect(listening.getsockname())
            with listening.accept()[0] as far:
                return keeps_rate(near, far) if direction == "egress" else keeps_rate(far, near)

    def test_imposed_rates_win_over_the_nic(self):
        guests = self.launch_on_each_member({"limits.max": "10Gbit"})
        for direction, other in (("egress", "ingress"), ("ingress", "egress")):
            self.impose(**{f"limits_{direction}": RATE, f"limits_{other}": ""})
            for guest in guests:
                eventually(lambda: self.is_limited(guest, direction), f"the {direction} limit of {guest.name}", WAIT_SECONDS)

    def test_a_nic_can_have_a_lower_rate(self):
        self.impose(limits_egress="10Gbit")
        guest = self.project.launch("slow", self.net, nic={"limits.max": RATE})
        self.await_ports([guest], served=80)
        for direction in ("egress", "ingress"):
            eventually(lambda: self.is_limited(guest, direction), f"the {direction} limit", WAIT_SECONDS)

    def test_an_imposed_acl_must_exist(self):
        self.assertIn("does not exist", self.restriction_error(acls="missing"))
        self.impose(acls="no-mail")
        for method, body in (("DELETE", None), ("POST", {"name": "renamed"})):
            self.assertIn("use", self.daemon.outcome(method, "/1.0/network-acls/no-mail", body)[1])

    def test_a_macvlan_nic_is_refused(self):
        body = {"name": self.daemon.name("direct"), "source": {"type": "none"}, "devices": {"eth0": {"type": "nic", "nictype": "macvlan", "parent": "eth0"}}}
        for key, value in (("acls", "no-mail"), ("filtering", "true"), ("limits_egress", RATE)):
            self.impose(**{key: value})
            self.assertIn("imposes rules", self.project.error("POST", "/1.0/instances", body))
            self.impose(**{key: ""})
        self.project.must("POST", "/1.0/instances", body)
        self.assertIn(body["name"], self.restriction_error(filtering="true"))
