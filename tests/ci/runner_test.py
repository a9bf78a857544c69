"""tests/runner on a build directory whose suites are shell commands."""

import dataclasses
import pathlib
import random
import re
import signal
import subprocess
import sys
import tempfile
import time
import unittest

RUNNER = pathlib.Path(__file__).resolve().parents[1] / "runner"
sys.path.insert(0, str(RUNNER))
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


class RunnerTest(unittest.TestCase):
    def setUp(self):
        self.build = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.build / "bin").mkdir()
        (self.build / "cases.py").write_text(CASES)

    def add(self, name, script, properties="COST 1"):
        with (self.build / "CTestTestfile.cmake").open("a") as out:
            out.write(f"add_test({name} /bin/sh -c [=[cd {self.build}; echo {name} | tee -a started; {script}]=])\nset_tests_properties({name} PROPERTIES {properties})\n")

    def begin(self, *options, **variables):
        return subprocess.Popen([sys.executable, "-B", RUNNER / "run.py", self.build, *options], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                                env={"PATH": "/usr/bin:/bin", **variables})

    def finish(self, process):
        """The exit status, and the verdicts of the table."""
        self.output = process.communicate(timeout=120)[0]
        return process.returncode, dict(re.findall(r"^([a-z]+) +(passed|skipped|FAILED|not run) ", self.output, re.MULTILINE))

    def started(self):
        return (self.build / "started").read_text().split()

    def await_suite(self, process):
        while not (self.build / "waits").exists():
            self.assertIsNone(process.poll())
            time.sleep(0.02)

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
        (self.build / "started").unlink()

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
        for name, cases in {"some": "Works Lacks", "none": "Lacks", "empty": "Empty"}.items():
            self.add(name, f"{sys.executable} cases.py --verbose {cases}")
        self.add("silent", ": >test-logs/silent.log")
        self.assertEqual(self.finish(self.begin()), (1, {"some": "passed", "none": "skipped", "empty": "FAILED", "silent": "FAILED"}))
        self.assertIn("1 skipped: needs a tape drive", self.output)
        self.assertEqual(self.finish(self.begin("--match", "none")), (1, {"none": "skipped"}))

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
        self.add("after", "true", "LABELS level=long")
        self.finish(self.begin("--slots", "4", "--levels", "basic,long"))
        self.assertEqual(self.started(), ["before", "end", "alone", "end", "after"])

    def test_jitter_reaches_the_suites(self):
        self.add("delayed", 'test -n "$TROUPE_JITTER"')
        self.assertEqual([self.finish(self.begin(*options))[0] for options in ([], ["--jitter"])], [1, 0])

    def test_a_sanitizer_report_fails_a_suite_that_did_not_notice_it(self):
        self.add("leaks", 'eval "${ASAN_OPTIONS##*:}"; echo "ERROR: LeakSanitizer" >$log_path.1')
        self.assertEqual(self.finish(self.begin(ASAN_OPTIONS="detect_leaks=1")), (1, {"leaks": "FAILED"}))
        self.assertIn("LeakSanitizer", self.output)

    def test_ci_names_what_it_leaves_out_and_may_not_skip_a_feature(self):
        self.add("main", "exit 77", 'LABELS "level=extended;feature=VMs"')
        for name, seconds, path in (("near", 10, "net/"), ("huge", 9000, "net/"), ("far", 10, "ui/")):
            self.add(name, "true", f'COST {seconds} LABELS "level=extended;covers={path}"')
        (self.build / "changed").write_text("net/nic.cpp\n")
        self.assertEqual(self.finish(self.begin("--changed", self.build / "changed")), (1, {"main": "FAILED", "near": "passed"}))
        self.assertRegex(self.output, r"no changed file:\n  far\n\n.*exceed the budget.*\n  huge\n")


class SelectionTest(unittest.TestCase):
    def test_each_suite_runs_or_is_named_and_the_budget_holds(self):
        for seed in range(200):
            draw = random.Random(seed)
            suites = [Suite(f"s{number}", level=draw.choice(["basic", "extended", "long"]), seconds=draw.randrange(500), runs_alone=draw.random() < 0.2,
                            covers=tuple(draw.sample("abcdef", 2)), feature=draw.choice(["", "", "VMs"])) for number in range(30)]
            changed = draw.sample("abcdef", draw.randrange(4))
            chosen, left_out = selection.for_ci(suites, changed)
            always = {suite for suite in suites if suite.level == "basic" or suite.feature}
            further = set(chosen) - always
            with self.subTest(seed=seed):
                self.assertCountEqual(sum(left_out.values(), chosen), suites)
                self.assertLessEqual(always, set(chosen))
                self.assertTrue(all(set(suite.covers) & set(changed) for suite in further))
                self.assertLessEqual(sum(suite.seconds / (1 if suite.runs_alone else 4) for suite in further), selection.CI_BUDGET_SECONDS)

    def test_the_latest_change_comes_first_and_a_whole_suite_replaces_its_part(self):
        old, new = (Suite(name, level="extended", seconds=selection.CI_BUDGET_SECONDS, runs_alone=True, covers=(name,)) for name in ("old", "new"))
        part = Suite("part", level="extended", feature="VMs", part_of="new")
        self.assertEqual(selection.for_ci([old, new, part], ["new/a.cpp", "old/a.cpp"])[0], [dataclasses.replace(new, feature="VMs")])
        self.assertEqual(selection.for_ci([old, new, part], ["old/a.cpp", "new/a.cpp"])[0], [part, old])


if __name__ == "__main__":
    unittest.main()
