"""Support for tests of the Ceph drivers: a private Ceph cluster with one monitor and one OSD."""

import atexit
import contextlib
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import tempfile
import uuid

from identities import free_port
from troupe_e2e import eventually, run

HAS_KERNEL_RBD = run("modprobe", "--dry-run", "rbd", check=False).returncode == 0
# Without the kernel's drivers, FUSE makes the block devices and the CephFS mounts: see tests/loops/.
PROGRAM = "trouped" if HAS_KERNEL_RBD else "trouped_with_loops"
IS_EMULATED = socket.gethostname() == "real-host"
START_SECONDS = 600  # in an emulated host

SETTINGS = """[global]
fsid = {fsid}
mon_host = [v2:{address}:{ports[0]},v1:{address}:{ports[1]}]
public_addr = {address}
keyring = {home}/keyring
run_dir = {home}
admin_socket =
log_file = {home}/$name.log
mon_cluster_log_file = {home}/cluster.log
crash_dir = {home}/crash
mon_data = {home}/mon
mgr_data = {home}/mgr
osd_data = {home}/osd
mds_data = {home}/mds
mgr_initial_modules =
mon_allow_pool_delete = true
mon_allow_pool_size_one = true
mon_max_pg_per_osd = 1000
mon_data_avail_crit = 1
osd_pool_default_size = 1
osd_pool_default_pg_num = 4
osd_pool_default_pg_autoscale_mode = off
# A lone OSD that was frozen for longer than its read lease delays some requests forever.
osd_pool_default_read_lease_ratio = 100
osd_crush_chooseleaf_type = 0
bluestore_block_size = {size}
osd_mclock_skip_benchmark = true
paxos_propose_interval = {commit_seconds}
mds_tick_interval = 1
rbd_default_map_options = noudev
rgw_bucket_quota_ttl = 0
[mds]
# It answers `ceph tell` only if it has this socket.
admin_socket = {home}/$name.asok
[client]
log_file =
"""
# An emulated host tests the kernel's clients. With these settings the servers leave it most of its CPU time.
LIGHT_SETTINGS = """[global]
osd_objectstore = memstore
memstore_device_bytes = {size}
osd_op_num_shards = 1
osd_op_num_threads_per_shard = 1
osd_op_queue = wpq
osd_enable_op_tracker = false
ms_async_op_threads = 1
""" + "".join(f"debug_{part} = 0/0\n" for part in "asok auth heartbeatmap mds mon monc ms objclass osd paxos rados rbd".split())


class Ceph:
    """`enter`: the command that enters the network namespace with that address. `commit_seconds`: Ceph's default is 1."""

    def __init__(self, address="127.0.0.1", enter=(), size=8 << 30, commit_seconds=0.02, ports=None):
        self.name = f"test{uuid.uuid4().hex[:12]}"
        self.home = pathlib.Path(tempfile.mkdtemp(prefix=f"ceph-{self.name}-", dir="/var/tmp"))
        self.conf = pathlib.Path(f"/etc/ceph/{self.name}.conf")
        self.address, self.enter, self.daemons = address, list(enter), {}
        atexit.register(self.close)
        fsid, ports = uuid.uuid4(), ports or (free_port(), free_port())
        settings = SETTINGS + (LIGHT_SETTINGS if IS_EMULATED else "")
        self.conf.write_text(settings.format(fsid=fsid, address=address, ports=ports, home=self.home, size=size, commit_seconds=commit_seconds))
        self._create_keys()
        run("monmaptool", "--create", "--fsid", fsid, "--addv", "a", f"[v2:{address}:{ports[0]},v1:{address}:{ports[1]}]", self.home / "monmap")
        self.tool("ceph-mon", "--mkfs", "--id", "a", "--monmap", self.home / "monmap")
        self._start("mon", "a")
        osd = uuid.uuid4()
        self.command("osd", "new", osd, "0")
        for directory in ("osd", "mgr", "mds"):
            (self.home / directory).mkdir()
        self.tool("ceph-osd", "--mkfs", "--id", "0", "--osd-uuid", osd)
        self._start("osd", "0")
        eventually(lambda: self.command("osd", "stat")["num_up_osds"] == 1, "the OSD", START_SECONDS)

    def start_manager(self):
        """Only statistics need it, and it takes more CPU time than the rest."""
        self._start("mgr", "a")

    def start_file_system(self, name="files"):
        self._start("mds", "a")
        for pool in (f"{name}-meta", f"{name}-data"):
            self.command("osd", "pool", "create", pool, "4")
        self.tool("ceph", "fs", "new", name, f"{name}-meta", f"{name}-data")
        eventually(lambda: "up:active" in self.tool("ceph", "mds", "stat"), "the metadata server", START_SECONDS)

    def start_standby(self):
        """A metadata server for a second file system."""
        self._start("mds", "b")

    def start_gateway(self):
        """Returns the URL of its S3 API."""
        port = free_port()
        self.daemons["gateway"] = subprocess.Popen([*self.enter, "radosgw", "--conf", self.conf, "--name", "client.admin", "--foreground",
                                                    f"--rgw-frontends=beast endpoint={self.address}:{port}", "--rgw-thread-pool-size=8"],
                                                   stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        eventually(lambda: f":{port} " in run(*self.enter, "ss", "-Hltn").stdout, "the gateway", START_SECONDS)
        return f"http://{self.address}:{port}"

    def _create_keys(self):
        everything = {kind: "allow *" for kind in ("mon", "osd", "mgr", "mds")}
        users = {"mon.": {"mon": "allow *"}, "client.admin": everything, "mgr.a": everything, "mds.a": everything, "mds.b": everything, "osd.0": {**everything, "mon": "allow profile osd"},
                 "client.volumes": {"mon": "profile rbd", "osd": "profile rbd"}}
        (self.home / "keyring").write_text("".join(
            f"[{user}]\nkey = {run('ceph-authtool', '--gen-print-key').stdout}" + "".join(f'caps {kind} = "{cap}"\n' for kind, cap in caps.items())
            for user, caps in users.items()))

    def _start(self, kind, name):
        self.daemons[kind, name] = subprocess.Popen([*self.enter, f"ceph-{kind}", "--conf", self.conf, "--id", name, "--foreground"],
                                              stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def tool(self, program, *args):
        return run(*self.enter, program, "--conf", self.conf, *args, timeout=START_SECONDS).stdout

    def command(self, *args):
        return json.loads(self.tool("ceph", "--format", "json", *args).strip() or "null")

    def images(self, pool):
        """The names of the RBD images, and of their snapshots as IMAGE@NAME."""
        def complete_list():  # it can fail or hang if an image is renamed or removed meanwhile
            done = run("timeout", "--signal=KILL", "60", *self.enter, "rbd", "--conf", self.conf, "list", "--long", "--format", "json", pool, check=False)
            return done.returncode == 0 and done.stdout
        listed = json.loads(eventually(complete_list, f"the images of {pool}", 180))
        return {each["image"] + (f"@{each['snapshot']}" if "snapshot" in each else "") for each in listed}

    def catalog(self, pool, prefix="", name="troupe.catalog"):
        return [key for key in self.tool("rados", "--pool", pool, "listomapkeys", name).split() if key.startswith(prefix)]

    def value(self, pool, name, key):
        file = self.home / "value"
        file.write_text("")
        run(*self.enter, "rados", "--conf", self.conf, "--pool", pool, "getomapval", name, key, file, check=False)  # the key may have gone
        return file.read_text()

    def blocklist(self):
        """{address: until when}"""
        return self.command("osd", "dump")["blocklist"]

    @contextlib.contextmanager
    def frozen(self):
        for daemon in self.daemons.values():
            daemon.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            for daemon in self.daemons.values():
                daemon.send_signal(signal.SIGCONT)

    def close(self):
        atexit.unregister(self.close)
        exports = self.conf.with_suffix(".exports")
        for pid in exports.glob("*/*/pid"):
            with contextlib.suppress(OSError):
                os.kill(int(pid.read_text()), signal.SIGKILL)
            disk = str(pid.with_name("disk"))
            for backing in pathlib.Path("/sys/block").glob("loop*/loop/backing_file"):
                with contextlib.suppress(OSError):
                    if backing.read_text().strip() == disk:
                        run("losetup", "--detach", f"/dev/{backing.parts[3]}", check=False)
            run("umount", "--lazy", disk, check=False)
        for daemon in self.daemons.values():
            daemon.kill()
            daemon.wait()
        self.conf.unlink(missing_ok=True)
        for directory in (self.home, exports):
            shutil.rmtree(directory, ignore_errors=True)
