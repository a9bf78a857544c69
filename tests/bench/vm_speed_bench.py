"""Disk and network throughput of a VM, and its downtime in a live migration, beside hand-tuned plain QEMU with the same guest.

Both guests run a shell on a TCP port, and are measured in turns. Downtime is the longest gap between answers to ping.
Troupe always encrypts a migration, so plain QEMU migrates both without and with TLS."""

import concurrent.futures
import contextlib
import itertools
import json
import os
import select
import socket
import statistics
import subprocess
import threading
import time

from bench_client import report, say
from identities import free_port
from pair_e2e import Pair
from small_guests import KERNEL_OPTIONS, micro_image
from troupe_e2e import eventually, run

ROUNDS = int(os.environ.get("BENCH_ROUNDS", "15"))
# Troupe's VMs can get more vCPUs while they run. That makes an emulated vCPU slower, so plain QEMU must allow it too.
CPUS = f"1,maxcpus={len(os.sched_getaffinity(0))}"
PING_SECONDS = 0.005
# The host's speed drifts within seconds, so each load is short, and the guests take many turns.
TURNS, MIB, DISK_MIB, LOAD_MIB, NETWORK_MIB, SMALL_BLOCKS = 4 * ROUNDS, 1 << 20, 256, 64, 16, 500
OURS, PLAIN = 200, 201  # the last byte of each guest's MAC address and IP address
HAS_KVM = os.access("/dev/kvm", os.W_OK)
GUEST = """
ip link set eth0 up; ip addr add SUBNET.$((0x$(cut -d: -f6 /sys/class/net/eth0/address)))/24 dev eth0
nc -ll -p 23 -e sh &
nc -ll -p 24 -e dd of=/dev/null bs=1M &
grep -qw plain /proc/cmdline && exec init
"""
DISK_LOADS = {"disk_write": (f"dd if=/dev/zero of=/dev/vda bs=1M count={LOAD_MIB} oflag=direct", LOAD_MIB),
              "disk_read": (f"dd if=/dev/vda of=/dev/null bs=1M count={LOAD_MIB} iflag=direct", LOAD_MIB),
              "disk_read_4k": (f"dd if=/dev/vda of=/dev/null bs=4k count={SMALL_BLOCKS} iflag=direct", SMALL_BLOCKS / 256)}
WRITE_LOAD = "(while :; do dd if=/dev/urandom of=/dev/vda bs=64k count=4 oflag=direct; usleep 50000; done) </dev/null >/dev/null 2>&1 &"


def exchange(address, port, data):
    """Sends the data, and returns how many bytes came until the guest closed."""
    with socket.create_connection((address, port), 600) as connection:
        connection.sendall(data)
        connection.shutdown(socket.SHUT_WR)
        return sum(map(len, iter(lambda: connection.recv(MIB), b"")))


def answers(address):
    with contextlib.suppress(OSError):
        return exchange(address, 23, b"echo\n")


def throughput(addresses, reverse):
    """For each load, MiB/s of each guest."""
    loads = {name: (23, f"{command} 2>/dev/null && echo\n".encode(), size) for name, (command, size) in DISK_LOADS.items()}
    loads["network_out"] = (23, f"dd if=/dev/zero bs=1M count={NETWORK_MIB} 2>/dev/null\n".encode(), NETWORK_MIB)
    loads["network_in"] = (24, bytes(NETWORK_MIB * MIB), NETWORK_MIB)
    out = {name: [0] * len(addresses) for name in loads}
    for name, (port, data, size) in loads.items():
        for number, address in sorted(enumerate(addresses), reverse=reverse):
            began = time.perf_counter()
            assert exchange(address, port, data) or port == 24, name
            out[name][number] = size / (time.perf_counter() - began)
    return out


def ping(address, stop):
    """The times of the answers. The program ping would spin at this interval, and take a CPU from the migration."""
    echo_request, times = bytes.fromhex("0800f7ff00000000"), []
    with socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP) as icmp:
        icmp.connect((address, 0))
        while not stop.is_set():
            icmp.send(echo_request)
            due = time.perf_counter() + PING_SECONDS
            while (left := due - time.perf_counter()) > 0 and select.select([icmp], [], [], left)[0]:
                icmp.recv(MIB)
                times.append(time.perf_counter())
    return times


def downtime(address, migrate):
    """In milliseconds."""
    exchange(address, 23, b"usleep 500000\n")  # the guest catches up after a pause
    stop = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pings = pool.submit(ping, address, stop)
        try:
            exchange(address, 23, b"usleep 100000\n")
            migrate()
            eventually(lambda: answers(address), "the migrated guest")
            exchange(address, 23, b"usleep 100000\n")
        finally:
            stop.set()
    return max(after - before for before, after in itertools.pairwise(pings.result())) * 1000


class PlainQemu:
    """virtio-blk with an I/O thread, io_uring and no page cache; a tap NIC, with vhost-net under KVM."""

    def __init__(self, work, number, bridge, boot, *more):
        self.tap, disk = f"plain{os.getpid() % 10000}t{number}", work / f"plain{number}.img"
        disk.unlink(missing_ok=True)
        run("truncate", "--size", f"{DISK_MIB}M", disk)
        run("ip", "tuntap", "add", self.tap, "mode", "tap", "vnet_hdr")
        run("ip", "link", "set", self.tap, "master", bridge, "up")
        ours, theirs = socket.socketpair()
        with theirs:
            self.process = subprocess.Popen(
                ["qemu-system-x86_64", "-nodefaults", "-display", "none", "-M", "q35", *(("-accel", "kvm", "-cpu", "host") if HAS_KVM else ("-accel", "tcg,thread=multi", "-cpu", "max")),
                 "-smp", CPUS, "-m", "256", "-object", f"tls-creds-psk,id=server,endpoint=server,dir={work}", "-object", f"tls-creds-psk,id=client,endpoint=client,dir={work}",
                 "-kernel", boot / "kernel", "-initrd", boot / "initrd", "-append", f"{KERNEL_OPTIONS} plain", "-object", "iothread,id=io",
                 "-blockdev", f"driver=file,node-name=disk,filename={disk},aio=io_uring,cache.direct=on,discard=unmap", "-device", "virtio-blk-pci,drive=disk,iothread=io,share-rw=on",
                 "-netdev", f"tap,id=net,ifname={self.tap},script=no,downscript=no,vhost={'on' if HAS_KVM else 'off'}",
                 "-device", f"virtio-net-pci,netdev=net,romfile=,mac=00:16:3e:00:00:{PLAIN:x}", "-chardev", "socket,id=qmp,fd=0", "-mon", "qmp,mode=control", *more], stdin=theirs)
        self.lines, self.events = ours.makefile("rw"), []
        self.lines.readline()
        self.call("qmp_capabilities")

    def close(self):
        self.process.kill()
        self.process.wait()
        run("ip", "link", "delete", self.tap)

    def call(self, command, arguments=None):
        print(json.dumps({"execute": command, "arguments": arguments or {}}), file=self.lines, flush=True)
        while "event" in (answer := json.loads(self.lines.readline())):
            self.events.append(answer)
        assert "return" in answer, answer
        return answer["return"]

    def await_event(self, name, status=None):
        while not any(each["event"] == name and each.get("data", {}).get("status") == status for each in self.events):
            self.events.append(json.loads(self.lines.readline()))

    def migrate_to(self, target, pauses_first, encrypts):
        """As QEMU's manual describes it for disks that are not shared."""
        nbd, memory = {"host": "127.0.0.1", "port": str(free_port())}, f"tcp:127.0.0.1:{free_port()}"
        target.call("nbd-server-start", {"addr": {"type": "inet", "data": nbd}})
        target.call("block-export-add", {"type": "nbd", "id": "disk", "node-name": "disk", "writable": True})
        for side, more in ((self, ("pause-before-switchover", "auto-converge")), (target, ())):
            side.call("migrate-set-capabilities", {"capabilities": [{"capability": name, "state": True} for name in ("events", *more)]})
        self.call("migrate-set-parameters", {"max-bandwidth": 1 << 40, "tls-creds": "client" * encrypts})
        target.call("migrate-set-parameters", {"tls-creds": "server" * encrypts})
        target.call("migrate-incoming", {"uri": memory})
        self.call("blockdev-add", {"driver": "nbd", "node-name": "far", "server": {"type": "inet", **nbd}, "export": "disk", "discard": "unmap"})
        self.events.clear()
        self.call("blockdev-mirror", {"job-id": "mirror", "device": "disk", "target": "far", "sync": "full", "copy-mode": "write-blocking"})
        self.await_event("BLOCK_JOB_READY")
        if pauses_first:
            self.call("stop")
        self.call("migrate", {"uri": memory})
        self.await_event("MIGRATION", "pre-switchover")
        self.call("block-job-cancel", {"device": "mirror"})
        self.await_event("JOB_STATUS_CHANGE", "concluded")
        self.call("migrate-continue", {"state": "pre-switchover"})
        target.await_event("MIGRATION", "completed")
        target.call("nbd-server-stop")
        target.call("cont")
        self.process.kill()


def start_ours(near, name):
    near.lxc("image", "import", *micro_image(Pair.folder, "x86_64", script=GUEST.replace("SUBNET", near.subnet)), "--alias", "guest")
    near.lxc("storage", "volume", "create", "default", "data", "--type=block", f"size={DISK_MIB}MiB")
    near.lxc("init", "guest", name, "--vm", "-c", "boot.profile=micro", "-c", "limits.memory=256MiB", "-c", "migration.stateful=true", "-d", "root,size=16MiB")
    near.lxc("config", "device", "add", name, "eth0", "nic", "nictype=bridged", f"parent={near.bridge}", f"hwaddr=00:16:3e:00:00:{OURS:x}")
    near.lxc("config", "device", "add", name, "data", "disk", "pool=default", "source=data", "io.bus=virtio-blk")
    near.turn("start", name)
    run("cp", "-r", near.dir / f"storage-pools/default/virtual-machines/{name}/boot", Pair.folder)


def compare(pairs):
    ours, plain = zip(*pairs)
    return {"ours": round(statistics.median(ours), 1), "plain": round(statistics.median(plain), 1), "ratio": round(statistics.median(a / b for a, b in pairs), 2)}


def measure(stack):
    near, name = Pair.near, Pair.near.name("vm")
    for daemon in Pair.daemons:
        stack.callback(daemon.delete, name, check=False)
    start_ours(near, name)
    (Pair.folder / "keys.psk").write_text(f"qemu:{os.urandom(32).hex()}\n")
    plain = [PlainQemu(Pair.folder, 0, near.bridge, Pair.folder / "boot")]
    stack.callback(lambda: [each.close() for each in plain])
    ours_at, plain_at = (f"{near.subnet}.{last}" for last in (OURS, PLAIN))
    eventually(lambda: answers(ours_at) and answers(plain_at), "both guests", 300)
    say("throughput")
    rounds = [throughput((ours_at, plain_at), number % 2) for number in range(TURNS + 1)][1:]  # the first one allocates the disks
    say("downtime")
    for address in (ours_at, plain_at):
        exchange(address, 23, f"blkdiscard /dev/vda; {WRITE_LOAD}\n".encode())
    version = plain[0].call("query-version")["qemu"]
    pauses_first = version["major"] < 9 and not HAS_KVM  # as Troupe does, because such a QEMU can corrupt the guest's memory
    gaps, places, numbers = {False: [], True: []}, [("near", near), ("far", Pair.far)], itertools.cycle((1, 0))
    for _ in range(ROUNDS):
        (source, here), (target, there) = places
        plain[0].call("stop")  # only the measured guest takes CPU time
        ours = downtime(ours_at, lambda: Pair.client.lxc("move", f"{source}:{name}", f"{target}:{name}"))
        there.lxc("pause", name)
        plain[0].call("cont")
        here.lxc("storage", "volume", "delete", "default", "data")
        places.reverse()
        for encrypts, pairs in gaps.items():
            plain.append(PlainQemu(Pair.folder, next(numbers), near.bridge, Pair.folder / "boot", "-incoming", "defer"))
            pairs.append((ours, downtime(plain_at, lambda: plain[0].migrate_to(plain[1], pauses_first, encrypts))))
            plain.pop(0).close()
        there.lxc("start", name)
    return {"bench": "vm_speed", "qemu": "{major}.{minor}".format(**version), "kvm": HAS_KVM, "paused_for_all_memory": pauses_first,
            "downtime_ms": compare(gaps[False]), "downtime_ms_both_with_tls": compare(gaps[True]),
            "mib_per_second": {load: compare([each[load] for each in rounds]) for load in rounds[0]}}


def main():
    Pair.drivers = ("dir", "dir")
    Pair.setUpClass()
    with contextlib.ExitStack() as stack:
        stack.callback(Pair.tearDownClass)
        report(measure(stack))


if __name__ == "__main__":
    main()
