"""tests/runner on a build directory whose suites are shell commands."""

import dataclasses
import random
import signal
import sys
import unittest

from runner_fixture import RunnerCase  # first: it extends the module path
import selection
from suites import Suite

CASES = """import unittest
class Works(unittest.TestCase):
    def test(self): pass
class Lacks(unittest.TestCase):
    @classmethod
    def setUpClass(cls): raise unittest.SkipTest("needs a tape drive")
    def test(self): pass
class Empty(unittest.TestCase): pass
unittest.main()
"""


class RunnerTest(RunnerCase):
    def interrupt_a_run(self):
        self.add("good", "true", "COST 4")
        self.add("flaky", "test -e waits", "COST 3")
        self.add("slow", "test -e waits && exit; trap 'sleep 0.3; touch cleaned; exit 1' INT; : >waits; while :; do sleep 0.05; done", "COST 2")
        self.add("last", "true")
        process = self.begin()
        self.await_suite(process)
        self.assertEqual(self.finish(self.begin()), (1, {}))
        self.assertIn("running already", self.output)
        process.send_signal(signal.SIGINT)
        self.assertEqual(self.finish(process), (130, {"good": "passed", "flaky": "FAILED", "slow": "not run", "last": "not run"}))
        self.assertTrue((self.build / "cleaned").exists())
        self.started()

    def test_a_resumed_run_keeps_its_failures_and_repeats_nothing(self):
        self.interrupt_a_run()
        self.assertEqual(self.finish(self.begin("--match", "last")), (0, {"last": "passed"}))
        self.assertEqual(self.finish(self.begin()), (1, {"good": "passed", "flaky": "FAILED", "slow": "passed", "last": "passed"}))
        self.assertEqual(self.started(), ["last", "slow", "last"])
        self.assertEqual(self.finish(self.begin())[0], 0)

    def test_the_suites_of_a_killed_run_end_before_the_next_run(self):
        self.add("slow", "test -e waits && exec test -e cleaned; trap 'sleep 0.5; touch cleaned; exit 1' INT; : >waits; while :; do sleep 0.05; done")
        process = self.begin()
        self.await_suite(process)
        process.kill()
        self.finish(process)
        while (ended := self.finish(self.begin())) == (1, {}):
            self.assertIn("running already", self.output)
        self.assertEqual(ended, (0, {"slow": "passed"}))

    def test_results_of_other_programs_do_not_count(self):
        self.interrupt_a_run()
        (self.build / "bin/trouped").touch()
        self.assertEqual((self.finish(self.begin())[0], self.started()), (0, ["good", "flaky", "slow", "last"]))
        self.assertIn("have changed", self.output)

    def test_a_restart_discards_the_results(self):
        self.interrupt_a_run()
        self.assertEqual((self.finish(self.begin("--restart"))[0], self.started()), (0, ["good", "flaky", "slow", "last"]))

    def test_a_suite_that_ran_no_case_has_not_passed(self):
        self.write({"build/cases.py": CASES})
        for name, cases in {"some": "Works Lacks", "none": "Lacks", "empty": "Empty"}.items():
            self.add(name, f"{sys.executable} cases.py --verbose {cases}")
        self.add("silent", ": >test-logs/silent.log")
        self.assertEqual(self.finish(self.begin()), (1, {"some": "passed", "none": "skipped", "empty": "FAILED", "silent": "FAILED"}))
        self.assertIn("1 skipped: needs a tape drive", self.output)
        self.assertEqual(self.finish(self.begin("--match", "none")), (1, {"none": "skipped"}))

    def test_a_script_that_does_not_reach_its_verdict_has_not_passed(self):
        self.write({"build/early_test.py": "print('a warning')", "build/assert_test.py": CASES.replace("pass", "assert False", 1)})
        for name in ("early", "assert"):
            with (self.build / "CTestTestfile.cmake").open("a") as out:
                out.write(f"add_test({name} {sys.executable} {self.build}/{name}_test.py)\n")
        self.assertEqual(self.finish(self.begin(PYTHONOPTIMIZE="1")), (1, {"early": "FAILED", "assert": "FAILED"}))

    def test_a_skipped_case_of_a_unit_test_is_shown(self):
        self.add("unit", "echo '  skipped: needs a tape drive'")
        self.assertEqual(self.finish(self.begin()), (0, {"unit": "passed"}))
        self.assertIn("some skipped: needs a tape drive", self.output)

    def test_a_pattern_that_selects_nothing_is_refused(self):
        self.add("good", "true")
        for pattern, error in (("typo", "no basic suite matches"), ("*good", "not a regular expression")):
            self.assertEqual(self.finish(self.begin("--match", "good", "--match", pattern)), (1, {}))
            self.assertIn(error, self.output)

    def test_nothing_runs_beside_a_serial_suite(self):
        self.add("before", "sleep 0.2; echo end >>started")
        self.add("alone", "sleep 0.2; echo end >>started", "RUN_SERIAL TRUE")
        self.add("other", "true", "RUN_SERIAL TRUE")
        self.finish(self.begin("--slots", "4"))
        self.assertEqual(self.started(), ["before", "end", "alone", "end", "other"])

    def test_only_an_emulated_host_runs_beside_a_suite_that_blocks_sync(self):
        self.add("plain", "test -e ended", "COST 9")
        self.add("ceph", "until test -e booted; do sleep 0.02; done; sleep 0.2; : >ended", "LABELS blocks_sync")
        self.add("host", ": >booted", "LABELS emulated")
        self.assertEqual(self.finish(self.begin("--slots", "8")), (0, dict.fromkeys(("plain", "ceph", "host"), "passed")))

    def test_a_need_is_provided_once_and_its_failure_fails_its_suites(self):
        self.write({"dev": '#!/bin/sh\necho "$1-$3" >>"$2/started"; test "$3" = disk'})
        (self.root / "dev").chmod(0o755)
        for name, need in (("one", "disk"), ("two", "disk"), ("three", "tape")):
            self.add(name, "true", f"LABELS needs={need}")
        self.assertEqual(self.finish(self.begin()), (1, {"one": "passed", "two": "passed", "three": "FAILED"}))
        self.assertEqual(self.started(), ["provide-disk", "provide-tape", "one", "two"])

    def test_emulated_hosts_are_provided_last(self):
        self.write({"dev": '#!/bin/sh\necho "$3" >>"$2/started"'})
        (self.root / "dev").chmod(0o755)
        self.add("one", "true", "LABELS needs=host-cloud")
        self.add("two", "true", "LABELS needs=arm64-packages")
        self.assertEqual(self.finish(self.begin())[0], 0)
        self.assertEqual(self.started()[:2], ["arm64-packages", "host-cloud"])

    def test_jitter_reaches_the_suites(self):
        self.add("delayed", 'test -n "$TROUPE_JITTER"')
        self.assertEqual([self.finish(self.begin(*options))[0] for options in ([], ["--jitter"])], [1, 0])

    def test_a_sanitizer_report_fails_a_suite_that_did_not_notice_it(self):
        self.add("leaks", 'eval "${ASAN_OPTIONS##*:}"; echo "ERROR: LeakSanitizer" >$log_path.1')
        self.assertEqual(self.finish(self.begin(ASAN_OPTIONS="detect_leaks=1")), (1, {"leaks": "FAILED"}))
        self.assertIn("LeakSanitizer", self.output)

    def test_ci_names_its_share_and_may_not_skip_a_feature(self):
        self.add("main", "exit 77", 'LABELS "level=extended;feature=VMs"')
        for name, seconds, level in (("first", 20, "extended"), ("second", 10, "extended"), ("huge", 9000, "long"), ("quick", 1, "basic")):
            self.add(name, "true", f"COST {seconds} LABELS level={level}")
        self.assertEqual(self.finish(self.begin("--ci", "1")), (1, {"main": "FAILED", "quick": "passed", "second": "passed"}))
        self.assertIn("this run has: second\n", self.output)


def random_suites(draw):
    return [Suite(f"s{number}", level=draw.choice(["basic", "extended", "long"]), seconds=draw.randrange(1, 500), runs_alone=draw.random() < 0.1,
                  blocks_sync=draw.random() < 0.2, is_emulated=draw.random() < 0.2, feature=draw.choice(["", "", "VMs"])) for number in range(60)]


class SelectionTest(unittest.TestCase):
    def test_consecutive_releases_run_each_extended_suite_once(self):
        for seed in range(200):
            draw = random.Random(seed)
            suites, first = random_suites(draw), draw.randrange(1000)
            always = [suite for suite in suites if suite.level == "basic" or suite.feature]
            rotating = [suite for suite in suites if suite.level == "extended" and not suite.feature]
            runs = [selection.for_ci(suites, release) for release in range(first, first + selection.CI_SHARES)]
            with self.subTest(seed=seed):
                self.assertCountEqual(sum(runs, []), always * selection.CI_SHARES + rotating)

    def test_a_plan_fits_into_its_time_and_leaves_out_nothing_that_would(self):
        def fits(suites, seconds):
            load = sum(suite.seconds * selection.slots_taken(suite, 4) for suite in suites) / 4
            return max(load, sum(suite.seconds for suite in suites if suite.blocks_sync), *(suite.seconds for suite in suites)) <= seconds

        for seed in range(200):
            draw = random.Random(seed)
            suites, seconds = random_suites(draw), draw.randrange(3000)
            planned = selection.that_fit(suites, seconds, 4)
            with self.subTest(seed=seed):
                self.assertTrue(fits(planned, seconds))
                self.assertEqual([suite for suite in suites if suite not in planned and fits([*planned, suite], seconds)], [])

    def test_a_whole_suite_replaces_its_part(self):
        whole, part = Suite("whole", level="extended"), Suite("part", level="extended", feature="VMs", part_of="whole")
        self.assertEqual(selection.without_parts([whole, part]), [dataclasses.replace(whole, feature="VMs")])
        self.assertEqual(selection.without_parts([part]), [part])


if __name__ == "__main__":
    unittest.main()
