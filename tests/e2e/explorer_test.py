"""The explorer: it has an action for each command, its checks notice what they are for, and its seeds find nothing new."""

import dataclasses
import os
import pathlib
import re
import sys
import tempfile
import unittest

from troupe_e2e import BIN, require_root, run

EXPLORER = pathlib.Path(__file__).resolve().parents[1] / "explorer"
sys.path.insert(0, str(EXPLORER))

import actions
import explore
import known_faults
from actions.without_action import REASONS, reason_for
from generation.generator import all_features, feature_pairs, generate
from isolated_run import run_script
from model.command import ACTIONS, Command
from model.script import Script
from shrinking import Shrinker
from summary import LONG_RUN_SEEDS, Summary
from world import vms
from world.records import Log, tear_between
from world.world import Programs

actions.load()
PROGRAMS = Programs.of_build(BIN.resolve(), BIN.resolve())
FIXED_SEEDS = "1-9"
STORAGE_FEATURES = "snapshots,copies,volumes,archives,trash,crashes,images"


def client_commands():
    with tempfile.TemporaryDirectory() as directory:
        run(BIN / "troupe", "manual", directory)
        pages = "".join(page.read_text() for page in pathlib.Path(directory).iterdir()).replace("\\-", "-")
    return set(re.findall(r"^\.B troupe ((?:[a-z][a-z-]* )*[a-z][a-z-]*)(?: \[.*| [A-Z].*|\n(?!\.I COMMAND))", pages, re.MULTILINE))


def record(number, segment="0000000a.0001"):
    return f"{segment} {number:08} -\n".encode()


class Scripts(unittest.TestCase):
    def test_each_command_has_an_action_or_a_reason(self):
        commands = client_commands()
        self.assertLessEqual({"launch", "snapshot", "storage volume file push", "remote get-default"}, commands)
        templates = [f"{each.template} " for each in ACTIONS.values() if each.program == "troupe"]
        with_action = {max((command for command in commands if template.startswith(f"{command} ")), key=len) for template in templates}
        self.assertEqual(sorted(command for command in commands - with_action if not reason_for(command)), [], "see docs/internals/explorer.md")
        self.assertEqual([pattern for pattern, _ in REASONS if not any(re.fullmatch(pattern, command) for command in commands - with_action)], [])

    def test_a_seed_gives_the_same_script_in_each_process(self):
        def printed(hash_seed):
            return run(sys.executable, "-B", EXPLORER / "explore.py", "--print", "1-8", env={**os.environ, "PYTHONHASHSEED": hash_seed}).stdout

        self.assertEqual(printed("1"), printed("2"))

    def test_a_script_is_read_as_it_was_written(self):
        for seed in range(20):
            script, _ = generate(seed)
            self.assertEqual(Script.parse(script.text("a comment\nof two lines")), script)

    def test_a_wrong_script_is_refused_with_the_cause(self):
        head = "setting one-server dir dir\n"
        for text, cause in (("troupe list", "begins with"), ("setting one-server nfs dir", "begins with"), ("setting cluster btrfs dir", "can be shared"),
                            (head + "on b troupe start web", "no host b"),
                            (head + "troupe start web &", "ends in &"), (head + "troupe fly web", "no action"), (head + "troupe", "no command")):
            with self.subTest(text), tempfile.NamedTemporaryFile("w") as file:
                file.write(text)
                file.flush()
                done = run(sys.executable, "-B", EXPLORER / "explore.py", "--print", file.name, check=False)
                self.assertEqual(done.returncode, 2)
                self.assertIn(cause, done.stderr)

    def test_a_seed_keeps_to_the_features_and_pools_that_are_asked_for(self):
        def printed(*options):
            return run(sys.executable, "-B", EXPLORER / "explore.py", "--print", *options, check=False)

        scripts = printed("1-6", "--features=cluster,trash,keys", "--vms", "--pools=btrfs,dir").stdout
        self.assertEqual(re.findall(r"^# seed-\d (.*)\n(.*)", scripts, re.MULTILINE), [("cluster trash", "setting cluster dir btrfs vms")] * 6)
        self.assertIn("no feature 'tarsh'", printed("--features=tarsh,copies").stderr)
        self.assertIn("fit together", printed("--features=cluster,remote").stderr)

    def test_a_failure_shrinks_to_the_lines_that_cause_it(self):
        script, _ = generate(1)
        causes = Script.parse("setting one-server dir dir\ntroupe launch guest cause\ntroupe stop cause --force").steps
        needed = [causes[0], Script.parse("setting one-server dir dir\ntroupe stop cause").steps[0]]
        script = dataclasses.replace(script, steps=(*script.steps[:10], causes[0], *script.steps[10:30], causes[1], *script.steps[30:]))

        def find(candidate):
            stops = [number for number, step in enumerate(candidate.steps) if step[0].words[:2] == ("stop", "cause")]
            return {"step": stops[0], "text": "it is wrong"} if stops and causes[0] in candidate.steps else None

        commands = [{"step": number, "has_succeeded": True, "resources": []} for number in range(len(script.steps))]
        self.assertEqual(list(Shrinker(find, script, find(script), 60).shrink(commands)[0].steps), needed)

    def test_a_long_run_names_the_actions_that_have_never_succeeded(self):
        summary = Summary()
        for _ in range(LONG_RUN_SEEDS):
            self.assertEqual(summary.never_succeeded(), [])
            commands = [{"action": name, "has_succeeded": name != "pause", "said": "", "resources": []} for name in ACTIONS]
            summary.add({"commands": commands, "seconds": 1, "counts": {}})
        self.assertEqual(summary.never_succeeded(), ["pause"])

    def test_records_show_a_tear_and_a_gap(self):
        log = record(1) + record(2) + record(3)
        self.assertEqual([tear_between(log, table) for table in (record(3), record(2), record(1), record(4))],
                         [None, None, "the table is behind the log", "the table is ahead of the log"])
        self.assertEqual(Log.parse(log + record(4)[:9]), Log((("0000000a.0001", 3),)))
        self.assertEqual(Log.parse(log + record(5)).damage, "goes from record 3 to 5")
        self.assertEqual(Log.parse(log + bytes(25)).damage, "has no record at byte 75")


class Coverage(unittest.TestCase):
    def test_a_range_of_seeds_has_all_pairs_of_features_and_all_actions(self):
        generated = [generate(seed) for seed in range(LONG_RUN_SEEDS)]
        self.assertEqual([pair for pair in feature_pairs(all_features()) if not any({*pair} <= {*features} for _, features in generated)], [])
        used = {Command.read(line, "a", None).action.name for script, _ in generated for step in script.steps for line in step}
        self.assertEqual(sorted(ACTIONS.keys() - used), [])


class Checks(unittest.TestCase):
    """`troupe` is replaced by a script that does harm when it gets certain commands."""

    def findings_of(self, script, harm):
        require_root()
        programs = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir="/var/tmp")), "bin")
        programs.mkdir()
        (programs / "trouped").symlink_to(PROGRAMS.directory / "trouped")
        cases = "".join(f'"{command}"*) {instead} ;;\n' for command, instead in harm.items())
        (programs / "troupe").write_text(f'#!/bin/sh\nreal={PROGRAMS.directory}/troupe\ncase "$*" in\n{cases}esac\nexec $real "$@"\n')
        (programs / "troupe").chmod(0o755)
        script = Script.parse(script)
        result = run_script(script, Programs(programs, PROGRAMS.guest, vm_kernel=vms.kept_kernel() if script.has_vms else None))
        self.assertEqual(result["error"], "")
        commands = [" ".join(step[0].words) for step in script.steps] + ["the end"]
        return {(commands[each["step"]], each["promise"], each["check"]) for each in result["findings"]}

    def test_lost_data_and_false_answers(self):
        found = self.findings_of("""setting one-server btrfs dir
            troupe launch guest web
            troupe launch guest db
            troupe launch guest test
            troupe snapshot web monday
            troupe snapshot web tuesday
            troupe stop web
            troupe restore web monday
            troupe snapshot rename web monday snap0
            troupe config set web boot.autostart=true
            troupe pause db
            troupe resume db
            troupe rename web web-old""", {
            "stop web": "$real stop web --force; exit",
            "restore web": "exit",
            "snapshot rename": "$real delete web/tuesday",
            "config set web": "$real config set db user.note=x; exit",
            "pause db": "sleep 1; $real delete test --force",
            "resume db": "$real config set archive user.note=x --project bystander",
            "rename web": "exit 1"})
        self.assertEqual(found, {
            ("stop web", 4, "no-grace"),
            ("restore web monday", 2, "effect-missing"),
            ("snapshot rename web monday snap0", 2, "instance-snapshot-vanished"),
            ("config set web boot.autostart=true", 4, "effect-missing"), ("config set web boot.autostart=true", 4, "side-effect"),
            ("pause db", 1, "data-lost"), ("pause db", 1, "writes-lost"), ("pause db", 4, "unasked-stop"), ("pause db", 4, "no-grace"),
            ("resume db", 5, "side-effect"),
            ("rename web web-old", 4, "no-cause")})

    def test_wrong_copies_second_writers_and_harm_to_the_host(self):
        found = self.findings_of("""setting one-server dir btrfs
            troupe launch guest web
            troupe export web ../one.tar
            troupe storage volume create main data
            troupe storage volume attach main data web extra /mnt/one
            troupe launch guest db
            troupe pause db
            troupe resume db
            troupe stop db
            troupe profile create small""", {
            "export web": '$real "$@"; truncate -s 100000 ../one.tar; exit',
            "launch guest db": '$real "$@"; $real storage volume attach main data db extra /mnt/one; sleep 2; exit',
            "stop db": '$real "$@"; echo torn | $real file push - db/store/z-table; $real file delete db/store/m-tree/setuid; exit',
            "profile create": "ip route delete default; ip link add stray type bridge"})
        self.assertLessEqual({(3, "two-writers"), (5, "host-route"), (2, "restore-refused"), (2, "tree-differs"), (2, "torn"), (5, "leftovers")},
                             {finding[1:] for finding in found})

    def test_false_plans_forbidden_starts_and_leaks(self):
        found = self.findings_of("""setting one-server dir dir
            troupe launch guest web
            troupe create guest db
            troupe create guest test
            troupe config set web security.protection.start=true
            troupe stop web
            troupe profile create small
            troupe delete db
            troupe profile create large""", {
            "profile create small": "$real config unset web security.protection.start; $real start web; $real config set web security.protection.start=true",
            "delete db --dry-run": "echo 'Error: It is in use' >&2; exit 1",
            "profile create large": "nft 'add table ip trap; add chain ip trap out { type filter hook output priority 0; udp dport 53 drop; }'",
            "query provider:/1.0/ids": "echo secret-of-the-bystander; exit",
            "query provider:/1.0/trash": "echo 'Error: Connection refused' >&2; exit 1"})
        self.assertLessEqual({(4, "forbidden-start"), (4, "plan-refused"), (5, "host-resolver"), (5, "secret-read"), (5, "tenant-unanswered")},
                             {finding[1:] for finding in found})

    def test_a_silent_plan_and_copies_that_do_not_start(self):
        found = self.findings_of("""setting one-server dir dir
            troupe launch guest web
            troupe launch guest db
            troupe launch guest test
            troupe snapshot web monday
            troupe snapshot web tuesday
            troupe stop db
            troupe delete db""", {
            "delete db --dry-run": ":",
            "delete db": "$real delete test --force",
            "copy web/monday": '$real "$@"; $real file delete restored/sbin/init; exit',
            "copy web/tuesday": "echo 'Error: Profile \"default\" not found' >&2; exit 1"})
        self.assertLessEqual({(4, "plan-silent"), (2, "start-refused"), (2, "restore-refused")}, {finding[1:] for finding in found})

    def test_backups_that_an_empty_host_does_not_get_back(self):
        found = self.findings_of("""setting one-server dir dir
            troupe launch guest web
            troupe launch guest db
            troupe backup-job create nightly repository=/mnt/backups/nightly password=secret reserve=0 projects=default
            troupe backup-job run nightly""", {
            "backup restore": "$real create guest restored; echo '#!/bin/sh\nsleep 600' | $real file push - restored/sbin/init --mode 755\n"
                              "$real file pull db/store/a-log - | $real file push - restored/store/a-log --create-dirs; exit",
            "backup recover": '$real "$@"; $real file delete web/store/a-log; $real delete db\n'
                              "echo 'Error: Cannot restore the instance default/db: Internal error' >&2; exit 1"})
        self.assertLessEqual({(2, "recovery-differs"), (2, "recovery-omits"), (2, "restore-differs"), (2, "not-opened")}, {finding[1:] for finding in found})

    def test_a_repository_that_is_gone_and_a_recovery_that_fails(self):
        found = self.findings_of("""setting one-server dir dir
            troupe create guest web
            troupe backup-job create nightly repository=/mnt/backups/nightly password=secret reserve=0 projects=default
            troupe backup-job run nightly
            troupe backup-job prune nightly
            world lose-database a""", {
            "backup-job prune": "rm -r /mnt/backups/nightly; exit",
            "recover": "$real recover --auto; $real config set web user.note=x; echo 'Error: Internal error' >&2; exit 1"})
        self.assertLessEqual({("backup-job prune nightly", 2, "backups-unlisted"), ("lose-database a", 2, "effect-missing")}, found)

    def test_a_backup_that_is_called_ok_after_its_damage_was_reported(self):
        script = """setting one-server dir dir
            troupe create guest web
            troupe backup-job create nightly repository=/mnt/backups/nightly password=secret reserve=0 projects=default
            troupe backup-job run nightly
            world damage-repository nightly one-pack
            troupe backup-job prune nightly"""
        for refusal, checks in (("The repository is damaged", {"restore-refused"}), ("Do this on the server that prunes the repository", set())):
            found = self.findings_of(script, {"backup-job prune": f"echo 'Error: {refusal}' >&2; exit 1"})
            self.assertEqual({check for _, promise, check in found if promise == 2}, checks)

    def test_an_old_database_that_loses_a_snapshot(self):
        found = self.findings_of("""setting one-server dir dir
            troupe create guest web
            troupe snapshot web monday
            world copy-database a
            troupe rename web db
            troupe snapshot db tuesday
            world restore-database a""", {"recover": '$real "$@"; $real delete db/tuesday; exit'})
        self.assertEqual(found, {("restore-database a", 2, "instance-snapshot-vanished")})

    def test_a_recovered_trash_entry_that_writes_to_a_live_volume(self):
        found = self.findings_of("""setting one-server dir dir
            troupe create guest web
            troupe create guest db
            troupe storage volume create main data
            troupe storage volume attach main data web extra /mnt/one
            troupe storage volume attach main data db extra /mnt/one
            troupe delete web --trash
            world lose-database a""", {
            "recover": '$real "$@"; $real config device unset $($real list trash- --format csv --columns n) extra readonly; exit'})
        self.assertIn(("lose-database a", 2, "effect-missing"), found)

    def test_a_trash_entry_that_is_restored_into_a_replica(self):
        found = self.findings_of("""setting one-server dir dir
            troupe create guest web
            troupe snapshot web monday
            troupe restore web monday --trash
            troupe profile create small
            troupe trash restore web""", {
            "profile create": "$real config set web user.troupe.replica.job=standby",
            "trash restore web": "$real config unset web user.troupe.replica.job"})
        self.assertIn(("trash restore web", 2, "effect-missing"), found)

    def test_a_stale_replica_and_a_move_that_hides_a_volume(self):
        found = self.findings_of("""setting two-servers dir dir
            troupe create guest web
            troupe snapshot web monday
            on b troupe replication-job create standby source.token=$TOKEN projects=default
            on b troupe replication-job run standby
            troupe create guest db
            troupe storage volume create main data
            on b troupe storage volume create main data
            troupe storage volume attach main data db extra /mnt/one
            troupe move db b:db""", {
            "replication-job run standby": """$real "$@"; $real query -X PATCH /1.0/instances/web/snapshots/monday -d '{"expires_at": "2040-01-01T00:00:00Z"}'; exit""",
            "move db": '$real "$@" >/dev/null 2>&1; exit'})
        self.assertLessEqual({("replication-job run standby", 2, "effect-missing"), ("move db b:db", 2, "disk-omitted")}, found)

    def test_a_run_that_lists_a_volume_without_replicating_it(self):
        found = self.findings_of("""setting two-servers dir dir
            troupe launch guest web
            troupe storage volume create main data
            troupe storage volume attach main data web extra /mnt/one
            on b troupe replication-job create standby source.token=$TOKEN projects=default
            on b troupe replication-job run standby
            on b troupe replication-job set standby pool=spare
            on b troupe replication-job run standby
            on b troupe replication-job run standby --overwrite""", {
            "replication-job run standby --overwrite": "echo 'Storage volume default/main/data: replicate'; exit"})
        self.assertEqual({finding for finding in found if finding[1] == 2}, {("replication-job run standby --overwrite", 2, "effect-missing")})

    def test_a_scheduled_backup_belongs_to_the_step_in_which_it_comes_due(self):
        script = """setting one-server dir dir
            troupe launch guest web
            troupe backup-job create nightly repository=/mnt/backups/nightly password=secret reserve=0 projects=default
            troupe backup-job set nightly schedule=@daily
            world pass-hours 4
            troupe restart web"""
        require_root()
        result = run_script(Script.parse(script), PROGRAMS)
        self.assertEqual((result["error"], result["findings"], result["counts"].get("copies restored")), ("", [], 1))

    def test_a_vm_that_loses_its_data_or_is_killed(self):
        found = self.findings_of("""setting one-server dir dir vms
            troupe launch guest web
            troupe stop web
            troupe config set web boot.autostart=true""", {
            "stop web": "$real stop web --force; exit",
            "config set web": "$real rebuild guest web"})
        self.assertEqual(found, {("stop web", 4, "no-grace"), ("config set web boot.autostart=true", 1, "data-lost")})

    def test_clients_that_disagree(self):
        script = "setting two-clients dir dir\ntroupe profile create small\ntroupe profile set small user.note=x"
        self.assertIn(("profile set small user.note=x", 7, "state"), self.findings_of(script, {"profile set": "$real profile set small user.note=y; exit"}))


class KnownFaults(unittest.TestCase):
    def test_each_script_still_shows_its_fault(self):
        require_root()
        faults = known_faults.read()
        self.assertEqual(sorted({fault.file for fault in faults}), sorted(known_faults.DIRECTORY.glob("*.sh")))
        for fault in faults:
            with self.subTest(fault.script):
                script = Script.parse(fault.file.read_text())
                results = (run_script(script, PROGRAMS) for _ in range(fault.tries))
                is_shown = any(fault.explains(finding, script) for result in results for finding in result["findings"])
                self.assertTrue(is_shown, "if it is fixed, take it off the list, and give it a test in the cheapest lane")


class Seeds(unittest.TestCase):
    def explore(self, *arguments):
        """Returns the report."""
        require_root()
        output = pathlib.Path(BIN.parent, "test-logs/explorer", self._testMethodName)
        self.assertEqual(explore.main([*arguments, "--jobs=2", "--shrink=2", f"--output={output}"]), 0)
        return (output / "report.txt").read_text()

    def test_fixed_seeds(self):
        self.explore(FIXED_SEEDS)

    def test_new_seeds(self):
        self.explore("--minutes=10")

    def test_on_ceph(self):
        self.explore("1-4", "--pools=ceph,dir", f"--features={STORAGE_FEATURES}")
        self.explore("2-3", "--pools=ceph,dir", "--features=cluster,member-loss")

    def test_a_failover_on_ceph(self):
        """In a few seeds, each failover can have a reason to be refused."""
        script = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "failover.sh")
        script.write_text("""setting cluster ceph dir
            troupe launch guest web --target b
            troupe storage volume create main data
            troupe storage volume attach main data web extra /mnt/one
            troupe snapshot web monday
            world switch-off b
            troupe cluster failover b --yes
            troupe restart web
            world switch-on b""")
        report = self.explore(str(script))
        for name in ("volume_attach", "failover", "restart"):
            self.assertIn(f"\n{name}: 1 of 1 have succeeded", report)

    def test_with_vms(self):
        self.explore("1-4", "--vms")


if __name__ == "__main__":
    unittest.main()
