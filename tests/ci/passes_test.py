"""The table of passes: what is recorded, what is due, what the manual claims, and the copy that such runs test."""

import dataclasses
import signal
import subprocess
import sys
import unittest

from runner_fixture import RunnerCase  # first: it extends the module path
from passes import read_passes, write_passes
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
        for name, seconds in (("zfs", 1), ("lvm", 2)):
            self.add(name, f"! grep bug ../{name}/driver", f"COST {seconds} LABELS covers={name}/")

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
        self.assertEqual((last.commit, last.compiler), (self.first_commit, "g++ 12.2.0"))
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

    def test_a_suite_covers_what_its_script_uses(self):
        self.write({"tests/host/disk_test.py": 'import helper  # run_inside("e2e/inner_test.py"), "docs/disks.md"\nprint("ran")\n',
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
        self.write({"tests/host/disk_test.py": f'class Host:\n{methods}\nprint("ran")\n', "tests/host/thin_cases.py": "", "tests/host/thick_cases.py": ""})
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
        self.assertRegex(self.output, "huge .* still due")

    def test_a_run_with_other_rounds_or_without_the_option_is_not_recorded(self):
        self.run_due(TROUPE_ROUNDS="1")
        self.assertIn("not recorded, because this is set: TROUPE_ROUNDS", self.output)
        self.finish(self.begin())
        self.assertEqual((len(self.started()), self.due()), (4, ["lvm", "zfs"]))

    def test_a_run_of_all_resumes_after_other_files_have_changed(self):
        self.add("slow", "test -e waits && exit; trap 'exit 1' INT; : >waits; while :; do sleep 0.05; done", "COST 0.5")
        process = self.begin("--record", self.root)
        self.await_suite(process)
        process.send_signal(signal.SIGINT)
        self.assertEqual((self.finish(process)[0], self.started(), self.due()), (130, ["lvm", "zfs", "slow"], ["slow"]))
        self.write({"zfs/driver": "better", "README.md": "", "build/bin/trouped": ""})
        self.assertEqual((self.finish(self.begin("--record", self.root))[0], self.started()), (0, ["zfs", "slow"]))

    def test_a_pass_is_for_the_copy_that_was_tested(self):
        copy = self.build / "copy"
        mirror(self.root, copy)
        self.write({"zfs/driver": "edited meanwhile"})
        checkout, self.root = self.root, copy
        self.finish(self.begin("--record", checkout))
        self.root = checkout
        self.assertEqual((read_passes(self.table)["zfs"].commit, self.due()), (self.first_commit, ["zfs"]))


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


if __name__ == "__main__":
    unittest.main()
