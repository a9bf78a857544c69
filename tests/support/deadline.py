"""deadline.py SECONDS COMMAND...: runs a test, and reports where it hangs if it exceeds its time.

ctest's own timeout prints nothing about the test's state. ctest also waits for every process that still holds the
test's output, and for a process that the kernel cannot kill. This wrapper waits for neither."""

import contextlib
import os
import pathlib
import select
import shutil
import signal
import subprocess
import sys
import time

TIMED_OUT = 124
GRACE_SECONDS = 10


def read(path):
    try:
        return pathlib.Path(path).read_text(errors="replace").strip()
    except OSError:
        return ""


def threads(pid):
    with contextlib.suppress(OSError):
        return [f"/proc/{pid}/task/{thread}" for thread in os.listdir(f"/proc/{pid}/task")]
    return []


def process_tree(pid):
    children = (int(child) for thread in threads(pid) for child in read(f"{thread}/children").split())
    return [pid, *(descendant for child in children for descendant in process_tree(child))]


def describe(pid):
    """The command line, and the state and kernel stack of each thread."""
    print(f"process {pid}:", read(f"/proc/{pid}/cmdline").replace("\0", " ")[:300])
    for thread in threads(pid):
        state = read(f"{thread}/stat").rpartition(")")[2][1:2]
        stack = " < ".join(line.split()[-1].split("+")[0] for line in read(f"{thread}/stack").splitlines())
        print(f"  {read(f'{thread}/comm')} {state} {stack or read(f'{thread}/wchan')}")


def print_backtraces(pid):
    if not shutil.which("gdb"):
        return
    command = ["timeout", "--signal=KILL", "30", "gdb", "-batch", "-nx", "-iex", "set debuginfod enabled off", "-p", str(pid), "-ex", "thread apply all bt 30"]
    lines = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, errors="replace").stdout.splitlines()
    print(*(line[:200] for line in lines if line.startswith(("#", "Thread"))), sep="\n")


def relay_output(output, exited, seconds):
    """Copies the test's output until the pidfd reports its exit (True) or the time is over (False)."""
    watched, end = [exited, output], time.monotonic() + seconds
    sys.stdout.flush()
    while (left := end - time.monotonic()) > 0:
        has_exited = exited in select.select(watched, [], [], left)[0]
        if output in watched and select.select([output], [], [], 0)[0]:
            # A pipe holds 64 KiB, so this read gets all that a test has written before its exit.
            data = os.read(output, 1 << 20)
            sys.stdout.buffer.write(data)
            sys.stdout.flush()
            if not data:
                watched.remove(output)
        if has_exited:
            return True
    return False


def signal_group(leader, number):
    with contextlib.suppress(ProcessLookupError):
        os.killpg(leader, number)


def main(seconds, *command):
    # In a session of its own: a test that signals its process group must not stop this process or ctest.
    test = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env={**os.environ, "PYTHONFAULTHANDLER": "1"}, start_new_session=True)
    for forwarded in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):  # the test then cleans up
        signal.signal(forwarded, lambda number, _: signal_group(test.pid, number))
    # Opened once, here: Popen.send_signal reaps a process that has exited, and its pid is then invalid.
    output, exited = test.stdout.fileno(), os.pidfd_open(test.pid)
    if relay_output(output, exited, float(seconds)):
        status = test.wait()
        return status if status >= 0 else 128 - status
    print(f"\nThe test did not finish within {seconds} seconds.")
    tree = process_tree(test.pid)
    for pid in tree:
        describe(pid)
    print_backtraces(test.pid)
    test.send_signal(signal.SIGABRT)  # Catch2 prints the running case and its seed, and Python its stack
    test.send_signal(signal.SIGCONT)
    relay_output(output, exited, GRACE_SECONDS)
    for pid in tree:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    return TIMED_OUT


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
