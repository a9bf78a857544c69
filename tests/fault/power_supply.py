"""Power cuts. The daemon's state directory is on a disk that is a file on a btrfs, which copies it whole in one moment."""

import signal

from troupe_e2e import eventually, run


class PowerSupply:
    """For a test class with a `daemon` that has not started yet."""

    def install_disk(self):
        copies = self.daemon.home / "copies"
        copies.mkdir()
        run("truncate", "-s", "16G", f"{copies}.img")
        run("mkfs.btrfs", "-q", f"{copies}.img")
        run("mount", "-o", "loop", f"{copies}.img", copies)
        self.addCleanup(run, "umount", "-l", copies)  # a container of another test may hold the loop device of the disk in it
        self.disk = copies / "disk"
        run("truncate", "-s", "4G", self.disk)
        run("mkfs.ext4", "-q", "-F", self.disk)
        self.plug(self.disk)
        self.addCleanup(self.unplug)

    def plug(self, disk):
        run("mount", "-o", "loop,commit=600", disk, self.daemon.dir)  # no periodic commit makes up for a missing sync

    def cut_power(self, name):
        """Returns a disk with what has reached the daemon's disk by now. The daemon keeps running."""
        cut = self.disk.with_name(name)
        run("cp", "--reflink=always", self.disk, cut)
        return cut

    def release_pools(self):
        """Detaches what holds files of the state directory without being mounted in it. May be called repeatedly."""

    def unplug(self):
        def is_unmounted():
            if not self.daemon.dir.is_mount() or run("umount", "-R", self.daemon.dir, check=False).returncode == 0:
                return True
            self.release_pools()
            return False
        self.daemon.stop(signal.SIGKILL)
        eventually(is_unmounted, "the end of all that the daemon had open")

    def boot_from(self, cut):
        self.unplug()
        self.plug(cut)
        self.daemon.start()
