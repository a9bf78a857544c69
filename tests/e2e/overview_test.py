"""The overview, the backup status and the usage history."""

import signal
import unittest

from resource_state import must
from troupe_e2e import DaemonTest, eventually


class Overview(DaemonTest):
    driver = "dir"

    def test_the_overview_counts_and_names_what_needs_attention(self):
        web, broken = self.daemon.launch("web", "busybox", "-c", "limits.memory=256MiB", "-c", "limits.cpu=1"), self.daemon.name("broken")
        must(self.daemon, "POST", "/1.0/instances", {"name": broken, "source": {"type": "none"}})
        self.assertEqual(self.daemon.outcome("PUT", f"/1.0/instances/{broken}/state", {"action": "start"})[0], 400)
        must(self.daemon, "PATCH", "/1.0/projects/default", {"config": {"limits.instances": "5"}})
        overview = self.daemon.get("/1.0/overview")
        self.assertEqual(overview["instances"], {"total": 2, "running": 1, "stopped": 1, "frozen": 0, "other": 0})
        memory = overview["members"][0]["memory"]
        self.assertEqual((memory["reserved"], 0 < memory["used"] < memory["total"]), (256 << 20, True))
        self.assertEqual(overview["projects"][0]["limits"], [{"name": "instances", "limit": 5, "usage": 2}])
        self.assertIn(("start-failed", f"/1.0/instances/{broken}"), [(one["type"], one["url"]) for one in overview["attention"]])
        self.assertFalse(self.daemon.get(f"/1.0/instances/{broken}")["last_used_at"].startswith("2"))

        must(self.daemon, "POST", f"/1.0/instances/{web}/snapshots", {"name": "one", "description": "Before the upgrade"})
        must(self.daemon, "POST", f"/1.0/instances/{web}/backups", {"name": "one"})
        status = next(one for one in self.daemon.get("/1.0/backup-status") if one["name"] == web)
        self.assertEqual((status["snapshots"], status["backups_size"]), (1, len(self.daemon.request("GET", f"/1.0/instances/{web}/backups/one/export")[1])))
        self.assertEqual(self.daemon.get(f"/1.0/instances/{web}/snapshots/one")["config"]["user.snapshot_description"], "Before the upgrade")
        must(self.daemon, "PUT", f"/1.0/instances/{web}", {"restore": "one"})
        self.assertNotIn("user.snapshot_description", self.daemon.get(f"/1.0/instances/{web}")["config"])
        for name in (web, broken):
            self.daemon.delete(name)

    def test_the_usage_history_survives_a_kill_and_a_rename(self):
        name, renamed = self.daemon.launch("busy"), self.daemon.name("renamed")
        must(self.daemon, "POST", f"/1.0/instances/{name}/exec", {"command": ["sh", "-c", "(while :; do :; done) >/dev/null 2>&1 &"]})
        must(self.daemon, "PATCH", "/1.0", {"config": {"metrics.history.interval": "1"}})
        eventually(lambda: any(one["cpu"] > 20 and one["memory"] > 0 for one in self.daemon.get(f"/1.0/instances/{name}/usage")["points"]), "a sample")
        must(self.daemon, "PATCH", "/1.0", {"config": {"metrics.history.interval": "0"}})
        self.daemon.turn("stop", name, force=True)
        before = self.daemon.get(f"/1.0/instances/{name}/usage?range=year")["points"]
        must(self.daemon, "POST", f"/1.0/instances/{name}", {"name": renamed})
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start()
        self.assertEqual(self.daemon.get(f"/1.0/instances/{renamed}/usage?range=year")["points"], before)
        self.assertGreater(self.daemon.get("/1.0/usage?range=week")["points"][-1]["memory"], 0)
        self.assertGreater(self.daemon.get("/1.0/usage?pool=default")["points"][-1]["space"], 0)
        self.assertEqual(self.daemon.outcome("GET", "/1.0/usage?range=century")[0], 400)
        self.daemon.delete(renamed)


if __name__ == "__main__":
    unittest.main()
