#!/usr/bin/env -S ./dev explore
# Nobody has stopped the instance, and its data is gone.
setting one-server dir dir
troupe launch guest web --ephemeral
world reboot a
