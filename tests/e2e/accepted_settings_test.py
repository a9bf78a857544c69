"""Keys that are not built are accepted with the value that switches them off, and refused by name with any other."""

import unittest

from troupe_e2e import DaemonTest


class OffValuesTest(DaemonTest):
    driver = "dir"

    def patch(self, url, config):
        return self.daemon.outcome("PATCH", url, {"config": config})

    def test_a_container_with_off_values_starts(self):
        off = {"nvidia.runtime": "False", "security.syscalls.intercept.bpf": "false", "security.syscalls.deny_compat": "0",
               "limits.network.priority": "0"}
        self.assertEqual(self.patch("/1.0/profiles/default", off), (200, ""))
        self.assertEqual(self.daemon.status(self.daemon.launch("off")), "Running")
        for key, value in (("nvidia.runtime", "true"), ("nvidia.runtime", "perhaps"), ("security.guestapi", "false")):
            self.assertIn(f'"{key}" is not supported', self.patch("/1.0/profiles/default", {key: value})[1])

    def test_networks_volumes_pools_and_the_server(self):
        network, pool = f"/1.0/networks/{self.daemon.bridge}", "/1.0/storage-pools/default"
        self.assertEqual(self.patch(network, {"bridge.driver": "native"}), (200, ""))
        self.assertEqual(self.daemon.outcome("POST", pool + "/volumes/custom", {"name": "v", "config": {"security.shifted": "false"}}), (200, ""))
        for url, key, value in ((network, "bridge.driver", "openvswitch"), (network, "maas.subnet.ipv4", "lab"),
                                (pool, "rsync.bwlimit", "5MB"), ("/1.0", "storage.linstor.ca_cert", "text")):
            self.assertRegex(self.patch(url, {key: value})[1], f'{key}"? is not supported')


if __name__ == "__main__":
    unittest.main()
