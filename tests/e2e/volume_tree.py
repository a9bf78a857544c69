"""The files of a stopped container as they are in its pool, for the tests that compare whole trees."""

import contextlib
import hashlib
import io
import os
import pathlib
import stat
import tarfile
import tempfile

from troupe_e2e import run


def add_small_image(daemon):
    """The image "small": a few files, which cannot be started. A transfer of it costs little."""
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w:gz") as tar:
        for name, content in (("metadata.yaml", f"architecture: {os.uname().machine}\ncreation_date: 1\n".encode()), ("rootfs", None), ("rootfs/root", None),
                              ("rootfs/etc", None), ("rootfs/etc/a", b"of the image"), ("rootfs/etc/b", b"OF THE IMAGE")):
            entry = tarfile.TarInfo(name)
            entry.type, entry.mode, entry.size = (tarfile.DIRTYPE, 0o755, 0) if content is None else (tarfile.REGTYPE, 0o644, len(content))
            tar.addfile(entry, io.BytesIO(content or b""))
    for request in (("POST", "/1.0/images", archive.getvalue(), {"Content-Type": "application/octet-stream"}),
                    ("POST", "/1.0/images/aliases", {"name": "small", "target": hashlib.sha256(archive.getvalue()).hexdigest()})):
        status, error = daemon.outcome(*request)
        assert status in (200, 201), error


@contextlib.contextmanager
def root_of(daemon, name, writable=False):
    """The root directory of a stopped container. One that is an overlay on its image is mounted for the time."""
    pool = daemon.dir / "storage-pools" / daemon.get(f"/1.0/instances/{name}")["expanded_devices"]["root"]["pool"]
    volume = pool / "containers" / name
    if (volume / "rootfs").exists():
        yield volume / "rootfs"
        return
    lower = pool / "images" / os.readlink(volume / "lower")
    layers = f"lowerdir={lower},upperdir={volume}/upper,workdir={volume}/work" if writable else f"lowerdir={volume}/upper:{lower}"
    with tempfile.TemporaryDirectory(dir=daemon.home) as merged:
        run("mount", "-t", "overlay", "-o", layers, "overlay", merged)
        try:
            yield pathlib.Path(merged) / "rootfs"
        finally:
            run("umount", "-l", merged)


def describe(root):
    """For each path below `root`: its mode, owner, the hash of its content or its link target, the first path of its inode, and its extended attributes."""
    paths = sorted(os.path.join(parent, name) for parent, directories, files in os.walk(root) for name in directories + files)
    inodes, out = {}, {}
    for path in paths:
        facts, name = os.lstat(path), os.path.relpath(path, root)
        content = os.readlink(path) if stat.S_ISLNK(facts.st_mode) else hash_of(pathlib.Path(path).read_bytes()) if stat.S_ISREG(facts.st_mode) else ""
        attributes = {key: os.getxattr(path, key, follow_symlinks=False) for key in os.listxattr(path, follow_symlinks=False) if key != "security.selinux"}
        out[name] = {"mode": facts.st_mode, "owner": (facts.st_uid, facts.st_gid), "content": content, "attributes": attributes,
                     "inode": inodes.setdefault((facts.st_dev, facts.st_ino), name)}
    return out


def hash_of(content):
    return hashlib.sha256(content).hexdigest()[:24]


def tree_of(daemon, name):
    with root_of(daemon, name) as root:
        return describe(root)


def differences(got, wanted):
    return [f"{path}: {got.get(path)} instead of {wanted.get(path)}" for path in sorted({*got, *wanted}) if got.get(path) != wanted.get(path)]
