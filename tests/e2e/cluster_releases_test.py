"""Members of two releases in one cluster. TROUPE_OLDER names the folder with the programs of the release before; without it, today's daemon
says that it has format 8."""

import os
import pathlib
import unittest

from cluster_e2e import ClusterTest
from troupe_e2e import BIN, eventually

OLDER = os.environ.get("TROUPE_OLDER")


def start_as(member, older):
    member.stop()
    if older:  # no daemon opens what a later one has written
        member.host.run("rm", "-r", member.dir / "database")
    member.program = (pathlib.Path(OLDER) if older and OLDER else BIN) / "trouped"
    member.process_env = {"TROUPE_FAULTS": "member/format=fail" if older else ""}
    return member.start()


class TwoReleases(ClusterTest):
    bare = True
    formed = False

    @classmethod
    def furnish(cls):
        for one in cls.cluster:
            start_as(one, older=True)
        cls.cluster[0].set_up().add_busybox()
        cls.cluster.form()

    def works(self, name, step):
        """Each member takes the instance, and the others use it there."""
        self.cluster.await_online()
        for number, to in enumerate(self.cluster):
            via = self.cluster[number - 1]
            if via.locations()[name] != to.member:
                via.must("POST", f"/1.0/instances/{name}?target={to.member}", {"migration": True})
            via.must("PATCH", f"/1.0/instances/{name}", {"config": {"user.step": step}})
            self.assertEqual(via.exec(name, "hostname").stdout.strip(), name)

    def test_all_works_during_an_upgrade_and_new_features_wait_for_the_last_member(self):
        first, *others = self.cluster
        name = first.name("c")
        first.create(name, start=True, config={"boot.host_shutdown_timeout": "0"})
        new_key = lambda: first.outcome("PATCH", "/1.0", {"config": {"core.bgp_asn": "65001"}})[1]
        for upgraded, left in ((first, "m2, m3"), (others[0], "m3")):
            start_as(upgraded, older=False)
            self.works(name, upgraded.member)
            if not OLDER:  # these are features of format 9
                eventually(lambda: f"upgrade {left} first" in new_key(), "the refusal that names the older members")
        if not OLDER:
            self.refused(first, "network", "acl", "create", "web", saying="upgrade m3 first")
            self.refused(first, "network", "set", first.bridge, "ipv4.routes=192.0.2.0/24", saying="upgrade m3 first")
            self.assertNotIn("192.0.2.0", first.host.run("ip", "route").stdout)
        start_as(others[1], older=False)
        eventually(lambda: new_key() == "", "the feature")
        self.works(name, "all")
        self.assertRaisesRegex(AssertionError, "upgrade it first", self.cluster.join, start_as(self.cluster.add_host(), older=True))


if __name__ == "__main__":
    unittest.main()
