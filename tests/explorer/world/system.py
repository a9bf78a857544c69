"""Small helpers for processes, file systems and namespaces."""

import contextlib
import ctypes
import importlib
import os
import pathlib
import socket
import subprocess
import sys
import time

CLONE_NEWNET = 0x40000000
libc = ctypes.CDLL(None, use_errno=True)


class SetUpError(Exception):
    """The explorer cannot go on, for another reason than a broken promise."""


def run(*words, stdin=""):
    """Runs a program that must succeed, and returns its output."""
    done = subprocess.run([str(word) for word in words], input=stdin, capture_output=True, text=True, errors="replace")
    if done.returncode != 0:
        raise SetUpError(f"{' '.join(done.args)}: {done.stderr.strip()}")
    return done.stdout


def end_to_end_module(name):
    """A helper of tests/e2e. It is loaded only by the runs that need it."""
    sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "e2e"))
    return importlib.import_module(name)


def within(seconds, check):
    """The first true value of check(), or its last value when the time is up."""
    deadline = time.monotonic() + seconds
    pause = 0.02
    while not (value := check()) and time.monotonic() < deadline:
        time.sleep(pause)
        pause = min(pause * 1.5, 0.3)
    return value


def read_process(pid, file):
    """Empty if the process has ended."""
    with contextlib.suppress(OSError):
        return pathlib.Path(f"/proc/{pid}/{file}").read_text(errors="replace")
    return ""


def processes():
    return [int(name) for name in os.listdir("/proc") if name.isdigit()]


def namespace_of(pid, kind):
    with contextlib.suppress(OSError):
        return os.readlink(f"/proc/{pid}/ns/{kind}")
    return None


def socket_in_network_of(pid, kind, family=socket.AF_INET):
    """A socket keeps the network namespace in which it was created."""
    with open("/proc/thread-self/ns/net") as own, open(f"/proc/{pid}/ns/net") as other:
        if libc.setns(other.fileno(), CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), "setns")
        try:
            return socket.socket(family, kind)
        finally:
            libc.setns(own.fileno(), CLONE_NEWNET)


def mount_new_disk(directory, size_mib):
    """An ext4 file system in a sparse file beside the directory."""
    image = directory.with_suffix(".img")
    directory.mkdir()
    run("mkfs.ext4", "-q", "-m0", "-O", "^has_journal", "-E", "lazy_itable_init=1,nodiscard", image, f"{size_mib}M")
    run("mount", "-o", "loop,noinit_itable", image, directory)
