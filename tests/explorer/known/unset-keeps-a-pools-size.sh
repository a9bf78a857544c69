#!/usr/bin/env -S ./dev explore
# The command succeeds, and the pool still has the key.
setting one-server dir dir
troupe storage unset main size
