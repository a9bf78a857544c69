"""The storage drivers of the two pools, and what they keep outside a host's namespaces."""

import os
import pathlib
import shutil
import subprocess

from world.system import end_to_end_module, mount_new_disk, run

POOL_MIB = {"dir": 200, "btrfs": 400, "ceph": 2048}
SHARED = ("dir", "ceph")  # can be the shared pool of a cluster
OUTSIDE_THE_HOST = ("ceph",)
NEEDED_PROGRAMS = {"ceph": "ceph-osd"}
SHARED_POOL_DIRECTORY = "/mnt/shared"
VOLUME_SIZE = "volume.size=96MiB"
VM_FACTOR = 4  # each VM has its kernel beside its disk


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
    return [f"size={POOL_MIB[driver] * (VM_FACTOR if world.has_vms else 1)}MiB"]


def common_config(world, driver, is_shared):
    if driver == "ceph":
        return [f"ceph.cluster_name={world.name}", "ceph.osd.pg_num=4", VOLUME_SIZE]
    return ["dir.shared=true"] * is_shared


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
