"""Runs one script in a world of its own, and checks the promises after each step and at the end."""

import collections
import concurrent.futures
import dataclasses
import time

import variables
from model.change import Change, Execution, Finding
from model.command import Command
from model.effects import LosesDatabase
from model.memory import Memory
from model.observation import Observer
from model.script import text_of
from model.state import State
from promises import bystanders, clients, copies_restore, data_stays, events, final_restores, leftovers, one_writer, server_restore, true_answers
from world import settings
from world.api import Unavailable
from world.daemons import set_time_of_day
from world.system import within
from world.world import Outcome

STEP_CHECKS = (data_stays, copies_restore, one_writer, true_answers, bystanders, events, clients)
FINAL_CHECKS = (bystanders, final_restores, server_restore, leftovers)
OPERATION_SECONDS = 90
WRITE_SECONDS = 0.13  # guests add a record or two, so that no two steps see the same data
CLUSTER_LAG_SECONDS = 2
FIRST_JOB_SECONDS = 5.5  # a daemon starts no scheduled job in its first five seconds


@dataclasses.dataclass
class Result:
    findings: list[dict] = dataclasses.field(default_factory=list)  # each with the number of its step; the final checks have the next one
    commands: list[dict] = dataclasses.field(default_factory=list)
    counts: dict[str, int] = dataclasses.field(default_factory=collections.Counter)
    error: str = ""  # why the run could not go on


class Session:
    def __init__(self, world, script, result, trace):
        self.world, self.script, self.setting, self.result, self.trace = world, script, script.setting, result, trace
        reads_files = any("/srv/" in word and line.words[0] != "config" for step in script.steps for line in step for word in line.words)
        self.observer = Observer(world, self.setting, reads_files)
        self.memory = Memory()
        self.state = State({})
        self.first_event = {}  # of each site, the last of the set-up
        self.last_daemon_start = 0.0  # before the current step

    def run_steps(self):
        """False if the run cannot go on."""
        settings.set_up(self.world, self.setting, self.script.drivers)
        if self.script.depends_on_time:
            set_time_of_day(self.world)
        self.memory.bystanders = {ref: variables.reserved_address(self, ref) for ref in (bystanders.RUNNING, bystanders.STOPPED)}
        self.state = self.observer.observe(self.state)
        self.first_event = dict(self.observer.last_event)
        for number, step in enumerate(self.script.steps):
            self.report(number, self.run_step(number, step))
            if any(finding["promise"] == 7 for finding in self.result.findings):
                return False  # the two servers differ from now on
            if any(Command.read(line, "a", None).action.ends_run for line in step):
                return False
        return True

    def run_final_checks(self):
        self.report(len(self.script.steps), self.run_step(len(self.script.steps), ()))
        for checks in FINAL_CHECKS:
            self.report(len(self.script.steps), checks.at_the_end(self))

    def count(self, what):
        self.result.counts[what] += 1

    def report(self, number, findings):
        for finding in findings:
            if not any(each["text"] == finding.text for each in self.result.findings):
                self.result.findings.append({"step": number, **dataclasses.asdict(finding)})
                self.trace(f"  BROKEN PROMISE {finding.promise} ({finding.check}): {finding.text}")

    def run_step(self, number, step):
        """An empty step only looks, and lists the backups."""
        self.trace(text_of(step))
        executions = self.execute_all(step)
        may_have_run_jobs = self.await_scheduled_jobs()
        findings = list(self.settle())
        lists_backups = not step or may_have_run_jobs or any({"backups", "time"} & {*each.command.action.features} for each in executions)
        change, broken = self.examine(executions, lists_backups)
        if broken and self.setting.is_cluster:  # the member that is asked can be a moment behind the one that has answered
            time.sleep(CLUSTER_LAG_SECONDS)
            change, still_broken = self.examine(executions, lists_backups)
            broken = still_broken + [finding for finding in broken if finding.check.startswith("bystander")]
        self.state = change.after
        self.result.commands += [record_of(number, execution, change) for execution in executions if execution.command.program != "lxc"]
        return findings + broken

    def examine(self, executions, lists_backups):
        change = Change(self.state, self.observer.observe(self.state, lists_backups), executions, self.memory, self.world)
        self.memory.learn(change)
        return change, [finding for checks in STEP_CHECKS for finding in checks.after_step(change)]

    def execute_all(self, step):
        if self.setting.name == "two-clients":
            return [execution for line in step for execution in self.execute_with_both_clients(line)]
        with concurrent.futures.ThreadPoolExecutor() as threads:
            return list(threads.map(lambda line: self.execute(self.read(line), is_alone=len(step) == 1), step))

    def read(self, line):
        return Command.read(variables.expanded(line, self), self.setting.site_of(line.user), self.state)

    def execute_with_both_clients(self, line):
        command = self.read(line)
        if not clients.is_comparable(line, command):
            return []
        theirs = self.execute(dataclasses.replace(command, program="lxc", user="b", site="b"), is_alone=False)
        if clients.UNKNOWN_TO_LXC.search(theirs.outcome.text):
            return []
        return [theirs, self.execute(command, is_alone=False)]

    def execute(self, command, is_alone):
        effects, plan = command.effects(), None
        if command.program == "world":
            outcome = command.action.perform(self.world, command) or Outcome(0)
            if isinstance(outcome, str):
                outcome, effects = Outcome(1, errors=outcome), []
            if any(isinstance(effect, LosesDatabase) for effect in effects):
                self.observer.forget_events(command.site)
                self.first_event[command.site] = 0
        elif command.user in self.world.hosts and not self.state.sees(command.user):
            outcome = Outcome(1, errors=f"{command.user} is off, or no longer a member")
        else:
            if is_alone and command.action.has_plan and effects:
                plan = self.world.client(command.user, [command.program, *command.words, "--dry-run"], command.stdin)
            outcome = self.world.client(command.user, [command.program, *command.words], command.stdin)
        said = "".join(f"    {line:.200}\n" for line in outcome.text.splitlines()[-6:])
        self.trace(f"{said}    {command.program} ends with {outcome.status}" if outcome.status else said.rstrip("\n"))
        return Execution(command, effects, outcome, plan)

    def await_scheduled_jobs(self):
        """Lets the jobs that are due after a daemon's start begin in the same step. False if no daemon has started, or no job has a schedule."""
        started_at = max(host.daemon_started_at for host in self.world.hosts.values())
        has_started, self.last_daemon_start = started_at > self.last_daemon_start, started_at
        jobs = self.state.of_type("backup_job", "replication_job")
        if not has_started or not any(key.endswith("schedule") for job in jobs for key in job.config):
            return False
        time.sleep(max(started_at + FIRST_JOB_SECONDS - time.monotonic(), 0))
        return True

    def settle(self):
        """Waits until no operation runs, and each running instance has a guest."""
        for host in self.world.hosts.values():
            while host.ignored_signals:
                yield Finding(4, "daemon-stays", f"the daemon of {host.name} does not end after {host.ignored_signals.pop().name}")
            for assertion in host.new_failed_assertions():
                yield Finding(4, "failed-assertion", f"the daemon of {host.name} logs: {assertion}")
            if host.is_on and not host.api.answers():
                yield Finding(4, "daemon-ended", f"the daemon of {host.name} has ended by itself")
                host.spawn_daemon()
                host.await_daemon()
        if not self.await_operations():
            yield Finding(4, "endless-operation", f"an operation does not end: {self.running_operations()}")
        within(self.world.boot_seconds, self.have_all_guests_started)
        time.sleep(WRITE_SECONDS)

    def await_operations(self):
        """False if one does not end."""
        return within(OPERATION_SECONDS, lambda: not self.running_operations())

    def running_operations(self):
        try:
            lists = [self.observer.api(site).get("/1.0/operations?recursion=1&all-projects=true") for site in self.sites_on()]
        except Unavailable as problem:
            return [str(problem)]
        running = [operation for each in lists for status in ("pending", "running", "cancelling") for operation in each.get(status) or []]
        return [each["description"] for each in running if each["class"] == "task" and not self.is_off(each["location"])]

    def is_off(self, location):
        return location in self.world.hosts and not self.world.hosts[location].is_on

    def sites_on(self):
        return [site for site in self.setting.sites if self.world.hosts[site].is_on]

    def have_all_guests_started(self):
        """A VM can take seconds from its start to its first record, and would have no data to lose in the next step."""
        started = self.world.witness.writers() if self.world.has_vms else self.world.witness.running()
        guests = {(guest.project, guest.instance) for guest in started if guest.run}
        instances = [each for site in self.sites_on() for each in self.observer.api(site).get("/1.0/instances?recursion=1&all-projects=true")]
        return all((each["project"], each["name"]) in guests for each in instances if each["status"] == "Running" and not self.is_off(each["location"]))


def record_of(number, execution, change):
    """For the report and the shrinking: the resources that the command has acted on or has tried to, with the volumes of its instances."""
    refs = [ref for effect in execution.effects for ref in effect.refs()]
    resources = {each.key: each for state in (change.before, change.after) for each in state.resources.values()
                 if any(ref.covers(each.ref) or each.ref.covers(ref) for ref in refs) and each.ref.project != settings.BYSTANDER}
    resources |= {each.resource.key: each.resource for each in change.differences if len(change.executions) == 1 and each.what == "status"}
    for instance in [each for each in resources.values() if each.type == "instance"]:
        volumes = (change.after.resources.get(change.after.source_of(instance, disk)) for disk in instance.writable_disks().values())
        resources |= {volume.key: volume for volume in volumes if volume}
    return {"step": number, "action": execution.command.action.name, "has_succeeded": execution.has_succeeded, "said": execution.outcome.errors[-300:],
            "resources": [[each.type, "/".join(key)] for key, each in resources.items() if not each.type.endswith("snapshot")]}
