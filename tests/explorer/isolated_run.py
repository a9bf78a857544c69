"""Runs a script in namespaces of its own. As a program, this file is their first process."""

import argparse
import concurrent.futures
import contextlib
import itertools
import json
import os
import pathlib
import subprocess
import sys
import threading
import time
import traceback

import actions
from model.script import Script
from session import Result, Session
from world import cgroups, drivers
from world.system import SetUpError
from world.world import Programs, World

RUN_SECONDS = 30 * 60
numbers = itertools.count()
running = {}  # the name of each process's run
interrupted = threading.Event()


def run_script(script, programs, is_traced=False, skips_end=False):
    """Returns the Result as a dictionary, with the `seconds` that it took. All processes, mounts and interfaces end with the namespaces."""
    name, began = f"explorer-{os.getpid()}-{next(numbers)}", time.monotonic()
    command = ["setpriv", "--pdeathsig", "KILL", "unshare", "--mount", "--net", "--pid", "--mount-proc", "--kill-child", sys.executable, "-B", __file__,
               name, programs.directory, programs.guest, programs.daemon, *["--trace"] * is_traced, *["--skip-end"] * skips_end,
               *[f"--vm-kernel={programs.vm_kernel}"] * script.has_vms]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=True) as process:
        running[process] = name
        try:
            printed = "" if interrupted.is_set() else process.communicate(script.text(), RUN_SECONDS)[0]
        except subprocess.TimeoutExpired:
            printed = ""
        finally:
            del running[process]
            kill(process, name)
            cgroups.remove(name)
            drivers.release_pools(name)
    if interrupted.is_set():
        raise KeyboardInterrupt
    result = json.loads(printed) if printed else vars(Result(error="the run has crashed, or does not end"))
    return result | {"seconds": time.monotonic() - began}


def kill(process, name):
    drivers.detach_rbd_loops(name)
    process.kill()


@contextlib.contextmanager
def threads_for_runs(count):
    """An exception, such as that of Ctrl-C, ends the runs in all threads."""
    with concurrent.futures.ThreadPoolExecutor(count) as threads:
        try:
            yield threads
        except BaseException:
            interrupted.set()
            for process, name in list(running.items()):
                kill(process, name)
            raise


def log_tails(world):
    return "".join(f"\n--- the log of {host.name}:\n" + "".join(host.log.read_text(errors="replace").splitlines(True)[-15:])
                   for host in world.hosts.values() if host.log.exists())


def main():
    parser = argparse.ArgumentParser()
    for name in ("name", "programs", "guest", "daemon"):
        parser.add_argument(name)
    parser.add_argument("--trace", action="store_true")
    parser.add_argument("--skip-end", action="store_true", help="without the final checks")
    parser.add_argument("--vm-kernel", type=pathlib.Path)
    options = parser.parse_args()
    actions.load()
    script, result = Script.parse(sys.stdin.read()), Result()
    world = World(options.name, Programs(pathlib.Path(options.programs), pathlib.Path(options.guest), options.daemon, options.vm_kernel), script)
    try:
        session = Session(world, script, result, lambda text: options.trace and text and print(text, file=sys.stderr))
        if session.run_steps() and not options.skip_end:
            session.run_final_checks()
    except SetUpError as problem:
        result.error = str(problem) + log_tails(world)
    except Exception:
        result.error = traceback.format_exc() + log_tails(world)
    print(json.dumps(vars(result)), flush=True)
    for host in world.hosts.values():
        with contextlib.suppress(SetUpError):
            if host.is_on:
                host.power_off()


if __name__ == "__main__":
    main()
