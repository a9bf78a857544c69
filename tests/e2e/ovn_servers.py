"""A private OVN: its databases and ovn-northd on one host, and a chassis on each of the others.

Open vSwitch forwards in the kernel if that has its module loaded, and else in user space. TROUPE_OVN_ROOT names a directory
with another version's bin/ and usr/share/.
"""

import json
import os
import pathlib
import signal
import subprocess

from troupe_e2e import eventually, run

ROOT = pathlib.Path(os.environ.get("TROUPE_OVN_ROOT", "/"))
IN_KERNEL = pathlib.Path("/sys/module/openvswitch").exists()
TUNNEL_SUBNET = "172.31.0"


def program(name):
    return ROOT / "bin" / name if "TROUPE_OVN_ROOT" in os.environ and (ROOT / "bin" / name).exists() else name


class Programs:
    """Long-running programs on one host, by a name of their own."""

    def __init__(self, host, directory):
        self.host, self.dir, self.commands, self.processes = host, directory, {}, {}
        directory.mkdir()

    def start(self, name, *argv):
        """Without arguments: as the last time."""
        self.commands[name] = argv or self.commands[name]
        with open(self.dir / f"{name}.out", "ab") as log:
            self.processes[name] = subprocess.Popen([*self.host.enter, *map(str, self.commands[name])], stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def start_database(self, name, *options):
        socket = self.dir / f"{name}.sock"
        socket.unlink(missing_ok=True)
        self.start(name, *([program("ovsdb-server"), f"--remote=punix:{socket}", f"--unixctl={self.dir / name}.ctl", *options, self.dir / f"{name}.db"] if options else ()))
        eventually(socket.exists, f"the database {name}")

    def crashes(self):
        """The last line of each program that has ended by itself."""
        return [f"{name}: {(self.dir / f'{name}.out').read_text().splitlines()[-1:]}" for name, process in self.processes.items() if process.poll() is not None]

    def stop(self, *names, how=signal.SIGKILL):
        for name in names or list(self.processes):
            process = self.processes.pop(name)
            process.send_signal(how)
            process.wait()


class Central(Programs):
    """`servers`: those of the northbound database, which form a cluster if there are several. `tls`: (key, certificate, CA)."""

    def __init__(self, host, address, directory, servers=1, tls=None):
        super().__init__(host, directory)
        method, options = ("ssl", [f"--{what}={path}" for what, path in zip(("private-key", "certificate", "ca-cert"), tls, strict=True)]) if tls else ("tcp", [])
        self.names = [f"nb{number}" for number in range(servers)]
        self.addresses = [f"{method}:{address}:{6651 + number}" for number in range(servers)]
        self.northbound, self.southbound = ",".join(self.addresses), f"tcp:{address}:6642"
        self.sockets = ",".join(f"unix:{directory / name}.sock" for name in self.names)
        for number, name in enumerate(self.names):
            self._create_northbound(number)
            self.start_database(name, f"--remote=p{method}:{6651 + number}:{address}", *options)
        run(program("ovsdb-tool"), "create", directory / "sb.db", ROOT / "usr/share/ovn/ovn-sb.ovsschema")
        self.start_database("sb", f"--remote=ptcp:6642:{address}")
        self.start("northd", program("ovn-northd"), f"--ovnnb-db={self.sockets}", f"--ovnsb-db=unix:{directory}/sb.sock", f"--unixctl={directory}/northd.ctl")

    def _create_northbound(self, number):
        file, schema = self.dir / f"nb{number}.db", ROOT / "usr/share/ovn/ovn-nb.ovsschema"
        if len(self.names) == 1:
            run(program("ovsdb-tool"), "create", file, schema)
        elif number == 0:
            run(program("ovsdb-tool"), "create-cluster", file, schema, f"unix:{self.dir}/raft0")
        else:
            run(program("ovsdb-tool"), "join-cluster", file, "OVN_Northbound", f"unix:{self.dir}/raft{number}", f"unix:{self.dir}/raft0")

    def wipe(self):
        self.stop("nb0")
        (self.dir / "nb0.db").unlink()
        self._create_northbound(0)
        self.start_database("nb0")

    def leader(self):
        def find():
            status = {name: run(program("ovs-appctl"), "-t", self.dir / f"{name}.ctl", "cluster/status", "OVN_Northbound", check=False).stdout for name in self.names if name in self.processes}
            return next((name for name, text in status.items() if "Role: leader" in text), None)
        return eventually(find, "a leader of the northbound database")

    def nbctl(self, *args, **more):
        return run(program("ovn-nbctl"), f"--db={self.sockets}", "--timeout=60", *args, **more).stdout

    def sbctl(self, *args):
        return run(program("ovn-sbctl"), f"--db=unix:{self.dir}/sb.sock", "--timeout=60", *args).stdout

    def rows(self):
        """{(table, key)} of all rows of the northbound database, but NB_Global's. A duplicate counts."""
        found = []
        for line in run(program("ovsdb-client"), "dump", "--format=json", self.sockets, "OVN_Northbound").stdout.splitlines():
            table = json.loads(line)
            for row in table["data"] if not table["caption"].startswith("NB_Global") else ():
                found.append((table["caption"].split()[0], dict(row[table["headings"].index("external_ids")][1]).get("troupe", "")))
        return sorted(found)

    def preferred_gateway(self):
        """Of the only network. Until the tunnels are up, another chassis can be the gateway."""
        lines = self.nbctl("--format=csv", "--no-headings", "--columns=priority,chassis_name", "list", "HA_Chassis").split()
        return max(lines, key=lambda line: int(line.split(",")[0])).split("chassis-")[1]

    def settle(self):
        """Returns when all chassis have the present rows."""
        self.nbctl("--wait=hv", "sync")


class Chassis(Programs):
    """Open vSwitch and ovn-controller, at their usual paths within the host's mounts. The host has an interface `tunnels`."""

    def __init__(self, host, name, number, directory, southbound):
        super().__init__(host, directory)
        for path in ("/run/openvswitch", "/run/ovn", "/var/log/ovn"):
            os.makedirs(path, exist_ok=True)
            host.run("mount", "--bind", directory, path)
        run(program("ovsdb-tool"), "create", directory / "db.db", ROOT / "usr/share/openvswitch/vswitch.ovsschema")
        self.start_database("db", "--no-chdir")
        datapath = "system" if IN_KERNEL else "netdev"
        ids = {"system-id": f"chassis-{name}", "hostname": name, "ovn-remote": f'"{southbound}"', "ovn-encap-type": "geneve", "ovn-encap-ip": f"{TUNNEL_SUBNET}.{number}",
               "ovn-bridge-datapath-type": datapath}
        self.vsctl("--no-wait", "init", "--", "set", "Open_vSwitch", ".", *(f"external_ids:{key}={value}" for key, value in ids.items()))
        self.start("vswitchd", "env", f"OVS_RUNDIR={directory}", program("ovs-vswitchd"), f"--unixctl={directory}/vswitchd.ctl", f"unix:{directory}/db.sock")
        self.vsctl("add-br", "br-int", "--", "set", "bridge", "br-int", f"datapath_type={datapath}", "fail-mode=secure")
        if not IN_KERNEL:  # its tunnels end in a bridge
            # In Open vSwitch 3.1, this datapath sometimes keeps the old actions of a cached flow with wildcards.
            self.appctl("upcall/disable-megaflows")
            self.vsctl("add-br", "br-phy", "--", "set", "bridge", "br-phy", "datapath_type=netdev", "--", "add-port", "br-phy", "tunnels")
            host.run("sysctl", "net.ipv4.conf.tunnels.arp_ignore=8", "net.ipv4.conf.tunnels.rp_filter=1")
        underlay = "tunnels" if IN_KERNEL else "br-phy"
        host.ip("link set tunnels up", f"address add {TUNNEL_SUBNET}.{number}/24 dev {underlay}", f"link set {underlay} up")
        self.start("controller", "env", f"OVS_RUNDIR={directory}", f"OVN_RUNDIR={directory}", program("ovn-controller"), "-vconsole:off",
                   "--log-file=/var/log/ovn/ovn-controller.log", f"unix:{directory}/db.sock")

    def vsctl(self, *args):
        return run(program("ovs-vsctl"), f"--db=unix:{self.dir}/db.sock", "--timeout=60", *args).stdout

    def appctl(self, command):
        run(program("ovs-appctl"), "-t", self.dir / "vswitchd.ctl", command)

    def own_rows(self):
        """The names of the ports and bridges that Troupe has added, and its bridge mappings."""
        lines = [line for table in ("Port", "Bridge") for line in self.vsctl("--format=csv", "--columns=name,external_ids", "list", table).splitlines()]
        return sorted(line.split(",")[0] for line in lines if "troupe=" in line) + self.vsctl("--if-exists", "get", "Open_vSwitch", ".", "external_ids:ovn-bridge-mappings").split()
