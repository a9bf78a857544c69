"""A private daemon of Debian's package `lxd` (5.0), beside ours."""

import os
import pathlib
import shutil
import subprocess

from troupe_e2e import run

READY_SECONDS = 90
# At its start LXD downloads a list of instance types. This keeps the request on loopback, for which it uses no proxy.
NO_DOWNLOADS = {"HTTPS_PROXY": "http://127.0.0.1:1"}
# The names of a zpool and a volume group are global, and Troupe's pool "default" has that name.
POOL_CONFIGS = {"dir": "{}", "btrfs": "{size: 2GiB}", "zfs": "{size: 2GiB, zfs.pool_name: lxd}",
                "lvm": "{size: 2GiB, lvm.vg_name: lxd, volume.size: 256MiB}"}


class Lxd:
    """A real LXD with a state folder of its own and a pool "default"; `bridge` and `subnet` (10.1.2): with a network, too."""

    program, client, init = "lxd", "lxc", ("lxd", "init")

    @classmethod
    def is_installed(cls):
        return bool(shutil.which(cls.program))

    def __init__(self, home, driver="dir", bridge=None, subnet=None, launcher=(), pool_config=None):
        self.driver, self.bridge, self.subnet, self.launcher = driver, bridge, subnet, launcher
        self.pool_config = pool_config or POOL_CONFIGS[driver]
        self.dir, self.conf, self.log = home / "lxd", home / "lxd-client", home / "lxd.log"
        for folder in (self.dir, self.conf):
            folder.mkdir(mode=0o711)
        (self.conf / "config.yml").write_text("default-remote: local\nremotes:\n  local:\n    addr: unix://\n    public: false\n")
        # Debian's hooks of liblxc for lxcfs sleep half a second in each stop: nothing of LXD's own.
        hooks = home / "lxd-hooks"
        (hooks / "common.conf.d").mkdir(parents=True)
        paths = {"LXC_TEMPLATE_CONFIG": hooks, "DIR": self.dir, "CONF": self.conf}
        self.env = {**os.environ, **{f"{self.init[0].upper()}_{name}": str(path) for name, path in paths.items()}, "HOME": str(home)}
        self.start()

    def start(self):
        env = self.env if self.launcher else self.env | NO_DOWNLOADS  # a launcher enters a network without a route out
        self.process = subprocess.Popen([*self.launcher, shutil.which(self.program), "--group", "root", "--logfile", self.log], env=env, stdin=subprocess.DEVNULL,
                                        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True)
        return self

    def stop(self, how):
        self.process.send_signal(how)
        self.process.wait()

    def is_ready(self):
        asked = run(self.program, "waitready", f"--timeout={READY_SECONDS}", env=self.env, check=False, timeout=READY_SECONDS + 30)
        if asked.returncode != 0 or self.process.poll() is not None:
            return False
        run(*self.init, "--preseed", env=self.env, stdin=self.preseed())
        return True

    def preseed(self):
        text = f"storage_pools:\n- {{name: default, driver: {self.driver}, config: {self.pool_config}}}\n"
        card = ""
        if self.bridge:
            text += (f"networks:\n- name: {self.bridge}\n  type: bridge\n"
                     f"  config: {{ipv4.address: {self.subnet}.1/24, ipv4.nat: 'true', ipv6.address: none}}\n")
            card = f"    eth0: {{type: nic, name: eth0, network: {self.bridge}}}\n"
        return text + f"profiles:\n- name: default\n  devices:\n    root: {{type: disk, path: /, pool: default}}\n{card}"

    def lxc(self, *args, **more):
        return run(self.client, *args, env=self.env, **more)

    def delete_pool(self):
        for row in self.lxc("storage", "volume", "list", "default", "-c", "tn", "-f", "csv", check=False).stdout.splitlines():
            if row.startswith("custom,"):
                self.lxc("storage", "volume", "delete", "default", row.split(",")[1], check=False)
        self.lxc("profile", "device", "remove", "default", "root", check=False)
        self.lxc("storage", "delete", "default", check=False)

    def close(self):
        for name in self.lxc("list", "-c", "n", "-f", "csv", check=False).stdout.split():
            self.lxc("delete", "-f", name, check=False)
        if self.bridge:
            self.lxc("profile", "device", "remove", "default", "eth0", check=False)
            self.lxc("network", "delete", self.bridge, check=False)
        if self.driver in ("zfs", "lvm", "ceph"):
            self.delete_pool()
        self.process.terminate()
        try:
            self.process.wait(60)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
        self.unmount()

    def unmount(self):
        mounted = [line.split()[4] for line in pathlib.Path("/proc/self/mountinfo").read_text().splitlines() if f" {self.dir}/" in line]
        for folder in sorted(mounted, reverse=True):
            run("umount", "-l", folder, check=False)
        # Other tests' mount namespaces may have copied a pool's mount. Only the removal of the mount point ends those copies.
        for pool in list(self.dir.glob("storage-pools/*")):
            if not pool.is_symlink() and not any(pool.iterdir()):
                pool.rmdir()
                pool.mkdir(mode=0o711)
        backing = run("losetup", "-ln", "-O", "NAME,BACK-FILE", check=False).stdout.split("\n")
        for loop in [line.split()[0] for line in backing if f" {self.dir}/" in line]:
            run("losetup", "-d", loop, check=False)


class Incus(Lxd):
    """The same of Debian's package `incus-base`."""

    program = shutil.which("incusd") or "/usr/libexec/incus/incusd"
    client, init = "incus", ("incus", "admin", "init")
