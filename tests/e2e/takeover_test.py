"""`troupe takeover` of a real LXD and a real Incus. tests/host/takeover_test.py has the other storage drivers."""

import unittest

import takeover_cases
from real_lxd import Incus


class LxdOnBtrfs(takeover_cases.TakeoverCases):
    pass


class LxdOnDir(takeover_cases.TakeoverCases):
    driver = "dir"


class IncusOnBtrfs(takeover_cases.TakeoverCases):
    kind = Incus


class IncusOnDir(takeover_cases.TakeoverCases):
    kind, driver = Incus, "dir"


if __name__ == "__main__":
    unittest.main(verbosity=2)
