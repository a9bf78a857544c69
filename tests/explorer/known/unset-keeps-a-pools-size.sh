#!/usr/bin/env -S ./dev explore
# The command succeeds, and the pool still has the key. So does a backup job with its key host.
setting one-server dir dir
troupe storage unset main size
