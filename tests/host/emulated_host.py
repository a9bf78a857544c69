"""A Debian host in QEMU, with cgroup v2, AppArmor and a working KVM (QEMU emulates AMD's SVM). It has no NIC.

Commands reach it through QEMU's guest agent. Its disk is not written: each host starts from the same state."""

import base64
import dataclasses
import itertools
import json
import os
import platform
import shlex
import socket
import subprocess
import time

from host_image import make_disk
from small_guests import sysroot
from troupe_e2e import eventually, run

BOOT_SECONDS, COMMAND_SECONDS = 400, 600
MEMORY = "memory"  # the file of a saved state
CPU = "max,la57=off,erms=off,fsrm=off"  # five-level paging and string instructions are slow to emulate; Linux hangs with fsrm but no erms
# With random addresses QEMU translates a program's code again at each start, which then takes half as long again.
KERNEL_OPTIONS = "root=/dev/vda rw norandmaps mitigations=off init_on_alloc=0 quiet loglevel=4 random.trust_cpu=on cryptomgr.notests tsc=reliable no_timer_check systemd.default_timeout_start_sec=900"


@dataclasses.dataclass
class Board:
    """QEMU with the options that choose the host's hardware."""

    command: tuple = ("qemu-system-x86_64", "-cpu", CPU, "-M", "q35")
    kernel_options: str = "console=ttyS0"
    memory_mib: int = 4096


ARM64_BOARD = Board(("qemu-system-aarch64", "-cpu", "cortex-a72", "-M", "virt"), "console=ttyAMA0")


def iommu_board(*devices):
    """With an IOMMU, and these words for QEMU. Debian 12's QEMU has no SR-IOV NIC, so the one of its backports is unpacked."""
    command = ["qemu-system-x86_64"]
    if platform.freedesktop_os_release()["VERSION_ID"] == "12":
        root = sysroot("qemu-backports", "amd64", *(f"{name}/bookworm-backports" for name in ("qemu-system-x86", "qemu-system-common", "qemu-system-data", "seabios"))) / "usr"
        libraries = root / "lib/x86_64-linux-gnu"
        command = ["env", f"LD_LIBRARY_PATH={libraries}", f"QEMU_MODULE_DIR={libraries}/qemu", root / "bin/qemu-system-x86_64", "-L", root / "share/qemu", "-L", root / "share/seabios"]
    # With more memory the registers of the VFs are mapped above 4 GiB, and there QEMU 10.0.2's do not reach their PF.
    return Board((*command, "-cpu", CPU, "-M", "q35", "-device", "intel-iommu,intremap=on,caching-mode=on", *devices), "console=ttyS0 intel_iommu=on iommu=pt", 2560)


def _root_disk(image, state):
    """QEMU's options for it."""
    if not state:
        return f"file={image / 'root.img'},format=raw,snapshot=on"
    if (state / MEMORY).exists():
        return f"file={state / 'root.qcow2'},format=qcow2,snapshot=on"
    run("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", image / "root.img", state / "root.qcow2")
    return f"file={state / 'root.qcow2'},format=qcow2"


class EmulatedHost:
    """`payload`: a directory that the host sees at /mnt. `work`: an empty directory.

    `slow_clock`: while the host is busy, its clock advances by 1 ns per instruction. Timeouts then expire as on real hardware.

    `disks`: the number of blank disks of 8 GiB, which are /dev/vdc and the following.

    `state`: a directory for the disk and memory of a host with the same hardware. If it is empty, this host boots, and
    save() fills it. Otherwise this host goes on from there, after resume()."""

    def __init__(self, image, payload, work, cpus, slow_clock, disks, board, state=None):
        self.work, self.numbers = work, itertools.count(1)
        make_disk(work / "payload.img", "4G", payload)
        blank = [work / f"blank{number}.img" for number in range(disks)]
        for file in blank:
            run("truncate", "--size", "8G", file)
        disk_options = [_root_disk(image, state), *(f"file={file},format=raw,snapshot=on" for file in (work / "payload.img", *blank))]
        drives = [word for options in disk_options for word in ("-drive", f"{options},if=virtio,cache=unsafe")]
        # All CPUs share one thread: boots with a thread for each have hung now and then.
        command = [*board.command, "-accel", "tcg,thread=single,tb-size=1024", "-smp", str(cpus), "-m", str(board.memory_mib), "-nodefaults",
                   "-display", "none", "-kernel", image / "vmlinuz", "-initrd", image / "initrd.img", "-append", f"{KERNEL_OPTIONS} {board.kernel_options}", *drives,
                   "-device", "virtio-rng-pci", "-serial", f"file:{work / 'console.log'}", "-device", "virtio-serial-pci",
                   "-qmp", f"unix:{work / 'qmp'},server=on,wait=off",
                   "-chardev", "socket,id=agent,fd=0", "-device", "virtserialport,chardev=agent,name=org.qemu.guest_agent.0",
                   "-chardev", "file,id=output,path=/dev/stderr,append=on", "-device", "virtserialport,chardev=output,name=output"]
        command += ["-icount", "shift=0"] if slow_clock else []
        command += ["-incoming", f"exec:cat {shlex.quote(str(state / MEMORY))}"] if state and (state / MEMORY).exists() else []
        self.agent, theirs = socket.socketpair()
        with theirs:
            self.qemu = subprocess.Popen(["setpriv", "--pdeathsig=KILL", *command], stdin=theirs, env={**os.environ, "TMPDIR": str(work)})
        self.received = b""

    def close(self):
        self.qemu.kill()
        self.qemu.wait()
        self.agent.close()

    def console(self):
        return (self.work / "console.log").read_text(errors="replace")[-4000:]

    def _ask(self, command, seconds=COMMAND_SECONDS, **arguments):
        """The agent's answer. Raises TimeoutError. 0xFF resets the agent's parser; answers to earlier requests are skipped."""
        number = next(self.numbers)
        self.agent.settimeout(seconds)
        self.agent.sendall(b"\xff" + json.dumps({"execute": command, "arguments": arguments, "id": number}).encode() + b"\n")
        while True:
            while b"\n" not in self.received:
                more = self.agent.recv(1 << 16)
                assert more, f"QEMU has ended\n{self.console()}"
                self.received += more
            line, self.received = self.received.split(b"\n", 1)
            if f'"id": {number}}}'.encode() in line or f'"id": {number},'.encode() in line:
                answer = json.loads(line)
                assert "error" not in answer, answer
                return answer["return"]

    def _boot_id(self):
        """None while the agent does not answer: what is sent before it has opened its port is lost."""
        try:
            file = self._ask("guest-file-open", 3, path="/proc/sys/kernel/random/boot_id")
            return self._ask("guest-file-read", 3, handle=file)["buf-b64"]
        except TimeoutError:
            return None

    def await_boot(self, after=None):
        try:
            self.boot_id = eventually(lambda: (found := self._boot_id()) != after and found, "the host's boot", BOOT_SECONDS)
        except AssertionError as late:
            raise AssertionError(f"{late}\n{self.console()}") from None
        self.run("systemctl is-system-running --wait || true; mount /dev/vdb /mnt")  # from fstab it would time out on a busy machine

    def save(self, state):
        """Ends the host. Those that go on from its state have other payloads, so it forgets its own."""
        self.run("umount /mnt; blockdev --flushbufs /dev/vdb")
        with socket.socket(socket.AF_UNIX) as qmp:
            qmp.connect(str(self.work / "qmp"))
            answers = (answer for answer in map(json.loads, qmp.makefile()) if answer.keys() & {"return", "error"})

            def execute(command, **arguments):
                qmp.sendall(json.dumps({"execute": command, "arguments": arguments}).encode())
                answer = next(answers)
                assert "return" in answer, answer
                return answer["return"]

            execute("qmp_capabilities")
            execute("migrate-set-parameters", **{"max-bandwidth": 1 << 40})
            execute("migrate", uri=f"exec:cat >{shlex.quote(str(state / MEMORY))}")
            eventually(lambda: execute("query-migrate")["status"] in ("completed", "failed"), "the saved state")
            assert execute("query-migrate")["status"] == "completed", execute("query-migrate")
            execute("quit")
        self.qemu.wait()

    def resume(self):
        self.boot_id = eventually(self._boot_id, "the host's resumption", BOOT_SECONDS)
        self.run(f"date --set @{time.time():.0f}; mount /dev/vdb /mnt")

    def reboot(self):
        self._ask("guest-exec", path="/bin/sh", arg=["-c", "sleep 1; /bin/systemctl reboot"])  # the agent may stop before it could report the end
        self.await_boot(after=self.boot_id)

    def run(self, script, check=True, seconds=COMMAND_SECONDS):
        """Runs a shell script as root and returns what it has printed, errors included."""
        environment = ["PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "LC_ALL=C.UTF-8"]
        pid = self._ask("guest-exec", path="/bin/sh", arg=["-ec", f"exec 2>&1 </dev/null\n{script}"], env=environment, **{"capture-output": True})["pid"]
        deadline = time.monotonic() + seconds
        while not (status := self._ask("guest-exec-status", pid=pid))["exited"]:
            assert time.monotonic() < deadline, f"still running after {seconds} s: {script}\n{self.console()}"
            time.sleep(1)  # the agent reports no end by itself, and each question takes emulated CPU time
        printed = base64.b64decode(status.get("out-data", "")).decode(errors="replace").strip()
        assert not check or status.get("exitcode") == 0, f"{script}\n  exit code {status.get('exitcode')}\n{printed}"
        return printed

    def run_aloud(self, command, seconds):
        """As run(), and its output goes to our standard error meanwhile, so that a hang shows where it is."""
        return self.run(shlex.join(["bash", "-o", "pipefail", "-c", f"{command} 2>&1 | tee /dev/virtio-ports/output"]), seconds=seconds)
