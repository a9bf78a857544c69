#!/usr/bin/env -S ./dev explore
# The command names only the member, and the instance's data is gone.
setting cluster dir dir
troupe launch guest db --ephemeral --target c
troupe cluster evacuate c
