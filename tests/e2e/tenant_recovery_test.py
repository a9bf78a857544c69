"""Backups of tenants: the recovery of a provider's server, and a tenant's own restore in a cluster."""

import json
import unittest

from cluster_e2e import ClusterTest
from identities import Identity
from jobs_e2e import PASSWORD, BackupJob
from ovn_e2e import OvnTest, Tenant
from troupe_e2e import eventually


class Recovery(OvnTest):
    count, formed = 1, False

    def recover(self, job, *words):
        return self.daemon.troupe("backup", "recover", f"repository={job.repository}", f"password={PASSWORD}", *words)

    def test_a_tenant_comes_back_with_its_rules_addresses_and_totals(self):
        self.daemon.must("PATCH", "/1.0", {"config": {"metrics.history.interval": "1"}})
        shop, partner = Tenant(self.daemon, {"trash.expiry": "0d"}), self.tenant()
        project = f"/1.0/projects/{shop.name}"
        shop.network("net")
        partner.network("net", "10.2.0.1/24")
        for one, other in ((shop, partner), (partner, shop)):
            one.must("POST", "/1.0/networks/net/peers", {"name": "p", "target_project": other.name, "target_network": "net"})
        for name in ("app", "db"):
            shop.must("POST", "/1.0/network-acls", {"name": name})
        for name, source in (("app", "db,@net/p"), ("db", "app")):
            shop.must("PUT", f"/1.0/network-acls/{name}", {"ingress": [{"action": "allow", "state": "enabled", "source": source}]})
        shop.must("PATCH", "/1.0/networks/net", {"config": {"security.acls": "app"}})
        guests = [shop.launch(word, "net") for word in ("zz", "aa")]
        eventually(lambda: self.daemon.get(f"{project}/state")["totals"], "the first sample")
        self.daemon.must("PATCH", project, {"config": {"limits.networks.rules": "1"}})
        before = shop.get("/1.0/network-acls?recursion=1"), [one.address for one in guests]
        job = BackupJob(self.daemon, "all", {"configuration": "true"})
        job.run()
        self.daemon.troupe("project", "delete", shop.name, "--tenant", "--yes")
        self.recover(job, "--dry-run")
        self.recover(job)
        self.addCleanup(shop.close)
        self.assertTrue(self.daemon.get(f"{project}/state")["totals"])
        for one in guests:
            one.turn("start")
        self.assertEqual([one.address for one in guests], before[1])
        self.assertEqual(*([(one["ingress"], one["config"]) for one in acls] for acls in (shop.get("/1.0/network-acls?recursion=1"), before[0])))


class InACluster(ClusterTest):
    count = 2

    def test_a_restore_obeys_the_groups_and_reserved_addresses_of_its_project(self):
        first = self.cluster[0]
        identity = Identity(first.home, "shop")
        first.must("POST", "/1.0/cluster/groups", {"name": "cheap", "members": ["m2"]})
        first.must("POST", "/1.0/projects", {"name": "shop", "storage": "default", "config": {
            "restricted": "true", "restricted.cluster.groups": "cheap", "restricted.backups.jobs": "all", "restricted.networks.filtering": "true", "trash.expiry": "0d"}})
        first.must("POST", "/1.0/certificates", {"type": "client", "name": "shop", "certificate": identity.base64, "restricted": True, "projects": ["shop"]})
        address = first.get(f"/1.0/networks/{first.bridge}")["config"]["ipv4.address"].rsplit(".", 1)[0] + ".50"
        first.must("POST", "/1.0/instances?project=shop", {"name": "web", "source": {"type": "none"}, "devices": {"eth0": {"type": "nic", "network": first.bridge, "ipv4.address": address}}})
        job = BackupJob(first, "all", {"projects": "shop"})
        job.command("run", "--target=m2")
        first.must("DELETE", "/1.0/instances/web?project=shop")

        def restore(query=""):
            url = f"https://{first.https}{job.url}/backups/{job.backups()[0]['id']}/restore?project=shop{query}"
            reply = json.loads(first.there("curl", "-sk", "--noproxy", "*", "--cert", identity.crt, "--key", identity.key, "-d", "{}", url).stdout)
            return reply["error"] or first.get(reply["operation"].split("?")[0] + "/wait")["err"]

        def take_location():
            location = first.get("/1.0/instances/web?project=shop")["location"]
            first.must("DELETE", "/1.0/instances/web?project=shop")
            return location

        self.assertIn("restricted.cluster.target", restore("&target=m2"))
        first.must("PATCH", "/1.0/projects/shop", {"config": {"restricted.cluster.target": "allow"}})
        self.assertIn("restricted.cluster.groups", restore("&target=m1"))
        self.assertEqual((restore(), take_location()), ("", "m2"))
        first.must("POST", f"/1.0/networks/{first.bridge}/forwards?target=m2", {"listen_address": "192.0.2.1", "config": {"target_address": address}})
        self.assertIn("reserved", restore())
        job.restore("web", "--project=shop", "--target=m2")
        self.assertEqual(take_location(), "m2")

    def test_a_scheduled_snapshot_over_the_limit_is_a_warning(self):
        first = self.cluster[0]
        first.must("POST", "/1.0/projects", {"name": "full", "storage": "default", "config": {"limits.records": "2"}})
        first.must("POST", "/1.0/instances?project=full", {"name": "web", "source": {"type": "none"}, "config": {"snapshots.schedule": "* * * * *", "snapshots.schedule.stopped": "true"}})
        eventually(lambda: any("limits.records" in one["last_message"] for one in first.get("/1.0/warnings?recursion=1&project=full")), "the warning", 120)
        self.assertEqual(first.get("/1.0/instances/web/snapshots?project=full"), [])


if __name__ == "__main__":
    unittest.main(verbosity=2)
