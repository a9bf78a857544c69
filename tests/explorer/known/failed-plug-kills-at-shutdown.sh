#!/usr/bin/env -S ./dev explore
# The second instance cannot get the interface, and that step cannot be undone either. What it leaves blocks each change and the clean stop.
setting one-server dir dir
troupe profile create small
troupe profile device add small extra nic nictype=physical parent=vx0
troupe launch guest web
troupe profile add web small
troupe launch guest db
troupe profile add db small
world reboot a
