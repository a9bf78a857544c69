"""From a cached image of Debian's nginx to its first HTTP reply, with each product's own client, in turns with Incus and podman if they are installed.
Each container has a fixed address on a bridge, which is tried every 2 ms. The ratio is the peer's median divided by ours."""

import contextlib
import os
import pathlib
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from bench_client import BenchDaemon, Timings, report  # noqa: E402
from debian_applications import push  # noqa: E402
from oci_registry import Registry, has_incus_with_oci  # noqa: E402
from real_lxd import Incus  # noqa: E402
from troupe_e2e import BIN, run  # noqa: E402

ROUNDS = int(os.environ.get("BENCH_ROUNDS", "9"))


def await_page(address, client):
    for _ in range(60_000):
        assert not client.poll(), client.stderr.read()
        with contextlib.suppress(OSError), socket.create_connection((address, 80), 0.002) as connection:
            connection.settimeout(10)
            connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
            if connection.recv(100).startswith(b"HTTP/1.1 200"):
                return
        time.sleep(0.002)
    raise TimeoutError(address)


def one_round(number, bridge, subnet, env, launch, delete):
    """Milliseconds. The neighbor entry spares the host ARP's pause of a second."""
    address, hwaddr = f"{subnet}.{10 + number}", f"00:16:3e:00:01:{number:02x}"
    run("ip", "neighbor", "replace", address, "lladdr", hwaddr, "dev", bridge)
    begin = time.perf_counter()
    with subprocess.Popen(launch(address, hwaddr), env=env, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as client:
        await_page(address, client)
        took = time.perf_counter() - begin
    run(*delete, env=env)
    return took * 1000


def lxd_side(client, server):
    launch = lambda address, hwaddr: [client, "launch", "nginx", "web", "-d", f"eth0,ipv4.address={address}", "-d", f"eth0,hwaddr={hwaddr}"]
    return server.bridge, server.subnet, server.env, launch, [client, "delete", "-f", "web"]


def incus_side(ends, home, registry):
    incus = ends.enter_context(contextlib.closing(Incus(home, "btrfs", "benchincus", "10.98.1", pool_config="{size: 5GiB}")))
    assert incus.is_ready()
    incus.lxc("remote", "add", "registry", f"https://{registry.host}", "--protocol", "oci")
    incus.lxc("image", "copy", "registry:nginx", "local:", "--alias", "nginx", timeout=600)
    return lxd_side("incus", incus)


def podman_side(ends, home, image):
    podman = ["podman", "--root", home / "podman", "--runroot", home / "podman-run", "--network-config-dir", home / "podman-networks", "--storage-driver", "overlay"]
    if not os.path.exists("/sys/fs/cgroup/cgroup.controllers"):
        podman += ["--runtime", "runc"]  # crun refuses hybrid cgroups
    run(*podman, "network", "create", "--subnet", "10.98.2.0/24", "bench")
    ends.callback(run, *podman, "network", "rm", "-f", "-t", "0", "bench", check=False)
    start = [*podman, "run", "-d", "--network", "bench", "--ulimit", "nofile=1024", "--ulimit", "nproc=4096"]
    run(*start, image, timeout=600)  # keeps the bridge, as the others do
    bridge = run(*podman, "network", "inspect", "bench", "--format", "{{.NetworkInterface}}").stdout.strip()
    return bridge, "10.98.2", None, lambda address, hwaddr: [*start, "--name", "web", "--ip", address, "--mac-address", hwaddr, image], [*podman, "rm", "-f", "-t", "0", "web"]


def main(ends):
    registry = ends.enter_context(contextlib.closing(Registry()))
    os.environ.update(registry.env)
    home = pathlib.Path(ends.enter_context(tempfile.TemporaryDirectory(prefix="troupe-peers-", dir="/var/tmp", ignore_cleanup_errors=True)))
    home.chmod(0o711)
    image, daemon, timings = push(registry, "nginx"), BenchDaemon("btrfs", "{size: 5GiB}"), Timings()
    ends.callback(daemon.finish)
    daemon.start().set_up().troupe("image", "copy", f"docker:{image}", "local:", "--alias", "nginx")
    sides = {"troupe": lxd_side(BIN / "troupe", daemon)}
    if Incus.is_installed() and has_incus_with_oci():
        sides["incus"] = incus_side(ends, home, registry)
    if shutil.which("podman"):
        sides["podman"] = podman_side(ends, home, image)
    for number in range(ROUNDS + 1):
        for name, side in sides.items():
            timings.add(name if number else f"{name}_first", one_round(number, *side))
    report({"times": timings.report(), "ratio": {name: round(statistics.median(timings.all[name]) / statistics.median(timings.all["troupe"]), 2) for name in sides}})


if __name__ == "__main__":
    with contextlib.ExitStack() as stack:
        main(stack)
