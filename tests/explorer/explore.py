"""Acts as a careless operator on real servers, and checks Troupe's promises; see docs/internals/explorer.md."""

import argparse
import collections
import concurrent.futures
import dataclasses
import itertools
import os
import pathlib
import random
import re
import signal
import sys
import time

import actions
import known_faults
from generation.generator import all_features, feature_pairs, generate, offered_features
from isolated_run import run_script, threads_for_runs
from model.command import Command
from model.script import Script
from shrinking import Shrinker
from summary import Summary
from world import drivers, vms
from world.world import Programs

SOURCES = pathlib.Path(__file__).resolve().parents[2]
INTERRUPTED_STATUS = 130


def seeds_or_script(word):
    """A range, or a name with a script."""
    if seeds := re.fullmatch(r"(\d+)(?:-(\d+))?", word):
        return range(int(seeds[1]), int(seeds[2] or seeds[1]) + 1) or fail_argument(f"{word} has no seed")
    try:
        script = Script.parse(pathlib.Path(word).read_text(encoding="utf-8-sig"))
        for line in (line for step in script.steps for line in step):
            Command.read(line, "a", None)
    except (OSError, ValueError) as problem:
        fail_argument(f"{word}: {problem}")
    return pathlib.Path(word).stem, script


def feature_names(word):
    if unknown := set(word.split(",")) - set(all_features()):
        fail_argument(f"there is no feature {min(unknown)!r}")
    return word.split(",")


def fail_argument(cause):
    raise argparse.ArgumentTypeError(cause)


def parse_arguments(arguments):
    own_programs = pathlib.Path(os.environ.get("TROUPE_BIN", SOURCES / "build/dev/bin"))
    parser = argparse.ArgumentParser(prog="./dev explore", description=__doc__)
    parser.add_argument("what", nargs="*", type=seeds_or_script, metavar="SEED|FIRST-LAST|SCRIPT", help="by default, new seeds; a single seed or script prints its commands")
    parser.add_argument("--minutes", type=float, help="start no seed after this time (default for new seeds: 10)")
    parser.add_argument("--jobs", type=int, default=2 * os.cpu_count(), help="runs at a time")
    parser.add_argument("--programs", type=pathlib.Path, default=own_programs, metavar="DIRECTORY", help="those of another build")
    parser.add_argument("--pools", metavar="DRIVER,DRIVER", help="the drivers of the two pools, instead of those of the seed or script")
    parser.add_argument("--features", type=feature_names, metavar="FEATURE,FEATURE...", help=f"the seeds combine only these of: {', '.join(all_features())}")
    parser.add_argument("--vms", action="store_true", help="the guests of the seeds are VMs")
    parser.add_argument("--shrink", type=float, default=5, metavar="MINUTES", help="for each kind of failure; 0 does not shrink")
    parser.add_argument("--output", type=pathlib.Path, default=SOURCES / "build/explorer", metavar="DIRECTORY", help="for failing scripts and the report")
    parser.add_argument("--with-known", action="store_true", help="report the known faults too")
    parser.add_argument("--print", action="store_true", help="only print the scripts")
    options = parser.parse_intermixed_args(arguments)
    if options.pools and not re.fullmatch("({0}),({0})".format("|".join(drivers.POOL_MIB)), options.pools):
        parser.error(f"--pools takes two of these drivers: {', '.join(drivers.POOL_MIB)}")
    if not feature_pairs(offered_features(options.features, options.vms)):
        parser.error("no two of these features fit together" + " with VMs" * options.vms)
    if not (options.programs / "trouped").exists() and not options.print:
        parser.error(f"{options.programs} has no trouped")
    options.programs = Programs.of_build(options.programs.resolve(), own_programs.resolve())
    options.pools = options.pools and tuple(options.pools.split(","))
    if not options.what:
        first = random.randrange(10**9)
        options.what, options.minutes = [range(first, first + 10**6)], options.minutes or 10
    if not options.print:
        provide_needs(options, parser)
    return options


def provide_needs(options, parser):
    scripts = [each[1] for each in options.what if not isinstance(each, range)]
    used = {*(options.pools or [driver for script in scripts for driver in script.drivers])}
    if missing := drivers.missing_programs(used):
        parser.error(f"these pools need {' and '.join(missing)}")
    if options.vms or any(script.has_vms for script in scripts):
        if used & {*drivers.OUTSIDE_THE_HOST}:
            parser.error("the disks of VMs can only be read on dir and btrfs")
        options.programs = dataclasses.replace(options.programs, vm_kernel=vms.kept_kernel())


def scripts_of(options):
    """Yields each script with its name and its features."""
    for each in options.what:
        found = ((f"seed-{seed}", *generate(seed, options.features, options.vms)) for seed in each) if isinstance(each, range) else [(*each, [])]
        for name, script, features in found:
            yield name, script.on_pools(options.pools or script.drivers), features


class Exploration:
    def __init__(self, options):
        self.options, self.summary = options, Summary()
        self.known = [] if options.with_known else known_faults.read()
        self.known_counts = collections.Counter()
        self.failures = {}  # the first of each kind
        self.errors = 0
        self.is_traced = len(list(itertools.islice(scripts_of(options), 2))) == 1

    def run(self, scripts):
        deadline = time.monotonic() + (self.options.minutes or float("inf")) * 60
        with threads_for_runs(self.options.jobs) as threads:
            running = {}
            while True:
                while len(running) < self.options.jobs and time.monotonic() < deadline and (entry := next(scripts, None)):
                    running[threads.submit(run_script, entry[1], self.options.programs, self.is_traced)] = entry
                if not running:
                    return
                for ended in concurrent.futures.wait(running, return_when=concurrent.futures.FIRST_COMPLETED).done:
                    self.note(*running.pop(ended), ended.result())

    def new_findings(self, script, result):
        return [finding for finding in result["findings"] if not any(fault.explains(finding, script) for fault in self.known)]

    def note(self, name, script, features, result):
        self.summary.add(result)
        self.known_counts.update({fault.script for fault in self.known for finding in result["findings"] if fault.explains(finding, script)})
        findings = self.new_findings(script, result)
        verdict = "cannot go on" if result["error"] else f"breaks promise {' and '.join(sorted({str(each['promise']) for each in findings}))}" if findings else "fine"
        print(f"{name} ({' '.join([script.head, *features])}): {verdict}, {result['seconds']:.0f} s", flush=True)
        if result["error"]:
            self.errors += 1
            print("  " + result["error"].replace("\n", "\n  "), flush=True)
        for finding in findings:
            if kind_of(finding, result) in self.failures:
                continue
            self.failures[kind_of(finding, result)] = (name, script, finding, result)
            step = script.steps[finding["step"]] if finding["step"] < len(script.steps) else ()
            print(f"  promise {finding['promise']} ({finding['check']}) after `{' & '.join(map(str, step)) or 'the last line':.120}`: {finding['text']}", flush=True)

    def save(self, name, script, finding, result):
        """Shrinks the failure, and returns the file of its script."""
        skips_end = finding["step"] < len(script.steps)

        def find(candidate):
            findings = self.new_findings(candidate, run_script(candidate, self.options.programs, skips_end=skips_end))
            return next((each for each in findings if each["check"] == finding["check"]), None)

        script, found = Shrinker(find, script, finding, self.options.shrink * 60).shrink(result["commands"])
        file = self.options.output / f"{name}-{found['check']}.sh"
        file.write_text(script.text(f"Promise {found['promise']} ({found['check']}): {found['text']}"))
        file.chmod(0o755)
        return file


def kind_of(finding, result):
    return finding["check"], *(command["action"] for command in result["commands"] if command["step"] == finding["step"])


def main(arguments=None):
    actions.load()
    options = parse_arguments(arguments)
    if options.print:
        for name, script, features in scripts_of(options):
            print(script.text(" ".join([name, *features])))
        return 0
    exploration, began = Exploration(options), time.monotonic()
    exploration.run(scripts_of(options))
    summary = exploration.summary
    print("", *summary.lines(time.monotonic() - began), sep="\n")
    if exploration.known_counts:
        print("Known faults, with their runs:", ", ".join(f"{name} {count}" for name, count in exploration.known_counts.most_common()))
    if summary.never_succeeded():
        print("These actions have never succeeded:", ", ".join(summary.never_succeeded()))
    options.output.mkdir(parents=True, exist_ok=True)
    (options.output / "report.txt").write_text("".join(f"{line}\n" for line in summary.report()))
    print(f"The pairs are in {options.output / 'report.txt'}.", flush=True)
    with threads_for_runs(options.jobs) as threads:
        for file in threads.map(lambda failure: exploration.save(*failure), exploration.failures.values()):
            print(f"\n{file}:\n{file.read_text()}", end="", flush=True)
    for name, _, finding, _ in exploration.failures.values():  # again, because a CI service may show only the end
        print(f"{name} breaks promise {finding['promise']} ({finding['check']}): {finding['text']}", flush=True)
    return int(bool(exploration.failures or exploration.errors or summary.never_succeeded()))


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(INTERRUPTED_STATUS)
