#!/usr/bin/env -S ./dev explore
# The removal of the NIC fails. What it leaves blocks the clean stop when the host shuts down.
setting one-server dir dir
troupe launch guest web
troupe config device add web extra nic nictype=physical parent=tap0
troupe config device remove web extra
world reboot a
