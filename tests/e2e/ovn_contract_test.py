"""The promises of every resource kind, for the kinds that only OVN networks have. No packets flow, so databases are enough."""

import os
import pathlib
import shutil
import tempfile
import types
import unittest

import resource_contract_test as contract
from ovn_servers import Central
from troupe_e2e import eventually, require, run

ovn = None


def setUpModule():
    global ovn
    require(shutil.which("ovn-northd"), "ovn-central")
    directory = pathlib.Path(unittest.enterModuleContext(tempfile.TemporaryDirectory())) / "ovn"
    ovn = Central(types.SimpleNamespace(enter=["unshare", "--net"]), "0.0.0.0", directory)
    unittest.addModuleCleanup(ovn.stop)
    run("ovsdb-tool", "create", directory / "db.db", "/usr/share/openvswitch/vswitch.ovsschema")
    ovn.start_database("db", "--no-chdir")
    run("ovs-vsctl", f"--db=unix:{directory}/db.sock", "--no-wait", "init", "--", "add-br", "br-int", "--",
        "set", "Open_vSwitch", ".", "external_ids:system-id=chassis", f"external_ids:ovn-remote=unix\\:{directory}/sb.sock")
    os.environ["OVS_RUNDIR"] = str(directory)


class WithOvn:
    provides = "ovn"

    def setUp(self):
        super().setUp()
        self.expect(200, "PATCH", "/1.0", {"config": {"network.ovn.northbound_connection": ovn.sockets}})
        self.addCleanup(eventually, lambda: not ovn.rows(), "the removal of all rows")


class Contract(WithOvn, contract.ContractTest):
    pass


class Crashes(WithOvn, contract.CrashTest):
    pass


class SecondMember(WithOvn, contract.SecondMemberTest):
    pass


if __name__ == "__main__":
    unittest.main()
