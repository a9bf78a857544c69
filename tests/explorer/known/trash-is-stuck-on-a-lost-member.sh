#!/usr/bin/env -S ./dev explore
# No other member restores an entry of the trash on the shared pool.
setting cluster dir dir
troupe launch guest web --target c
troupe stop web
troupe delete web --trash
world switch-off c
troupe cluster failover c --yes
