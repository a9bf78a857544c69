"""A change of a large address set writes only the changed address, to nftables and to OVN."""

import contextlib
import ipaddress
import json
import pathlib
import re
import subprocess
import tempfile
import unittest

from network_e2e import OUTSIDE, Guest, NetworkTest, Responder
from network_promises import ALLOW, rule
from ovn_e2e import GATEWAY, OvnTest, Project
from ovn_servers import program
from troupe_e2e import eventually, run

ADDRESSES = [str(ipaddress.ip_address("100.64.0.0") + 2 * number) for number in range(60_000)]  # no two form a range
RULES = [rule(ALLOW, destination=f"$large,{ipaddress.ip_address('172.16.0.0') + port}", protocol="tcp", destination_port=str(port)) for port in range(1, 1001)]


def create_set_and_acl(project):
    project.must("POST", "/1.0/network-address-sets", {"name": "large", "addresses": ADDRESSES})
    project.must("POST", "/1.0/network-acls", {"name": "many", "egress": RULES})


class Nftables(NetworkTest):
    @contextlib.contextmanager
    def monitored(self):
        """Yields a list, which afterwards has the changes that `nft monitor` has seen."""
        def has_seen(table):
            self.host.run("nft", f"add table inet {table}; delete table inet {table}")
            return table in pathlib.Path(log.name).read_text()

        changes = []
        with tempfile.NamedTemporaryFile("w") as log, subprocess.Popen([*self.host.enter, "stdbuf", "-oL", "nft", "monitor"], stdout=log) as monitor:
            try:
                eventually(lambda: is_subscribed(monitor.pid), "the subscription of the monitor")
                yield changes
                eventually(lambda: has_seen("marker"), "the last change in the monitor")
            finally:
                monitor.terminate()
            changes += [line for line in pathlib.Path(log.name).read_text().splitlines() if not re.search("^#|marker", line)]

    def rules_with_handles(self):
        return re.sub(r"packets \d+ bytes \d+", "", self.host.run("nft", "--handle", "--terse", "list", "ruleset").stdout)

    def test_one_address_is_one_element(self):
        guest = self.enterContext(Guest(self.daemon, "client"))
        self.enterContext(Responder(self.outside, "outside", 80))
        create_set_and_acl(Project(self.daemon))
        self.network("set", self.bridge, "security.acls=many")
        self.assertEqual(guest.ask(OUTSIDE, 80), "rejected")
        before = self.rules_with_handles()
        with self.monitored() as changes:
            for command, reply in (("add", "outside"), ("remove", "rejected")):
                self.network("address-set", command, "large", OUTSIDE)
                self.assertRegex(guest.ask(OUTSIDE, 80), f"^{reply}")
        self.assertEqual([re.sub(r" inet \S+ \S+", "", line) for line in changes[:5]], [f"{verb} element {{ {OUTSIDE} }}" for verb in ("add", "delete")])
        self.assertTrue(self.rules_with_handles() == before, "the rules were written again")
        self.network("unset", self.bridge, "security.acls")
        self.assertNotIn("set.large", self.rules_with_handles())


def is_subscribed(pid):
    """Whether the process has a netlink socket in a multicast group. A change before that would restart its reading of the rules."""
    sockets = (line.split() for line in pathlib.Path(f"/proc/{pid}/net/netlink").read_text().splitlines()[1:])
    return any(int(port) == pid and int(groups, 16) for _, _, port, groups, *_ in sockets)


class Ovn(OvnTest):
    count = 1
    formed = False

    def copies(self, address):
        return len(self.ovn.nbctl("--bare", "--columns=name", "find", "Address_Set", f"addresses{{>=}}{address}").split())

    def test_one_address_is_one_element(self):
        tenant = self.tenant(limits_networks_entries="200000000")
        create_set_and_acl(tenant)
        for name in ("one", "two"):  # without NICs, so that no chassis has to compile the rules
            tenant.network(name, security_acls="many")
        self.assertEqual(self.copies(ADDRESSES[-1]), 1)
        run(program("ovs-appctl"), "-t", self.ovn.dir / "nb0.ctl", "vlog/set", "jsonrpc:console:dbg")
        run(program("ovs-appctl"), "-t", self.ovn.dir / "nb0.ctl", "vlog/disable-rate-limit", "jsonrpc")
        tenant.troupe("network", "address-set", "add", "large", GATEWAY)
        eventually(lambda: self.copies(GATEWAY) == 1, "the new address")
        run(program("ovs-appctl"), "-t", self.ovn.dir / "nb0.ctl", "vlog/set", "jsonrpc:console:info")
        requests = re.findall(r'tcp:\S+ received request, method="transact", params=(.*), id=', (self.ovn.dir / "nb0.out").read_text())
        changes = [one for request in requests for one in json.loads(request)[1:] if one.get("table", "NB_Global") != "NB_Global"]
        self.assertEqual({one["table"] for one in changes} - {"Logical_Switch"}, {"Address_Set"})  # a switch has the revision of its network
        self.assertEqual(re.findall(r"\d+\.\d+\.\d+\.\d+", json.dumps(changes))[:5], [GATEWAY])

    def test_networks_share_the_rows_of_a_set(self):
        tenant = self.tenant()
        self.enterContext(Responder(self.outside, "outside", 80))
        for name, addresses in (("large", ADDRESSES), ("unused", ["192.0.2.1"])):
            tenant.must("POST", "/1.0/network-address-sets", {"name": name, "addresses": addresses})
        tenant.must("POST", "/1.0/network-acls", {"name": "web", "egress": [RULES[79]]})
        guests = [tenant.network(name, security_acls="web") and tenant.launch(name, name) for name in ("one", "two")]
        for command, reply in (("add", "outside"), ("remove", "rejected")):
            tenant.troupe("network", "address-set", command, "large", GATEWAY)
            for guest in guests:
                self.await_reply(guest, GATEWAY, 80, reply)
        self.assertEqual(self.copies("192.0.2.1"), 1)
        tenant.must("DELETE", "/1.0/network-address-sets/unused")
        eventually(lambda: not self.copies("192.0.2.1"), "the removal of the deleted set")
        tenant.delete_instances()
        tenant.must("DELETE", "/1.0/networks/one")
        self.assertEqual(self.copies(ADDRESSES[0]), 1)
        tenant.must("DELETE", "/1.0/networks/two")
        self.assert_nothing_left()


if __name__ == "__main__":
    unittest.main()
