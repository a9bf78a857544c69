"""The storage drivers of the two pools, and what they keep outside a host's namespaces."""

import contextlib
import os
import pathlib
import shutil
import subprocess

from world.system import SetUpError, end_to_end_module, mount_new_disk, run, within

POOL_MIB = {"dir": 200, "btrfs": 400, "zfs": 512, "lvm": 1024, "ceph": 2048}
SHARED = ("dir", "ceph")  # can be the shared pool of a cluster
OUTSIDE_THE_HOST = ("zfs", "lvm", "ceph")
NEEDED_PROGRAMS = {"zfs": "zpool", "lvm": "lvm", "ceph": "ceph-osd"}
SHARED_POOL_DIRECTORY = "/mnt/shared"
VOLUME_SIZE = "volume.size=96MiB"
VM_FACTOR = 4  # each VM has its kernel beside its disk
RELEASE_SECONDS = 60


def for_cluster(drivers):
    """In a cluster, the first pool is shared and the second is not."""
    main, spare = drivers
    if main not in SHARED:
        return "dir", main
    return main, "dir" if spare == "ceph" else spare


def missing_programs(drivers):
    return [NEEDED_PROGRAMS[driver] for driver in drivers if driver in NEEDED_PROGRAMS and not shutil.which(NEEDED_PROGRAMS[driver])]


def member_config(world, driver, host, pool, is_shared):
    """The keys that each member of a cluster sets for itself."""
    if driver == "ceph":
        return [f"source={'shared' if is_shared else host}-{pool}"]
    if is_shared:
        return [f"source={SHARED_POOL_DIRECTORY}"]
    name = kernel_prefix(world.name, host) + pool
    if driver == "zfs":
        return [f"source={attach_new_disk(world.directory / f'{name}.img', POOL_MIB[driver])}", f"zfs.pool_name={name}"]
    size = f"size={POOL_MIB[driver] * (VM_FACTOR if world.has_vms else 1)}MiB"
    return [size, f"lvm.vg_name={name}"] if driver == "lvm" else [size]


def common_config(world, driver, is_shared):
    if driver == "ceph":
        return [f"ceph.cluster_name={world.name}", "ceph.osd.pg_num=4", VOLUME_SIZE]
    return [VOLUME_SIZE] if driver == "lvm" else ["dir.shared=true"] * is_shared


def kernel_prefix(run_name, host=""):
    """Zpools and volume groups have no namespaces, so their names begin with this. It has no dash, which the device mapper would double."""
    return "".join(f"{name}." for name in (run_name.replace("-", "_"), host) if name)


def configure_lvm():
    """The hosts have no udev, so LVM must create its device nodes itself."""
    run("mount", "-t", "tmpfs", "-o", "mode=755", "hidden", "/etc/lvm")
    pathlib.Path("/etc/lvm/lvm.conf").write_text("activation { udev_sync = 0 udev_rules = 0 }\n")


def attach_new_disk(image, size_mib):
    """A loop device that ends with this process and its last other user. ZFS would look for a loop file outside the host's mount namespace."""
    run("truncate", f"--size={size_mib}M", image)
    device = run("losetup", "--find", "--show", image).strip()
    os.open(device, os.O_RDONLY)
    run("losetup", "--detach", device)
    return device


def imported_zpools(prefix):
    names = (state.parent.name for state in pathlib.Path("/proc/spl/kstat/zfs").glob("*/state"))
    return [name for name in names if name.startswith(prefix)]


def mapped_volumes(prefix):
    """The names of the active logical volumes, each with the devices that it is on."""
    found = {}
    for device in pathlib.Path("/sys/block").glob("dm-*"):
        with contextlib.suppress(OSError):  # it has just been removed
            found[(device / "dm/name").read_text().strip()] = os.listdir(device / "slaves")
    return {name: disks for name, disks in found.items() if name.startswith(prefix)}


def left_in_kernel(run_name, host=""):
    prefix = kernel_prefix(run_name, host)
    return [f"zpool {name}" for name in imported_zpools(prefix)] + [f"logical volume {name}" for name in mapped_volumes(prefix)]


def release_pools(run_name, host=""):
    """Takes the zpools and volume groups out of the kernel, as a loss of power would. The processes that used them must have ended."""
    prefix = kernel_prefix(run_name, host)
    loops = {disk for disks in mapped_volumes(prefix).values() for disk in disks if disk.startswith("loop")}
    for loop in loops:
        attempt("losetup", "--detach", f"/dev/{loop}")  # takes effect when its last volume is removed

    def is_released():
        for name in imported_zpools(prefix):
            attempt("zpool", "export", "-f", name)
        for name in mapped_volumes(prefix):
            attempt("dmsetup", "remove", "--noudevsync", "--noudevrules", name)  # a thin pool stays until the round after its volumes
        return not left_in_kernel(run_name, host)

    if not within(RELEASE_SECONDS, is_released):
        raise SetUpError(f"still in use: {', '.join(left_in_kernel(run_name, host))}")
    if nodes := [*pathlib.Path("/dev").glob(f"{prefix}*"), *pathlib.Path("/dev/mapper").glob(f"{prefix}*")]:
        run("rm", "-r", *nodes)


def ceph_daemon():
    """The name of the daemon that can map RBD images with this kernel."""
    return end_to_end_module("ceph_e2e").PROGRAM


def start_ceph(world, address):
    """Its files and processes end with the run's namespaces."""
    module, disk = end_to_end_module("ceph_e2e"), world.directory / "ceph"
    mount_new_disk(disk, 2 * POOL_MIB["ceph"])
    run("mount", "--bind", disk, "/var/tmp")
    run("mount", "-t", "tmpfs", "-o", "mode=755", "hidden", "/etc/ceph")
    ceph = module.Ceph(address, size=POOL_MIB["ceph"] << 20)
    pathlib.Path(f"/etc/ceph/{world.name}.conf").symlink_to(ceph.conf)
    return ceph


def detach_rbd_loops(run_name, host=""):
    """Each loop device ends with its last user. Call it while the host still exists: afterwards, nothing shows whose they are."""
    for file in pathlib.Path("/sys/block").glob("loop*/loop/backing_file"):
        if attempt("cat", file).startswith(os.path.join(f"/etc/ceph/{run_name}.exports", host, "")):
            attempt("losetup", "--detach", f"/dev/{file.parts[3]}")


def attempt(*words):
    """The output of a program that may fail, because a device is busy or has just gone."""
    return subprocess.run([str(word) for word in words], capture_output=True, text=True).stdout
