#!/usr/bin/env -S ./dev explore
# A virtual interface that a running instance has got is destroyed with the instance's namespace.
setting one-server dir dir
troupe launch guest web
troupe config device add web extra nic nictype=physical parent=vx0
troupe stop web
