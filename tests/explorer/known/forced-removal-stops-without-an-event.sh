#!/usr/bin/env -S ./dev explore
# Another member takes the running instance over, and does not start it. No event says that it has stopped.
setting cluster dir dir
troupe launch guest web --target c
world switch-off c
troupe cluster remove c --force --yes
