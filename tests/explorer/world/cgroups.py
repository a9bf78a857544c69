"""Each host has a cgroup of its own as its root, so that instances of one name can run on several hosts."""

import contextlib
import dataclasses
import os
import pathlib

from world.system import SetUpError, within


@dataclasses.dataclass(frozen=True)
class Hierarchy:
    path: pathlib.Path
    file_system: str
    options: str

    def mount_command(self):
        options = f"-o {self.options}" if self.file_system == "cgroup" else ""
        return f"mkdir -p {self.path} && mount -t {self.file_system} {options} cgroup {self.path}"


def hierarchies():
    mounts = (line.split() for line in pathlib.Path("/proc/self/mounts").read_text().splitlines())
    return [Hierarchy(pathlib.Path(path), file_system, options) for _, path, file_system, options, *_ in mounts
            if file_system.startswith("cgroup") and path.startswith("/sys/fs/cgroup")]


def create(*names):
    """Creates the cgroup with this path in each hierarchy, with all controllers. Returns the directories."""
    return [create_below(hierarchy.path, names) for hierarchy in hierarchies()]


def create_below(parent, names):
    for name in names:
        if (parent / "cgroup.controllers").exists():
            for controller in (parent / "cgroup.controllers").read_text().split():
                with contextlib.suppress(OSError):  # a container's root cgroup can have processes, and then passes on no controller
                    (parent / "cgroup.subtree_control").write_text(f"+{controller}")
        (parent / name).mkdir(exist_ok=True)
        if (parent / "cpuset.mems").exists() and not (parent / "cgroup.controllers").exists():
            for file in ("cpuset.cpus", "cpuset.mems"):
                (parent / name / file).write_text((parent / file).read_text())
        parent /= name
    return parent


def below(*names):
    """The cgroup with this path and all below it, the deepest first."""
    return [pathlib.Path(directory) for hierarchy in hierarchies() for directory, _, _ in os.walk(hierarchy.path.joinpath(*names), topdown=False)]


def thaw(*names):
    """With cgroup v1, a frozen process does not even die."""
    for directory in below(*names):
        if (directory / "freezer.state").exists():
            with contextlib.suppress(OSError):
                (directory / "freezer.state").write_text("THAWED")


def remove(*names):
    """Waits for the end of their processes, which must have been killed."""
    def is_removed():
        thaw(*names)
        for directory in below(*names):
            with contextlib.suppress(OSError):
                directory.rmdir()
        return not below(*names)

    if not within(60, is_removed):
        raise SetUpError(f"the cgroup {'/'.join(names)} still has processes")
