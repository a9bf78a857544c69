"""The image that nearly every test begins with: packed once, then handed over as it was."""

import hashlib
import os
import tempfile


def add_busybox(daemon, client, folder):
    """Gives a daemon the image that this client's `image build busybox` makes. `folder` keeps it for the next ones."""
    kept = folder / f"busybox@{client.stat().st_mtime_ns}"
    try:
        image = kept.read_bytes()
    except FileNotFoundError:
        daemon.troupe("image", "build", "busybox")
        return _keep(daemon, kept)
    status, error = daemon.outcome("POST", "/1.0/images", image, {"Content-Type": "application/octet-stream"})
    assert status == 200, error
    status, error = daemon.outcome("POST", "/1.0/images/aliases", {"name": "busybox", "target": hashlib.sha256(image).hexdigest()})
    assert status in (200, 201), error


def busybox_file(daemon, client, directory):
    """The file of that image, for another server. The daemon does not keep the image."""
    add_busybox(daemon, client, directory)
    daemon.lxc("image", "delete", "busybox")
    return directory / f"busybox@{client.stat().st_mtime_ns}"


def _keep(daemon, kept):
    """Several may do so at the same moment: it is there as a whole or not at all."""
    status, image = daemon.request("GET", f"/1.0/images/{daemon.get('/1.0/images/aliases/busybox')['target']}/export")
    assert status == 200, image
    kept.parent.mkdir(exist_ok=True)
    for old in kept.parent.glob("busybox@*"):
        old.unlink(missing_ok=True)
    file, path = tempfile.mkstemp(dir=kept.parent)
    with open(file, "wb") as out:
        out.write(image)
    os.rename(path, kept)
