"""An instance on an OVN network keeps its address when it moves or fails over, and a VM keeps its connections."""

import os
import signal
import socket
import unittest

from kept_images import take_image
from network_e2e import Responder
from ovn_e2e import GATEWAY, OvnGuest, OvnTest
from troupe_e2e import COMMAND_SECONDS, eventually


class MovesTest(OvnTest):
    def bound_to(self, address):
        """The chassis that has the port with the address."""
        rows = self.ovn.sbctl("--format=csv", "--data=bare", "--columns=chassis,mac", "list", "Port_Binding").splitlines()
        chassis = next(row.split(",")[0] for row in rows if row.endswith(f" {address}"))
        return chassis and self.ovn.sbctl("get", "Chassis", chassis, "hostname").strip()

    def test_a_vm_keeps_its_tcp_connections(self):
        take_image(self.daemon, "busybox", "--vm")
        tenant = self.tenant(restricted_networks_subnets="UPLINK:198.51.100.0/24")
        tenant.must("POST", "/1.0/network-acls", {"name": "echo", "ingress": [{"action": "allow", "protocol": "tcp", "destination_port": "7"}]})
        tenant.network("net")
        client = tenant.launch("client", "net", "m1")
        body = tenant.instance("vm", "net", {"security.acls": "echo"}, type="virtual-machine", start=True, config={"migration.stateful": "true", "limits.memory": "256MiB", "boot.profile": "micro"})
        body["source"]["alias"] = "busybox-vm"
        tenant.must("POST", "/1.0/instances?target=m2", body)
        name, address = body["name"], "10.1.0.3"
        eventually(lambda: tenant.troupe("exec", name, "true", check=False).returncode == 0, "the agent")
        tenant.troupe("exec", name, "--", "sh", "-c", "setsid nc -ll -p 7 -e cat </dev/null >/dev/null 2>&1 &")
        tenant.must("POST", "/1.0/networks/net/forwards", {"listen_address": "198.51.100.7", "config": {"target_address": address}})
        connections = []
        for namespace, to in ((client, address), (self.outside, "198.51.100.7")):
            connections.append(self.enterContext(namespace.open_socket(socket.AF_INET, socket.SOCK_STREAM)))
            connections[-1].settimeout(COMMAND_SECONDS)
            eventually(lambda to=to: connections[-1].connect_ex((to, 7)) == 0, f"a connection to {to}")
        port = self.ovn.nbctl("--bare", "--columns=_uuid", "find", "Logical_Switch_Port", f"external_ids:troupe-nic={tenant.name}/{name}/eth0")
        for member in ("m3", "m1"):
            tenant.must("POST", f"/1.0/instances/{name}?target={member}", {"migration": True, "live": True})
            for connection in connections:
                connection.sendall(member.encode())
                self.assertEqual(connection.recv(9), member.encode())
            eventually(lambda member=member: self.bound_to(address) == member, f"the port on {member}")
        self.assertEqual(self.ovn.nbctl("get", "Logical_Switch_Port", port.strip(), "options:requested-chassis").strip(), "chassis-m1")
        self.assertEqual([name for member in ("m2", "m3") for name in self.chassis[member].own_rows() if name.startswith("veth")], [])

    def test_a_container_keeps_its_address_in_a_move_and_a_failover(self):
        self.enterContext(Responder(self.outside, "outside", 80))
        self.cluster.add_shared_pool()
        tenant = self.tenant()
        tenant.network("net")
        tenant.must("PATCH", "/1.0/profiles/default", {"devices": {"root": {"type": "disk", "path": "/", "pool": "shared"}}})
        tenant.must("POST", "/1.0/instances?target=m1", tenant.instance("first", "net"))
        guest = tenant.launch("a", "net", "m2")
        tenant.must("DELETE", f"/1.0/instances/{self.daemon.name('first')}")  # its address is the first free one now
        address, m3 = guest.address, self.cluster[2]
        tenant.must("POST", f"{guest.url}?target=m3", {"migration": True})
        guest.follow()
        self.assertEqual((guest.address, self.bound_to(address)), (address, "m3"))

        self.daemon.must("PATCH", "/1.0", {"config": {"cluster.offline_threshold": "3"}})
        m3.kill()
        for pid in m3.processes("[lxc monitor]") | {guest.pid}:
            os.kill(pid, signal.SIGKILL)
        eventually(lambda: self.daemon.members()["m3"]["status"] == "Offline", "m3 offline")
        self.daemon.troupe("cluster", "failover", "m3", "--yes")
        guest = OvnGuest(tenant, guest.name)
        self.assertEqual((guest.address, self.bound_to(address)), (address, tenant.get(guest.url)["location"]))
        self.await_reply(guest, GATEWAY, 80, "outside")
        m3.start()
        self.cluster.await_online()
        eventually(lambda: not any(name.startswith("veth") for name in self.chassis["m3"].own_rows()), "the end of the old interface")
        self.await_reply(guest, GATEWAY, 80, "outside")


if __name__ == "__main__":
    unittest.main()
