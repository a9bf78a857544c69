"""What image.os=Windows gives a VM. Windows itself is not available to tests: a Linux without virtio drivers stands in."""

import pathlib
import re
import tempfile
import unittest

from machine_e2e import BOOT_SECONDS
from small_guests import installer_iso
from spice_client import screen_of
from troupe_e2e import DaemonTest, eventually

DRIVERS = "ahci sd_mod sr_mod isofs e1000e xhci_pci usb_storage usbhid hid_generic evdev snd_hda_codec_generic snd_hda_intel".split()
SYSTEM = """
echo "virtio drivers: $(grep -c virtio /proc/modules)"
echo "tpm: $(cat /sys/class/tpm/tpm0/tpm_version_major)"
until [ -e /dev/snd/pcmC0D0p ] && grep -q Tablet /proc/bus/input/devices; do sleep 1; done
ip link set eth0 up
printf '#!/bin/sh\\n[ $1 != bound ] || { ip addr add $ip/24 dev eth0; ping -c 1 $router >/dev/null && echo "gateway answers"; }\\n' >/lease
chmod +x /lease
udhcpc -q -t 60 -s /lease
for name in Keyboard Tablet; do
  event=$(grep -l "QEMU USB $name" /sys/class/input/event*/device/name | cut -d/ -f5)
  echo "$name: $(head -c 96 /dev/input/$event | od -An -v -w24 -tu2 | awk '{ printf "%s/%s ", $9, $10 }')" &
done
echo "waiting for input"
while read line; do echo "typed $line"; done </dev/tty1
"""


class WindowsPreset(DaemonTest):
    def await_console(self, name, pattern):
        log = lambda: self.daemon.lxc_out("console", "--show-log", name)
        try:
            return eventually(lambda: re.search(pattern, log()), pattern, BOOT_SECONDS).string
        except AssertionError as late:
            raise AssertionError(f"{late}\n{log()[-2000:]}") from None

    def test_a_guest_without_virtio_drivers_installs_from_a_cd(self):
        work = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir=self.daemon.home)))
        name = self.daemon.name("windows")
        self.daemon.troupe("create", "--empty", "--vm", name, "-c", "image.os=Windows", "-c", "limits.memory=512MiB")
        self.addCleanup(self.daemon.delete, name)
        self.daemon.troupe("config", "device", "add", name, "cd", "disk", f"source={installer_iso(work, DRIVERS, SYSTEM)}")
        self.daemon.turn("start", name)
        self.await_console(name, "installed from the CD")
        log = self.await_console(name, "waiting for input")
        for line in ("virtio drivers: 0", "tpm: 2", "gateway answers"):
            self.assertIn(line, log)
        with screen_of(self.daemon, name) as screen:
            screen.type("hello\n")
            self.await_console(name, "typed hello")
            self.await_console(name, r"Keyboard: .*\b1/35 ")  # EV_KEY, KEY_H
            screen.click(100, 100)
            self.await_console(name, r"Tablet: .*\b3/0 3/1 ")  # EV_ABS, X and Y


if __name__ == "__main__":
    unittest.main(verbosity=2)
