"""File pull, exec output and a copy between servers with the `troupe` client, each beside a plain socket copy of the same bytes.
The ratio is our median rate to the floor's."""

import os
import socket
import ssl
import statistics
import subprocess
import time

from bench_client import BenchDaemon, report, say
from identities import free_port
from troupe_e2e import BIN

MIB = 1 << 20
SIZE_MIB = int(os.environ.get("BENCH_SIZE_MIB", "512"))
ROUNDS = int(os.environ.get("BENCH_ROUNDS", "5"))


def socket_copy(source, target, certificate=None):
    """Two processes with read and write of 1 MiB: through a Unix socket, or with TLS over loopback into a synced file."""
    if certificate:
        with socket.create_server(("127.0.0.1", 0)) as listener:
            near, far = socket.create_connection(listener.getsockname()), listener.accept()[0]
    else:
        near, far = socket.socketpair()
    block = memoryview(bytearray(MIB))
    if (sender := os.fork()) == 0:
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*certificate)
            context.num_tickets = 0
            near = context.wrap_socket(near, server_side=True)
        with open(source, "rb", 0) as file:
            while count := file.readinto(block):
                near.sendall(block[:count])
        os._exit(0)
    near.close()
    if certificate:
        context = ssl.create_default_context(cafile=certificate[0])
        context.check_hostname = False
        far = context.wrap_socket(far)
    with far, open(target, "wb", MIB) as file:
        while count := far.recv_into(block):
            file.write(block[:count])
        file.flush()
        if certificate:
            os.fsync(file.fileno())
    os.waitpid(sender, 0)


def compare(ours, floor, after=lambda: None):
    rates = {"troupe": [], "floor": []}
    for _ in range(ROUNDS):
        for name, work in (("troupe", ours), ("floor", floor)):
            begin = time.perf_counter()
            work()
            rates[name].append(SIZE_MIB / (time.perf_counter() - begin))
        after()
    medians = {name: statistics.median(some) for name, some in rates.items()}
    return {**{f"{name}_mib_s": round(rate) for name, rate in medians.items()}, "ratio": round(medians["troupe"] / medians["floor"], 2)}


def measure(near, far):
    name = near.launch("data")
    source, target = near.dir / f"storage-pools/default/containers/{name}/rootfs/root/large", far.dir / "storage-pools/default/floor"
    source.write_bytes(os.urandom(MIB) * SIZE_MIB)
    os.sync()
    for remote, daemon in (("near", near), ("far", far)):
        daemon.lxc("config", "set", "core.https_address", f"127.0.0.1:{free_port()}")
        near.troupe("remote", "add", remote, daemon.lxc_out("config", "trust", "add", "--name", "bench").splitlines()[-1])
    client = lambda *words: lambda: subprocess.run([BIN / "troupe", *words], env=near.env, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, check=True)
    local_floor = lambda: socket_copy(source, os.devnull)
    figures = {"file_pull": compare(client("file", "pull", f"{name}/root/large", "-"), local_floor),
               "exec_output": compare(client("exec", name, "--", "dd", "if=/root/large", "bs=1M", "status=none"), local_floor)}
    near.turn("stop", name, force=True)
    figures["copy"] = compare(client("copy", f"near:{name}", f"far:{name}"), lambda: socket_copy(source, target, (near.dir / "server.crt", near.dir / "server.key")),
                              lambda: (far.delete(name), target.unlink(), os.sync()))
    return figures


if __name__ == "__main__":
    say("data paths")
    daemons = [BenchDaemon("btrfs", "{size: 4GiB}") for _ in range(2)]
    try:
        for each in daemons:
            each.start().set_up()
        daemons[0].add_busybox()
        report({"data_paths": measure(*daemons)})
    finally:
        for each in daemons:
            each.finish()
