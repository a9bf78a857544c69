#!/usr/bin/env -S ./dev explore
# The start of a restart fails, here because the stop has destroyed the NIC. No event says that the instance has stopped.
setting one-server dir dir
troupe launch guest web
troupe config device add web extra nic nictype=physical parent=tap0
troupe restart web
