"""The daemon of an older release is killed within a saga, and today's daemon finishes that saga or rolls it back.

TROUPE_OLDER names the directory with the older programs, which must include trouped_with_faults. No daemon opens what a later one
has written, so each kill has a server of its own. TROUPE_SAGAS=KIND,... limits a run to some sagas.
"""

import contextlib
import os
import pathlib
import unittest

import saga_kill_test
from host_state import Host
from troupe_e2e import BIN, Daemon

OLDER = os.environ.get("TROUPE_OLDER")


@unittest.skipUnless(OLDER, "TROUPE_OLDER is not set")
class OlderJournalTest(saga_kill_test.SagaKillTest):
    bare = True
    test_every_saga_survives_a_kill_at_each_point = None

    @contextlib.contextmanager
    def older_server(self):
        """Its next start is with today's program."""
        own_attributes = {*vars(self), "kills"}
        self.daemon = Daemon(self.driver)
        self.daemon.process_env = dict(self.process_env)
        self.daemon.program = pathlib.Path(OLDER) / "trouped_with_faults"
        self.host = Host(self.daemon)
        try:
            self.daemon.start().set_up().add_busybox()
            self.daemon.program = BIN / "trouped"
            yield
        finally:
            self.doCleanups()
            problems = self.daemon.close()
            for name in vars(self).keys() - own_attributes:  # what the cases remember of that server
                delattr(self, name)
        self.assertEqual(problems, [])

    def kill_older_daemon(self, kind, case, committed):
        """Kills it just before or after the commit, unless no step is left to undo or to finish there. Returns the plan's steps."""
        with self.older_server():
            request = getattr(self, case)()
            steps = self.plan_of(request)["steps"]
            if any(bool(step.get("after")) == committed for step in steps):
                operation = self.kill_at(request, kind, f"{kind}/{'committed' if committed else 'committing'}=kill", [])
                self.assertEqual(self.judge(request, operation, committed), [])
        return steps

    def test_each_saga_is_rolled_back_or_finished(self):
        for kind, cases in self.CASES.items():
            for case in cases if kind in (saga_kill_test.ONLY or self.CASES) else []:
                with self.subTest(case):
                    steps = self.kill_older_daemon(kind, case, committed=False)
                    if any(step.get("after") for step in steps):
                        self.kill_older_daemon(kind, case, committed=True)
        self.assertGreater(self.kills, 0)
        print(f"{self.kills} kills")


if __name__ == "__main__":
    unittest.main(verbosity=2)
