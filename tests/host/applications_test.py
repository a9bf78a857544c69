"""Application containers under systemd and AppArmor, on a driver whose volumes are block devices."""

import unittest

from real_host import RealHostTest


class ApplicationsHost(RealHostTest):
    cpus = 1
    variant = "applications"

    @classmethod
    def prepare(cls, daemon, work, payload):
        daemon.add_busybox()

    def test_applications(self):
        self.run_inside("host/application_cases.py")


if __name__ == "__main__":
    unittest.main(verbosity=2)
