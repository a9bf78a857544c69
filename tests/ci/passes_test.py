"""The table of passes: what is recorded, what is due, what the manual claims, and the copy that such runs test."""

import dataclasses
import os
import shutil
import signal
import subprocess
import sys
import unittest

from runner_fixture import PRINT_SUMMARY, RUNNER, RunnerCase  # first: it extends the module path
from passes import Pass, read_passes, write_passes
from sources import list_files, mirror

CLAIMS = """[storage]
untested = "tapes"
tested."on ZFS" = ["zfs"]
tested."on both" = ["zfs", "l*"]
"""


class PassesTest(RunnerCase):
    """Each suite fails if its driver's file contains "bug"."""

    def setUp(self):
        super().setUp()
        self.table = self.root / "tests/passes.tsv"
        self.write({"zfs/driver": "", "lvm/driver": "", "tests/claims.toml": CLAIMS})
        self.first_commit = self.commit()
        for name, seconds, level in (("zfs", 1, "basic"), ("lvm", 2, "long")):
            self.add(name, f"! grep bug ../{name}/driver", f'COST {seconds} LABELS "covers={name}/;level={level}"')

    def begin(self, *options, **variables):
        return super().begin("--levels", "basic,long", *options, **variables)

    def run_due(self, *options, minutes=1, **variables):
        return self.finish(self.begin("--record", self.root, "--due", str(minutes), *options, **variables))

    def due(self):
        self.assertEqual(self.finish(self.begin("--due", "0", "--list"))[0], 0)
        return self.output.splitlines()

    def claims(self):
        """The cells for what is tested, and for what has no pass."""
        cells = (self.root / "docs/reference/tested.md").read_text().splitlines()[-1].split("|")
        return cells[2].strip(), cells[4].strip()

    def change_pass(self, name, **fields):
        passes = read_passes(self.table)
        write_passes(self.table, passes | {name: dataclasses.replace(passes[name], **fields)})

    def test_a_pass_is_recorded_and_ends_being_due(self):
        self.assertEqual(self.due(), ["lvm", "zfs"])
        self.assertEqual(self.run_due("--match", "zfs"), (0, {"zfs": "passed"}))
        last = read_passes(self.table)["zfs"]
        self.assertEqual((last.commit, last.compiler), (self.first_commit, "g++ 16.2.0"))
        self.assertEqual((self.due(), self.claims()), (["lvm"], ("on ZFS", "on both")))
        self.run_due()
        self.assertEqual((self.due(), self.claims()), ([], ("on ZFS; on both", "")))

    def test_each_kind_of_change_makes_only_its_suite_due(self):
        self.run_due()
        self.commit()
        for change in ("echo x >zfs/driver", "touch zfs/new", "rm zfs/driver", "git mv zfs/driver zfs/renamed"):
            with self.subTest(change):
                subprocess.run(["sh", "-ec", change], cwd=self.root, check=True)
                self.assertEqual(self.due(), ["zfs"])
                self.commit()
                self.assertEqual(self.due(), ["zfs"])
                self.git("reset", "--hard", "HEAD~")
                self.assertEqual(self.due(), [])

    def test_a_pass_with_another_major_version_of_the_compiler_is_due(self):
        self.run_due()
        self.change_pass("zfs", compiler="g++ 16.1.0")
        self.change_pass("lvm", compiler="g++ 12.2.0")
        self.assertEqual(self.due(), ["lvm"])

    def test_a_suite_covers_what_its_script_uses(self):
        self.write({"tests/host/disk_test.py": 'import helper  # run_inside("e2e/inner_test.py"), "docs/disks.md"\n' + PRINT_SUMMARY,
                    "tests/host/helper.py": "import base\n", "tests/host/base.py": "", "tests/e2e/inner_test.py": "", "docs/disks.md": ""})
        with (self.build / "CTestTestfile.cmake").open("a") as out:
            out.write(f"add_test(disk {sys.executable} -B {self.root}/tests/host/disk_test.py --verbose)\n")
        self.run_due()
        for path, due in (("tests/host/base.py", ["disk"]), ("tests/e2e/inner_test.py", ["disk"]), ("docs/disks.md", ["disk"]), ("tests/host/other.py", [])):
            self.write({path: "# changed"})
            self.assertEqual(self.due(), due, path)
            self.write({path: ""})

    def test_a_suite_does_not_cover_what_only_other_cases_of_its_script_use(self):
        methods = "".join(f'    def test_{name}(self):\n        ran()\n\n        run_inside("host/{name}_cases.py")\n\n' for name in ("thin", "thick"))
        self.write({"tests/host/disk_test.py": f"class Host:\n{methods}\n{PRINT_SUMMARY}", "tests/host/thin_cases.py": "", "tests/host/thick_cases.py": ""})
        with (self.build / "CTestTestfile.cmake").open("a") as out:
            for name, case in (("thin", "Host.test_thin"), ("both", "Host")):
                out.write(f"add_test({name} {sys.executable} -B {self.root}/tests/host/disk_test.py --verbose {case})\n")
        self.run_due()
        for path, due in (("tests/host/thin_cases.py", ["both", "thin"]), ("tests/host/thick_cases.py", ["both"])):
            self.write({path: "# changed"})
            self.assertEqual(self.due(), due, path)
            self.write({path: ""})

    def test_other_cases_make_a_suite_due(self):
        self.run_due()
        declarations = self.build / "CTestTestfile.cmake"
        declarations.write_text(declarations.read_text().replace("COST 2", "COST 2 ENVIRONMENT TROUPE_ROUNDS=9").replace("COST 1", "COST 7"))
        self.assertEqual(self.due(), ["lvm"])

    def test_a_failure_withdraws_the_claim_until_the_next_pass(self):
        self.run_due()
        self.write({"lvm/driver": "bug"})
        self.assertEqual(self.run_due(), (1, {"lvm": "FAILED", "zfs": "passed"}))
        self.assertEqual(read_passes(self.table)["lvm"].failed_at, f"{self.first_commit}+")
        self.write({"lvm/driver": ""})
        self.assertEqual((self.due(), self.claims()), (["lvm"], ("on ZFS", "on both")))
        self.run_due()
        self.assertEqual((self.due(), self.claims()), ([], ("on ZFS; on both", "")))

    def test_a_skipped_suite_stays_due(self):
        self.add("tape", "exit 77")
        self.assertEqual(self.run_due()[1]["tape"], "skipped")
        self.assertEqual(self.due(), ["tape"])

    def test_the_due_come_first_and_then_the_oldest(self):
        self.run_due()
        self.change_pass("lvm", date="2020-01-01", seconds=40)
        self.change_pass("zfs", seconds=40)
        self.add("new", "true", "COST 40")
        self.started()
        self.run_due()
        self.assertEqual(self.started(), ["new", "lvm", "zfs"])

    def test_a_suite_that_does_not_fit_is_named(self):
        self.add("huge", "true", "COST 61")
        self.assertEqual(self.run_due(), (0, {"huge": "not run", "lvm": "passed", "zfs": "passed"}))
        self.assertRegex(self.output, "huge .* still due; needs 2 min")
        self.assertEqual(self.run_due("--match", "huge"), (1, {"huge": "not run"}))

    def test_a_part_of_a_suite_runs_and_gets_no_row(self):
        self.add("part", "true", "COST 1 LABELS part_of=zfs")
        self.assertEqual(self.run_due("--match", "part"), (0, {"part": "passed"}))
        self.assertEqual(read_passes(self.table), {})

    def test_a_skipped_case_withdraws_the_claim_unless_it_is_harmless(self):
        self.run_due()
        self.write({"tests/claims.toml": 'harmless_skips = ["needs a tape"]\n' + CLAIMS + 'tested."on nothing" = []'})
        for reasons, tested in (("needs a tape drive", "on ZFS; on both"), ("needs a tape drive; needs two disks", "on ZFS")):
            self.change_pass("lvm", skipped=f"2 skipped: {reasons}")
            self.run_due("--match", "zfs")
            self.assertEqual(self.claims()[0], tested)

    def test_mistakes_in_the_table_or_the_claims_are_named_before_a_suite_runs(self):
        for path, text, error in (("tests/passes.tsv", "#\n#\n<<<<<<< HEAD\n", "passes.tsv, which is not a row of the table: <<<"),
                                  ("tests/claims.toml", CLAIMS.replace("zfs", "ufs"), "names 'ufs', which matches no suite")):
            self.write({"tests/passes.tsv": "", path: text})
            self.assertEqual((self.run_due(), self.started()), ((1, {}), []))
            self.assertRegex(self.output, f"^Error: .*{error}")

    def test_a_merge_of_two_tables_needs_no_help_and_keeps_a_failure(self):
        shutil.copy(RUNNER.parents[1] / ".gitattributes", self.root)
        self.run_due()
        base = self.commit()
        self.change_pass("zfs", failed_at=base)
        failed = self.commit()
        self.git("checkout", base)
        self.change_pass("zfs", date="2999-01-01")
        self.change_pass("lvm", date="2999-01-01")
        self.commit()
        self.git("merge", "--no-edit", failed)
        self.assertEqual((self.due(), read_passes(self.table)["lvm"].date), (["zfs"], "2999-01-01"))

    def test_a_run_with_other_rounds_or_without_the_option_is_not_recorded(self):
        self.run_due(TROUPE_ROUNDS="1")
        self.assertIn("not recorded, because this is set: TROUPE_ROUNDS", self.output)
        self.finish(self.begin())
        self.assertEqual((len(self.started()), self.due()), (4, ["lvm", "zfs"]))

    def interrupt_a_run_of_all(self):
        self.add("slow", "test -e waits && exit; trap 'exit 1' INT; : >waits; while :; do sleep 0.05; done", "COST 0.5 LABELS level=long")
        process = self.begin("--record", self.root)
        self.await_suite(process)
        process.send_signal(signal.SIGINT)
        self.assertEqual((self.finish(process)[0], self.started(), self.due()), (130, ["zfs", "lvm", "slow"], ["slow"]))

    def resume(self):
        return self.finish(self.begin("--record", self.root))[0], self.started()

    def test_only_the_pass_of_a_long_suite_outlasts_a_change_of_other_files(self):
        self.interrupt_a_run_of_all()
        self.write({"README.md": "", "build/bin/trouped": ""})
        self.assertEqual(self.resume(), (0, ["zfs", "slow"]))

    def test_a_resumed_run_repeats_the_passes_that_the_table_has_lost(self):
        self.interrupt_a_run_of_all()
        self.change_pass("zfs", failed_at=self.first_commit)
        self.assertEqual(self.resume(), (0, ["zfs", "slow"]))

    def test_a_pass_is_for_the_copy_that_was_tested(self):
        copy = self.build / "copy"
        mirror(self.root, copy)
        self.write({"zfs/driver": "edited meanwhile", "tests/claims.toml": CLAIMS + "# edited meanwhile"})
        write_passes(self.table, {"pulled": Pass("2020-01-01", self.first_commit, "g++", 1, "0")})
        checkout, self.root = self.root, copy
        self.finish(self.begin("--record", checkout))
        self.root = checkout
        self.assertEqual((read_passes(self.table)["zfs"].commit, self.due()), (self.first_commit, ["zfs"]))
        self.assertIn("pulled", read_passes(self.table))
        self.assertEqual((self.root / "docs/reference/tested.md").read_text(), "")


class MirrorTest(RunnerCase):
    def test_the_copy_follows_the_checkout_and_keeps_the_times_of_unchanged_files(self):
        def state(root):
            files = {path: root / path for path in list_files(root)}
            return {path: file.readlink() if file.is_symlink() else (file.read_bytes(), file.stat().st_mode) for path, file in files.items()}

        copy = self.build / "copy"
        self.write({"kept": "1", "edited": "1", "deleted": "", "script": "", "was_file": "", "was_directory/file": ""})
        self.commit()
        mirror(self.root, copy)
        written = (copy / "kept").stat().st_mtime_ns
        subprocess.run(["sh", "-ec", "rm -r deleted was_file was_directory; chmod +x script; ln -s tests link"], cwd=self.root, check=True)
        self.write({"edited": "2", "ü new": "", "was_file/file": "", "was_directory": ""})
        mirror(self.root, copy)
        self.assertEqual(state(copy), state(self.root))
        self.assertEqual((copy / "kept").stat().st_mtime_ns, written)

    def test_a_staged_file_that_git_ignores_comes_and_goes(self):
        copy = self.build / "copy"
        self.write({".gitignore": "/build\n*.bin\n", "data.bin": ""})
        for change in (("add", "--force"), ("rm", "--force")):
            self.git(*change, "data.bin")
            mirror(self.root, copy)
            self.assertEqual(list_files(copy), list_files(self.root))
        self.assertFalse((copy / "data.bin").exists())

    def test_an_edit_of_the_copy_is_not_overwritten(self):
        copy = self.build / "copy"
        mirror(self.root, copy)
        edited = copy / "tests/claims.toml"
        edited.write_text("# my work")
        os.utime(edited, (edited.stat().st_mtime + 1,) * 2)  # within one tick of the clock, it would look as old as the copy
        with self.assertRaisesRegex(SystemExit, "claims.toml was edited"):
            mirror(self.root, copy)
        self.write({"tests/claims.toml": edited.read_text()})
        mirror(self.root, copy)
        self.assertEqual(edited.read_text(), "# my work")


if __name__ == "__main__":
    unittest.main()
