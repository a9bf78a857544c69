"""An apply of 200 resources, with the daemon killed after random steps: all is applied, or all is rolled back.

TROUPE_SEED and TROUPE_ROUNDS choose the kills."""

import os
import pathlib
import random
import signal
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from event_stream import EventStream  # noqa: E402
from resource_state import must, state_of  # noqa: E402
from troupe_e2e import COMMAND_SECONDS, DaemonTest, eventually  # noqa: E402

KILLS = 3  # in each round: the later ones meet the recovery


class ApplyKill(DaemonTest):
    driver = "dir"

    def document(self, version):
        """Each version updates most resources of the one before, creates some and deletes some."""
        def entries(word, count, **more):
            return [{"name": self.daemon.name(f"{word}{number}"), "config": {"user.version": str(version)}, **more}
                    for number in range(version * 5, version * 5 + count)]
        return {"name": "many", "projects": entries("j", 10), "profiles": entries("p", 70), "network_acls": entries("a", 40),
                "storage_volumes": entries("v", 40, pool="default"), "instances": entries("c", 40, source={"type": "none"}, state="stopped")}

    def kill_after(self, count, operation):
        """After so many changes of resources, or at the operation's end."""
        with EventStream(self.daemon.dir, COMMAND_SECONDS, type="lifecycle,operation", since=self.cursor, **{"all-projects": "true"}) as events:
            for frame in events:
                self.cursor = frame.get("cursor", self.cursor)
                count -= frame["type"] == "lifecycle"
                if count < 0 or frame["type"] == "operation" and frame["metadata"]["id"] == operation and frame["metadata"]["status_code"] >= 200:
                    break
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start()

    def test_all_or_nothing(self):
        chance, version, ends = random.Random(int(os.environ.get("TROUPE_SEED", 1))), 0, []
        for _ in range(int(os.environ.get("TROUPE_ROUNDS", 2))):
            before, request = state_of(self.daemon), {"document": self.document(version), "prune": True}
            self.cursor = self.daemon.get("/1.0/events/history?all-projects=true&limit=1")[0]["cursor"]
            operation = self.daemon.request("POST", "/1.0/apply", request)[1]["metadata"]["id"]
            url = f"/1.0/operations/{operation}?recursion=1"
            for kill in range(KILLS):
                if kill == 0 or self.daemon.get(url)["status_code"] < 200:
                    self.kill_after(chance.randrange(260 if kill == 0 else 60), operation)
            end = eventually(lambda: (found := self.daemon.get(url))["status_code"] >= 200 and found, "the end of the apply")
            ends.append(end["state"])
            self.assertEqual(end["left_behind"], [], end["err"])
            if end["state"] != "succeeded":
                self.assertEqual(state_of(self.daemon), before, end["err"])
                must(self.daemon, "POST", "/1.0/apply", request)
            plan = self.daemon.request("POST", "/1.0/apply?plan=true", request)[1]["metadata"]
            self.assertEqual((plan["resources"], plan["unchanged"]), ([], 200))
            version += 1
        print("ends:", *ends, file=sys.stderr)
        must(self.daemon, "POST", "/1.0/apply", {"document": {"name": "many"}, "prune": True})


if __name__ == "__main__":
    unittest.main()
