"""kill -9 at the journal points of the storage operations, on any driver. After the restart an operation is wholly done or wholly
undone, and deleting everything leaves nothing in the driver's store."""

from driver_steps import DriverSteps
from host_state import Host
from kill_points import BACK, Case, KillPoints


class DriverKillCases(KillPoints, DriverSteps):
    """Unless `exhaustive`, an operation is killed at two points: just before and just after its commit."""

    process_env = {"TROUPE_FAULTS": ""}
    maxDiff = None

    def start_with_faults(self):
        self.addCleanup(lambda: self.assertEqual(self.daemon.close(), []))
        self.host = Host(self.daemon.start())

    def points_of(self, plan):
        points = self.points(plan, set())
        if not self.exhaustive:
            chosen = [f"{plan['kind']}/{moment}=kill" for moment in ("committing", "committed")]
            points = [each for each in points if each[0] in chosen and not each[1]]
        return list(dict.fromkeys((point, tuple(again), committed) for point, again, committed in points))

    def kill_step(self, kind, step, number):
        """A step can be undone many times, but done only once. So pass `number` kills it at its committed point of that number,
        and pass 0 also at all points before the commit. Returns how many passes the step needs."""
        case = Case(step.method, step.path, step.body, None, step.headers)
        plan = self.plan_of(case)
        points = self.points_of(plan)
        undone, done = ([each for each in points if each[2] == committed] for committed in (False, True))
        for point, again, committed in (undone if number == 0 else []) + done[number:number + 1]:
            when = f"{step.name}, " + ", then ".join((point, *again))
            operation = self.kill_at(case, plan["kind"], point, again)
            self.assertIn(operation["state"], ("succeeded",) if committed else BACK, f"{when}: {operation['err']}")
            self.assertFalse(operation["left_behind"], when)
            self.state |= step.after if committed else {}
            with self.subTest(when):
                self.assert_state(kind, (*step.after, *step.keeps), self.state, when)
        if number >= len(done):
            self.perform(step)
        return len(done)

    def kill_in_passes(self, kind, steps, after_pass):
        number, passes = 0, 1
        while number < passes:
            for step in steps():
                passes = max(passes, self.kill_step(kind, step, number))
            after_pass(f"pass {number}")
            number += 1

    def kill_steps_of(self, kind):
        self.start_with_faults()
        self.perform(self.pool_creation())
        self.kill_in_passes(kind, lambda: self.steps_of(kind), self.delete_everything)
        self.perform(self.pool_deletion())
        self.assert_state(kind, [self.pool_url], self.state, "at the end")

    def test_kills_in_operations_on_instances(self):
        self.kill_steps_of(self.instances)

    def test_kills_in_operations_on_volumes(self):
        self.kill_steps_of(self.volumes)

    def test_kills_in_operations_on_block_volumes(self):
        self.kill_steps_of(self.disks)

    def test_kills_in_operations_on_pools(self):
        self.start_with_faults()
        self.kill_in_passes(None, lambda: (self.pool_creation(), self.pool_deletion()),
                            lambda when: self.assert_state(None, [self.pool_url], self.state, when))
