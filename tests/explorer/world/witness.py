"""Finds each guest's init process, and collects what it reports. No report passes through the product."""

import contextlib
import dataclasses
import os
import re
import socket
import threading
import time

from world.records import Log, tear_between
from world.system import processes, read_process, socket_in_network_of

REPORT_DESCRIPTOR, RELEASE_DESCRIPTOR = 10, 11  # as in guest/report.hpp
REPORT_SOCKET = "explorer-reports"  # an abstract one in the network namespace of a QEMU, which leads to a serial port of its guest
SCAN_SECONDS = 0.04


@dataclasses.dataclass(eq=False)
class Guest:
    """One run of a container's init process, or of a VM's QEMU."""

    pid: int
    host: str
    project: str
    instance: str
    run: str = ""
    has_stopped: bool = False  # by itself, after its last record
    has_ended: bool = False


@dataclasses.dataclass(eq=False)
class Segment:
    """What a guest has written to one store since it opened it, and what it found there."""

    guest: Guest
    mount_point: str
    found: Log
    tear: str | None
    found_tree: str
    trees: list[tuple[int, str]] = dataclasses.field(default_factory=list)  # each with the record that precedes it

    def tree_at(self, number):
        return next((tree for edited_at, tree in reversed(self.trees) if edited_at < number), None)


@dataclasses.dataclass(frozen=True)
class Collision:
    """A guest has found a store locked by the writer of that segment."""

    guest: Guest
    mount_point: str
    segment: str


class Witness:
    def __init__(self, hosts):
        self.hosts = hosts
        self.guests = []
        self.segments = {}
        self.synced = {}  # the last number of each segment
        self.collisions = []
        threading.Thread(target=self._find_guests, daemon=True).start()

    def running(self):
        return [guest for guest in list(self.guests) if not guest.has_ended]

    def writers(self):
        """The running guests that have synced a record."""
        return {self.segments[name].guest for name in list(self.synced)} & {*self.running()}

    def _find_guests(self):
        """A guest writes nothing until it is found, so the pause between two scans hides no record."""
        while True:
            known = {guest.pid for guest in self.guests}
            for pid in processes():
                name = read_process(pid, "comm") if pid not in known else ""
                with contextlib.suppress(OSError, IndexError):  # it was killed meanwhile, or QEMU does not listen yet
                    if name == "explorer-guest\n":
                        self._adopt_container(pid)
                    elif name.startswith("qemu-system"):
                        self._adopt_vm(pid)
            time.sleep(SCAN_SECONDS)

    def _adopt_container(self, pid):
        """liblxc's monitor is the guest's parent, and has the container's name in its title."""
        monitor = read_process(pid, "stat").rpartition(")")[2].split()[1]
        title = read_process(monitor, "cmdline").strip("\0").split()
        if title[:2] != ["[lxc", "monitor]"]:  # a child of the guest, before its exec
            return
        host = self._host_of(monitor)
        reports = open(os.open(f"/proc/{pid}/fd/{REPORT_DESCRIPTOR}", os.O_RDONLY | os.O_NONBLOCK), "rb")
        os.set_blocking(reports.fileno(), True)
        self._add(pid, host, title[-1], reports)
        with open(f"/proc/{pid}/fd/{RELEASE_DESCRIPTOR}", "r+b", buffering=0) as release:
            release.write(b"\n")

    def _adopt_vm(self, pid):
        names = re.findall(r"\0-name\0guest=([^,]+)", read_process(pid, "cmdline"))
        host = self._host_of(pid)
        with socket_in_network_of(pid, socket.SOCK_STREAM, socket.AF_UNIX) as connection:
            connection.connect(f"\0{REPORT_SOCKET}")
            self._add(pid, host, names[0], connection.makefile("rb"))

    def _host_of(self, pid):
        return [host.name for host in self.hosts.values() if host.has_process(pid)][0]

    def _add(self, pid, host, name, reports):
        project, _, instance = name.rpartition("_")
        guest = Guest(pid, host, project or "default", instance)
        self.guests.append(guest)
        threading.Thread(target=self._listen, args=(guest, reports), daemon=True).start()

    def _listen(self, guest, reports):
        with reports:
            while fields := read_message(reports):
                self._note(guest, fields[0].decode(), fields[1:])
        guest.has_ended = True

    def _note(self, guest, verb, fields):
        match verb, fields:
            case "started", [run]:
                guest.run = run.decode()
            case "opened", [mount_point, segment, log, table, tree]:
                self.segments[segment.decode()] = Segment(guest, mount_point.decode(), Log.parse(log), tear_between(log, table), tree.decode())
            case "synced", [segment, number]:
                self.synced[segment.decode()] = int(number)
            case "tree", [segment, number, tree]:
                self.segments[segment.decode()].trees.append((int(number), tree.decode()))
            case "locked", [mount_point, log]:
                self.collisions.append(Collision(guest, mount_point.decode(), Log.parse(log).last[0]))
            case "stopped", []:
                guest.has_stopped = True


def read_message(reports):
    """None at the end, also in the middle of a message."""
    fields = []
    for _ in range(int(reports.readline() or 0)):
        length = int(reports.readline() or -1)
        field = reports.read(max(length, 0))
        if len(field) != length:
            return None
        fields.append(field)
    return fields
