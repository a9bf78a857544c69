"""Runs kvm_cases.py in the emulated host, whose KVM works."""

import unittest

from real_host import RealHostTest
from kept_images import take_image


class KvmTest(RealHostTest):
    @classmethod
    def prepare(cls, daemon, work, payload):
        daemon.add_busybox()
        take_image(daemon, "busybox", "--vm")

    def test_vms_under_kvm(self):
        self.run_inside("host/kvm_cases.py", seconds=3000)


if __name__ == "__main__":
    unittest.main(verbosity=2)
