#!/usr/bin/env -S ./dev explore
# A member starts its instances before it has learnt that their project was suspended while it was off.
setting cluster dir dir
troupe launch guest web --target c --project shop
world switch-off c
troupe project suspend shop
world switch-on c
troupe profile create small
