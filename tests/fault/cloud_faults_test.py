"""The creation of a cloud is killed at every step, and a cloud loses its power. TROUPE_PART=1/4 runs a part of the kills."""

import json
import os
import pathlib
import re
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from cloud_e2e import CLOUD_SECONDS, CloudTest  # noqa: E402
from troupe_e2e import eventually  # noqa: E402

STEPS = ["join", "services", "local-pool", "ceph-pool", "ovn-keys", "uplink", "network", "profile", "overcommit", "test", "complete"]
UNDO_STEPS = ["test", "profile", "resources", "keys", "services", "leave", "forget"]
# Between the steps, and within those that are sagas.
POINTS = ["cloud.init/accepted", "cloud.init/founded", "cloud.init/join/begun", *(f"cloud.init/{step}/acted" for step in STEPS),
          "pool.create/committing", "network.create/committing", "instance.create/committed"]


def own_part(items):
    number, count = map(int, os.environ.get("TROUPE_PART", "1/1").split("/"))
    return items[number - 1::count]


class Kills(CloudTest):
    def setUp(self):
        self.cloud = self.new_cloud(3)
        self.first = self.cloud[0]
        self.preseed = self.cloud.preseed()
        for member, system in zip(self.cloud, self.preseed["systems"], strict=True):
            system["storage"]["local"] = {"path": self.cloud.add_disk(member, "2G")}
        self.before = self.footprints()

    def footprints(self):
        return [self.cloud.footprint(one) for one in self.cloud]

    def die_at(self, point, command, then=""):
        """Runs the command until the first daemon is killed, and starts that again with the faults `then`."""
        self.first.stop()
        self.first.process_env["TROUPE_FAULTS"] = f"{point}=kill"
        self.first.start()
        done = command()
        self.assertEqual(self.first.process.wait(CLOUD_SECONDS), -9, done.stdout + done.stderr)
        self.first.process = None
        self.first.process_env["TROUPE_FAULTS"] = then
        self.first.start()

    def init(self):
        return self.cloud.apply(self.preseed, check=False)

    def undo(self, **more):
        return self.cloud.command(self.first, "init", "--undo", "--yes", **more)

    def assert_undone(self):
        self.undo()
        eventually(lambda: not any(one.get("/1.0")["environment"]["server_clustered"] for one in self.cloud), "standalone servers")
        self.assertEqual(self.footprints(), self.before)

    def test_the_same_command_completes_it(self):
        """One creation is killed at one point after the other. The resumed job must not run past the next one."""
        self.assertEqual(len(re.findall(r"^  \d+\. ", self.cloud.apply(self.preseed, "init", "--dry-run").stdout, re.MULTILINE)), len(STEPS) + 1)
        self.assertEqual(self.footprints(), self.before)
        order = POINTS[:5] + [POINTS[-3]] + POINTS[5:8] + [POINTS[-2]] + POINTS[8:12] + [POINTS[-1]] + POINTS[12:14]
        self.assertEqual(sorted(order), sorted(POINTS))
        self.first.must("POST", "/internal/faults", {"arm": f"{order[0]}=kill"})
        for point, following in zip(order, [*order[1:], None], strict=True):
            done = self.init()
            self.assertEqual(self.first.process.wait(CLOUD_SECONDS), -9, f"{point}: {done.stdout}{done.stderr}")
            self.first.process_env["TROUPE_FAULTS"] = f"{following}=kill" if following else ""
            self.first.start()
        self.cloud.apply(self.preseed)
        self.assertEqual([one["status"] for one in self.cloud.status()["members"]], 3 * ["Online"])
        self.assertEqual(len(self.cloud.ceph("osd", "dump")["osds"]), 3)
        self.assertEqual(self.first.get("/1.0/instances"), [])
        self.first.add_busybox()
        name, address = self.launch(self.first, "web", "m2")
        self.assert_works(self.first, name, address)
        self.assertIn(f"is used by /1.0/instances/{name}", self.undo(check=False).stderr)

    def test_undo_leaves_the_servers_as_they_were(self):
        hold = ",".join(f"cloud.init/{step}/begun=fail" for step in STEPS)  # the resumed job goes no further
        for point in own_part(POINTS):
            with self.subTest(point):
                self.die_at(point, self.init, then=hold)
                self.assert_undone()

    def test_a_killed_undo_is_completed(self):
        self.cloud.apply(self.preseed)
        self.first.must("POST", "/internal/faults", {"arm": f"cloud.undo/{UNDO_STEPS[0]}/acted=kill"})
        for following in [*UNDO_STEPS[1:], None]:
            self.undo(check=False)
            self.assertEqual(self.first.process.wait(CLOUD_SECONDS), -9)
            self.first.process_env["TROUPE_FAULTS"] = f"cloud.undo/{following}/acted=kill" if following else ""
            self.first.start()
        self.assert_undone()

    def test_members_are_killed_while_they_create_their_services(self):
        processes = [self.cloud.begin(one, "init", "--preseed", stdin=json.dumps(self.preseed)) for one in self.cloud]
        second, third = self.cloud[1:]
        eventually(lambda: list(third.dir.glob("cloud/*/control-*")), "the creation of a monitor", CLOUD_SECONDS)
        third.kill()
        third.start()
        eventually(lambda: list(second.dir.glob("cloud/*/osd-*.draft")), "the creation of an OSD", CLOUD_SECONDS)
        self.cloud.cut_power(second)
        second.start()
        self.assertIn("The cloud is ready", processes[0].communicate(timeout=CLOUD_SECONDS)[0])
        for process in processes[1:]:
            process.communicate()
        self.assertEqual([one["up"] for one in self.cloud.ceph("osd", "dump")["osds"]], [1, 1, 1])


class PowerCut(CloudTest):
    def test_everything_returns_by_itself(self):
        cloud = self.new_cloud(3)
        cloud.apply(cloud.preseed())
        cloud[0].add_busybox()
        guests = [self.launch(cloud[0], f"on-{one.member}", one.member) for one in cloud]
        cloud.await_clean()
        cloud.cut_power(*cloud)
        for one in reversed(cloud.members):
            cloud.renew_boot_id(one)
            one.start()
        for name, address in guests:
            self.assert_works(cloud[0], name, address)
        eventually(lambda: [one["status"] for one in cloud.status()["members"]] == 3 * ["Online"], "all services", CLOUD_SECONDS)
        cloud.await_clean()


if __name__ == "__main__":
    unittest.main()
